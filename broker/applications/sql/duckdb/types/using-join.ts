// A USING or NATURAL join has no expression to rewrite, so it would compare times as text, and round text to the type
// of the other side. Such a join gets an ON condition instead.

import { sqlError } from '../../session/errors.ts'
import { quoteName } from '../../session/lexer.ts'
import { comparison, conjunction, type Node, replace } from '../syntax/nodes.ts'
import { mergeLineages, type ScopeColumn } from './lineage.ts'
import { commonNames, findColumn, joined, referenceTo, type Sources } from './scope.ts'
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

/** The caller visits the new condition. @returns the columns of the join @throws SQL_ERROR */
export function rewriteUsing(join: Node, left: Sources, right: Sources): Sources {
  const sources = joined(join, left, right)
  const names = commonNames(join, left, right)
  const pairs = names.flatMap((name): Pair[] => {
    const [a, b] = [findColumn(left.columns, name), findColumn(right.columns, name)]
    return a && b ? [[a, b]] : []
  })
  if (!pairs.some(needsCondition)) return sources
  const references = pairs.map(([a, b]) => [referenceTo(left, a), referenceTo(right, b)] as const)
  const isQualified = references
    .flat()
    .every(each => (each['column_names'] as string[] | undefined)?.length === 2)
  if (
    !/^(INNER|LEFT|SEMI|ANTI)$/.test(String(join['join_type'])) ||
    join.alias ||
    !isQualified ||
    pairs.length < names.length
  ) {
    const name = pairs.find(hasTimeKey)?.[0].name
    if (name === undefined) return sources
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
  if (sources === left) return left
  const columns = sources.columns.map(column => {
    const i = pairs.findIndex(([{ name }]) => name === column.name)
    const [own, [reference, hidden] = []] = [pairs[i]?.[0], references[i]]
    return own && reference && hidden
      ? { ...own, joinKey: { reference, hidden: [...(own.joinKey?.hidden ?? []), hidden] } }
      : column
  })
  return { ...sources, columns }
}
