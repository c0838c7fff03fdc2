// Decodes keys and values in Confluent's wire format to JSON, with the schemas of a registry
// (docs/reference/schemas.md).
//
// Guarantees: a bad record, a bad schema or an outage is an error in that record's result, never an exception. Memory
// is bounded however much the records expand, because they are decoded as the caller iterates.

import { abortable } from '../../../wire/async/abortable.ts'
import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import {
  type Decoded,
  type DecodedFields,
  type DecodeOutput,
  type EncodedRecord,
  parseSchemaId,
  type RecordField,
  type Resolution,
  recordFields,
  type SchemaId,
  schemaIdOf,
} from '../../../wire/schemas.ts'
import type { BrokerLogger } from '../host/logger.ts'
import { DecoderProcess, type Payload } from './decoder-process.ts'
import type { SchemaSource } from './registry-client.ts'
import type { Lookup, SchemaLookup } from './schema-lookup.ts'
import { newerThan, type Reader, type VersionedSchema } from './schema-order.ts'
import type { Result } from './worker/messages.ts'

/** A key or value that names a schema. */
interface Field {
  /** The index of its record. */
  readonly index: number
  readonly name: RecordField
  readonly id: SchemaId
  /** What follows the id in a header: Protobuf's message indexes. */
  readonly indexes: Uint8Array | undefined
  readonly data: Uint8Array
}

/** By the id of a value's schema, the newer schemas. */
export type Readers = (id: SchemaId) => readonly Reader[] | undefined

type Lookups = Readonly<Record<RecordField, ReadonlyMap<SchemaId, Lookup>>>

const chunkRecords = 1000
const chunkBytes = 1 << 20

export class SchemaDecoder {
  /** The built-in registry checks its schemas in the same process. */
  readonly process: DecoderProcess
  private readonly lookup: () => SchemaLookup

  /** Starts nothing until a record needs it, and calls `lookup` only then. */
  constructor(lookup: () => SchemaLookup, logger: BrokerLogger) {
    this.lookup = lookup
    this.process = new DecoderProcess(error => logger.warn({ error }, 'the decoder process ended'))
  }

  /** See {@link SchemaLookup.covers}. */
  covers(topic: string): boolean {
    return this.lookup().covers(topic)
  }

  /**
   * Yields each record with its result, in order. The records' bytes MUST stay valid meanwhile.
   * @throws only the reason of `signal`
   */
  async *decode<R extends EncodedRecord>(
    topic: string,
    records: readonly R[],
    signal?: AbortSignal,
    output: DecodeOutput = 'json',
    readers?: Readers,
  ): AsyncGenerator<readonly [R, DecodedFields, Resolution | undefined]> {
    for (let from = 0; from < records.length; ) {
      const chunk = chunkAt(records, from)
      from += chunk.length
      const fields = fieldsOf(chunk)
      const schemas = await abortable(this.lookUp(topic, fields), signal)
      const payloads = fields
        .map(field => payloadOf(field, schemas[field.name].get(field.id), readers))
        .filter(payload => payload !== undefined)
        .map(payload => (output === 'types' ? { ...payload, isForTypes: true } : payload))
      /** The results of `payloads` that have arrived but are not used yet, in reverse order. */
      let results: Result[] = []
      let received = 0
      let next = 0
      for (const [index, record] of chunk.entries()) {
        const decoded: { key?: Decoded; value?: Decoded } = {}
        let resolution: Resolution | undefined
        while (fields[next]?.index === index) {
          const { id, name } = fields[next++] as Field
          const schema = schemas[name].get(id) as Lookup
          if (typeof schema === 'string') {
            decoded[name] = failure(id, schema)
            continue
          }
          if (results.length === 0) {
            const decoding = this.process.decode(topic, payloads.slice(received))
            results = (await abortable(decoding, signal)).toReversed()
            received += results.length
          }
          const result = results.pop() as Result
          decoded[name] = decodedOf(id, schema, result)
          if (typeof result !== 'string' && 'resolution' in result) resolution = result.resolution
        }
        yield [record, decoded, resolution]
      }
      await yieldIfNeeded()
    }
  }

