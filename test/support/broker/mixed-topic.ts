// A topic with everything that a merged batch may contain or end at: both formats, compressed, large and invalid
// batches, odd timestamps, committed and aborted transactions, compaction holes, and a trim.

import { expect } from 'vitest'
import type { RunningBroker } from '../../../broker/index.ts'
import { wrapperBytes } from '../../../wire/kafka/kafka-batch.ts'
import { produce } from '../../../wire/kafka/messages/records.ts'
import type { FuzzRandom } from '../fuzz/random.ts'
import { someTime } from '../kafka/batches.ts'
import type { Side } from '../kafka/side.ts'
import { begin, end, transactional } from '../kafka/steps.ts'
import { until } from '../until.ts'
import {
  type BatchFormat,
  encodeStored,
  randomBytes,
  randomRecords,
  type TestBatch,
} from './core/batches/random-batches.ts'
import type { RawClient } from './gateway/raw-client.ts'

export const mixedTopic = 'mixed'
/** The first has transactions, and the second is trimmed. */
export const mixedPartitions: readonly number[] = [0, 1, 2]

export interface MixedHistory {
  /** A log position at which a transaction was open, which then committed. */
  readonly asOf: number
  /** The batches that Kafka producers have sent. The first ten are ordinary, and in the order of their timestamps. */
  readonly produced: readonly Buffer[]
}

const topic = mixedTopic

export async function writeMixedTopic(
  { broker }: RunningBroker,
  raw: RawClient,
  side: Side,
  random: FuzzRandom,
): Promise<MixedHistory> {
  await raw.call('createTopic', { topic, partitions: mixedPartitions.length })
  const producer = await transactional(side)
  const produced: Buffer[] = []
  let [time, baseSequence, asOf] = [someTime, 0, 0]
  const ordinary = (format: BatchFormat): TestBatch => ({
    format,
    baseTimestamp: (time += random.size(300)),
    records: randomRecords(random, 1 + random.size(3)),
  })
  const write = async (batches: readonly TestBatch[]): Promise<void> => {
    const stored = batches.map(encodeStored)
    if (batches[0]?.format === 'native') {
      const all = stored.map((batch, partition) => ({ topic, partition, batch }))
      return expect(JSON.stringify(await raw.call('publish', { batches: all }))).not.toMatch(
        'error',
      )
    }
    const partitions = stored.map((batch, index) => ({
      index,
      records: batch.subarray(wrapperBytes),
    }))
    produced.push(...partitions.map(({ records }) => records))
    const transactionalId = batches[0]?.producer ? producer.transactionalId : null
    const request = {
      transactionalId,
      acks: -1,
      timeoutMs: 10_000,
      topics: [{ name: topic, partitions }],
    }
    const { topics } = await side.prepare(produce, request, 9)
    expect(topics[0]?.partitions.filter(({ errorCode }) => errorCode !== 0)).toEqual([])
  }
  const writeRounds = async (
    rounds: number,
    change: (batch: TestBatch) => TestBatch,
  ): Promise<void> => {
    for (let round = 0; round < rounds; round++) {
      const format = random.pick(['native', 'kafka'] as const)
      await write(mixedPartitions.map(() => change(ordinary(format))))
    }
  }

  await writeRounds(20, batch => {
    const key = (): Buffer => Buffer.from(`k${random.oneIn(2) ? 0 : random.u32()}`)
    return { ...batch, records: batch.records.map(record => ({ ...record, key: key() })) }
  })
  const compacting = {
    'cleanup.policy': 'compact',
    'min.cleanable.dirty.ratio': '0',
    'segment.bytes': '14',
  }
  await raw.call('alterTopic', { topic, config: compacting })
  await until(() => {
    broker.enforceRetention()
    return broker.topicByName(topic)?.partitions.every(({ compaction }) => compaction.to > 0)
  })
  await raw.call('alterTopic', { topic, config: { 'cleanup.policy': 'delete' } })

  // Each kind of odd batch occurs in turn, so that no seed lacks one.
  let odd = 0
  const sometimesOdd = (batch: TestBatch): TestBatch =>
    random.oneIn(5) ? { ...batch, ...oddFields(random, batch, odd++) } : batch
  for (const [i, commits] of [false, true, random.oneIn(2), false].entries()) {
    await begin(side, producer, { name: topic, topicId: '', index: 0 })
    for (let part = 0; part < 3; part++) {
      const batch = ordinary('kafka')
      await write([{ ...batch, producer: { ...producer, baseSequence } }])
      baseSequence += batch.records.length
      await writeRounds(random.below(3), sometimesOdd)
    }
    if (i === 1) asOf = (await raw.call('snapshot'))['position'] as number
    await end(side, producer, commits)
    await writeRounds(15, sometimesOdd)
  }
  await raw.call('deleteRecords', { topic, partition: 1, before: 5 + random.below(10) })
  return { asOf, produced }
}

function oddFields(
  random: FuzzRandom,
  { baseTimestamp, format, records }: TestBatch,
  kind: number,
): Partial<TestBatch> {
  // A page may end inside a batch, so one with several records could be partly delivered before it proves invalid.
  const one = records.slice(0, 1).map(record => ({ ...record, headers: [] }))
  const withValue = (bytes: number): Partial<TestBatch> => ({
    records: one.map(record => ({ ...record, value: randomBytes(random, bytes) })),
  })
  const kinds = [
    // The broker checks the lengths of Kafka's records, so only their last byte is wrong: the number of headers.
    () => ({ records: one, mutate: body => body.fill(0xc1, body.length - 1) }),
    () => ({
      records: one,
      mutate: body =>
        format === 'kafka' ? body.fill(2, body.length - 1) : Buffer.concat([body, Buffer.of(0)]),
    }),
    () => ({ codec: random.pick(['gzip', 'zstd'] as const) }),
    () => withValue(3000 + random.below(2000)),
    () => withValue(8000 + random.below(12_000)),
    () => ({ baseTimestamp: baseTimestamp - random.size(2 ** 31) }),
    () => ({ baseTimestamp: Date.now() + 600_000 }),
  ] satisfies (() => Partial<TestBatch>)[]
  return kinds[kind % kinds.length]?.() ?? {}
}
