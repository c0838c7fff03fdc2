// Schemas for SASL, ACLs, client quotas and SCRAM credentials.

import { api } from '../codec/api.ts'
import {
  arrayOf,
  boolean,
  bytes,
  errorFields,
  float64,
  int8,
  int16,
  int32,
  int64,
  nullableString,
  nullableStructArray,
  since,
  string,
  structArray,
  withDefault,
} from '../codec/types.ts'

const noBytes = new Uint8Array(0)

export const saslHandshake = api({
  key: 17,
  name: 'SaslHandshake',
  versions: [0, 1],
  request: { mechanism: string },
  response: { errorCode: int16, mechanisms: arrayOf(string) },
})

export const saslAuthenticate = api({
  key: 36,
  name: 'SaslAuthenticate',
  versions: [0, 2],
  flexibleFrom: 2,
  request: { authBytes: bytes },
  response: {
    ...errorFields,
    authBytes: withDefault(noBytes, bytes),
    /** 0: valid as long as the connection lasts. */
    sessionLifetimeMs: since(1, int64, 0),
  },
})

/** A null field matches any value. */
const aclFilter = {
  resourceType: int8,
  resourceName: nullableString,
  patternType: int8,
  principal: nullableString,
  host: nullableString,
  operation: int8,
  permissionType: int8,
}

const acl = {
  resourceType: int8,
  resourceName: string,
  patternType: int8,
  principal: string,
  host: string,
  operation: int8,
  permissionType: int8,
}

export const describeAcls = api({
  key: 29,
  name: 'DescribeAcls',
  versions: [1, 3],
  flexibleFrom: 2,
  request: aclFilter,
  response: {
    throttleTimeMs: withDefault(0, int32),
    ...errorFields,
    resources: withDefault(
      [],
      structArray({
        resourceType: int8,
        resourceName: string,
        patternType: int8,
        acls: structArray({
          principal: string,
          host: string,
          operation: int8,
          permissionType: int8,
        }),
      }),
    ),
  },
})

export const createAcls = api({
  key: 30,
  name: 'CreateAcls',
  versions: [1, 3],
  flexibleFrom: 2,
  request: { acls: structArray(acl) },
  response: {
    throttleTimeMs: withDefault(0, int32),
    /** In the order of the request. */
    results: structArray(errorFields),
  },
})

export const deleteAcls = api({
  key: 31,
  name: 'DeleteAcls',
  versions: [1, 3],
  flexibleFrom: 2,
  request: { filters: structArray(aclFilter) },
  response: {
    throttleTimeMs: withDefault(0, int32),
    /** In the order of the request. */
    results: structArray({
      ...errorFields,
      acls: withDefault(
        [],
        structArray({
          errorCode: withDefault(0, int16),
          errorMessage: withDefault(null, nullableString),
          ...acl,
        }),
      ),
    }),
  },
})

/** A user, client id or address, or a combination. The default of a type has no name. */
const quotaEntity = structArray({ entityType: string, entityName: nullableString })

export const describeClientQuotas = api({
  key: 48,
  name: 'DescribeClientQuotas',
  versions: [0, 1],
  flexibleFrom: 1,
  request: {
    /** Match type: 0 this name, 1 the default, 2 any with a quota. */
    components: structArray({ entityType: string, matchType: int8, match: nullableString }),
    strict: boolean,
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    ...errorFields,
    /** null on error. */
    entries: nullableStructArray({
      entity: quotaEntity,
      values: structArray({ key: string, value: float64 }),
    }),
  },
})

export const alterClientQuotas = api({
  key: 49,
  name: 'AlterClientQuotas',
  versions: [0, 1],
  flexibleFrom: 1,
  request: {
    entries: structArray({
      entity: quotaEntity,
      values: structArray({ key: string, value: float64, remove: boolean }),
    }),
    validateOnly: boolean,
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    entries: structArray({ ...errorFields, entity: quotaEntity }),
  },
})

/** 1 SCRAM-SHA-256, 2 SCRAM-SHA-512. */
const mechanism = int8

export const describeUserScramCredentials = api({
  key: 50,
  name: 'DescribeUserScramCredentials',
  versions: [0, 0],
  flexibleFrom: 0,
  request: {
    /** null or empty for all. */
    users: nullableStructArray({ name: string }),
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    ...errorFields,
    users: withDefault(
      [],
      structArray({
        name: string,
        ...errorFields,
        credentials: withDefault([], structArray({ mechanism, iterations: int32 })),
      }),
    ),
  },
})

export const alterUserScramCredentials = api({
  key: 51,
  name: 'AlterUserScramCredentials',
  versions: [0, 0],
  flexibleFrom: 0,
  request: {
    deletions: structArray({ name: string, mechanism }),
    upsertions: structArray({
      name: string,
      mechanism,
      iterations: int32,
      salt: bytes,
      saltedPassword: bytes,
    }),
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    users: structArray({ name: string, ...errorFields }),
  },
})