  /**
   * Looks up the schemas of records, so that decoding them soon after does not wait for the registry.
   * @returns the error if a schema is missing through the registry's fault, not a record's
   */
  async prefetch(topic: string, records: readonly EncodedRecord[]): Promise<string | undefined> {
    const schemas = await this.lookUp(topic, fieldsOf(records))
    for (const name of recordFields)
      for (const [id, lookup] of schemas[name])
        if (typeof lookup === 'string' && !this.lookup().isUnknown(id, `${topic}-${name}`, lookup))
          return `schema ${id}: ${lookup}`
    return undefined
  }

  /** Orders the schemas of a topic's values. @returns the error if the registry fails */
  async readers(topic: string, ids: readonly SchemaId[]): Promise<Readers | string> {
    const subject = `${topic}-value`
    const schemas = new Map<SchemaId, VersionedSchema>()
    for (const [index, id] of ids.entries()) {
      const schema = await this.lookup().get(id, subject)
      if (typeof schema === 'string') return `schema ${id}: ${schema}`
      if (schema.type === 'JSON') continue
      const versions = await this.lookup().versionsOf(schema, id, subject)
      if (typeof versions === 'string') return `the versions of schema ${id}: ${versions}`
      schemas.set(id, { schema, index, ...versions })
    }
    // Most requests use few of the schemas.
    const ordered = new Map<SchemaId, readonly Reader[]>()
    return id => {
      const writer = schemas.get(id)
      if (writer && !ordered.has(id))
        ordered.set(id, newerThan(writer, [...schemas.values()], subject))
      return ordered.get(id)
    }
  }

  close(): void {
    this.lookup().close?.()
    this.process.close()
  }

  private async lookUp(topic: string, fields: readonly Field[]): Promise<Lookups> {
    const schemas = { key: new Map<SchemaId, Lookup>(), value: new Map<SchemaId, Lookup>() }
    for (const name of recordFields) {
      const counts = new Map<Field['id'], number>()
      for (const field of fields)
        if (field.name === name) counts.set(field.id, (counts.get(field.id) ?? 0) + 1)
      // Real ids are frequent or small, so they come before other data exhausts the rate limit.
      const ids = [...counts].sort(([a, m], [b, n]) => n - m || Number(a) - Number(b) || 0)
      for (const [id] of ids) {
        const lookup = this.lookup().get(id, `${topic}-${name}`)
        schemas[name].set(id, lookup instanceof Promise ? await lookup : lookup)
      }
    }
    return schemas
  }
}

function chunkAt<R extends EncodedRecord>(records: readonly R[], from: number): readonly R[] {
  let bytes = 0
  const chunk = records.slice(from, from + chunkRecords)
  const last = chunk.findIndex(
    ({ key, value }) => (bytes += (key?.length ?? 0) + (value?.length ?? 0)) >= chunkBytes,
  )
  return last < 0 ? chunk : chunk.slice(0, last + 1)
}

function fieldsOf(records: readonly EncodedRecord[]): readonly Field[] {
  const fields: Field[] = []
  for (const [index, record] of records.entries())
    for (const name of recordFields) {
      const data = record[name]
      const source = schemaIdOf(record, name)
      if (source === undefined || data === null) continue
      const id = parseSchemaId(source)
      const rest = source.subarray(typeof id === 'string' ? 17 : 5)
      if (source === data) fields.push({ index, name, id, indexes: undefined, data: rest })
      else fields.push({ index, name, id, indexes: rest, data })
    }
  return fields
}

function payloadOf(
  { id, name, indexes, data }: Field,
  schema: Lookup | undefined,
  all?: Readers,
): Payload | undefined {
  if (typeof schema !== 'object') return undefined
  const readers = name === 'value' ? all?.(id) : undefined
  if (indexes === undefined || schema.type !== 'PROTOBUF') return { schema, readers, bytes: data }
  return {
    schema,
    readers,
    bytes: Buffer.concat([indexes.length > 0 ? indexes : Uint8Array.of(0), data]),
  }
}

function decodedOf(id: Field['id'], { type }: SchemaSource, result: Result): Decoded {
  if (typeof result !== 'string' && 'error' in result) return failure(id, result.error)
  const json = typeof result === 'string' ? result : result.json
  return { json, schema: typeof id === 'number' ? { type, id } : { type, guid: id } }
}

const failure = (id: Field['id'], reason: string): Decoded => ({ error: `schema ${id}: ${reason}` })
