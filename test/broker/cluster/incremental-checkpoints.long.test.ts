// Trims in a cluster write incremental checkpoints, and a node without a state downloads one.

import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import {
  type NodeName,
  produceNumbers,
  ThreeNodes,
} from '../../support/broker/cluster/three-nodes.ts'

const topics = Array.from({ length: 16 }, (_, i) => `wide-${i}`)
const partitions = 1000

it('a node that lost its state restores it from files of several checkpoints', {
  timeout: 90_000,
}, async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  await nodes.startAll()
  const dataFiles = async (node: NodeName): Promise<string[]> =>
    (await readdir(join(nodes.data(node), 'state/checkpoints'))).filter(name =>
      name.endsWith('.data'),
    )
  const produceAndTrim = async (): Promise<void> => {
    await nodes.withClient(client => produceNumbers(client, 10))
    const { broker } = nodes.running.get('n1') ?? expect.unreachable()
    await broker.sync()
    await broker.trimLog(broker.applied, true)
  }
  // The state must exceed the shortest sweep.
  await nodes.withClient(async client => {
    const producer = client.producer()
    for (const topic of topics) {
      await client.admin().createTopic(topic, { partitions })
      for (let partition = 0; partition < partitions; partition++)
        producer.enqueue(topic, { value: 'v' }, { partition })
    }
    await producer.close()
  })
  await produceAndTrim()
  await produceAndTrim()
  await produceAndTrim()

  await nodes.stop('n3')
  await rm(join(nodes.data('n3'), 'state'), { recursive: true })
  await nodes.start('n3')
  expect((await dataFiles('n3')).length).toBeGreaterThan(1)
  const client = await nodes.connect('n3')
  const ends = async (topic: string): Promise<number[]> =>
    (await client.admin().describeTopic(topic)).partitions.map(({ endOffset }) => endOffset)
  for (const topic of topics) expect(await ends(topic)).toEqual(Array(partitions).fill(1))
  expect(await ends('t')).toEqual([30])
  await client.close()
})
