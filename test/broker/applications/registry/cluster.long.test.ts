// The registry through all brokers of a cluster at once.

import { expect, it, onTestFinished } from 'vitest'
import { avro, RegistryApi } from '../../../support/broker/applications/registry.ts'
import { nodeNames, ThreeNodes } from '../../../support/broker/cluster/three-nodes.ts'
import { framed } from '../../../support/broker/core/schemas/mock-registry.ts'

async function setUp() {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  await nodes.startAll()
  return { nodes, apis: nodeNames.map(name => new RegistryApi(nodes.running.get(name)?.url ?? '')) }
}

it('gives one id to one schema, and never accepts both of two conflicting versions', async () => {
  const { apis } = await setUp()
  const rounds = Array.from({ length: 30 }, (_, i) => i)
  const ids = await Promise.all(
    rounds.map(i =>
      Promise.all(apis.map((api, node) => api.register(`s${i}-${node % 2}`, avro(`f${i}`)))),
    ),
  )
  expect(ids.map(each => new Set(each).size)).toEqual(rounds.map(() => 1))
  expect(ids.map(([id = 0]) => id).sort((a, b) => a - b)).toEqual(rounds.map(i => i + 1))
  for (const i of rounds) {
    const outcomes = await Promise.allSettled(
      apis.map((api, node) => api.register(`race${i}`, avro(`f${node}`))),
    )
    expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(1)
    expect(await apis[i % 3]?.outcome(`GET /subjects/race${i}/versions`)).toEqual([1])
  }
})

it('accepts and decodes a record on one broker right after its registration on another', async () => {
  const { apis, nodes } = await setUp()
  await using client = await nodes.connect('n3')
  await client.admin().createTopic('t', { config: { 'logloom.value.schema.validation': 'true' } })
  const producer = client.producer()
  for (let i = 0; i < 30; i++) {
    const value = framed((await apis[i % 2]?.register('t-value', avro(`f${i}?`))) ?? 0, [2])
    const [, [decoded]] = await Promise.all([
      producer.send('t', { value }),
      client.admin().decodeRecords('t', [{ key: null, value }]),
    ])
    expect(decoded?.value?.json).toBe(`{"f${i}":1}`)
  }
})
