// Reads a relation's values as a consumer with the newest version of their schema does (docs/develop/sql.md, "Schema
// registry"). The broker orders and resolves the schemas; this file finds those that the relation uses, in its last
// records and in whatever the execution reads.

import {
  parseSchemaId,
  type Resolution,
  readersMax,
  type SchemaId,
  schemaIdOf,
} from '../../../../wire/schemas.ts'
import { quoteName } from '../session/lexer.ts'
import type { DecodeResult, Relation } from '../session/messages.ts'
import { decodeField } from './decode-field.ts'
import { chunksOf, type ScannedRecord, storedRecordsOf } from './stored-records.ts'

interface Versions {
  /** The schemas that have decoded a value, in the order of their appearance. */
  readonly ids: Set<SchemaId>
  /** For each schema, a record that a scan or a sample has returned, and the index of its reader in `ids`. */
  readonly scanned: Map<SchemaId, { record: ScannedRecord; reader: number | undefined }>
  warning?: string | undefined
}

/**
 * Records were read before a newer version of their schema was found. The execution can start over, and then uses it.
 */
export class NewerSchemaError extends Error {}

const sampleRecords = 500
const partitionRecordsMin = 25
const relations = new Map<string, Versions>()

/** Call it before each execution. */
export const resetSchemaVersions = (): void => relations.clear()

/** @returns at most one warning per relation */
export function takeSchemaWarnings(): string[] {
  return [...relations.values()].flatMap(versions => {
    const { warning } = versions
    versions.warning = undefined
    return warning ?? []
  })
}

/** The schemas that may be readers of the relation's values. */
export const readersOf = (relation: Relation): SchemaId[] => [...versionsOf(relation).ids]

/** Decodes values that name a schema. A sample causes no warnings. @throws NewerSchemaError */
export function resolveValues(
  relation: Relation,
  records: readonly ScannedRecord[],
  isSample: boolean,
): DecodeResult {
  if (records.length === 0) return { texts: [] }
  const versions = versionsOf(relation)
  const decode = (list: readonly ScannedRecord[]): DecodeResult =>
    decodeField(relation, list, 'value', 'json', [...versions.ids])
  const warn = (text: string): void => {
    if (!isSample) versions.warning ??= `${quoteName(relation.name)} ${text}`
  }
  const ids = records.map(idOf)
  let result = decode(records)
  if (addIds(versions, ids, result)) {
    result = decode(records)
    const earlier = [...versions.scanned.values()]
    const { resolutions = [] } = decode(earlier.map(({ record }) => record))
    const newer = resolutions.find((each, i) => each?.reader !== earlier[i]?.reader)
    if (newer) {
      const text =
        `has records with the newer schema ${[...versions.ids][newer.reader]}, but not among its last ones, ` +
        'so other records were read without its defaults and names'
      versions.scanned.clear()
      throw new NewerSchemaError(`${quoteName(relation.name)} ${text}`)
    }
  }
  for (let i = 0; i < records.length; i++) {
    if (typeof result.texts[i] !== 'string') continue
    const record = records[i] as ScannedRecord
    const id = ids[i] as SchemaId
    const resolution = result.resolutions?.[i]
    if (!versions.ids.has(id))
      warn(
        `has more than ${readersMax} schemas (readersMax), so not all records were read with the newest`,
      )
    else if (!versions.scanned.has(id))
      versions.scanned.set(id, { record: { ...record }, reader: resolution?.reader })
    if (!isSample && resolution?.error !== undefined && versions.warning === undefined)
      warn(describeFailure(record, resolution, versions))
  }
  return result
}

function versionsOf(relation: Relation): Versions {
  const known = relations.get(relation.name)
  if (known !== undefined) return known
  const versions: Versions = { ids: new Set(), scanned: new Map() }
  const last = Math.max(partitionRecordsMin, Math.ceil(sampleRecords / relation.partitions))
  for (const chunk of chunksOf(relation, { last }, true))
    for (const part of storedRecordsOf(relation, chunk, true)) {
      const encoded = part.filter(record => schemaIdOf(record, 'value') !== undefined)
      const examples = new Map(encoded.map(record => [idOf(record), record]))
      const unknown = [...examples.values()].filter(record => !versions.ids.has(idOf(record)))
      addIds(versions, unknown.map(idOf), decodeField(relation, unknown, 'value', 'json'))
    }
  relations.set(relation.name, versions)
  return versions
}

/** Other binary data can look like a schema id, so only decoded values count. @returns whether any was new */
function addIds({ ids }: Versions, found: readonly SchemaId[], { texts }: DecodeResult): boolean {
  const { size } = ids
  for (let i = 0; i < found.length && ids.size < readersMax; i++)
    if (typeof texts[i] === 'string') ids.add(found[i] as SchemaId)
  return ids.size > size
}

const idOf = (record: ScannedRecord): SchemaId =>
  parseSchemaId(schemaIdOf(record, 'value') as Uint8Array)

function describeFailure(
  { partition, offset, key }: ScannedRecord,
  { reader, error }: Resolution,
  { ids }: Versions,
): string {
  const location =
    offset === undefined
      ? `key ${JSON.stringify(
          Buffer.from(key ?? [])
            .toString()
            .slice(0, 100),
        )}`
      : `partition ${partition}, offset ${offset}`
  return (
    `has records that its newest schema (${[...ids][reader]}) cannot read, ` +
    `so they were read with their own; the first is at ${location}: ${error}`
  )
}
