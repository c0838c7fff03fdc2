// Turns the records of one scan into DuckDB's vectors, and checks each value against the type of its column.

import { isUtf8 } from 'node:buffer'
import type { DataChunk } from '@duckdb/node-bindings'
import { type RecordField, recordFields } from '../../../../wire/schemas.ts'
import { sqlColumnsKey } from '../../../../wire/sql.ts'
import { numbersIn } from '../../../../wire/text/json-text.ts'
import { jsonHeaders } from '../../../core/batches/json-record.ts'
import { keyCheckOf, withZone } from '../session/conversions.ts'
import { sqlError } from '../session/errors.ts'
import { quoteName, quoteString } from '../session/lexer.ts'
import type { ScanFilter } from '../session/messages.ts'
import { conversionTo, quickCheckOf } from './conversions.ts'
import { BIGINT, bindings, INTEGER, TIMESTAMPTZ, VARCHAR } from './duckdb-api.ts'
import { forms, JsonFields } from './json-fields.ts'
import { hasSurrogateEscape, surrogates } from './lone-surrogates.ts'
import { RecordCursor } from './record-cursor.ts'
import type { ScannedRecord } from './records.ts'
import type { Column, TypedRelation } from './relations.ts'
import { firstSpellingOf } from './types/canonical-json.ts'
import type { Misfit } from './types/checks.ts'
import type { Inference } from './types/inference.ts'
import { exceedsDouble, type Shape } from './types/shape.ts'
import { isTolerable, MisfitError, misfitError } from './types/widening.ts'
import { rowsMax, TextVectorBuilder, VectorBuilder } from './vectors.ts'

export interface Source {
  readonly relation: TypedRelation
  readonly filter: ScanFilter
  readonly columns: readonly Column[]
  /** Records that were already read, instead of those of `filter`. It can be scanned once. */
  readonly chunks: Iterator<ScannedRecord[], void> | undefined
}

/** Sets a row from the cursor's record. */
type Writer = (row: number) => void

/** What to do about a record that does not fit an inferred type. */
export interface ScanPolicy {
  /** Whether the execution can start over with wider types. */
  canWiden(): boolean
  /** Whether it is otherwise an error even if the value can be read as text, or the field be left out. */
  readonly isStrict: boolean
  /** Whether the statement stores or exports all records, so that it must not take an unreadable one for nulls. */
  readonly copiesAll: boolean
  /** Whether the new values of an update read this column. */
  isAssignedFrom(column: string): boolean
}

/** Those from which the current execution has read the fields of a tombstone. */
export const topicsWithTombstones = new Set<string>()

const chunkBytesMax = 4 << 20
const quotedLengthMax = 100
const warningsMax = 10
const nativeTypes = {
  _partition: INTEGER,
  _offset: BIGINT,
  _revision: BIGINT,
  _timestamp: TIMESTAMPTZ,
}

export function nativeTypeOf({ name, field }: Column) {
  return (field === undefined && nativeTypes[name as keyof typeof nativeTypes]) || VARCHAR
}

export class Scan {
  readonly relation: TypedRelation
  unreadable = 0
  firstProblem = ''
  readonly warnings = new Map<unknown, string>()
  private readonly policy: ScanPolicy
  private readonly cursor: RecordCursor
  private readonly builders: VectorBuilder[] = []
  private readonly texts: TextVectorBuilder[] = []
  private readonly writers: Writer[] = []
  private readonly fieldWriters: Writer[] = []
  private readonly fields: JsonFields
  private readonly isParsed: boolean
  private readonly isPreloaded: boolean
  /** Why the current record is unreadable. */
  private problem: string | undefined
  /** The number of rows that were read before DuckDB asked for them, or the error that it gets if it does. */
  private prefetched: number | Error | undefined
  private immediate: NodeJS.Immediate | undefined

  constructor(
    { relation, filter, chunks }: Source,
    columns: readonly (Column | undefined)[],
    policy: ScanPolicy,
  ) {
    this.relation = relation
    this.policy = policy
    const parsed = columns.filter(column => column?.field !== undefined && column !== relation.key)
    const names = parsed.map(column => column?.field?.name as string)
    const inference = relation.definition === undefined ? relation.inference : undefined
    this.fields = new JsonFields(names, inference?.fieldOptions() ?? { ignoresCase: true })
    this.isParsed = names.length > 0 || (inference?.watched.size ?? 0) > 0
    this.isPreloaded = chunks !== undefined
    const needs = (field: RecordField): boolean =>
      columns.some(column => column?.name === `_${field}`) || (field === 'value' && this.isParsed)
    const needsHeaders = columns.some(column => column?.name === '_headers')
    this.cursor = new RecordCursor(relation, filter, {
      fields: recordFields.filter(needs),
      needsHeaders,
      chunks,
    })
    for (const column of columns) {
      const type = column === undefined ? INTEGER : nativeTypeOf(column)
      const builder =
        type === VARCHAR ? new TextVectorBuilder() : new VectorBuilder(type === INTEGER ? 4 : 8)
      this.builders.push(builder)
      if (column === undefined) continue
      if (!(builder instanceof TextVectorBuilder))
        this.writers.push(this.numberWriter(column, builder))
      else {
        this.texts.push(builder)
        const index = parsed.indexOf(column)
        if (index < 0) this.writers.push(this.textWriter(column, builder))
        else this.fieldWriters.push(this.fieldWriter(column, index, builder))
      }
    }
  }

