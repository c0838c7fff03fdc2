// Schemas of the APIs that share consumers use (KIP-932). Version 0 was a preview, which Kafka has removed.

import { api } from '../codec/api.ts'
import {
  arrayOf,
  boolean,
  errorFields,
  int8,
  int16,
  int32,
  int64,
  nullableArrayOf,
  nullableString,
  nullableStruct,
  records,
  since,
  string,
  struct,
  structArray,
  uuid,
  withDefault,
} from '../codec/types.ts'

const topicsById = structArray({ topicId: uuid, partitions: arrayOf(int32) })

const responseHead = { throttleTimeMs: withDefault(0, int32), ...errorFields }

export const shareGroupHeartbeat = api({
  key: 76,
  name: 'ShareGroupHeartbeat',
  versions: [1, 1],
  flexibleFrom: 0,
  request: {
    groupId: string,
    memberId: string,
    /** 0 to join, -1 to leave. */
    memberEpoch: int32,
    /** In the following fields, null means "unchanged since the last heartbeat". */
    rackId: nullableString,
    subscribedTopicNames: nullableArrayOf(string),
  },
  response: {
    ...responseHead,
    memberId: withDefault(null, nullableString),
    memberEpoch: withDefault(0, int32),
    heartbeatIntervalMs: withDefault(0, int32),
    /** null: unchanged since the last response. */
    assignment: withDefault(null, nullableStruct({ topics: topicsById })),
  },
})

const session = {
  groupId: nullableString,
  memberId: nullableString,
  /** 0 opens a share session and -1 closes it. The requests in between count from 1. */
  sessionEpoch: int32,
}

const acknowledgedTopics = structArray({
  topicId: uuid,
  partitions: structArray({
    index: int32,
    /** `types` has one entry for each offset, or one for all: 0 gap, 1 accept, 2 release, 3 reject, 4 renew. */
    batches: structArray({ firstOffset: int64, lastOffset: int64, types: arrayOf(int8) }),
  }),
})

const partitionHead = {
  index: int32,
  errorCode: withDefault(0, int16),
  errorMessage: withDefault(null, nullableString),
}

/** Set only with NOT_LEADER_OR_FOLLOWER. */
const currentLeader = withDefault(
  { leaderId: -1, leaderEpoch: -1 },
  struct({ leaderId: int32, leaderEpoch: int32 }),
)

const nodeEndpoints = withDefault(
  [],
  structArray({ nodeId: int32, host: string, port: int32, rack: nullableString }),
)

export const shareFetch = api({
  key: 78,
  name: 'ShareFetch',
  versions: [1, 2],
  flexibleFrom: 0,
  request: {
    ...session,
    maxWaitMs: int32,
    minBytes: int32,
    maxBytes: int32,
    maxRecords: int32,
    batchSize: int32,
    /** 0 may exceed `maxRecords` to end with a whole batch, 1 may not (KIP-1206). */
    acquireMode: since(2, int8, 0),
    /** True if any acknowledgment renews a lock (KIP-1222). Such a request fetches nothing. */
    isRenewAck: since(2, boolean, false),
    /** Partitions to add to the session, and acknowledgments. */
    topics: acknowledgedTopics,
    forgottenTopics: topicsById,
  },
  response: {
    ...responseHead,
    acquisitionLockTimeoutMs: withDefault(0, int32),
    topics: structArray({
      topicId: uuid,
      partitions: structArray({
        ...partitionHead,
        acknowledgeErrorCode: withDefault(0, int16),
        acknowledgeErrorMessage: withDefault(null, nullableString),
        currentLeader,
        records,
        /** The records that the member holds. The batches may contain others. */
        acquiredRecords: withDefault(
          [],
          structArray({ firstOffset: int64, lastOffset: int64, deliveryCount: int16 }),
        ),
      }),
    }),
    nodeEndpoints,
  },
})

export const shareAcknowledge = api({
  key: 79,
  name: 'ShareAcknowledge',
  versions: [1, 2],
  flexibleFrom: 0,
  request: { ...session, isRenewAck: since(2, boolean, false), topics: acknowledgedTopics },
  response: {
    ...responseHead,
    acquisitionLockTimeoutMs: since(2, int32, 0),
    topics: structArray({
      topicId: uuid,
      partitions: structArray({ ...partitionHead, currentLeader }),
    }),
    nodeEndpoints,
  },
})
