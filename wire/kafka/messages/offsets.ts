// Schemas for committing, fetching and deleting group offsets.

import { api } from '../codec/api.ts'
import {
  arrayOf,
  between,
  boolean,
  int16,
  int32,
  int64,
  nullableString,
  nullableStructArray,
  since,
  string,
  structArray,
  until,
  uuid,
  withDefault,
} from '../codec/types.ts'
import { zeroUuid } from './records.ts'

export const offsetCommit = api({
  key: 8,
  name: 'OffsetCommit',
  versions: [2, 10],
  flexibleFrom: 8,
  request: {
    groupId: string,
    /** Generation of a classic group, or the member's epoch. */
    generationOrEpoch: int32,
    memberId: string,
    retentionTimeMs: until(4, int64, -1),
    instanceId: since(7, nullableString, null),
    topics: structArray({
      name: until(9, string, ''),
      topicId: since(10, uuid, zeroUuid),
      partitions: structArray({
        index: int32,
        offset: int64,
        leaderEpoch: since(6, int32, -1),
        metadata: nullableString,
      }),
    }),
  },
  response: {
    throttleTimeMs: since(3, int32, 0),
    topics: structArray({
      name: until(9, string, ''),
      topicId: since(10, uuid, zeroUuid),
      partitions: structArray({ index: int32, errorCode: int16 }),
    }),
  },
})

/** A single group up to version 7, then a list of groups. */
export const offsetFetch = api({
  key: 9,
  name: 'OffsetFetch',
  versions: [1, 10],
  flexibleFrom: 6,
  request: {
    groupId: until(7, string, ''),
    /** null for all. */
    topics: until(7, nullableStructArray({ name: string, partitions: arrayOf(int32) }), []),
    groups: since(
      8,
      structArray({
        groupId: string,
        memberId: since(9, nullableString, null),
        memberEpoch: since(9, int32, -1),
        /** null for all. */
        topics: nullableStructArray({
          name: until(9, string, ''),
          topicId: since(10, uuid, zeroUuid),
          partitions: arrayOf(int32),
        }),
      }),
      [],
    ),
    requireStable: since(7, boolean, false),
  },
  response: {
    throttleTimeMs: since(3, int32, 0),
    topics: until(
      7,
      structArray({
        name: string,
        partitions: structArray({
          index: int32,
          offset: int64,
          leaderEpoch: since(5, int32, -1),
          metadata: nullableString,
          errorCode: withDefault(0, int16),
        }),
      }),
      [],
    ),
    errorCode: between(2, 7, int16, 0),
    groups: since(
      8,
      structArray({
        groupId: string,
        topics: structArray({
          name: until(9, string, ''),
          topicId: since(10, uuid, zeroUuid),
          partitions: structArray({
            index: int32,
            offset: int64,
            leaderEpoch: withDefault(-1, int32),
            metadata: nullableString,
            errorCode: withDefault(0, int16),
          }),
        }),
        errorCode: withDefault(0, int16),
      }),
      [],
    ),
  },
})

export const offsetDelete = api({
  key: 47,
  name: 'OffsetDelete',
  versions: [0, 0],
  request: {
    groupId: string,
    topics: structArray({ name: string, partitions: structArray({ index: int32 }) }),
  },
  response: {
    errorCode: int16,
    throttleTimeMs: withDefault(0, int32),
    topics: withDefault(
      [],
      structArray({ name: string, partitions: structArray({ index: int32, errorCode: int16 }) }),
    ),
  },
})
