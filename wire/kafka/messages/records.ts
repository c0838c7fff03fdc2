// Schemas of Produce, Fetch, ListOffsets and OffsetForLeaderEpoch.

import { api } from '../codec/api.ts'
import {
  arrayOf,
  int8,
  int16,
  int32,
  int64,
  nullableRecords,
  nullableString,
  nullableStructArray,
  records,
  since,
  string,
  struct,
  structArray,
  tagged,
  until,
  uuid,
  withDefault,
} from '../codec/types.ts'

/** The zero UUID, which means "no id". */
export const zeroUuid = '0'.repeat(32)

const currentLeader = struct({ leaderId: int32, leaderEpoch: int32 })
const nodeEndpoints = structArray({
  nodeId: int32,
  host: string,
  port: int32,
  rack: nullableString,
})

export const produce = api({
  key: 0,
  name: 'Produce',
  versions: [3, 13],
  flexibleFrom: 9,
  request: {
    transactionalId: nullableString,
    acks: int16,
    timeoutMs: int32,
    topics: structArray({
      name: until(12, string, ''),
      topicId: since(13, uuid, zeroUuid),
      partitions: structArray({ index: int32, records: nullableRecords }),
    }),
  },
  response: {
    topics: structArray({
      name: until(12, string, ''),
      topicId: since(13, uuid, zeroUuid),
      partitions: structArray({
        index: int32,
        errorCode: int16,
        baseOffset: int64,
        logAppendTimeMs: withDefault(-1, int64),
        logStartOffset: since(5, int64, -1),
        recordErrors: since(8, structArray({ batchIndex: int32, message: nullableString }), []),
        errorMessage: since(8, nullableString, null),
        currentLeader: tagged(0, 10, currentLeader, { leaderId: -1, leaderEpoch: -1 }),
      }),
    }),
    throttleTimeMs: withDefault(0, int32),
    nodeEndpoints: tagged(0, 10, nodeEndpoints, []),
  },
})

export const fetch = api({
  key: 1,
  name: 'Fetch',
  versions: [4, 18],
  flexibleFrom: 12,
  request: {
    replicaId: until(14, int32, -1),
    maxWaitMs: int32,
    minBytes: int32,
    maxBytes: int32,
    isolationLevel: int8,
    sessionId: since(7, int32, 0),
    sessionEpoch: since(7, int32, -1),
    topics: structArray({
      name: until(12, string, ''),
      topicId: since(13, uuid, zeroUuid),
      partitions: structArray({
        index: int32,
        currentLeaderEpoch: since(9, int32, -1),
        fetchOffset: int64,
        lastFetchedEpoch: since(12, int32, -1),
        logStartOffset: since(5, int64, -1),
        maxBytes: int32,
        replicaDirectoryId: tagged(0, 17, uuid, zeroUuid),
        highWatermark: tagged(1, 18, int64, -1),
      }),
    }),
    forgottenTopics: since(
      7,
      structArray({
        name: until(12, string, ''),
        topicId: since(13, uuid, zeroUuid),
        partitions: arrayOf(int32),
      }),
      [],
    ),
    rackId: since(11, string, ''),
    clusterId: tagged(0, 12, nullableString, null),
    replicaState: tagged(1, 15, struct({ replicaId: int32, replicaEpoch: int64 }), {
      replicaId: -1,
      replicaEpoch: -1,
    }),
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    errorCode: since(7, int16, 0),
    sessionId: since(7, int32, 0),
    topics: structArray({
      name: until(12, string, ''),
      topicId: since(13, uuid, zeroUuid),
      partitions: structArray({
        index: int32,
        errorCode: int16,
        highWatermark: int64,
        lastStableOffset: int64,
        logStartOffset: since(5, int64, -1),
        abortedTransactions: withDefault(
          null,
          nullableStructArray({ producerId: int64, firstOffset: int64 }),
        ),
        preferredReadReplica: since(11, int32, -1),
        records,
        currentLeader: tagged(1, 12, currentLeader, { leaderId: -1, leaderEpoch: -1 }),
      }),
    }),
    nodeEndpoints: tagged(0, 16, nodeEndpoints, []),
  },
})

export const listOffsets = api({
  key: 2,
  name: 'ListOffsets',
  versions: [1, 11],
  flexibleFrom: 6,
  request: {
    replicaId: int32,
    isolationLevel: since(2, int8, 0),
    topics: structArray({
      name: string,
      partitions: structArray({
        index: int32,
        currentLeaderEpoch: since(4, int32, -1),
        timestamp: int64,
      }),
    }),
    timeoutMs: since(10, int32, 0),
  },
  response: {
    throttleTimeMs: since(2, int32, 0),
    topics: structArray({
      name: string,
      partitions: structArray({
        index: int32,
        errorCode: int16,
        timestamp: int64,
        offset: int64,
        leaderEpoch: since(4, int32, -1),
      }),
    }),
  },
})

export const offsetForLeaderEpoch = api({
  key: 23,
  name: 'OffsetForLeaderEpoch',
  versions: [2, 4],
  flexibleFrom: 4,
  request: {
    replicaId: since(3, int32, -2),
    topics: structArray({
      name: string,
      partitions: structArray({ index: int32, currentLeaderEpoch: int32, leaderEpoch: int32 }),
    }),
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    topics: structArray({
      name: string,
      partitions: structArray({
        errorCode: int16,
        index: int32,
        leaderEpoch: withDefault(-1, int32),
        endOffset: withDefault(-1, int64),
      }),
    }),
  },
})
