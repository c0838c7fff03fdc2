// Disks are lost one at a time, each after the previous one's replicas were restored. No acked record is lost.

import { rm } from 'node:fs/promises'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { produceNumbers, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { until } from '../../support/until.ts'

const records = 50
let nodes: ThreeNodes

beforeAll(async () => {
  nodes = await ThreeNodes.prepare()
  await nodes.startAll()
})

afterAll(() => nodes.close(), 60_000)

/** Replica count of each sealed segment. */
const sealedReplicaCounts = (): Promise<readonly number[]> =>
  nodes.withClient(async client => {
    const { segments } = await client.admin().describeLog()
    return segments
      .slice(0, -1)
      .map(({ placement = [] }) => placement.join().split(';').slice(1).join().split(',').length)
  })

it('a segment created while a node was down gets its third replica, and survives two lost disks', {
  timeout: 120_000,
}, async () => {
  await nodes.stop('n3')
  await nodes.withClient(async client => {
    await client.admin().sealLog()
    await produceNumbers(client, records)
    await client.admin().sealLog()
  })
  // The placement includes n3, which has no copy yet.
  expect(Math.min(...(await sealedReplicaCounts()))).toBe(3)
  await nodes.start('n3')
  // What an operator waits for before stopping the next machine.
  const isFullyReplicated = async (): Promise<boolean> =>
    [...nodes.running.values()].every(({ broker }) => broker.health().status === 'ok')
  await until(isFullyReplicated, 110_000)
  for (const node of ['n1', 'n2'] as const) {
    await nodes.stop(node)
    await rm(nodes.data(node), { recursive: true })
    await nodes.start(node)
    await until(isFullyReplicated, 110_000)
  }
  const values = await nodes.withClient(async client => {
    const found: unknown[] = []
    for await (const { value } of client.read('t', { from: 'beginning', until: 'end' }))
      found.push(value)
    return found
  })
  expect(values).toEqual(Array.from({ length: records }, (_, i) => `${i}`))
})
