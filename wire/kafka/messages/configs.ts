// Schemas for describing and altering topic and broker configs.

import { api } from '../codec/api.ts'
import {
  arrayOf,
  boolean,
  errorFields,
  int8,
  int16,
  int32,
  nullableArrayOf,
  nullableString,
  since,
  string,
  structArray,
  withDefault,
} from '../codec/types.ts'

/** The values of Kafka's ConfigResource.Type. */
export const resourceTypes = {
  topic: 2,
  broker: 4,
  brokerLogger: 8,
  clientMetrics: 16,
  group: 32,
} as const

/** The source of a config value. */
export const configSources = {
  topic: 1,
  broker: 2,
  brokerDefault: 3,
  static: 4,
  default: 5,
  brokerLogger: 6,
  clientMetrics: 7,
  group: 8,
} as const

export const describeConfigs = api({
  key: 32,
  name: 'DescribeConfigs',
  versions: [1, 4],
  flexibleFrom: 4,
  request: {
    resources: structArray({
      resourceType: int8,
      resourceName: string,
      /** null for all. */
      configNames: nullableArrayOf(string),
    }),
    includeSynonyms: boolean,
    includeDocumentation: since(3, boolean, false),
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    resources: structArray({
      ...errorFields,
      resourceType: int8,
      resourceName: string,
      configs: withDefault(
        [],
        structArray({
          name: string,
          value: nullableString,
          readOnly: boolean,
          source: int8,
          isSensitive: withDefault(false, boolean),
          synonyms: withDefault(
            [],
            structArray({ name: string, value: nullableString, source: int8 }),
          ),
          type: since(3, int8, 0),
          documentation: since(3, nullableString, null),
        }),
      ),
    }),
  },
})

const alterResults = structArray({ ...errorFields, resourceType: int8, resourceName: string })

/** Replaces all configs of each resource. */
export const alterConfigs = api({
  key: 33,
  name: 'AlterConfigs',
  versions: [0, 2],
  flexibleFrom: 2,
  request: {
    resources: structArray({
      resourceType: int8,
      resourceName: string,
      configs: structArray({ name: string, value: nullableString }),
    }),
    validateOnly: boolean,
  },
  response: { throttleTimeMs: withDefault(0, int32), resources: alterResults },
})

export const incrementalAlterConfigs = api({
  key: 44,
  name: 'IncrementalAlterConfigs',
  versions: [0, 1],
  flexibleFrom: 1,
  request: {
    resources: structArray({
      resourceType: int8,
      resourceName: string,
      /** Operation: 0 set, 1 delete, 2 append to a list, 3 subtract from it. */
      configs: structArray({ name: string, operation: int8, value: nullableString }),
    }),
    validateOnly: boolean,
  },
  response: { throttleTimeMs: withDefault(0, int32), resources: alterResults },
})

/** Version 0 only lists subscriptions for client metrics. */
export const listConfigResources = api({
  key: 74,
  name: 'ListConfigResources',
  versions: [0, 1],
  flexibleFrom: 0,
  request: {
    /** Empty for all. */
    resourceTypes: since(1, arrayOf(int8), [resourceTypes.clientMetrics]),
  },
  response: {
    throttleTimeMs: withDefault(0, int32),
    errorCode: int16,
    resources: structArray({
      resourceName: string,
      resourceType: since(1, int8, resourceTypes.clientMetrics),
    }),
  },
})
