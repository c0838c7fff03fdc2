// Turns the filters that DuckDB's optimizer has pushed into a relation's scans into what to read of the log.
//
// All scans of a relation share one filter, which lets through at least what each of them needs. DuckDB still applies
// every condition, so reading too much is only slow.

import { uuidText } from '../../../../wire/bytes/uuid-text.ts'
import { cellKindOf } from '../../../../wire/sql.ts'
import type { ScanFilter } from '../session/messages.ts'
import { RecordCursor } from './record-cursor.ts'
import type { Column, TypedRelation } from './relations.ts'
import { otherSpellings } from './write/keys.ts'

/** The parts of `json_serialize_plan` that we use. Numbers in constants are strings. */
export interface PlanNode {
  readonly type: string
  readonly children?: readonly PlanNode[]
  /** A write names its target here. */
  readonly table_info?: { readonly table: string }
  /** A scan has these fields. A filter's `key` and `projection_ids` index `column_indexes`, which index `names`. */
  readonly function_data?: { readonly table?: string }
  readonly names?: readonly string[]
  readonly column_indexes?: readonly { readonly index: number }[]
  readonly projection_ids?: readonly number[]
  readonly table_filters?: { readonly filters?: readonly { key: number; value: TableFilter }[] }
  readonly extra_info?: { readonly sample_options?: object | null }
  /** The expressions that a projection computes, or the conditions of a filter. */
  readonly expressions?: readonly Expression[]
  /** The node for `ORDER BY` with `LIMIT` has these fields. */
  readonly orders?: readonly { type: string; expression: Expression }[]
  readonly limit?: number
  readonly offset?: number
}

export interface Operator {
  readonly node: PlanNode
  readonly parent: Operator | undefined
}

export interface Expression {
  readonly type: string
  readonly index?: number
  readonly children?: readonly Expression[]
  /** A parameter has these fields. */
  readonly identifier?: string
  readonly return_type?: { readonly id: string }
}

export interface TableFilter {
  readonly filter_type: string
  readonly child_filter?: TableFilter | null
  readonly child_filters?: readonly TableFilter[]
  readonly comparison_type?: string
  readonly constant?: Constant
  readonly values?: readonly Constant[]
}

interface Constant {
  readonly type: { readonly id: string }
  readonly value?: string | { readonly upper: string; readonly lower: string }
}

/** The values of a column that a filter lets through, or more. The bounds are inclusive, and only for integers. */
interface Domain {
  readonly low: number
  readonly high: number
  readonly only?: readonly string[] | undefined
}

const everything: Domain = { low: -Infinity, high: Infinity }

/** For a larger `LIMIT`, finding the bound would cost more than it saves. */
const newestCountMax = 100_000

export function filterOf(relation: TypedRelation, scans: readonly Operator[]): ScanFilter {
  if (scans.length === 0) return {}
  const domainOf = (column: Column | undefined): Domain =>
    union(scans.map(({ node }) => intersection(filtersOn(node, column).map(on(column)))))
  const named = (name: string): Column | undefined =>
    relation.columns.find(each => each.name === name && each.field === undefined)
  // The domain of a timestamp is in microseconds, which is not how a key spells it.
  const key = relation.key?.type.startsWith('TIMESTAMP') ? undefined : relation.key
  const declared = domainOf(key).only
  const keys = declared?.concat(otherSpellings(relation, declared)) ?? domainOf(named('_key')).only
  if (relation.isTable) return { keys }

  const { low, high, only } = domainOf(named('_partition'))
  const partitions = Array.from({ length: relation.partitions }, (_, i) => i).filter(
    partition =>
      partition >= low && partition <= high && (only?.includes(String(partition)) ?? true),
  )
  const offsets = domainOf(named('_offset'))
  const sinceMicros = domainOf(named('_timestamp')).low
  const filter = {
    keys,
    partitions: partitions.length < relation.partitions ? partitions : undefined,
    fromOffset: lowerBound(offsets.low),
    toOffset: offsets.high < Number.MAX_SAFE_INTEGER ? Math.max(0, offsets.high + 1) : undefined,
    fromTimestamp: lowerBound(Math.floor(sinceMicros / 1000) - (sinceMicros > 2 ** 52 ? 1 : 0)),
  }
  return scans.length === 1 ? narrowToNewest(relation, scans[0] as Operator, filter) : filter
}

function lowerBound(value: number): number | undefined {
  return value > 0 ? Math.min(value, Number.MAX_SAFE_INTEGER) : undefined
}

export function columnAt(scan: PlanNode, index: number): string | undefined {
  return scan.names?.[scan.column_indexes?.[index]?.index ?? -1]
}

function filtersOn(scan: PlanNode, column: Column | undefined): TableFilter[] {
  if (column === undefined || scan.extra_info?.sample_options) return []
  const filters = scan.table_filters?.filters ?? []
  return filters.filter(({ key }) => columnAt(scan, key) === column.name).map(({ value }) => value)
}

function on(column: Column | undefined): (filter: TableFilter) => Domain {
  const equalTo = (constant: Constant | undefined): Domain => {
    const text = constant?.type.id === column?.type ? textOf(constant as Constant) : undefined
    if (text === undefined) return everything
    return { low: Number(text), high: Number(text), only: [text] }
  }
  return function domainOf(filter): Domain {
    const children = filter.child_filters ?? []
    switch (filter.filter_type.replace('LEGACY_', '')) {
      case 'OPTIONAL_FILTER':
        return filter.child_filter ? domainOf(filter.child_filter) : everything
      case 'CONJUNCTION_AND':
        return intersection(children.map(domainOf))
      case 'CONJUNCTION_OR':
        return union(children.map(domainOf))
      case 'IN_FILTER':
        return union((filter.values ?? []).map(equalTo))
      case 'CONSTANT_COMPARISON':
        return compared(filter.comparison_type, equalTo(filter.constant))
      default:
        return everything
    }
  }
}

