// Encodes the rows that a statement has written as records. A value is a JSON object whose members have the forms of
// wire/sql.ts. An update replaces only what it has changed, and keeps the source text of all else.

import { isUtf8 } from 'node:buffer'
import type { DuckDBType } from '@duckdb/node-api'
import { noTimestamp } from '../../../../../wire/batches/early-timestamp.ts'
import { hasSchema } from '../../../../../wire/schemas.ts'
import { cellJson, cellKindOf, type SqlCell } from '../../../../../wire/sql.ts'
import { sqlError } from '../../session/errors.ts'
import { quoteName } from '../../session/lexer.ts'
import type { Change } from '../../session/messages.ts'
import { conversionTo } from '../conversions.ts'
import { recordsOf, type ScannedRecord } from '../records.ts'
import type { Column, TypedRelation } from '../relations.ts'
import { topicsWithTombstones } from '../scan-rows.ts'
import { type Node, nodesOf } from '../syntax/nodes.ts'
import { type MemberPatch, type PatchOptions, patchObject, patchValue } from './json-patch.ts'
import { namesOf, type SetList } from './parse-write.ts'
import { warnOnce } from './warnings.ts'

type Cells = readonly SqlCell[]

interface Field {
  readonly index: number
  readonly name: string
  readonly type: DuckDBType
  /** The quoted name, and a colon. */
  readonly start: string
  readonly options: PatchOptions
  readonly encode: (cell: SqlCell) => string
}

export class ChangeEncoder {
  /** Whether the statement names `_value`, by which it can tell a tombstone from an empty object. */
  private readonly namesValue: boolean
  private readonly relation: TypedRelation
  private readonly fields: readonly Field[]
  private readonly nonKeyFields: readonly Field[]
  /** The names of the fields, if they are declared. */
  private readonly declared: readonly string[]
  /** The index of each metadata column. */
  private readonly metadata = new Map<string, number>()
  private isSchemaChecked = false
  /** Returned columns that would be out of date after any write, after one of a field, and after one of `_value`. */
  private stale: Partial<Record<'always' | 'byField' | 'byValue', string | undefined>> = {}
  /** For each update that sets `_value`, the indexes of the fields that it also sets. */
  private readonly setWithValue: readonly number[][]

  constructor(
    relation: TypedRelation,
    updates: readonly SetList[],
    alias: string,
    namesValue: boolean,
  ) {
    this.relation = relation
    this.namesValue = namesValue
    this.setWithValue = updates
      .filter(update => update.has('_value'))
      .map(update =>
        relation.columns.flatMap(({ name, field }, i) =>
          field && update.has(name.toLowerCase()) ? i : [],
        ),
      )
    if (new Set(this.setWithValue.map(String)).size > 1)
      throw unsupported(
        'the actions that set _value must all set the same fields',
        'use a statement for each',
      )
    this.fields = relation.columns.flatMap((column, index) => {
      const { name, type, field } = column
      if (field === undefined) this.metadata.set(name, index)
      if (field === undefined) return []
      const kind = cellKindOf(type)
      // As a string, a large integer would change the inferred type.
      const isBare = kind === 'integer' && relation.definition === undefined
      const start = `${JSON.stringify(field.name)}:`
      const isPlain = type === 'VARCHAR' || (kind !== 'text' && kind !== 'json')
      const read = isPlain ? undefined : conversionTo(field.type)
      const encode = (cell: SqlCell): string => {
        const json = isBare ? String(cell) : cellJson(kind, cell)
        // Every later scan of the column would fail.
        if (cell !== null && read !== undefined && read(json) === undefined)
          throw sqlError('dataException', `cannot store ${json.slice(0, 100)} in ${name} (${type})`)
        return json
      }
      return { ...field, index, start, encode, options: patchOptionsOf(column, updates, alias) }
    })
    this.nonKeyFields = this.fields.filter(({ index }) => relation.columns[index] !== relation.key)
    this.declared = relation.definition === undefined ? [] : this.fields.map(({ name }) => name)
  }