  /** @returns the number of rows, which is 0 only at the end */
  fill(chunk: DataChunk): number {
    this.stop()
    const count = this.prefetched ?? this.readRows()
    this.prefetched = undefined
    if (count instanceof Error) throw count
    for (const [i, builder] of this.builders.entries())
      builder.flush(bindings.data_chunk_get_vector(chunk, i), count)
    // DuckDB processes the chunk on another thread.
    if (count > 0 && this.cursor.isPrefetching) this.immediate = setImmediate(() => this.prefetch())
    return count
  }

  get error(): Error | undefined {
    return this.prefetched instanceof Error ? this.prefetched : undefined
  }

  stop(): void {
    clearImmediate(this.immediate)
  }

  private prefetch(): void {
    try {
      this.prefetched = this.readRows()
    } catch (error) {
      this.prefetched = error as Error
    }
  }

  /** Into the builders. @returns their number */
  private readRows(): number {
    const { cursor, writers, fieldWriters } = this
    let count = 0
    while (count < rowsMax && (count % 16 !== 0 || !this.isFull())) {
      if (!cursor.next()) {
        // The rows so far may be enough for a LIMIT.
        if (count > 0 || !cursor.load()) break
        continue
      }
      for (const write of writers) write(count)
      if (this.isParsed && this.parse()) for (const write of fieldWriters) write(count)
      if (this.problem !== undefined && this.policy.copiesAll && !this.isPreloaded)
        throw sqlError(
          'dataException',
          `the record of ${quoteName(this.relation.name)} at ${this.location()} ` +
            `would be copied as nulls: ${this.problem}`,
          'copy _value instead of its fields, or choose the records with WHERE',
        )
      if (this.problem !== undefined && this.unreadable++ === 0)
        this.firstProblem = `${this.location()}: ${this.problem}`
      this.problem = undefined
      count++
    }
    return count
  }

  private isFull(): boolean {
    return this.texts.reduce((sum, { heapBytes }) => sum + heapBytes, 0) > chunkBytesMax
  }

  private parse(): boolean {
    const { bytes, from, to } = this.cursor.value
    if (from < 0 && this.fieldWriters.length > 0) topicsWithTombstones.add(this.relation.name)
    if (from < 0) return false
    if (this.fields.parse(bytes, from, to)) {
      const { unknown: member } = this.fields
      if (member !== undefined)
        this.report({ shape: this.relation.inference?.record as Shape, member })
      return true
    }
    if (this.fieldWriters.length === 0) return false
    this.problem = this.cursor.isEncoded()
      ? 'its value could not be decoded with a schema'
      : 'its value is not a JSON object'
    return false
  }

  private numberWriter({ name }: Column, builder: VectorBuilder): Writer {
    const { cursor } = this
    return row => {
      const value =
        name === '_partition'
          ? cursor.partition
          : name === '_timestamp'
            ? cursor.timestamp
            : cursor.offset
      if (name === '_timestamp' ? Number.isNaN(value) : value < 0) return
      if (name !== '_timestamp') builder.setInteger(row, value)
      else builder.setInteger(row, value, 1000)
    }
  }

  /** For `_headers`, `_value`, `_key` and a primary key. */
  private textWriter(column: Column, builder: TextVectorBuilder): Writer {
    const { cursor } = this
    if (column.name === '_headers' && column.field === undefined)
      return row =>
        builder.setText(
          row,
          JSON.stringify((jsonHeaders(cursor.headers()) as { headers: object }).headers),
        )
    const part = column.name === '_value' && column.field === undefined ? 'value' : 'key'
    const isZoned = /^TIMESTAMP.*(ZONE|TZ)/.test(column.type)
    const isCanonical = column.field && keyCheckOf(column.type, conversionTo(column.field.type))
    return row => {
      const slice = part === 'key' ? cursor.key : cursor.writtenValue()
      const { bytes, from, to } = slice
      if (from < 0) return
      if (!isText(bytes, from, to)) this.problem ??= `its ${part} is not UTF-8`
      else if (isCanonical?.(slice.text()) === false)
        throw this.mismatch(column, JSON.stringify(slice.text()), '_key')
      else if (isZoned) builder.setText(row, withZone(slice.text()))
      else builder.setBytes(row, bytes, from, to)
    }
  }

