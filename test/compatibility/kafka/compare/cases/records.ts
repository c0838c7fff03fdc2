// Produce, Fetch, ListOffsets, DeleteRecords.

import { at } from '../../../../../wire/kafka/kafka-batch.ts'
import { fetch, listOffsets, produce } from '../../../../../wire/kafka/messages/records.ts'
import { deleteRecords } from '../../../../../wire/kafka/messages/topics.ts'
import { initProducerId } from '../../../../../wire/kafka/messages/transactions.ts'
import { type BatchOptions, batchOf, someTime } from '../../../../support/kafka/batches.ts'
import { codecs } from '../../../../support/kafka/codecs.ts'
import type { Side, TopicPartition } from '../../../../support/kafka/side.ts'
import {
  begin,
  makeTopic,
  readBack,
  readCommitted,
  transactional,
  write,
  wrongTopicId,
} from '../../../../support/kafka/steps.ts'
import { type Case, suite, writing } from '../suite.ts'

const recordsAt = 61

interface ProduceOptions {
  readonly acks?: number
  readonly target?: TopicPartition
  readonly transactionalId?: string
}

function produced(side: Side, records: Buffer | null, sent: ProduceOptions = {}) {
  const { index, ...topic } = sent.target ?? side.found.fresh
  return side.request(produce, {
    transactionalId: sent.transactionalId ?? null,
    acks: sent.acks ?? -1,
    timeoutMs: 10_000,
    topics: [{ ...topic, partitions: [{ index, records }] }],
  })
}

/** Produces one batch and reads the partition back. */
function one(options: BatchOptions): Case {
  return writing(async side => {
    await produced(side, batchOf(options))
    await readBack(side, side.found.fresh)
  })
}

async function newProducer(side: Side): Promise<number> {
  const request = { transactionalId: null, transactionTimeoutMs: 60_000 }
  return (await side.prepare(initProducerId, request, 4)).producerId
}

/** Consecutive batches of one idempotent producer. */
function sequence(...batches: readonly BatchOptions[]): Case {
  return writing(async side => {
    const producerId = await newProducer(side)
    for (const options of batches) await produced(side, batchOf({ producerId, ...options }))
    await readBack(side, side.found.fresh)
  })
}

