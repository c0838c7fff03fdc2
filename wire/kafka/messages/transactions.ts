// Schemas for idempotent and transactional producers, and for inspecting transactions.

import { api } from '../codec/api.ts'
import {
  arrayOf,
  boolean,
  errorFields,
  int8,
  int16,
  int32,
  int64,
  nullableString,
  since,
  string,
  structArray,
  until,
  uuid,
  withDefault,
} from '../codec/types.ts'
import { zeroUuid } from './records.ts'

export const initProducerId = api({
  key: 22,
  name: 'InitProducerId',
  versions: [0, 6],
  flexibleFrom: 2,
  request: {
    transactionalId: nullableString,
    transactionTimeoutMs: int32,
    producerId: since(3, int64, -1),
    producerEpoch: since(3, int16, -1),
    enableTwoPhaseCommit: since(6, boolean, false),
    keepPreparedTransaction: since(6, boolean, false),
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    errorCode: int16,
    producerId: withDefault(-1, int64),
    producerEpoch: withDefault(-1, int16),
    ongoingProducerId: since(6, int64, -1),
    ongoingProducerEpoch: since(6, int16, -1),
  },
})

const topicsToAdd = structArray({ name: string, partitions: arrayOf(int32) })
const topicsAdded = structArray({
  name: string,
  partitions: structArray({ index: int32, errorCode: int16 }),
})

/** Producers use versions up to 3, with one transaction. Later versions carry a list and are for brokers. */
export const addPartitionsToTxn = api({
  key: 24,
  name: 'AddPartitionsToTxn',
  versions: [0, 5],
  flexibleFrom: 3,
  request: {
    transactionalId: until(3, string, ''),
    producerId: until(3, int64, -1),
    producerEpoch: until(3, int16, -1),
    topics: until(3, topicsToAdd, []),
    transactions: since(
      4,
      structArray({
        transactionalId: string,
        producerId: int64,
        producerEpoch: int16,
        verifyOnly: boolean,
        topics: topicsToAdd,
      }),
      [],
    ),
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    topics: until(3, topicsAdded, []),
    errorCode: since(4, int16, 0),
    transactions: since(4, structArray({ transactionalId: string, topics: topicsAdded }), []),
  },
})

export const addOffsetsToTxn = api({
  key: 25,
  name: 'AddOffsetsToTxn',
  versions: [0, 4],
  flexibleFrom: 3,
  request: { transactionalId: string, producerId: int64, producerEpoch: int16, groupId: string },
  response: { throttleTimeMs: withDefault(0, int32), errorCode: int16 },
})

export const endTxn = api({
  key: 26,
  name: 'EndTxn',
  versions: [0, 5],
  flexibleFrom: 3,
  request: {
    transactionalId: string,
    producerId: int64,
    producerEpoch: int16,
    /** false to abort. */
    committed: boolean,
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    errorCode: int16,
    producerId: since(5, int64, -1),
    producerEpoch: since(5, int16, -1),
  },
})

export const txnOffsetCommit = api({
  key: 28,
  name: 'TxnOffsetCommit',
  versions: [0, 6],
  flexibleFrom: 3,
  request: {
    transactionalId: string,
    groupId: string,
    producerId: int64,
    producerEpoch: int16,
    /** Generation of a classic group, or the member's epoch. */
    generationOrEpoch: since(3, int32, -1),
    memberId: since(3, string, ''),
    instanceId: since(3, nullableString, null),
    topics: structArray({
      name: until(5, string, ''),
      topicId: since(6, uuid, zeroUuid),
      partitions: structArray({
        index: int32,
        offset: int64,
        leaderEpoch: since(2, int32, -1),
        metadata: nullableString,
      }),
    }),
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    topics: structArray({
      name: until(5, string, ''),
      topicId: since(6, uuid, zeroUuid),
      partitions: structArray({ index: int32, errorCode: int16 }),
    }),
  },
})

/** An inter-broker API in Kafka. Operators also use it to abort a hanging transaction. */
export const writeTxnMarkers = api({
  key: 27,
  name: 'WriteTxnMarkers',
  versions: [1, 2],
  flexibleFrom: 1,
  request: {
    markers: structArray({
      producerId: int64,
      producerEpoch: int16,
      /** false to abort. */
      committed: boolean,
      topics: structArray({ name: string, partitions: arrayOf(int32) }),
      coordinatorEpoch: int32,
      transactionVersion: since(2, int8, 0),
    }),
  },
  response: {
    markers: structArray({
      producerId: int64,
      topics: structArray({
        name: string,
        partitions: structArray({ index: int32, errorCode: int16 }),
      }),
    }),
  },
})

export const describeProducers = api({
  key: 61,
  name: 'DescribeProducers',
  versions: [0, 0],
  flexibleFrom: 0,
  request: { topics: structArray({ name: string, partitions: arrayOf(int32) }) },
  response: {
    throttleTimeMs: withDefault(0, int32),
    topics: structArray({
      name: string,
      partitions: structArray({
        index: int32,
        ...errorFields,
        producers: withDefault(
          [],
          structArray({
            producerId: int64,
            /** An int32 here, but an int16 elsewhere. */
            producerEpoch: int32,
            lastSequence: withDefault(-1, int32),
            lastTimestamp: withDefault(-1, int64),
            coordinatorEpoch: withDefault(-1, int32),
            /** -1 if there is no open transaction. */
            transactionStartOffset: withDefault(-1, int64),
          }),
        ),
      }),
    }),
  },
})

export const describeTransactions = api({
  key: 65,
  name: 'DescribeTransactions',
  versions: [0, 0],
  flexibleFrom: 0,
  request: { transactionalIds: arrayOf(string) },
  response: {
    throttleTimeMs: withDefault(0, int32),
    transactions: structArray({
      errorCode: int16,
      transactionalId: string,
      state: withDefault('', string),
      transactionTimeoutMs: withDefault(0, int32),
      startTimeMs: withDefault(-1, int64),
      producerId: withDefault(-1, int64),
      producerEpoch: withDefault(-1, int16),
      topics: withDefault([], structArray({ name: string, partitions: arrayOf(int32) })),
    }),
  },
})

export const listTransactions = api({
  key: 66,
  name: 'ListTransactions',
  versions: [0, 2],
  flexibleFrom: 0,
  request: {
    /** Empty for all, like `producerIds`. */
    states: arrayOf(string),
    producerIds: arrayOf(int64),
    /** Only transactions that have been running for longer; -1 for all. */
    durationMs: since(1, int64, -1),
    transactionalIdPattern: since(2, nullableString, null),
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    errorCode: int16,
    /** Requested states that do not exist. */
    unknownStates: withDefault([], arrayOf(string)),
    transactions: structArray({ transactionalId: string, producerId: int64, state: string }),
  },
})
