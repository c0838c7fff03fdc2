// Schemas for topic administration, leader elections and partition reassignments.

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
  nullableStringSince,
  nullableStruct,
  nullableStructArray,
  since,
  string,
  structArray,
  tagged,
  until,
  uuid,
  withDefault,
} from '../codec/types.ts'
import { operationsOmitted } from './cluster.ts'
import { zeroUuid } from './records.ts'

export const createTopics = api({
  key: 19,
  name: 'CreateTopics',
  versions: [2, 7],
  flexibleFrom: 5,
  request: {
    topics: structArray({
      name: string,
      /** -1 for the default, or if `assignments` are given; the same for `replicationFactor`. */
      numPartitions: int32,
      replicationFactor: int16,
      assignments: structArray({ index: int32, replicaNodes: arrayOf(int32) }),
      configs: structArray({ name: string, value: nullableString }),
    }),
    timeoutMs: int32,
    validateOnly: boolean,
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    topics: structArray({
      name: string,
      topicId: since(7, uuid, zeroUuid),
      ...errorFields,
      numPartitions: since(5, int32, -1),
      replicationFactor: since(5, int16, -1),
      configs: since(
        5,
        nullableStructArray({
          name: string,
          value: nullableString,
          readOnly: boolean,
          source: int8,
          isSensitive: boolean,
        }),
        [],
      ),
      /** The reason if `configs` is missing. */
      configErrorCode: tagged(0, 5, int16, 0),
    }),
  },
})

export const deleteTopics = api({
  key: 20,
  name: 'DeleteTopics',
  versions: [1, 6],
  flexibleFrom: 4,
  request: {
    names: until(5, arrayOf(string), []),
    /** Each by name, or by id if the name is null. */
    topics: since(6, structArray({ name: nullableString, topicId: uuid }), []),
    timeoutMs: int32,
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    topics: structArray({
      name: nullableStringSince(6),
      topicId: since(6, uuid, zeroUuid),
      errorCode: int16,
      errorMessage: since(5, nullableString, null),
    }),
  },
})

export const deleteRecords = api({
  key: 21,
  name: 'DeleteRecords',
  versions: [0, 2],
  flexibleFrom: 2,
  request: {
    topics: structArray({
      name: string,
      /** Offset -1: everything up to the high watermark. */
      partitions: structArray({ index: int32, offset: int64 }),
    }),
    timeoutMs: int32,
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    topics: structArray({
      name: string,
      partitions: structArray({
        index: int32,
        lowWatermark: withDefault(-1, int64),
        errorCode: int16,
      }),
    }),
  },
})

export const createPartitions = api({
  key: 37,
  name: 'CreatePartitions',
  versions: [0, 3],
  flexibleFrom: 2,
  request: {
    topics: structArray({
      name: string,
      /** The total, including existing partitions. */
      numPartitions: int32,
      assignments: nullableStructArray({ replicaNodes: arrayOf(int32) }),
    }),
    timeoutMs: int32,
    validateOnly: boolean,
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    topics: structArray({ name: string, ...errorFields }),
  },
})

/** The pagination cursor. */
const cursor = nullableStruct({ name: string, index: int32 })

export const describeTopicPartitions = api({
  key: 75,
  name: 'DescribeTopicPartitions',
  versions: [0, 0],
  flexibleFrom: 0,
  request: { topics: structArray({ name: string }), partitionsMax: int32, cursor },
  response: {
    throttleTimeMs: withDefault(0, int32),
    topics: structArray({
      errorCode: int16,
      name: nullableString,
      topicId: withDefault(zeroUuid, uuid),
      isInternal: withDefault(false, boolean),
      partitions: structArray({
        errorCode: int16,
        index: int32,
        leaderId: int32,
        leaderEpoch: withDefault(-1, int32),
        replicaNodes: arrayOf(int32),
        isrNodes: arrayOf(int32),
        eligibleLeaderReplicas: withDefault(null, nullableArrayOf(int32)),
        lastKnownEligibleLeaderReplicas: withDefault(null, nullableArrayOf(int32)),
        offlineReplicas: withDefault([], arrayOf(int32)),
      }),
      topicAuthorizedOperations: withDefault(operationsOmitted, int32),
    }),
    nextCursor: withDefault(null, cursor),
  },
})

export const electLeaders = api({
  key: 43,
  name: 'ElectLeaders',
  versions: [0, 2],
  flexibleFrom: 2,
  request: {
    /** 0 preferred, 1 unclean. */
    electionType: since(1, int8, 0),
    /** null for all. */
    topics: nullableStructArray({ name: string, partitions: arrayOf(int32) }),
    timeoutMs: int32,
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    errorCode: since(1, int16, 0),
    topics: structArray({
      name: string,
      partitions: structArray({ index: int32, ...errorFields }),
    }),
  },
})

export const alterPartitionReassignments = api({
  key: 45,
  name: 'AlterPartitionReassignments',
  versions: [0, 1],
  flexibleFrom: 0,
  request: {
    timeoutMs: int32,
    allowReplicationFactorChange: since(1, boolean, true),
    topics: structArray({
      name: string,
      /** A null `replicaNodes` cancels the reassignment. */
      partitions: structArray({ index: int32, replicaNodes: nullableArrayOf(int32) }),
    }),
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    allowReplicationFactorChange: since(1, boolean, true),
    ...errorFields,
    topics: structArray({
      name: string,
      partitions: structArray({ index: int32, ...errorFields }),
    }),
  },
})

export const listPartitionReassignments = api({
  key: 46,
  name: 'ListPartitionReassignments',
  versions: [0, 0],
  flexibleFrom: 0,
  request: {
    timeoutMs: int32,
    /** null for all. */
    topics: nullableStructArray({ name: string, partitions: arrayOf(int32) }),
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    ...errorFields,
    topics: structArray({
      name: string,
      partitions: structArray({
        index: int32,
        replicaNodes: arrayOf(int32),
        addingReplicas: arrayOf(int32),
        removingReplicas: arrayOf(int32),
      }),
    }),
  },
})
