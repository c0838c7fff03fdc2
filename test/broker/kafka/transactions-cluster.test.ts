// Transactions in a cluster: requests spread over several brokers, a broker failure, and snapshots.

import { join } from 'node:path'
import { Kafka, logLevel, type Producer } from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createSnapshot } from '../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../broker/cli/snapshot/snapshot-restore.ts'
import { startBroker } from '../../../broker/index.ts'
import { connect, type ReadGap } from '../../../client/index.ts'
import { ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { suiteDirectory } from '../../support/test-directory.ts'

let nodes: ThreeNodes
const directory = suiteDirectory()
let kafka: Kafka

beforeAll(async () => {
  nodes = await ThreeNodes.prepare()
  await nodes.startAll(() => ({ loglet: 'native', numPartitions: 3 }))
  const brokers = [...nodes.running.values()].map(({ url }) => new URL(url).host)
  kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING, retry: { retries: 10 } })
})
afterAll(() => nodes.close())

const topic = 'spread'

async function write(producer: Producer, value: string, commits: boolean): Promise<void> {
  const transaction = await producer.transaction()
  const messages = [0, 1, 2].map(partition => ({ partition, value: `${value}${partition}` }))
  await transaction.send({ topic, messages })
  await (commits ? transaction.commit() : transaction.abort())
}

/** All records, unordered, and the reported gaps. */
async function read(url: string) {
  const client = await connect(url)
  const values: string[] = []
  const gaps: string[] = []
  const onGap = ({ type }: ReadGap): void => void gaps.push(type)
  for await (const { value } of client.read(topic, { from: 'beginning', until: 'end', onGap }))
    values.push(Buffer.from(value ?? []).toString())
  await client.close()
  return { values: values.sort(), gaps: [...new Set(gaps)] }
}

describe('transactions in a cluster', () => {
  it('continue after a broker fails, and a snapshot contains the committed records', async () => {
    const producer = kafka.producer({ transactionalId: 't', maxInFlightRequests: 1 })
    await producer.connect()
    await write(producer, 'a', true)
    await write(producer, 'never', false)
    await nodes.stop('n1')
    await write(producer, 'b', true)
    await write(producer, 'never', false)
    const values = ['a0', 'a1', 'a2', 'b0', 'b1', 'b2']
    for (const { url } of nodes.running.values())
      expect(await read(url)).toEqual({ values, gaps: ['aborted'] })
    await producer.disconnect()

    const snapshot = join(directory, 'one.snapshot')
    const [node] = nodes.running.values()
    const made = await connected(node?.url ?? '', connection =>
      createSnapshot(connection, snapshot, {}),
    )
    expect(made.totals).toMatchObject({ records: 6, lostOffsets: 0 })
    const alone = await startBroker({ port: 0, loglet: 'memory' })
    try {
      await connected(alone.url, connection => restoreSnapshot(connection, snapshot))
      expect(await read(alone.url)).toEqual({ values, gaps: ['aborted'] })
    } finally {
      await alone.close()
    }
  }, 60_000)
})
