// Infers the types of a relation's fields. A sample proposes them, and each later record that does not fit widens them
// (docs/reference/sql.md, "Inferred types").

import type { Relation, ScanFilter } from '../../session/messages.ts'
import { recordsOfFile } from '../file-records.ts'
import { JsonFields, type JsonFieldsOptions } from '../json-fields.ts'
import { RecordCursor } from '../record-cursor.ts'
import { recordsOf, type ScannedRecord } from '../records.ts'
import { fieldsOf, type SampledValue, valuesOf } from '../sampled-values.ts'
import { type Check, checkOf, covers, type Needs } from './checks.ts'
import { keepShape, keptShapeOf } from './samples.ts'
import { Shape, typeOf } from './shape.ts'

export interface InferredColumn {
  readonly name: string
  /** The member of the JSON value. */
  readonly field: string
  /** An SQL type, `null` if its values are all null, or `mixed`. */
  readonly type: string
}

/** The number of records that are sampled at each end of the relation. */
const sampleRecords = 500
const sampleBytesMax = 2 << 20
const partitionRecordsMin = 5
/** Shapes keep the text of the records that have widened them. */
const observedBytesMax = 64 << 20
const metadataName = /^_(key|value|headers|partition|offset|timestamp|revision)$/

export class Inference {
  readonly relation: Relation
  /** What the current statement relies on. */
  readonly needs: Needs = new Map()
  /** The columns whose objects and arrays it groups, so that equal values must have equal text. */
  readonly grouped = new Set<Shape>()
  /** In lower case, the names that it has resolved elsewhere because they are no columns. */
  readonly watched = new Set<string>()
  /** Whether it would fail with what the sample shows, such as only ambiguous dates. */
  needsSearch = false
  isSampled = false
  /** Changes whenever a type does. */
  version = 0
  private root: Shape
  /** By lower-case name, the declared columns with JSON or text. Only their content is inferred. */
  private readonly declared: ReadonlyMap<string, string> | undefined
  private observedBytes = 0
  /** What the last search has checked, and whether it has reached the end of its filter and of the relation. */
  private searched: { needs: Needs; isFinished: boolean; isComplete: boolean } | undefined

  constructor(relation: Relation, declared?: readonly string[]) {
    this.relation = relation
    this.root = new Shape('', undefined, relation.file !== undefined)
    this.declared = declared && new Map(declared.map(name => [name.toLowerCase(), name]))
  }

  /** The shape of the records. The first use reads the sample, unless it is unchanged. */
  get record(): Shape {
    if (this.isSampled) return this.root
    this.isSampled = true
    const { relation } = this
    const columns = this.declared && [...this.declared.values()]
    const kept = keptShapeOf(relation, columns)
    if (kept !== undefined) return (this.root = kept)
    const { partitions } = relation
    const count = Math.max(partitionRecordsMin, Math.ceil(sampleRecords / partitions))
    const ends = [{ first: count }, { last: count }].map(filter =>
      this.read(filter, count * partitions),
    )
    this.observe(valuesOf(relation, ends.flat()))
    keepShape(relation, columns, this.root, ends, count)
    return this.root
  }

  /**
   * Widens the types for the records that do not fit them, starting with the cursor's current record if it has one.
   * @returns whether it has reached the end within `recordsMax`
   */
  widen(cursor: RecordCursor, recordsMax = Infinity): boolean {
    let check = this.recordCheck()
    for (let count = 0; count < recordsMax && this.observedBytes < observedBytesMax; count++) {
      const { bytes, from, to } = cursor.value
      if (from >= 0 && check(0, bytes, from, to) !== undefined) {
        this.observedBytes += to - from
        this.observe(this.valuesAt(cursor))
        check = this.recordCheck()
        // As when versions of a schema contradict each other. The scan reports it.
        if (check(0, bytes, from, to) !== undefined) return false
        this.version++
      }
      while (!cursor.next()) if (!cursor.load()) return true
    }
    return false
  }

  /** Like {@link widen}, in a pass of its own that does not count as a read. */
  search(filter: ScanFilter, recordsMax?: number): void {
    const cursor = new RecordCursor(this.relation, filter, { fields: ['value'], isSample: true })
    const isAll = Object.values(filter).every(value => value === undefined)
    const isFinished = this.widen(cursor, recordsMax)
    this.searched = { needs: this.allNeeds(), isFinished, isComplete: isFinished && isAll }
  }

  get isSearchFinished(): boolean {
    return this.isSearched && this.searched?.isFinished === true
  }

  /** Whether a search has checked what the statement needs now. A wider type can lead to more needs. */
  get isSearched(): boolean {
    const needs = this.searched?.needs
    return (
      needs !== undefined && [...this.needs].every(([shape, need]) => covers(needs, shape, need))
    )
  }