  private fieldWriter(column: Column, index: number, builder: TextVectorBuilder): Writer {
    const { fields } = this
    const { value } = this.cursor
    const { name, type } = column.field as NonNullable<Column['field']>
    const convert = conversionTo(type)
    const isJson = column.type === 'JSON'
    const fitsAsItIs = quickCheckOf(type)
    const { check, isGrouped } = this.relation.inference?.checksOf(name) ?? {}
    // For other inferred types, the conversion is the check.
    const isChecked = isJson || column.type === 'VARCHAR'
    // A write keeps the fields of its target that it does not change.
    const mayRound =
      this.policy.isStrict &&
      check !== undefined &&
      (isJson || (column.type === 'DOUBLE' && !this.isPreloaded))
    const isExact =
      this.policy.isStrict && (!this.isPreloaded || this.policy.isAssignedFrom(column.name))
    const where = (): string =>
      `column ${quoteName(column.name)} of ${quoteName(this.relation.name)} at ${this.location()}`
    return row => {
      const form = fields.forms[index] as number
      if (form === forms.absent) return
      const from = fields.from[index] as number
      const to = fields.to[index] as number
      const misfit = isChecked ? check?.(form, value.bytes, from, to) : undefined
      if (misfit !== undefined) this.report(misfit)
      if (mayRound && to - from > 18)
        this.checkDigits(column, value.bytes.toString('utf8', from, to))
      const hasSurrogate =
        (form === forms.escapedString || form === forms.other) &&
        hasSurrogateEscape(value.bytes, from, to)
      if (isGrouped !== true && !hasSurrogate && fitsAsItIs(form, value.bytes, from, to)) {
        const quotes = form === forms.string && !isJson ? 1 : 0
        return builder.setBytes(row, value.bytes, from + quotes, to - quotes)
      }
      const stored = value.bytes.toString('utf8', from, to)
      const json = hasSurrogate ? surrogates.replace(stored, isExact, where) : stored
      let text = isGrouped === true ? firstSpellingOf(json) : convert(json)
      // ProtoJSON quotes all 64-bit integers.
      if (text === undefined && this.cursor.isDecoded() && /^"-?\d+"$/.test(json))
        text = convert(json.slice(1, -1))
      if (text !== undefined) return builder.setText(row, text)
      const wider = check?.(form, value.bytes, from, to)
      if (wider !== undefined) this.report(wider)
      throw this.mismatch(column, json, `_value->>${quoteString(name)}`)
    }
  }

  private checkDigits(column: Column, json: string): void {
    const isSuspect = !this.warnings.has(column) && /[\d.]{19}/.test(json)
    const number = isSuspect
      ? numbersIn(json).find(each => each.includes('.') && exceedsDouble(each))
      : undefined
    if (number !== undefined)
      this.warnings.set(
        column,
        `column ${quoteName(column.name)} has ${number.slice(0, quotedLengthMax)} at ${this.location()}, ` +
          'which may be rounded to a DOUBLE; declare a DECIMAL',
      )
  }

  /** @throws unless the execution can do with a warning */
  private report(misfit: Misfit): void {
    const { shape, member } = misfit
    const inference = this.relation.inference as Inference
    const canWiden = this.policy.canWiden()
    const isTolerated = !canWiden && !this.policy.isStrict && isTolerable(inference, misfit)
    const id = member ?? shape
    if (isTolerated && (this.warnings.has(id) || this.warnings.size === warningsMax)) return
    const error = misfitError(inference, misfit, this.location())
    if (!isTolerated) throw canWiden ? new MisfitError(inference, this.cursor, error) : error
    this.warnings.set(id, `${error.message}; ${error.hint}`)
  }

  private mismatch({ name, type }: Column, json: string, alternative: string): Error {
    const value = json.length > quotedLengthMax ? `${json.slice(0, quotedLengthMax)}…` : json
    const column = `column ${quoteName(name)} of ${quoteName(this.relation.name)}`
    return sqlError(
      'dataException',
      `${column} is ${type}, but has the value ${value} at ${this.location()}`,
      `read it as text with ${alternative}, or declare a type that fits in the topic setting ${sqlColumnsKey}`,
    )
  }

  private location(): string {
    const { key, partition, offset } = this.cursor
    if (this.relation.file !== undefined) return `line ${offset}`
    if (this.relation.isTable)
      return `key ${JSON.stringify(key.bytes.toString('utf8', key.from, Math.min(key.to, key.from + quotedLengthMax)))}`
    return offset < 0 ? 'a record of this transaction' : `partition ${partition}, offset ${offset}`
  }
}

function isText(bytes: Buffer, from: number, to: number): boolean {
  let at = from
  if (to - from <= 128) while (at < to && (bytes[at] as number) < 0x80) at++
  return at === to || isUtf8(bytes.subarray(at, to))
}
