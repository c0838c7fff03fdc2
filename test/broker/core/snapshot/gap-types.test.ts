// A snapshot omits compacted and aborted batches alike. After a restore, their gaps keep their types.

import { Kafka, logLevel } from 'kafkajs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import { abortedRetentionMs } from '../../../../broker/core/maintenance/cleaner/aborted-batches.ts'
import type { RunningBroker } from '../../../../broker/index.ts'
import type { Frame } from '../../../../wire/frames/frame.ts'
import { connected } from '../../../support/broker/core/snapshot/dump.ts'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import { until } from '../../../support/until.ts'

const scene = useSnapshotFixture()
const topic = 't'

/** The gap type, or `record`, at each offset. */
async function describeOffsets({ url }: RunningBroker): Promise<readonly string[]> {
  const fields = { topic, partition: 0, from: 0, maxWaitMs: 0, format: 'records' }
  const { items } = await connected(url, connection => connection.call('fetch', fields))
  return (items as Frame[]).flatMap(({ gap, offset, next }) =>
    typeof gap === 'string' ? Array<string>(Number(next) - Number(offset)).fill(gap) : 'record',
  )
}

async function transact(
  { url }: RunningBroker,
  ...ends: readonly ('commit' | 'abort')[]
): Promise<void> {
  const kafka = new Kafka({ brokers: [new URL(url).host], logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ transactionalId: 'id', maxInFlightRequests: 1 })
  await producer.connect()
  for (const end of ends) {
    const transaction = await producer.transaction()
    await transaction.send({ topic, messages: [{ value: end }] })
    await transaction[end]()
  }
  await producer.disconnect()
}

async function restoreCopy({ url }: RunningBroker, file: string): Promise<RunningBroker> {
  await connected(url, connection => createSnapshot(connection, file, {}))
  const copy = await scene.broker({ loglet: 'memory' })
  await connected(copy.url, connection => restoreSnapshot(connection, file))
  return copy
}

it.each([
  { history: 'was never compacted', values: [], compacted: [] },
  {
    history: 'is no longer compacted',
    values: ['a', 'b', 'c'],
    compacted: ['compacted', 'record', 'record'],
  },
  {
    history: 'has an empty compacted range',
    values: ['a', null, 'c'],
    compacted: ['compacted', 'compacted', 'record'],
  },
])(
  'keeps the gap types of a topic that $history, through two restores',
  async ({ values, compacted }) => {
    const source = await scene.broker({ loglet: 'memory' })
    const client = await scene.clientOf(source.url)
    await client.admin().createTopic(topic, { partitions: 1 })
    if (values.length > 0) {
      for (const value of values) await client.producer().send(topic, { key: 'k', value })
      const config = {
        'min.cleanable.dirty.ratio': '0',
        'segment.bytes': '14',
        'delete.retention.ms': '0',
      }
      await client.admin().alterTopic(topic, { ...config, 'cleanup.policy': 'compact' })
      await until(async () => {
        source.broker.enforceRetention()
        return (await describeOffsets(source)).join() === compacted.join()
      })
      await client.admin().alterTopic(topic, { 'cleanup.policy': 'delete' })
    }
    await transact(source, 'abort', 'commit', 'abort')
    const expected = [...compacted, 'aborted', 'record', 'aborted']
    expect(await describeOffsets(source)).toEqual(expected)
    const copy = await restoreCopy(source, scene.snapshot)
    expect(await describeOffsets(copy)).toEqual(expected)
    expect(await describeOffsets(await restoreCopy(copy, `${scene.snapshot}.2`))).toEqual(expected)
  },
)

it.each(['new', 'restored'])(
  'keeps the gap type when aborted batches of a %s topic are cleaned',
  async origin => {
    let running = await scene.broker({ loglet: 'memory', numPartitions: 1 })
    await transact(running, 'commit')
    if (origin === 'restored') running = await restoreCopy(running, scene.snapshot)
    await transact(running, 'abort', 'commit', 'abort')
    const now = Date.now
    const later = vi.spyOn(Date, 'now').mockImplementation(() => now() + abortedRetentionMs)
    onTestFinished(() => later.mockRestore())
    await until(() => {
      running.broker.enforceRetention()
      return running.broker.topicByName(topic)?.partitions[0]?.transactions?.abortedTo === 0
    })
    expect(await describeOffsets(running)).toEqual(['record', 'aborted', 'record', 'aborted'])
  },
)
