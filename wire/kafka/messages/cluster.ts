// Schemas for discovery: ApiVersions, Metadata, FindCoordinator.

import { api } from '../codec/api.ts'
import {
  arrayOf,
  between,
  boolean,
  errorFields,
  int8,
  int16,
  int32,
  int64,
  nullableString,
  nullableStringSince,
  nullableStructArray,
  since,
  string,
  structArray,
  tagged,
  until,
  uuid,
} from '../codec/types.ts'
import { zeroUuid } from './records.ts'

export const apiVersions = api({
  key: 18,
  name: 'ApiVersions',
  versions: [0, 5],
  flexibleFrom: 3,
  request: {
    clientSoftwareName: since(3, string, ''),
    clientSoftwareVersion: since(3, string, ''),
    /** The cluster and broker that the client expects; null and -1 if it does not know. */
    clusterId: since(5, nullableString, null),
    nodeId: since(5, int32, -1),
  },
  response: {
    errorCode: int16,
    apiKeys: structArray({ apiKey: int16, minVersion: int16, maxVersion: int16 }),
    throttleTimeMs: since(1, int32, 0),
    supportedFeatures: tagged(
      0,
      3,
      structArray({ name: string, minVersion: int16, maxVersion: int16 }),
      [],
    ),
    finalizedFeaturesEpoch: tagged(1, 3, int64, -1),
    finalizedFeatures: tagged(
      2,
      3,
      structArray({ name: string, maxVersionLevel: int16, minVersionLevel: int16 }),
      [],
    ),
  },
})

/** The value of an `authorizedOperations` field that was not requested. */
export const operationsOmitted = -2147483648

export const metadata = api({
  key: 3,
  name: 'Metadata',
  versions: [0, 13],
  flexibleFrom: 9,
  request: {
    topics: nullableStructArray({
      topicId: since(10, uuid, zeroUuid),
      name: nullableStringSince(10),
    }),
    allowAutoTopicCreation: since(4, boolean, true),
    includeClusterAuthorizedOperations: between(8, 10, boolean, false),
    includeTopicAuthorizedOperations: since(8, boolean, false),
  },
  response: {
    throttleTimeMs: since(3, int32, 0),
    brokers: structArray({
      nodeId: int32,
      host: string,
      port: int32,
      rack: since(1, nullableString, null),
    }),
    clusterId: since(2, nullableString, null),
    controllerId: since(1, int32, -1),
    topics: structArray({
      errorCode: int16,
      name: nullableStringSince(12),
      topicId: since(10, uuid, zeroUuid),
      isInternal: since(1, boolean, false),
      partitions: structArray({
        errorCode: int16,
        index: int32,
        leaderId: int32,
        leaderEpoch: since(7, int32, -1),
        replicaNodes: arrayOf(int32),
        isrNodes: arrayOf(int32),
        offlineReplicas: since(5, arrayOf(int32), []),
      }),
      topicAuthorizedOperations: since(8, int32, operationsOmitted),
    }),
    clusterAuthorizedOperations: between(8, 10, int32, operationsOmitted),
    errorCode: since(13, int16, 0),
  },
})

export const findCoordinator = api({
  key: 10,
  name: 'FindCoordinator',
  versions: [0, 6],
  flexibleFrom: 3,
  request: {
    key: until(3, string, ''),
    keyType: since(1, int8, 0),
    keys: since(4, arrayOf(string), []),
  },
  response: {
    throttleTimeMs: since(1, int32, 0),
    errorCode: until(3, int16, 0),
    errorMessage: between(1, 3, nullableString, null),
    nodeId: until(3, int32, -1),
    host: until(3, string, ''),
    port: until(3, int32, -1),
    coordinators: since(
      4,
      structArray({
        key: string,
        nodeId: int32,
        host: string,
        port: int32,
        ...errorFields,
      }),
      [],
    ),
  },
})
