// The rows of the registry's table. Values are JSON, and a space below stands for a NUL character. Ids
// have ten digits, so that they sort.
//
//   settings                     Settings, for all subjects
//   last-id                      LastId
//   subject NAME                 Subject
//   schema ID                    Schema
//   guid GUID ID                 the indexes: a schema by its GUID,
//   use ID SUBJECT               the subjects of a schema,
//   reference SUBJECT VERSION ID and the schemas that reference a version
//
// An undo puts back only the rows that nobody has changed since. So a reader confirms each index entry with the row
// that it points to.

import { createHash } from 'node:crypto'
import { uuidText } from '../../../wire/bytes/uuid-text.ts'
import type { CompatibilityLevel, SchemaReference } from '../../../wire/registry.ts'
import type { SchemaType } from '../../../wire/schemas.ts'

export const modes = ['READWRITE', 'READONLY', 'READONLY_OVERRIDE', 'IMPORT'] as const
export type Mode = (typeof modes)[number]

export interface Settings {
  readonly compatibility?: CompatibilityLevel | undefined
  readonly normalize?: boolean | undefined
  readonly mode?: Mode | undefined
}

export type Version = readonly [version: number, id: number, isDeleted: 0 | 1]

export interface Subject extends Settings {
  /** Ascending. Empty if the subject has only settings. */
  readonly versions: readonly Version[]
}

/** What identifies a schema. */
export interface SchemaContent {
  readonly type: SchemaType
  /** Canonical, once it is stored. */
  readonly text: string
  readonly references: readonly SchemaReference[]
}

export interface Schema extends SchemaContent {
  /** Its {@link fingerprintOf}, unless it was imported with another registry's GUID. */
  readonly guid: string
  /** See `Catalog.hashReferences`. */
  readonly referencesHash?: string | undefined
}

export interface LastId {
  readonly id: number
  /** See ids.ts. */
  readonly lineage: string
}

/** A row's new value, or undefined to delete it. */
export type Write = readonly [key: string, value: object | undefined]

const digits = (id?: number): string => (id === undefined ? '' : String(id).padStart(10, '0'))
const join = (...parts: readonly (string | number)[]): string => parts.join('\0')

/** Without its last arguments, a function returns the prefix of all such keys. */
export const keys = {
  settings: 'settings',
  lastId: 'last-id',
  subject: (name = '') => join('subject', name),
  schema: (id?: number) => join('schema', digits(id)),
  guid: (guid: string, id?: number) => join('guid', guid, digits(id)),
  use: (id: number, subject = '') => join('use', digits(id), subject),
  reference: (subject: string, version?: number, id?: number) =>
    join('reference', subject, version === undefined ? '' : join(version, digits(id))),
}

export const isLive = ([, , isDeleted]: Version): boolean => isDeleted === 0

/** Equal schemas have the same one in each Logloom registry. It has the form of a GUID. */
export function fingerprintOf({ type, text, references }: SchemaContent): string {
  const parts = [
    type,
    text,
    references.map(({ name, subject, version }) => [name, subject, version]),
  ]
  return hashOf(parts)
}

export function hashOf(value: unknown): string {
  return uuidText(createHash('sha256').update(JSON.stringify(value)).digest().subarray(0, 16))
}

/** The keys of a schema's entries in the indexes, apart from its uses. */
export function indexKeysOf(id: number, schema: Schema): readonly string[] {
  const guids = [schema.guid, fingerprintOf(schema)].map(guid => keys.guid(guid, id))
  const references = schema.references.map(each => keys.reference(each.subject, each.version, id))
  return [...new Set([...guids, ...references])]
}
