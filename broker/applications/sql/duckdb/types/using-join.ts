// A USING or NATURAL join has no expression to rewrite, so it would compare times as text, and round text to the type
// of the other side. Such a join gets an ON condition instead.

import { sqlError } from '../../session/errors.ts'
import { quoteName } from '../../session/lexer.ts'
import { isUnknown, namesOf } from '../lineage/columns.ts'
import type { JoinKey } from '../lineage/joins.ts'
import type { Sources } from '../lineage/scope.ts'
import { columnRef, comparison, conjunction, type Node, replace } from '../syntax/nodes.ts'
import { mergeLineages, type ScopeColumn } from './lineage.ts'
import { hasTimes, needsTimeKey } from './times/time-fields.ts'
import { isMixedJson } from './typed-fields.ts'

type Pair = readonly [ScopeColumn, ScopeColumn]

const hasTimeKey = (pair: Pair): boolean => {
  const { strings } = mergeLineages(pair)
  return !pair.some(each => each.strings?.isKey) && needsTimeKey(strings) && hasTimes(strings)
}

const mayBeText = ({ strings, field, isText }: ScopeColumn): boolean =>
  strings !== undefined || isText === true || field?.isJson === false

const needsCondition = ([left, right]: Pair): boolean =>
  left.joinKey !== undefined ||
  mayBeText(left) !== mayBeText(right) ||
  isMixedJson(left.field) !== isMixedJson(right.field) ||
  hasTimeKey([left, right])

/** A reference to one of their columns, with the name of its table if it has one. */
export function referenceTo({ tables }: Sources<ScopeColumn>, column: ScopeColumn): Node {
  const table = tables.find(({ columns }) => columns.includes(column))?.name.toLowerCase()
  return (
    structuredClone(column.joinKey?.reference) ?? columnRef(...(table ? [table] : []), column.name)
  )
}

/**
 * The caller visits the new condition.
 * @returns the column of each key, or undefined if the join stays as it is
 * @throws SQL_ERROR
 */
export function rewriteUsing(
  join: Node,
  keys: readonly JoinKey<ScopeColumn>[],
  left: Sources<ScopeColumn>,
  right: Sources<ScopeColumn>,
): ScopeColumn[] | undefined {
  const pairs = keys.flatMap(({ left: a, right: b }): Pair[] => (a && b ? [[a, b]] : []))
  if (!pairs.some(needsCondition)) return undefined
  const references = pairs.map(([a, b]) => [referenceTo(left, a), referenceTo(right, b)] as const)
  const isQualified = references.flat().every(each => namesOf(each).length === 2)
  const hasUnknownKeys =
    pairs.length < keys.length ||
    (join['ref_type'] === 'NATURAL' &&
      [left, right].every(({ columns }) => columns.some(isUnknown)))
  if (
    !/^(INNER|LEFT|SEMI|ANTI)$/.test(String(join['join_type'])) ||
    !isQualified ||
    hasUnknownKeys
  ) {
    const name = pairs.find(hasTimeKey)?.[0].name
    if (name === undefined) return undefined
    throw sqlError(
      'dataException',
      `this USING would compare the times in ${quoteName(name)} as text`,
      'compare them with ON and =',
    )
  }
  const isAsOf = join['ref_type'] === 'ASOF'
  const conditions = structuredClone(references).map(([a, b], i) =>
    comparison(
      isAsOf && i === pairs.length - 1 ? 'COMPARE_GREATERTHANOREQUALTO' : 'COMPARE_EQUAL',
      a,
      b,
    ),
  )
  replace(join, copy => ({
    ...copy,
    ref_type: isAsOf ? 'ASOF' : 'REGULAR',
    using_columns: [],
    condition: conjunction('AND', conditions),
  }))
  return references.map(([reference, hidden], i) => {
    const [own] = pairs[i] as Pair
    return { ...own, joinKey: { reference, hidden: [...(own.joinKey?.hidden ?? []), hidden] } }
  })
}
