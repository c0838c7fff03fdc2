// Schemas of the classic group protocol, and for describing, listing and deleting groups.

import { api } from '../codec/api.ts'
import {
  arrayOf,
  boolean,
  bytes,
  int16,
  int32,
  nullableString,
  nullableStringSince,
  since,
  string,
  structArray,
  until,
  withDefault,
} from '../codec/types.ts'
import { operationsOmitted } from './cluster.ts'

const noBytes = new Uint8Array(0)

export const joinGroup = api({
  key: 11,
  name: 'JoinGroup',
  versions: [0, 9],
  flexibleFrom: 6,
  request: {
    groupId: string,
    sessionTimeoutMs: int32,
    /** -1 before version 1, where the session timeout is used. */
    rebalanceTimeoutMs: since(1, int32, -1),
    memberId: string,
    instanceId: since(5, nullableString, null),
    protocolType: string,
    protocols: structArray({ name: string, metadata: bytes }),
    reason: since(8, nullableString, null),
  },
  response: {
    throttleTimeMs: since(2, int32, 0),
    errorCode: int16,
    generationId: withDefault(-1, int32),
    protocolType: since(7, nullableString, null),
    protocolName: withDefault(null, nullableStringSince(7)),
    leader: withDefault('', string),
    skipAssignment: since(9, boolean, false),
    memberId: string,
    members: withDefault(
      [],
      structArray({
        memberId: string,
        instanceId: since(5, nullableString, null),
        metadata: bytes,
      }),
    ),
  },
})

export const syncGroup = api({
  key: 14,
  name: 'SyncGroup',
  versions: [0, 5],
  flexibleFrom: 4,
  request: {
    groupId: string,
    generationId: int32,
    memberId: string,
    instanceId: since(3, nullableString, null),
    protocolType: since(5, nullableString, null),
    protocolName: since(5, nullableString, null),
    assignments: structArray({ memberId: string, assignment: bytes }),
  },
  response: {
    throttleTimeMs: since(1, int32, 0),
    errorCode: int16,
    protocolType: since(5, nullableString, null),
    protocolName: since(5, nullableString, null),
    assignment: withDefault(noBytes, bytes),
  },
})

export const heartbeat = api({
  key: 12,
  name: 'Heartbeat',
  versions: [0, 4],
  flexibleFrom: 4,
  request: {
    groupId: string,
    generationId: int32,
    memberId: string,
    instanceId: since(3, nullableString, null),
  },
  response: { throttleTimeMs: since(1, int32, 0), errorCode: int16 },
})

/** A single member up to version 2, then a list of members. */
export const leaveGroup = api({
  key: 13,
  name: 'LeaveGroup',
  versions: [0, 5],
  flexibleFrom: 4,
  request: {
    groupId: string,
    memberId: until(2, string, ''),
    members: since(
      3,
      structArray({
        memberId: string,
        instanceId: nullableString,
        reason: since(5, nullableString, null),
      }),
      [],
    ),
  },
  response: {
    throttleTimeMs: since(1, int32, 0),
    errorCode: int16,
    members: since(
      3,
      structArray({ memberId: string, instanceId: nullableString, errorCode: int16 }),
      [],
    ),
  },
})

export const describeGroups = api({
  key: 15,
  name: 'DescribeGroups',
  versions: [0, 6],
  flexibleFrom: 5,
  request: { groupIds: arrayOf(string), includeAuthorizedOperations: since(3, boolean, false) },
  response: {
    throttleTimeMs: since(1, int32, 0),
    groups: structArray({
      errorCode: int16,
      errorMessage: since(6, nullableString, null),
      groupId: string,
      state: withDefault('', string),
      protocolType: withDefault('', string),
      protocolName: withDefault('', string),
      members: withDefault(
        [],
        structArray({
          memberId: string,
          instanceId: since(4, nullableString, null),
          clientId: string,
          clientHost: string,
          metadata: bytes,
          assignment: bytes,
        }),
      ),
      authorizedOperations: since(3, int32, operationsOmitted),
    }),
  },
})

export const listGroups = api({
  key: 16,
  name: 'ListGroups',
  versions: [0, 5],
  flexibleFrom: 3,
  request: {
    /** Empty for all, like `types`. */
    states: since(4, arrayOf(string), []),
    types: since(5, arrayOf(string), []),
  },
  response: {
    throttleTimeMs: since(1, int32, 0),
    errorCode: int16,
    groups: structArray({
      groupId: string,
      protocolType: string,
      state: since(4, string, ''),
      type: since(5, string, ''),
    }),
  },
})

export const deleteGroups = api({
  key: 42,
  name: 'DeleteGroups',
  versions: [0, 3],
  flexibleFrom: 2,
  request: { groupIds: arrayOf(string) },
  response: {
    throttleTimeMs: withDefault(0, int32),
    groups: structArray({
      groupId: string,
      errorCode: int16,
      errorMessage: since(3, nullableString, null),
    }),
  },
})