export const produceSuite = suite(produce, {
  'a batch': one({ count: 3 }),
  'a batch without keys': one({ keyless: true }),
  'acks 1': writing(side => produced(side, batchOf(), { acks: 1 })),
  'acks 7': side => produced(side, batchOf(), { acks: 7 }),
  'acks 0': writing(async side => {
    const client = await side.raw()
    const { index, ...topic } = side.found.fresh
    const request = (records: Buffer) => ({
      transactionalId: null,
      acks: 0,
      timeoutMs: 1000,
      topics: [{ ...topic, partitions: [{ index, records }] }],
    })
    const any = produceSuite.api
    const unanswered = client.send(any, side.version, request(batchOf()))
    await readBack(side, side.found.fresh)
    side.note('acks 0', await unanswered)
  }),
  'no topics': side =>
    side.request(produce, { transactionalId: null, acks: -1, timeoutMs: 1000, topics: [] }),
  'an unknown topic': side =>
    produced(side, batchOf(), {
      target: { name: `${side.own}-none`, topicId: wrongTopicId, index: 0 },
    }),
  'an unknown partition': side =>
    produced(side, batchOf(), { target: { ...side.found.fresh, index: 99_999 } }),
  'a partition below 0': side =>
    produced(side, batchOf(), { target: { ...side.found.fresh, index: -1 } }),
  'a topic name that is not allowed': side =>
    produced(side, batchOf(), { target: { name: 'not/allowed', topicId: wrongTopicId, index: 0 } }),
  'null for records': side => produced(side, null),
  'no bytes for records': side => produced(side, Buffer.alloc(0)),
  'a few bytes for records': side => produced(side, Buffer.from('nothing')),
  'a wrong CRC': one({ spoil: batch => void batch.writeUInt8(1, batch.length - 1) }),
  'magic 1': one({ spoil: batch => void batch.writeInt8(1, at.magic) }),
  'magic 3': one({ spoil: batch => void batch.writeInt8(3, at.magic) }),
  'a count that is too high': one({ change: batch => void batch.writeInt32BE(2, at.count) }),
  'a last offset that is too high': one({
    change: batch => void batch.writeInt32BE(5, at.lastOffsetDelta),
  }),
  'a batch without records': one({ count: 0 }),
  'records that cannot be read': one({ change: batch => void batch.fill(0xff, recordsAt) }),
  'more records than declared': one({
    count: 3,
    change: batch => {
      batch.writeInt32BE(1, at.count)
      batch.writeInt32BE(0, at.lastOffsetDelta)
    },
  }),
  'a max timestamp that no record has': one({
    count: 2,
    change: batch => void batch.writeBigInt64BE(BigInt(someTime + 5000), at.maxTimestamp),
  }),
  'no max timestamp': one({
    count: 2,
    change: batch => void batch.writeBigInt64BE(-1n, at.maxTimestamp),
  }),
  'a first offset of 7': one({ spoil: batch => void batch.writeBigInt64BE(7n, at.baseOffset) }),
  'a leader epoch': one({ spoil: batch => void batch.writeInt32BE(12, at.leaderEpoch) }),
  'a length that is too long': one({
    spoil: batch => void batch.writeInt32BE(batch.length, at.length),
  }),
  'a length that is too short': one({ spoil: batch => void batch.writeInt32BE(20, at.length) }),
  'two batches': side => produced(side, Buffer.concat([batchOf(), batchOf()])),
  'the control bit': one({ attributes: 32 }),
  'the LogAppendTime bit': one({ attributes: 8 }),
  'an unknown codec': one({ attributes: 5 }),
  'invalid gzip': one({ attributes: 1 }),
  'a timestamp two hours ahead': one({ time: Date.now() + 7_200_000 }),
  'a sequence without a producer': one({
    change: batch => void batch.writeInt32BE(5, at.baseSequence),
  }),
  'a producer without a sequence': one({ producerId: 1, baseSequence: -1 }),
  'a producer id that was never issued': one({ producerId: 123_456_789, baseSequence: 0 }),
  'a producer that continues': sequence({ count: 2 }, { baseSequence: 2 }, { baseSequence: 3 }),
  'a duplicate batch': sequence(
    { count: 2 },
    { baseSequence: 2 },
    { count: 2 },
    { baseSequence: 2 },
  ),
  'a gap in the sequence': sequence({}, { baseSequence: 5 }, { baseSequence: 1 }),
  'a producer that begins at 5': sequence({ baseSequence: 5 }, { baseSequence: 6 }),
  'a batch of an old epoch': sequence({ producerEpoch: 1 }, { baseSequence: 1 }),
  'a new epoch at 0': sequence({}, { producerEpoch: 1 }, { producerEpoch: 1, baseSequence: 1 }),
  'a new epoch at 5': sequence({}, { producerEpoch: 1, baseSequence: 5 }),
  'a partly duplicate batch': sequence({ count: 4 }, { count: 2 }),
  'a transactional batch outside of a transaction': writing(async side => {
    const { transactionalId, ...producer } = await transactional(side)
    const batch = batchOf({ ...producer, attributes: 16 })
    await produced(side, batch, { transactionalId })
  }),
  'a batch of a transaction': writing(async side => {
    const producer = await transactional(side)
    await begin(side, producer, side.found.fresh)
    const { transactionalId, ...ids } = producer
    await produced(side, batchOf({ ...ids, attributes: 16 }), { transactionalId })
    await produced(side, batchOf({ ...ids, baseSequence: 1 }), { transactionalId })
    await readCommitted(side, side.found.fresh, true)
  }),
  'a topic and a partition named twice': writing(side => {
    const { index, ...topic } = side.found.fresh
    const partition = { index, records: batchOf() }
    const twice = { ...topic, partitions: [partition, partition] }
    return side.request(produce, {
      transactionalId: null,
      acks: -1,
      timeoutMs: 1000,
      topics: [twice, twice],
    })
  }),
  'more than max.message.bytes': async side => {
    const topic = await makeTopic(side, 'small', 1, { 'max.message.bytes': '200' })
    await produced(side, batchOf({ count: 30 }), { target: { ...topic, index: 0 } })
  },
  'no key for a compacted topic': async side => {
    const topic = await makeTopic(side, 'compacted', 1, { 'cleanup.policy': 'compact' })
    await produced(side, batchOf({ keyless: true }), { target: { ...topic, index: 0 } })
  },
  'timestamp limits of a topic': async side => {
    const dayMs = 86_400_000
    const config = {
      'message.timestamp.after.max.ms': `${2 * dayMs}`,
      'message.timestamp.before.max.ms': `${2 * dayMs}`,
    }
    const target = { ...(await makeTopic(side, 'timestamps', 1, config)), index: 0 }
    for (const compression of [{}, { codec: codecs.gzip }]) {
      await produced(side, batchOf({ time: -1, ...compression }), { target })
      for (const days of [-3, -1, 1, 3]) {
        const time = Date.now() + days * dayMs
        await produced(side, batchOf({ time, count: 2, ...compression }), { target })
      }
    }
  },
  'a topic with append times': async side => {
    const config = { 'message.timestamp.type': 'LogAppendTime' }
    const topic = await makeTopic(side, 'appended', 1, config)
    await produced(side, batchOf(), { target: { ...topic, index: 0 } })
  },
})

