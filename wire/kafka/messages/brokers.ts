// Schemas for describing the cluster, its log directories and its quorum.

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
  nullableStructArray,
  since,
  string,
  structArray,
  uint16,
  uuid,
  withDefault,
} from '../codec/types.ts'
import { operationsOmitted } from './cluster.ts'
import { zeroUuid } from './records.ts'

export const describeCluster = api({
  key: 60,
  name: 'DescribeCluster',
  versions: [0, 2],
  flexibleFrom: 0,
  request: {
    includeClusterAuthorizedOperations: boolean,
    /** 1 brokers, 2 controllers. */
    endpointType: since(1, int8, 1),
    includeFencedBrokers: since(2, boolean, false),
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    ...errorFields,
    endpointType: since(1, int8, 1),
    clusterId: string,
    controllerId: withDefault(-1, int32),
    brokers: structArray({
      nodeId: int32,
      host: string,
      port: int32,
      rack: withDefault(null, nullableString),
      isFenced: since(2, boolean, false),
    }),
    clusterAuthorizedOperations: withDefault(operationsOmitted, int32),
  },
})

export const alterReplicaLogDirs = api({
  key: 34,
  name: 'AlterReplicaLogDirs',
  versions: [1, 2],
  flexibleFrom: 2,
  request: {
    dirs: structArray({
      path: string,
      topics: structArray({ name: string, partitions: arrayOf(int32) }),
    }),
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    topics: structArray({
      name: string,
      partitions: structArray({ index: int32, errorCode: int16 }),
    }),
  },
})

export const describeLogDirs = api({
  key: 35,
  name: 'DescribeLogDirs',
  versions: [1, 5],
  flexibleFrom: 2,
  request: {
    /** null for all. */
    topics: nullableStructArray({ name: string, partitions: arrayOf(int32) }),
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    errorCode: since(3, int16, 0),
    logDirs: structArray({
      errorCode: int16,
      path: string,
      topics: structArray({
        name: string,
        partitions: structArray({
          index: int32,
          sizeBytes: int64,
          offsetLag: withDefault(0, int64),
          isFuture: withDefault(false, boolean),
        }),
      }),
      totalBytes: since(4, int64, -1),
      usableBytes: since(4, int64, -1),
      isCordoned: since(5, boolean, false),
    }),
  },
})

const quorumReplicas = structArray({
  replicaId: int32,
  replicaDirectoryId: since(2, uuid, zeroUuid),
  logEndOffset: int64,
  lastFetchTimestamp: since(1, int64, -1),
  lastCaughtUpTimestamp: since(1, int64, -1),
})

export const describeQuorum = api({
  key: 55,
  name: 'DescribeQuorum',
  versions: [0, 2],
  flexibleFrom: 0,
  request: { topics: structArray({ name: string, partitions: structArray({ index: int32 }) }) },
  response: {
    errorCode: int16,
    errorMessage: since(2, nullableString, null),
    topics: withDefault(
      [],
      structArray({
        name: string,
        partitions: structArray({
          index: int32,
          errorCode: int16,
          errorMessage: since(2, nullableString, null),
          leaderId: int32,
          leaderEpoch: int32,
          highWatermark: int64,
          voters: quorumReplicas,
          observers: quorumReplicas,
        }),
      }),
    ),
    nodes: since(
      2,
      structArray({
        nodeId: int32,
        listeners: structArray({ name: string, host: string, port: uint16 }),
      }),
      [],
    ),
  },
})
