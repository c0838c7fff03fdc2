// The built-in schema registry as its clients see it (docs/develop/registry.md, protocol.md 19). It has one API,
// Confluent's, whose routes the CLI and the console call over their WebSocket.

import type { SchemaType } from './schemas.ts'
import type { PreviewSource } from './text/previews/preview.ts'

/** The table that holds the registry. */
export const registryTable = '__schema_registry'

/** The default `limit` of `GET /schemas`, as in Confluent's registry. */
export const schemasPerPage = 1000

export const schemaTypes: readonly SchemaType[] = ['AVRO', 'JSON', 'PROTOBUF']

export const compatibilityLevels = [
  'BACKWARD',
  'BACKWARD_TRANSITIVE',
  'FORWARD',
  'FORWARD_TRANSITIVE',
  'FULL',
  'FULL_TRANSITIVE',
  'NONE',
] as const
export type CompatibilityLevel = (typeof compatibilityLevels)[number]

export interface SchemaReference {
  /** What the schema calls it: an Avro type's full name, a Protobuf import's path, or a JSON Schema's `$ref`. */
  readonly name: string
  readonly subject: string
  readonly version: number
}

/** A schema in a request or a response. */
export interface SchemaBody {
  readonly schema: string
  /** Default: `AVRO`. */
  readonly schemaType?: SchemaType
  readonly references?: readonly SchemaReference[]
}

export interface SubjectVersion extends SchemaBody {
  readonly subject: string
  readonly version: number
  readonly id: number
  readonly guid: string
  readonly deleted?: true
}

export interface RegistryCall {
  /** A method and a path, such as `GET /subjects/{subject}/versions`. */
  readonly route: string
  /** These four fill the path. */
  readonly subject?: string | undefined
  readonly version?: string | undefined
  readonly schemaId?: string | undefined
  readonly guid?: string | undefined
  /** The query. */
  readonly parameters?: Readonly<Record<string, string>> | undefined
  readonly body?: object | undefined
}

/** Lookups and compatibility checks are posted, but change nothing. */
export function operationOf(route: string): 'readRegistry' | 'changeRegistry' {
  return /^(GET |POST \/compatibility\/|POST \/subjects\/\{subject\}$)/.test(route)
    ? 'readRegistry'
    : 'changeRegistry'
}

/** @returns the route's JSON response */
export async function callRegistry<T>(source: PreviewSource, call: RegistryCall): Promise<T> {
  const { result } = await source.call(operationOf(call.route), { ...call }, { failFast: true })
  return result as T
}

/**
 * Lists the latest version of each subject, or all versions of one, also the soft-deleted ones. The text of their
 * schemas is empty.
 */
export async function listVersions(
  source: PreviewSource,
  subject?: string,
): Promise<readonly SubjectVersion[]> {
  const selection =
    subject === undefined ? { latestOnly: 'true' } : { subjectPrefix: subject, deleted: 'true' }
  const all: SubjectVersion[] = []
  for (;;) {
    const parameters = { ...selection, brief: 'true', offset: String(all.length) }
    const page = await callRegistry<SubjectVersion[]>(source, { route: 'GET /schemas', parameters })
    // A subject sorts before the others that start with its name.
    all.push(...page.filter(each => each.subject === (subject ?? each.subject)))
    if (page.length < schemasPerPage || all.at(-1) !== page.at(-1)) return all
  }
}

/** The level that applies to a subject, or the registry's default. */
export async function compatibilityOf(
  source: PreviewSource,
  subject?: string,
): Promise<CompatibilityLevel> {
  const call =
    subject === undefined
      ? { route: 'GET /config' }
      : { route: 'GET /config/{subject}', subject, parameters: { defaultToGlobal: 'true' } }
  return (await callRegistry<{ compatibilityLevel: CompatibilityLevel }>(source, call))
    .compatibilityLevel
}

export async function setCompatibility(
  source: PreviewSource,
  subject: string | undefined,
  compatibility: string,
): Promise<void> {
  const route = subject === undefined ? 'PUT /config' : 'PUT /config/{subject}'
  await callRegistry(source, { route, subject, body: { compatibility } })
}

/** Parses `NAME=SUBJECT:VERSION`. */
export function parseReference(text: string): SchemaReference | undefined {
  const [, name, subject, version] = /^([^=]+)=(.+):(\d+)$/.exec(text.trim()) ?? []
  return name && subject ? { name, subject, version: Number(version) } : undefined
}
