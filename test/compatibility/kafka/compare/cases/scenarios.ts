// Scenarios with several requests: compression round trips, long polls, fenced producers and recreated topics.

import { findCoordinator } from '../../../../../wire/kafka/messages/cluster.ts'
import { fetch, listOffsets, produce } from '../../../../../wire/kafka/messages/records.ts'
import {
  createTopics,
  deleteRecords,
  deleteTopics,
} from '../../../../../wire/kafka/messages/topics.ts'
import {
  addOffsetsToTxn,
  addPartitionsToTxn,
  endTxn,
  initProducerId,
  txnOffsetCommit,
} from '../../../../../wire/kafka/messages/transactions.ts'
import { type BatchOptions, batchOf, someTime } from '../../../../support/kafka/batches.ts'
import { codecs } from '../../../../support/kafka/codecs.ts'
import type { Side, TopicPartition } from '../../../../support/kafka/side.ts'
import {
  begin,
  makeTopic,
  type Producer,
  readBack,
  readCommitted,
  transactional,
  write,
} from '../../../../support/kafka/steps.ts'
import { type Case, suite, writing } from '../suite.ts'

interface Read {
  readonly target: TopicPartition
  readonly from?: number
  readonly maxWaitMs?: number
  readonly minBytes?: number
}

function read(side: Side, { from = 0, maxWaitMs = 0, minBytes = 0, target }: Read) {
  const { index, ...topic } = target
  return side.request(fetch, {
    maxWaitMs,
    minBytes,
    maxBytes: 1 << 20,
    isolationLevel: 0,
    sessionEpoch: -1,
    topics: [{ ...topic, partitions: [{ index, fetchOffset: from, maxBytes: 1 << 20 }] }],
  })
}

function send(
  side: Side,
  target: TopicPartition,
  options: BatchOptions,
  transactionalId: string | null = null,
) {
  const { index, ...topic } = target
  const partitions = [{ index, records: batchOf(options) }]
  const topics = [{ ...topic, partitions }]
  return side.request(produce, { transactionalId, acks: -1, timeoutMs: 5000, topics })
}

const packed = (codec: keyof typeof codecs): Case =>
  writing(async side => {
    await send(side, side.found.fresh, { count: 3, codec: codecs[codec] })
    await readBack(side, side.found.fresh)
  })

const appended = { 'message.timestamp.type': 'LogAppendTime' }

export const produceJourneys = suite(produce, {
  gzip: packed('gzip'),
  snappy: packed('snappy'),
  lz4: packed('lz4'),
  zstd: packed('zstd'),
  'a fenced producer': writing(async side => {
    const old = await transactional(side)
    const { fresh } = side.found
    await begin(side, old, fresh)
    const batch = { ...idsOf(old), attributes: 16 }
    await write(side, fresh, batch, old.transactionalId)
    await transactional(side)
    await send(side, fresh, { ...batch, baseSequence: 1 }, old.transactionalId)
    await readCommitted(side, fresh)
  }),
  'a transaction without added partitions': writing(async side => {
    const producer = await transactional(side)
    const { fresh } = side.found
    const batch = { ...idsOf(producer), attributes: 16 }
    const { transactionalId } = producer
    const response = await send(side, fresh, batch, transactionalId)
    if (response.topics[0]?.partitions[0]?.errorCode !== 0) return
    // Only the newest clients do this; they get a new epoch with each transaction.
    const next = await side.request(endTxn, { ...producer, committed: true }, 5)
    await readCommitted(side, fresh)
    const ids = { producerId: next.producerId, producerEpoch: next.producerEpoch }
    await send(side, fresh, { ...ids, attributes: 16 }, transactionalId)
    await side.request(endTxn, { transactionalId, ...ids, committed: false }, 5)
    await readCommitted(side, fresh)
  }),
})

const idsOf = ({ producerEpoch, producerId }: Producer) => ({ producerEpoch, producerId })