interface FetchOptions {
  readonly from?: number
  readonly index?: number
  readonly maxBytes?: number
  readonly partition?: Readonly<Record<string, number>>
  readonly request?: Readonly<Record<string, number>>
  readonly topic?: { readonly name: string; readonly topicId: string }
}

function fetchCase({ from = 0, index = 0, maxBytes = 1 << 20, ...options }: FetchOptions): Case {
  return side =>
    side.request(fetch, {
      maxWaitMs: 100,
      minBytes: 1,
      maxBytes: 1 << 20,
      isolationLevel: 0,
      sessionEpoch: -1,
      ...options.request,
      topics: [
        {
          ...(options.topic ?? side.found.full),
          partitions: [{ index, fetchOffset: from, maxBytes, ...options.partition }],
        },
      ],
    })
}

/** The end offset of the filled partition, which has batches of three, two and five records. */
const fullEnd = 10

export const fetchSuite = suite(fetch, {
  'all records': fetchCase({}),
  'from inside of a batch': fetchCase({ from: 4 }),
  'from the last record': fetchCase({ from: fullEnd - 1 }),
  'at the end': fetchCase({ from: fullEnd }),
  'beyond the end': fetchCase({ from: fullEnd + 5 }),
  'from below 0': fetchCase({ from: -1 }),
  'an empty partition': fetchCase({ index: 1 }),
  'a partition byte limit below one batch': fetchCase({ maxBytes: 10 }),
  'a request byte limit below one batch': fetchCase({ request: { maxBytes: 10 } }),
  'no bytes at all': fetchCase({ maxBytes: 0, request: { maxBytes: 0 } }),
  'one batch and a bit': fetchCase({ maxBytes: 200 }),
  'more bytes than there are': fetchCase({ request: { minBytes: 1 << 19 } }),
  'no wait': fetchCase({ from: fullEnd, request: { maxWaitMs: 0, minBytes: 0 } }),
  'committed records only': fetchCase({ request: { isolationLevel: 1 } }),
  'an unknown topic': fetchCase({ topic: { name: 'none-at-all', topicId: wrongTopicId } }),
  'an unknown partition': fetchCase({ index: 99 }),
  'the right leader epoch': fetchCase({ partition: { currentLeaderEpoch: 0 } }),
  'a future leader epoch': fetchCase({ partition: { currentLeaderEpoch: 9 } }),
  'a session that does not exist': fetchCase({ request: { sessionId: 77, sessionEpoch: 1 } }),
  'a session that is closed': fetchCase({ request: { sessionId: 77, sessionEpoch: -1 } }),
  'a session epoch without a session': fetchCase({ request: { sessionId: 0, sessionEpoch: 5 } }),
  'a new session': fetchCase({ request: { sessionEpoch: 0 } }),
  'no topics': side =>
    side.request(fetch, {
      maxWaitMs: 0,
      minBytes: 0,
      maxBytes: 1000,
      isolationLevel: 0,
      sessionEpoch: -1,
      topics: [],
    }),
  'a partition twice': side => {
    const partition = { index: 0, fetchOffset: 0, maxBytes: 1000 }
    return side.request(fetch, {
      maxWaitMs: 0,
      minBytes: 0,
      maxBytes: 10_000,
      isolationLevel: 0,
      sessionEpoch: -1,
      topics: [{ ...side.found.full, partitions: [partition, partition] }],
    })
  },
  'two partitions, one of them unknown': side => {
    const partition = { fetchOffset: 0, maxBytes: 1000 }
    return side.request(fetch, {
      maxWaitMs: 100,
      minBytes: 1 << 19,
      maxBytes: 1 << 20,
      isolationLevel: 0,
      sessionEpoch: -1,
      topics: [
        {
          ...side.found.full,
          partitions: [
            { index: 0, ...partition },
            { index: 9, ...partition },
          ],
        },
      ],
    })
  },
  'before the start': writing(async side => {
    const { index, ...topic } = side.found.fresh
    await write(side, side.found.fresh, { count: 3 })
    await write(side, side.found.fresh, { count: 3 })
    const partitions = [{ index, offset: 4 }]
    const request = { topics: [{ name: topic.name, partitions }], timeoutMs: 5000 }
    await side.prepare(deleteRecords, request, 2)
    await fetchCase({ topic, index, from: 1 })(side)
    await fetchCase({ topic, index, from: 4 })(side)
  }),
})

