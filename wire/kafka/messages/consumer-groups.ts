// Schemas of the consumer group protocol with broker-side assignment (KIP-848).

import { api } from '../codec/api.ts'
import {
  arrayOf,
  boolean,
  errorFields,
  int8,
  int32,
  nullableArrayOf,
  nullableString,
  nullableStruct,
  nullableStructArray,
  since,
  string,
  struct,
  structArray,
  uuid,
  withDefault,
} from '../codec/types.ts'
import { operationsOmitted } from './cluster.ts'

const topicsById = structArray({ topicId: uuid, partitions: arrayOf(int32) })

export const consumerGroupHeartbeat = api({
  key: 68,
  name: 'ConsumerGroupHeartbeat',
  versions: [0, 1],
  flexibleFrom: 0,
  request: {
    groupId: string,
    memberId: string,
    /** 0 to join, -1 to leave, -2 to leave temporarily (with an instance id). */
    memberEpoch: int32,
    /** In the following fields, null and -1 mean "unchanged since the last heartbeat". */
    instanceId: nullableString,
    rackId: nullableString,
    rebalanceTimeoutMs: int32,
    subscribedTopicNames: nullableArrayOf(string),
    subscribedTopicRegex: since(1, nullableString, null),
    serverAssignor: nullableString,
    /** The partitions that the member owns. */
    topics: nullableStructArray({ topicId: uuid, partitions: arrayOf(int32) }),
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    ...errorFields,
    memberId: withDefault(null, nullableString),
    memberEpoch: withDefault(0, int32),
    heartbeatIntervalMs: withDefault(0, int32),
    /** null: unchanged since the last response. */
    assignment: withDefault(null, nullableStruct({ topics: topicsById })),
  },
})

const describedAssignment = struct({
  topics: structArray({ topicId: uuid, name: string, partitions: arrayOf(int32) }),
})

export const consumerGroupDescribe = api({
  key: 69,
  name: 'ConsumerGroupDescribe',
  versions: [0, 1],
  flexibleFrom: 0,
  request: { groupIds: arrayOf(string), includeAuthorizedOperations: boolean },
  response: {
    throttleTimeMs: withDefault(0, int32),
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
          instanceId: withDefault(null, nullableString),
          rackId: withDefault(null, nullableString),
          memberEpoch: int32,
          clientId: string,
          clientHost: string,
          subscribedTopicNames: arrayOf(string),
          subscribedTopicRegex: withDefault(null, nullableString),
          assignment: describedAssignment,
          targetAssignment: describedAssignment,
          /** 0 classic, 1 consumer, -1 unknown. */
          memberType: since(1, int8, -1),
        }),
      ),
      authorizedOperations: withDefault(operationsOmitted, int32),
    }),
  },
})