  /** Takes the names in a `RETURNING` clause, which sees the row before it is encoded. */
  setReturned(names: readonly string[]): void {
    const lower = new Set(names.map(name => name.toLowerCase()))
    const returned = this.relation.columns.filter(({ name }) => lower.has(name.toLowerCase()))
    this.stale = {
      always: returned.find(({ name }) => name === '_revision')?.name,
      byField: returned.find(({ name }) => name === '_value')?.name,
      byValue: returned.find(({ field }) => field !== undefined)?.name,
    }
  }

  /** `after` and `before` have the relation's columns. `before` and `stored` are absent for a new row. */
  encode(key: string | null, after: Cells, before?: Cells, stored?: ScannedRecord): Change {
    const { name, definition, isTable, partitions } = this.relation
    const changed = (column: string): SqlCell | undefined => {
      const index = this.metadata.get(column) ?? -1
      return index < 0 || after[index] === (before?.[index] ?? null) ? undefined : after[index]
    }
    const whole = changed('_value')
    if (definition !== undefined && whole !== undefined)
      throw unsupported(`cannot write _value, because ${name} has declared columns`)
    if (this.relation.key !== undefined && changed('_key') !== undefined)
      throw unsupported(`cannot write _key, because it is the primary key of ${name}`)
    if (stored?.leased === true)
      throw unsupported(
        `cannot update row ${JSON.stringify(key)} of ${name}, because it has a lease`,
        'only the holder of the lease can keep it: use the SDK, or delete the row',
      )
    if (stored?.isDecoded === true) throw this.schemaError()
    const isComplete = definition !== undefined && before === undefined
    // A field that keeps its value must still be written over a new `_value`.
    const set = whole !== undefined && before !== undefined ? this.setWithValue[0] : undefined
    const fields = this.fields.filter(
      ({ index }) =>
        isComplete || set?.includes(index) === true || after[index] !== (before?.[index] ?? null),
    )
    const { always, byField, byValue } = this.stale
    const stale = always ?? ((fields.length > 0 && byField) || (whole !== undefined && byValue))
    if (stale)
      throw unsupported(
        `RETURNING cannot show the new ${stale} of this write`,
        'read it with SELECT afterwards',
      )
    let value = whole !== undefined ? whole : stored === undefined ? null : this.textOf(stored, key)
    if (fields.length > 0 || (before === undefined && !this.metadata.has('_value'))) {
      const old = whole === undefined ? before : undefined
      value =
        value === null
          ? `{${fields.map(({ index, start, encode }) => start + encode(after[index] ?? null)).join()}}`
          : this.merge(value, key, fields, after, old)
      const isNull = ({ index }: Field): boolean => after[index] === null
      const isEmpty =
        this.nonKeyFields.every(isNull) && (this.nonKeyFields.length > 0 || fields.length === 0)
      if (before === undefined && whole === undefined && isEmpty) this.rejectTombstone()
    }
    if (before === undefined && value !== null) this.checkNoSchema()
    if (isTable) {
      if (value !== null) return { key, value, expiresAt: stored?.expiresAt }
      throw sqlError('notNullViolation', `a row of ${name} needs a value`, 'set _value or a field')
    }
    const [headers, given, partition] = ['_headers', '_timestamp', '_partition'].map(changed)
    const time = Date.parse(given ?? '') === noTimestamp ? undefined : given
    if (
      typeof partition === 'string' &&
      !(Number(partition) >= 0 && Number(partition) < partitions)
    )
      throw sqlError('dataException', `${name} has no partition ${partition}`, 'omit _partition')
    if (typeof time === 'string' && !(Date.parse(time) >= 0))
      throw sqlError(
        'dataException',
        `_timestamp must be between 1970 and 9999, not ${time}`,
        'leave it out, or copy it to a column with AS',
      )
    return {
      key,
      value,
      ...(typeof headers === 'string' && { headers: headersOf(headers) }),
      ...(typeof time === 'string' && { timestamp: Date.parse(time) }),
      ...(typeof partition === 'string' && { partition: Number(partition) }),
    }
  }

  /** A copy of a tombstone's fields would bring its key back as an object. */
  private rejectTombstone(): void {
    const [topic] = topicsWithTombstones
    if (topic === undefined || this.namesValue) return
    throw sqlError(
      'dataException',
      `a tombstone of ${quoteName(topic)} would become an object without fields in ${quoteName(this.relation.name)}`,
      'copy only _key and _value to keep tombstones, or leave them out with WHERE _value IS NOT NULL',
    )
  }