function listOffsetsCase(
  timestamp: number,
  index = 0,
  extra: Readonly<Record<string, number>> = {},
): Case {
  return side =>
    side.request(listOffsets, {
      replicaId: -1,
      isolationLevel: 0,
      topics: [{ name: side.found.full.name, partitions: [{ index, timestamp, ...extra }] }],
      timeoutMs: 5000,
    })
}

export const listOffsetsSuite = suite(listOffsets, {
  'the end': listOffsetsCase(-1),
  'the start': listOffsetsCase(-2),
  'the max timestamp': listOffsetsCase(-3),
  'the local start': listOffsetsCase(-4),
  'the latest tiered offset': listOffsetsCase(-5),
  'the earliest offset pending upload': listOffsetsCase(-6),
  'an unknown special timestamp': listOffsetsCase(-9),
  'the end of an empty partition': listOffsetsCase(-1, 1),
  'the max timestamp of an empty partition': listOffsetsCase(-3, 1),
  'the time of the first record': listOffsetsCase(someTime),
  'the time of a record in the middle': listOffsetsCase(someTime + 1001),
  'a time between two batches': listOffsetsCase(someTime + 500),
  'a time before all records': listOffsetsCase(5),
  'a time after all records': listOffsetsCase(someTime + 1e9),
  'a time in an empty partition': listOffsetsCase(5, 1),
  'an unknown partition': listOffsetsCase(-1, 99),
  'a future leader epoch': listOffsetsCase(-1, 0, { currentLeaderEpoch: 9 }),
  'an unknown topic': side =>
    side.request(listOffsets, {
      replicaId: -1,
      topics: [{ name: 'none-at-all', partitions: [{ index: 0, timestamp: -1 }] }],
    }),
  'a partition twice': side =>
    side.request(listOffsets, {
      replicaId: -1,
      topics: [
        {
          name: side.found.full.name,
          partitions: [
            { index: 0, timestamp: -1 },
            { index: 0, timestamp: -2 },
          ],
        },
      ],
    }),
  'no topics': side => side.request(listOffsets, { replicaId: -1, topics: [] }),
  'with an open transaction': writing(async side => {
    const producer = await transactional(side)
    const { index, name } = side.found.fresh
    await write(side, side.found.fresh, { count: 2 })
    await begin(side, producer, side.found.fresh)
    const { transactionalId, ...ids } = producer
    await write(side, side.found.fresh, { ...ids, attributes: 16 }, transactionalId)
    for (const isolationLevel of [0, 1])
      await side.request(listOffsets, {
        replicaId: -1,
        isolationLevel,
        topics: [{ name, partitions: [{ index, timestamp: -1 }] }],
      })
  }),
})

function deleteRecordsCase(...offsets: readonly number[]): Case {
  return writing(async side => {
    const { index, name } = side.found.fresh
    await write(side, side.found.fresh, { count: 3 })
    for (const offset of offsets)
      await side.request(deleteRecords, {
        topics: [{ name, partitions: [{ index, offset }] }],
        timeoutMs: 5000,
      })
    await side.request(
      listOffsets,
      { replicaId: -1, topics: [{ name, partitions: [{ index, timestamp: -2 }] }] },
      7,
    )
  })
}

export const deleteRecordsSuite = suite(deleteRecords, {
  'up to an offset': deleteRecordsCase(2),
  everything: deleteRecordsCase(-1),
  'up to the end': deleteRecordsCase(3),
  'beyond the end': deleteRecordsCase(4),
  'below 0': deleteRecordsCase(-2),
  'records that are already deleted': deleteRecordsCase(2, 1),
  'an unknown topic': side =>
    side.request(deleteRecords, {
      topics: [{ name: 'none-at-all', partitions: [{ index: 0, offset: 0 }] }],
      timeoutMs: 1000,
    }),
  'an unknown partition': side =>
    side.request(deleteRecords, {
      topics: [{ name: side.found.full.name, partitions: [{ index: 99, offset: 0 }] }],
      timeoutMs: 1000,
    }),
  'no topics': side => side.request(deleteRecords, { topics: [], timeoutMs: 1000 }),
  'a compacted topic': async side => {
    const { name } = await makeTopic(side, 'compacted', 1, { 'cleanup.policy': 'compact' })
    await write(side, { name, index: 0 })
    await side.request(deleteRecords, {
      topics: [{ name, partitions: [{ index: 0, offset: 1 }] }],
      timeoutMs: 1000,
    })
  },
})