function compared(comparison: string | undefined, constant: Domain): Domain {
  const { low, high } = constant
  if (comparison === 'COMPARE_EQUAL') return constant
  if (comparison === 'COMPARE_GREATERTHAN') return { low: low + 1, high: Infinity }
  if (comparison === 'COMPARE_GREATERTHANOREQUALTO') return { low, high: Infinity }
  if (comparison === 'COMPARE_LESSTHAN') return { low: -Infinity, high: high - 1 }
  return comparison === 'COMPARE_LESSTHANOREQUALTO' ? { low: -Infinity, high } : everything
}

/** A constant as a key spells it, or a timestamp in microseconds. Undefined for other types. */
function textOf({ type: { id }, value }: Constant): string | undefined {
  if (typeof value === 'string')
    return /^(VARCHAR|UUID|TIMESTAMP WITH TIME ZONE)$/.test(id) ||
      (cellKindOf(id) === 'integer' && id !== 'BIGNUM')
      ? value
      : undefined
  if (id !== 'UUID' || value === undefined) return undefined
  // DuckDB flips the first bit, so that UUIDs sort as signed integers.
  const bytes = Buffer.alloc(16)
  bytes.writeBigUInt64BE(BigInt(value.upper) + 2n ** 63n)
  bytes.writeBigUInt64BE(BigInt(value.lower), 8)
  return uuidText(bytes)
}

function union(domains: readonly Domain[]): Domain {
  if (domains.length === 0) return everything
  const isListed = domains.every(({ only }) => only !== undefined)
  return {
    low: domains.reduce((low, each) => Math.min(low, each.low), Infinity),
    high: domains.reduce((high, each) => Math.max(high, each.high), -Infinity),
    only: isListed ? [...new Set(domains.flatMap(({ only }) => only ?? []))] : undefined,
  }
}

function intersection(domains: readonly Domain[]): Domain {
  return {
    low: domains.reduce((low, each) => Math.max(low, each.low), -Infinity),
    high: domains.reduce((high, each) => Math.min(high, each.high), Infinity),
    only: domains.find(({ only }) => only !== undefined)?.only,
  }
}

/**
 * For `ORDER BY _offset DESC LIMIT n`, or `_timestamp`. The n-th largest value of any n or more matching records is a
 * lower bound for the result, and the records at the end of each partition usually give the best one.
 */
function narrowToNewest(relation: TypedRelation, scan: Operator, filter: ScanFilter): ScanFilter {
  const { column, count = Infinity } = topNOf(scan) ?? {}
  if ((column !== '_offset' && column !== '_timestamp') || count > newestCountMax) return filter
  for (let last = count; last * relation.partitions * 4 <= relation.recordsEstimate; last *= 8) {
    const values: number[] = []
    const cursor = new RecordCursor(relation, { ...filter, last })
    while (cursor.load())
      while (cursor.next()) values.push(column === '_offset' ? cursor.offset : cursor.timestamp)
    // Records that the open transaction has written have neither value yet, and a bound must be positive.
    const bound = values.filter(value => value > 0).sort((a, b) => b - a)[count - 1]
    if (bound !== undefined)
      return { ...filter, [column === '_offset' ? 'fromOffset' : 'fromTimestamp']: bound }
  }
  return filter
}

/** If only the rows with the largest values of a column are used, and {@link RecordCursor} applies all conditions. */
function topNOf({ node: scan, parent }: Operator): { column: string; count: number } | undefined {
  // With NULLS FIRST, it is `IS NULL OR` the dynamic filter.
  const isDynamic = (filter: TableFilter | null | undefined): boolean =>
    (filter?.child_filters?.at(-1) ?? filter)?.filter_type === 'LEGACY_DYNAMIC_FILTER'
  const isExact = ({ key, value }: { key: number; value: TableFilter }): boolean =>
    isDynamic(value.child_filter) ||
    (value.comparison_type === 'COMPARE_EQUAL' &&
      /^_(partition|key)$/.test(columnAt(scan, key) ?? ''))
  if (scan.extra_info?.sample_options || !(scan.table_filters?.filters ?? []).every(isExact))
    return undefined
  const projected = scan.projection_ids?.length ? scan.projection_ids : scan.column_indexes?.keys()
  let columns = Array.from(projected ?? [], index => columnAt(scan, index))
  const columnOf = ({ type, index = -1 }: Expression): string | undefined =>
    type === 'BOUND_REF' ? columns[index] : undefined
  for (; parent?.node.type === 'LOGICAL_PROJECTION'; parent = parent.parent)
    columns = (parent.node.expressions ?? []).map(columnOf)
  if (parent?.node.type !== 'LOGICAL_TOP_N') return undefined
  const { orders: [order] = [], limit = Infinity, offset = 0 } = parent.node
  // Only the transaction's own records have nulls there, and every scan returns those.
  const isNewestFirst = order?.type === 'DESCENDING'
  const column = isNewestFirst ? columnOf(order.expression) : undefined
  return column === undefined || limit === 0 ? undefined : { column, count: limit + offset }
}
