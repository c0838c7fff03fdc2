// Where the value of an expression comes from. With it, a field keeps its inferred type inside lists, structs, maps and
// whole rows, and a string is known to be a time.

import { isUnknown, unknownName } from '../lineage/columns.ts'
import type { Scope } from '../lineage/scope.ts'
import type { Node } from '../syntax/nodes.ts'
import type { Inference } from './inference.ts'
import type { Shape } from './shape.ts'
import type { StringFormats } from './times/string-formats.ts'

/** One place in the records of a relation. */
export interface Origin {
  readonly inference: Inference
  readonly shape: Shape
}

/** What an expression is known to be: a value of a record, which has not been converted to its inferred type yet. */
export interface Field {
  /** Several after a `UNION` or `COALESCE`. A declared relation is sampled only if they are asked for. */
  readonly origins: () => readonly Origin[]
  /** Otherwise it is VARCHAR. */
  readonly isJson: boolean
  /** Whether it is a column that is declared as JSON, or a value inside one. */
  readonly declared?: 'column' | 'inside' | undefined
}

export interface ScopeColumn extends Lineage {
  readonly name: string
  /** For a column of a relation. */
  readonly type?: string
  readonly origin?: Origin | undefined
  /** Whether it may be absent: see {@link someOf}. */
  readonly isCandidate?: boolean
  /** For a column of a result, what computes it. */
  readonly expression?: Node | undefined
  /** For a column of USING that has become ON: the column that its name means, and those that `*` omits. */
  readonly joinKey?: { readonly reference: Node; readonly hidden: readonly Node[] } | undefined
}

export type FieldScope = Scope<ScopeColumn>

/** A value of type VARCHAR that comes from stored strings. */
export interface Strings {
  /** Empty if nothing is known about their content. */
  readonly origins: () => readonly Origin[]
  /** For the columns of files that DuckDB reads itself, which have no origins. */
  readonly sampled?: readonly StringFormats[]
  /** Whether it can have values that no scan checks. */
  readonly isUnchecked?: boolean | undefined
  /** Whether a text function has changed them. */
  readonly isComputed?: boolean | undefined
  /** Whether they are substrings, which may be times even in ordinary text, such as a log line. */
  readonly isPart?: boolean
  /** Whether it is `_key` or a primary key. */
  readonly isKey?: boolean | undefined
}

/** It is empty if nothing is known. */
export interface Lineage {
  readonly field?: Field | undefined
  readonly strings?: Strings | undefined
  /** Whether it is plain JSON, as after `->`. */
  readonly isJson?: boolean | undefined
  /** For `_value`, and JSON that the statement asks for: what `->>'$'` gives. */
  readonly content?: Strings | undefined
  readonly items?: Lineage | undefined
  readonly members?: readonly ScopeColumn[] | undefined
  /** Those of a map. */
  readonly values?: Lineage | undefined
  /** For `COLUMNS(…)`, for each of which DuckDB repeats the enclosing expression. */
  readonly columns?: readonly ScopeColumn[] | undefined
  /** Whether it is the literal `NULL`. */
  readonly isNull?: boolean | undefined
  /** Whether the statement casts it to text. */
  readonly isText?: boolean | undefined
  /** Whether it is evidently a number, a boolean or a time. */
  readonly isNonText?: boolean | undefined
}

export const unknownStrings: Strings = { origins: () => [], isUnchecked: true }
export const plainJson: Lineage = { isJson: true, content: unknownStrings }

export const unknownColumns: ScopeColumn = { name: unknownName }

/** For unknown columns, among which these may be. */
export const someOf = (columns: readonly ScopeColumn[]): ScopeColumn[] => [
  unknownColumns,
  ...columns.flatMap(column => (isUnknown(column) ? [] : { ...column, isCandidate: true })),
]

/** They are kept outside the tree, which is serialized for DuckDB. */
const lineages = new WeakMap<Node, Lineage>()

/** For an expression that has been visited. */
export const lineageOf = (node: Node | undefined): Lineage => (node && lineages.get(node)) ?? {}

/** @returns its field */
export function setLineage(node: Node, lineage: Lineage = {}): Field | undefined {
  lineages.set(node, lineage)
  return lineage.field
}

export function withLineage(node: Node, lineage: Lineage | undefined): Node {
  setLineage(node, lineage)
  return node
}

/** The lineage itself and those of its parts, at any depth. */
export function flattenLineage(lineage: Lineage | undefined): Lineage[] {
  if (lineage === undefined) return []
  const { items, values, members = [] } = lineage
  return [lineage, ...[items, values, ...members].flatMap(flattenLineage)]
}

/** A value that may come from any of the fields. Undefined unless they are all of the same kind. */
export function eitherOf(fields: readonly (Field | undefined)[]): Field | undefined {
  const [first] = fields
  if (first === undefined || fields.some(field => field?.isJson !== first.isJson)) return undefined
  return {
    origins: () => fields.flatMap(field => field?.origins() ?? []),
    isJson: first.isJson,
    declared: fields.find(field => field?.declared !== undefined)?.declared,
  }
}

/** A value that may come from any of these. */
export function mergeLineages(all: readonly (Lineage | undefined)[]): Lineage {
  const given = all.map(each => each ?? {}).filter(({ isNull }) => !isNull)
  if (given.length <= 1) return given[0] ?? { isNull: true }
  const field = eitherOf(given.map(each => each.field))
  const isJson = field === undefined && given.some(each => each.isJson || each.field?.isJson)
  const merge = (part: 'items' | 'values'): Lineage | undefined =>
    given.some(each => each[part]) ? mergeLineages(given.map(each => each[part])) : undefined
  const members = given
    .find(each => each.members)
    ?.members?.map(({ name }, i) => ({
      ...mergeLineages(
        given.map(each =>
          each.members?.find((member, k) => (name ? member.name === name : k === i)),
        ),
      ),
      name,
    }))
  const strings = isJson ? undefined : mergeStrings(given.map(each => each.strings))
  return { field, isJson, strings, members, items: merge('items'), values: merge('values') }
}

export function mergeStrings(all: readonly (Strings | undefined)[]): Strings | undefined {
  const given = all.filter(each => each !== undefined)
  if (given.length === 0) return undefined
  let origins: Origin[] | undefined
  const distinct = (): Origin[] => [
    ...new Map(given.flatMap(each => each.origins()).map(each => [each.shape, each])).values(),
  ]
  return {
    origins: () => (origins ??= distinct()),
    sampled: [...new Set(given.flatMap(each => each.sampled ?? []))],
    isUnchecked: all.some(each => each === undefined || each.isUnchecked),
    isComputed: given.some(each => each.isComputed),
    isKey: given.every(each => each.isKey),
  }
}

/** The strings in a member, or without a name, in the items. */
export function innerStrings(outer: Strings, name?: string): Strings {
  const origins = (): Origin[] =>
    outer.origins().flatMap(({ inference, shape }) => {
      if (name === undefined) return { inference, shape: shape.items }
      // A new member of the record would become a column.
      return outer.isUnchecked && !shape.members.has(name)
        ? []
        : { inference, shape: shape.member(name) }
    })
  return { ...outer, origins }
}
