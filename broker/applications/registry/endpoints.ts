// The routes of Confluent's registry API, with their permissions and handlers.

import { schemaTypes } from '../../../wire/registry.ts'
import type { AclOperation } from '../../core/security/grant.ts'
import { deleteSubject, deleteVersion } from './delete.ts'
import * as queries from './queries.ts'
import { lookUp, register, testCompatibility } from './register.ts'
import type { RegistryRequest } from './request.ts'
import * as settings from './settings.ts'

export interface Endpoint {
  readonly summary: string
  readonly handle: (request: RegistryRequest) => unknown
  /** The permission on the subject's topic, or without a subject on the cluster. Default: `describe` on a subject. */
  readonly needs?: AclOperation
  readonly parameters?: readonly Parameter[]
}

export const parameterHelp = {
  brief: 'true: leave out the text of the schemas',
  defaultToGlobal: "true: respond with the registry's setting if the subject has none",
  deleted: 'true: include soft-deleted versions',
  deletedOnly: 'true: list only what is soft-deleted',
  dryRun: 'true: only check the request, and delete nothing',
  force: 'true: import although the subject has versions, or is not in IMPORT mode',
  format: 'serialized: respond with a Protobuf schema as a base64 descriptor',
  latestOnly: "true: list only each subject's latest version",
  limit: 'the most items to list',
  normalize: 'true: ignore differences that do not change the meaning of the schema',
  offset: 'the number of items to skip',
  permanent: 'true: remove what has been soft-deleted',
  subjectPrefix: 'list only the subjects that start with this',
  verbose: 'true: respond with the reasons too',
} as const

type Parameter = keyof typeof parameterHelp

const endpoint = (
  summary: string,
  handle: Endpoint['handle'],
  ...parameters: readonly Parameter[]
): Endpoint => ({ summary, handle, parameters })
const needing = (needs: AclOperation, ...fields: Parameters<typeof endpoint>): Endpoint => ({
  ...endpoint(...fields),
  needs,
})
const textOf =
  (handle: (request: RegistryRequest) => Promise<{ readonly schema: string }>) =>
  async (request: RegistryRequest): Promise<string> =>
    (await handle(request)).schema

const paging = ['offset', 'limit'] as const
const ofVersion = '/subjects/{subject}/versions/{version}'

/** By method and path. A handler that returns a string responds with that text, and the others with JSON. */
export const endpoints: Readonly<Record<string, Endpoint>> = {
  'GET /schemas': endpoint(
    'List the versions of all subjects',
    queries.listSchemas,
    'subjectPrefix',
    'deleted',
    'latestOnly',
    'brief',
    ...paging,
  ),
  'GET /schemas/types': endpoint('List the schema formats', () => schemaTypes),
  'GET /schemas/ids/{schemaId}': endpoint('Get a schema by its id', queries.getSchema, 'format'),
  'GET /schemas/ids/{schemaId}/schema': endpoint(
    'Get only the text of a schema',
    textOf(queries.getSchema),
    'format',
  ),
  'GET /schemas/ids/{schemaId}/subjects': endpoint(
    'List the subjects of a schema',
    queries.listSchemaSubjects,
    'deleted',
    ...paging,
  ),
  'GET /schemas/ids/{schemaId}/versions': endpoint(
    'List the versions that have a schema',
    queries.listSchemaVersions,
    'deleted',
    ...paging,
  ),
  'GET /schemas/guids/{guid}': endpoint('Get a schema by its GUID', queries.getSchema, 'format'),
  'GET /schemas/guids/{guid}/ids': endpoint('List the ids of a GUID', queries.listIds),
  'GET /subjects': endpoint(
    'List the subjects',
    queries.listSubjects,
    'subjectPrefix',
    'deleted',
    'deletedOnly',
    ...paging,
  ),
  'POST /subjects/{subject}': endpoint(
    "Find a schema among a subject's versions",
    lookUp,
    'normalize',
    'deleted',
    'format',
  ),
  'DELETE /subjects/{subject}': needing(
    'delete',
    'Delete all versions of a subject',
    deleteSubject,
    'permanent',
    'dryRun',
  ),
  'GET /subjects/{subject}/versions': endpoint(
    "List a subject's versions",
    queries.listVersions,
    'deleted',
    'deletedOnly',
    ...paging,
  ),
  'POST /subjects/{subject}/versions': needing(
    'write',
    'Register a schema',
    register,
    'normalize',
    'force',
  ),
  [`GET ${ofVersion}`]: endpoint(
    'Get a version of a subject',
    queries.getVersion,
    'deleted',
    'format',
  ),
  [`DELETE ${ofVersion}`]: needing(
    'delete',
    'Delete a version of a subject',
    deleteVersion,
    'permanent',
    'dryRun',
  ),
  [`GET ${ofVersion}/schema`]: endpoint(
    'Get only the text of a version',
    textOf(queries.getVersion),
    'deleted',
    'format',
  ),
  [`GET ${ofVersion}/referencedby`]: endpoint(
    'List the schemas that reference a version',
    queries.listReferrers,
    ...paging,
  ),
  'POST /compatibility/subjects/{subject}/versions': endpoint(
    'Test whether a schema could be registered',
    testCompatibility,
    'normalize',
    'verbose',
  ),
  [`POST /compatibility${ofVersion}`]: endpoint(
    'Test a schema against one version',
    testCompatibility,
    'normalize',
    'verbose',
  ),
  'GET /config': endpoint("Get the registry's compatibility level", settings.getConfig),
  'PUT /config': needing(
    'alterConfigs',
    "Set the registry's compatibility level",
    settings.setConfig,
  ),
  'DELETE /config': needing(
    'alterConfigs',
    "Reset the registry's compatibility level",
    settings.deleteConfig,
    'dryRun',
  ),
  'GET /config/{subject}': endpoint(
    "Get a subject's compatibility level",
    settings.getConfig,
    'defaultToGlobal',
  ),
  'PUT /config/{subject}': needing(
    'alterConfigs',
    "Set a subject's compatibility level",
    settings.setConfig,
  ),
  'DELETE /config/{subject}': needing(
    'alterConfigs',
    "Remove a subject's compatibility level",
    settings.deleteConfig,
    'dryRun',
  ),
  'GET /mode': endpoint("Get the registry's mode", settings.getMode),
  'PUT /mode': needing('alterConfigs', "Set the registry's mode", settings.setMode, 'force'),
  'GET /mode/{subject}': endpoint("Get a subject's mode", settings.getMode, 'defaultToGlobal'),
  'PUT /mode/{subject}': needing('alterConfigs', "Set a subject's mode", settings.setMode, 'force'),
  'DELETE /mode/{subject}': needing(
    'alterConfigs',
    "Remove a subject's mode",
    settings.deleteMode,
    'dryRun',
  ),
}