  private textOf({ value }: ScannedRecord, key: string | null): string {
    if (value !== null && isUtf8(value)) return Buffer.from(value).toString()
    throw this.notAnObject(key)
  }

  /** Writes `fields` into `value`. `before` has what SQL read from that value, if it did. */
  private merge(
    value: string,
    key: string | null,
    fields: readonly Field[],
    after: Cells,
    before: Cells | undefined,
  ): string {
    const text = value.trim()
    if (!text.startsWith('{') || !isJson(text)) throw this.notAnObject(key)
    const patches = new Map<string, MemberPatch>()
    for (const { index, name, type, encode, options } of fields) {
      const json = encode(after[index] ?? null)
      patches.set(name, stored => {
        if (before !== undefined)
          return patchValue(stored, encode(before[index] ?? null), json, type, options)
        if (stored === undefined) return json === 'null' ? undefined : json
        return /[.eE]/.test(stored) && Number(stored) === Number(json) ? stored : json
      })
    }
    return patchObject(text, patches, this.declared)
  }

  /** Consumers that expect a schema could not read JSON. */
  private checkNoSchema(): void {
    if (this.isSchemaChecked || this.relation.definition !== undefined) return
    this.isSchemaChecked = true
    for (const records of recordsOf(this.relation, { last: 1 }, { isSample: true, fields: [] }))
      if (records.some(record => hasSchema({ ...record, key: null }))) throw this.schemaError()
  }

  private schemaError(): Error {
    const message = `cannot write to ${this.relation.name}, because its values have a schema`
    return unsupported(message, "use a producer with the registry's serializer")
  }

  private notAnObject(key: string | null): Error {
    const message = `the value of ${JSON.stringify(key)} in ${this.relation.name} is not a JSON object`
    return sqlError('dataException', message, 'write _value as a whole, or delete the row')
  }
}

/** How the statement computes a column says which of its old items the new ones are. */
function patchOptionsOf(
  { name }: Column,
  updates: readonly SetList[],
  alias: string,
): PatchOptions {
  const column = name.toLowerCase()
  const nodes = [...nodesOf(updates.map(update => update.get(column)))]
  const isDerived = nodes
    .map(namesOf)
    .some(([first, second]) => first === column || (first === alias && second === column))
  const calls = nodes.map(
    ({ function_name, type }: Node) => (function_name as string | undefined) ?? type ?? '',
  )
  const isTransform = (call: string): boolean =>
    /^((list|array)_(transform|apply)|apply)$/.test(call)
  const mayReorder = (call: string): boolean =>
    /^(list_|array_|filter$|flatten$|subquery$)/i.test(call) && !isTransform(call)
  const isMapped = isDerived && calls.some(isTransform) && !calls.some(mayReorder)
  const onAmbiguous = (): void => {
    const subject = `items of ${quoteName(name)} have members that its type does not declare`
    if (!isDerived) return warnOnce(subject, `the replaced ${subject}, and those were not kept`)
    throw unsupported(
      `cannot tell which items were changed, and some ${subject}`,
      'change items with list_transform() alone, add or remove them in another statement, or declare all members',
    )
  }
  return { isDerived, isMapped, onAmbiguous }
}

function unsupported(message: string, hint = 'write the columns instead'): Error {
  return sqlError('featureNotSupported', message, hint)
}

export function isJsonObject(value: Uint8Array | null): boolean {
  const text = Buffer.from(value ?? [])
    .toString()
    .trim()
  return text.startsWith('{') && isJson(text)
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

/** A list stands for a repeated header. */
function headersOf(json: string): [string, string][] {
  const invalid = (): never => {
    const message = `_headers must be a JSON object of strings, not ${json.slice(0, 100)}`
    throw sqlError('dataException', message)
  }
  return Object.entries(
    json.trim().startsWith('{') ? (JSON.parse(json) as object) : invalid(),
  ).flatMap(([name, values]: [string, unknown]) =>
    [values]
      .flat()
      .map((value): [string, string] => [name, typeof value === 'string' ? value : invalid()]),
  )
}