  /** Whether no record can widen the type of this shape, or without one, any type that the statement needs. */
  isCertain(shape?: Shape): boolean {
    if (this.searched?.isComplete !== true) return false
    return shape === undefined ? this.isSearched : covers(this.searched.needs, shape, 'type')
  }

  /** For a scan of inferred columns: which other members of a record it reports. */
  fieldOptions(): JsonFieldsOptions {
    const { record, watched } = this
    const needsAll = this.needs.get(record) === 'members'
    if (needsAll || watched.size === 0)
      return { known: record.members, isClosed: needsAll && !record.isMap }
    const has = (name: string): boolean =>
      record.members.has(name) ||
      (!watched.has(name.toLowerCase()) && record.spellingsOf(name).length === 0)
    return { known: { has }, isClosed: !record.isMap }
  }

  /** For the scan of a column. */
  checksOf(field: string): { check?: Check | undefined; isGrouped?: boolean } {
    const shape = this.root.members.get(field)
    return shape
      ? { check: checkOf(shape, this.allNeeds()), isGrouped: this.grouped.has(shape) }
      : {}
  }

  private recordCheck(): Check {
    return checkOf(this.record, this.allNeeds()) as Check
  }

  /** Columns that are not JSON always need their types. */
  private allNeeds(): Needs {
    const needs: Needs = new Map(this.needs)
    needs.set(this.record, this.declared === undefined ? 'members' : 'columns')
    for (const shape of this.record.members.values())
      if (this.declared === undefined && !shape.isJson && needs.get(shape) !== 'all')
        needs.set(shape, 'type')
    return needs
  }

  /** The cursor has decoded its record, so the types of its schema take another read. */
  private valuesAt(cursor: RecordCursor): SampledValue[] {
    if (!cursor.isDecoded() || cursor.offset < 0) return [{ json: cursor.value.text() }]
    const { partition, offset } = cursor
    const filter = this.relation.isTable
      ? { keys: [cursor.key.text()] }
      : { partitions: [partition], fromOffset: offset, toOffset: offset + 1 }
    return valuesOf(this.relation, this.read(filter, 1))
  }

  private read(filter: ScanFilter, recordsMax: number): ScannedRecord[] {
    const records: ScannedRecord[] = []
    let bytes = 0
    const { relation } = this
    if (relation.file !== undefined && filter.last !== undefined) return records
    for (const chunk of relation.file === undefined
      ? recordsOf(relation, filter, { isSample: true, fields: [] })
      : recordsOfFile(relation.file.copy))
      for (const record of chunk) {
        bytes += record.value?.length ?? 0
        if (records.push(record) >= recordsMax || bytes > sampleBytesMax) return records
      }
    return records
  }

  private observe(values: Iterable<SampledValue>): void {
    if (this.declared === undefined) return observe(this.root, values)
    for (const { json, types = [] } of values)
      for (const [name, value] of fieldsOf(json)) {
        const column = this.declared.get(name.toLowerCase())
        const [, type = null, nested] = types.find(([field]) => field === name) ?? []
        if (column !== undefined) this.root.member(column).add(value, nested && [type, nested])
      }
  }
}

/** Only JSON objects count. */
export function observe(record: Shape, values: Iterable<SampledValue>): void {
  for (const { json, types } of values)
    if (isObject(json)) record.add(json.trim(), types && ['JSON', { members: types }])
  // A column of objects and arrays is JSON, and stays that if a later record has a string in it.
  for (const shape of record.members.values())
    shape.isJson ||=
      shape.kinds.size > 0 && [...shape.kinds].every(kind => kind === 'object' || kind === 'array')
}

function isObject(json: string): boolean {
  const bytes = Buffer.from(json)
  return anyObject.parse(bytes, 0, bytes.length)
}

const anyObject = new JsonFields([])

/** In the order of their first appearance. */
export function columnsOf({ members }: Shape, hasMetadata = true): InferredColumn[] {
  const used = new Set<string>()
  const reserved = new Set(Array.from(members.keys(), field => field.toLowerCase()))
  return Array.from(members, ([field, shape]) => {
    const base = field.replaceAll('\0', '_')
    let name = base
    const isTaken = (lower: string): boolean =>
      lower === '' ||
      (hasMetadata && metadataName.test(lower)) ||
      used.has(lower) ||
      (name !== field && reserved.has(lower))
    for (let i = 1; isTaken(name.toLowerCase()); i++) name = `${base}_${i}`
    used.add(name.toLowerCase())
    return { name, field, type: shape.isJson ? 'JSON' : typeOf(shape) }
  })
}
