// Schemas for describing share groups and for reading, setting and deleting their offsets (KIP-932).

import { api } from '../codec/api.ts'
import {
  arrayOf,
  boolean,
  errorFields,
  int32,
  int64,
  nullableString,
  nullableStructArray,
  since,
  string,
  struct,
  structArray,
  uuid,
  withDefault,
} from '../codec/types.ts'
import { operationsOmitted } from './cluster.ts'
import { zeroUuid } from './records.ts'

const throttleTimeMs = withDefault(0, int32)
const topic = { name: string, topicId: withDefault(zeroUuid, uuid) }

export const shareGroupDescribe = api({
  key: 77,
  name: 'ShareGroupDescribe',
  versions: [1, 1],
  flexibleFrom: 0,
  request: { groupIds: arrayOf(string), includeAuthorizedOperations: boolean },
  response: {
    throttleTimeMs,
    groups: structArray({
      ...errorFields,
      groupId: string,
      state: withDefault('', string),
      groupEpoch: withDefault(0, int32),
      assignmentEpoch: withDefault(0, int32),
      assignorName: withDefault('', string),
      members: withDefault(
        [],
        structArray({
          memberId: string,
          rackId: withDefault(null, nullableString),
          memberEpoch: int32,
          clientId: string,
          clientHost: string,
          subscribedTopicNames: arrayOf(string),
          assignment: struct({
            topics: structArray({ topicId: uuid, name: string, partitions: arrayOf(int32) }),
          }),
        }),
      ),
      authorizedOperations: withDefault(operationsOmitted, int32),
    }),
  },
})

export const describeShareGroupOffsets = api({
  key: 90,
  name: 'DescribeShareGroupOffsets',
  versions: [0, 1],
  flexibleFrom: 0,
  request: {
    groups: structArray({
      groupId: string,
      /** null for all. */
      topics: nullableStructArray({ name: string, partitions: arrayOf(int32) }),
    }),
  },
  response: {
    throttleTimeMs,
    groups: structArray({
      groupId: string,
      topics: structArray({
        ...topic,
        partitions: structArray({
          index: int32,
          startOffset: withDefault(-1, int64),
          leaderEpoch: withDefault(0, int32),
          lag: since(1, int64, -1),
          ...errorFields,
        }),
      }),
      ...errorFields,
    }),
  },
})

export const alterShareGroupOffsets = api({
  key: 91,
  name: 'AlterShareGroupOffsets',
  versions: [0, 0],
  flexibleFrom: 0,
  request: {
    groupId: string,
    topics: structArray({
      name: string,
      partitions: structArray({ index: int32, startOffset: int64 }),
    }),
  },
  response: {
    throttleTimeMs,
    ...errorFields,
    topics: structArray({ ...topic, partitions: structArray({ index: int32, ...errorFields }) }),
  },
})

export const deleteShareGroupOffsets = api({
  key: 92,
  name: 'DeleteShareGroupOffsets',
  versions: [0, 0],
  flexibleFrom: 0,
  request: { groupId: string, topics: structArray({ name: string }) },
  response: { throttleTimeMs, ...errorFields, topics: structArray({ ...topic, ...errorFields }) },
})