export const fetchJourneys = suite(fetch, {
  'records with zstd': writing(async side => {
    await write(side, side.found.fresh, { count: 2, codec: codecs.zstd })
    await read(side, { target: side.found.fresh })
  }),
  'records that arrive during a long poll': writing(async side => {
    const { fresh } = side.found
    const pending = read(side, { target: fresh, maxWaitMs: 4000, minBytes: 1 })
    await write(side.other(), fresh, { count: 2 })
    await pending
  }),
  'records with append times': async side => {
    const target = { ...(await makeTopic(side, 'appended', 1, appended)), index: 0 }
    await write(side, target, { count: 2 })
    const response = await side.prepare(fetch, fetchOf(target), side.version)
    const bytes = response.topics[0]?.partitions[0]?.records as unknown as Buffer
    side.note('Fetch', {
      attributes: bytes.readInt16BE(21),
      hasOldTime: bytes.readBigInt64BE(35) < someTime + 10,
    })
  },
  'a topic that is deleted': async side => {
    const topic = await makeTopic(side, 'old')
    await side.prepare(deleteTopics, { names: [topic.name], timeoutMs: 5000 }, 4)
    // While Kafka deletes the topic, it can find the id but not the partition, and responds with 3.
    const isGone = (code: number | undefined): boolean => code === (side.version < 13 ? 3 : 100)
    await side.requestUntil(fetch, fetchOf({ ...topic, index: 0 }), side.version, ({ topics }) =>
      isGone(topics[0]?.partitions[0]?.errorCode),
    )
  },
  'the id of a recreated topic': async side => {
    if (side.version < 13) return
    const topic = await makeTopic(side, 'again')
    await side.prepare(deleteTopics, { names: [topic.name], timeoutMs: 5000 }, 4)
    const one = { name: topic.name, numPartitions: 1, replicationFactor: 1 }
    const topics = [{ ...one, assignments: [], configs: [] }]
    await side.prepare(createTopics, { topics, timeoutMs: 5000, validateOnly: false }, 7)
    await side.requestUntil(
      fetch,
      fetchOf({ ...topic, index: 0 }),
      side.version,
      response => response.topics[0]?.partitions[0]?.errorCode === 100,
    )
  },
})

function fetchOf({ index, ...topic }: TopicPartition) {
  return {
    maxWaitMs: 0,
    minBytes: 0,
    maxBytes: 1 << 20,
    isolationLevel: 0,
    sessionEpoch: -1,
    topics: [{ ...topic, partitions: [{ index, fetchOffset: 0, maxBytes: 1 << 20 }] }],
  }
}

const times = [-2, -1, -3, someTime, someTime + 1]

export const listOffsetsJourneys = suite(listOffsets, {
  'after the first records were deleted': writing(async side => {
    const { index, name } = side.found.fresh
    await write(side, side.found.fresh, { count: 2 })
    await write(side, side.found.fresh, { count: 2, time: someTime + 5 })
    const cut = [{ name, partitions: [{ index, offset: 2 }] }]
    await side.prepare(deleteRecords, { topics: cut, timeoutMs: 5000 }, 2)
    for (const timestamp of times) {
      const topics = [{ name, partitions: [{ index, timestamp }] }]
      await side.request(listOffsets, { replicaId: -1, topics })
    }
  }),
  'after all records were deleted': writing(async side => {
    const { index, name } = side.found.fresh
    await write(side, side.found.fresh, { count: 2 })
    const cut = [{ name, partitions: [{ index, offset: -1 }] }]
    await side.prepare(deleteRecords, { topics: cut, timeoutMs: 5000 }, 2)
    for (const timestamp of times) {
      const topics = [{ name, partitions: [{ index, timestamp }] }]
      await side.request(listOffsets, { replicaId: -1, topics })
    }
  }),
  'after a transaction': writing(async side => {
    const producer = await transactional(side)
    const { fresh } = side.found
    await begin(side, producer, fresh)
    await write(side, fresh, { ...idsOf(producer), attributes: 16 }, producer.transactionalId)
    await side.prepare(endTxn, { ...producer, committed: true }, 3)
    await readCommitted(side, fresh)
    const topics = [{ name: fresh.name, partitions: [{ index: fresh.index, timestamp: -1 }] }]
    await side.request(listOffsets, { replicaId: -1, topics })
  }),
})

/** A producer whose transactional id has been taken over by another. */
async function fenced(side: Side): Promise<Producer> {
  const old = await transactional(side)
  await begin(side, old, { ...side.found.full, index: 2 })
  await transactional(side)
  return old
}

export const fencedSuites = [
  suite(initProducerId, {
    'a fenced producer': async side =>
      side.request(initProducerId, { ...(await fenced(side)), transactionTimeoutMs: 60_000 }),
  }),
  suite(addPartitionsToTxn, {
    'a fenced producer': async side => {
      const topics = [{ name: side.found.full.name, partitions: [2] }]
      await side.request(addPartitionsToTxn, { ...(await fenced(side)), topics })
    },
  }),
  suite(addOffsetsToTxn, {
    'a fenced producer': async side =>
      side.request(addOffsetsToTxn, { ...(await fenced(side)), groupId: `${side.own}-group` }),
  }),
  suite(endTxn, {
    'a fenced producer': async side =>
      side.request(endTxn, { ...(await fenced(side)), committed: true }),
  }),
  suite(txnOffsetCommit, {
    'a fenced producer': async side => {
      const groupId = `${side.own}-group`
      await side.prepare(findCoordinator, { key: groupId, keyType: 0 }, 3)
      const topics = [{ ...side.found.full, partitions: [{ index: 0, offset: 1, metadata: '' }] }]
      await side.request(txnOffsetCommit, { ...(await fenced(side)), groupId, topics })
    },
  }),
]
