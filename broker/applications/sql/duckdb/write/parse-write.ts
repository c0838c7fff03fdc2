// Splits an INSERT, UPDATE, DELETE or MERGE around its target, so that it can run against a copy of that relation.

import { runUnsliced } from '../../../../../wire/async/time-slice.ts'
import { nameOf, namesIn } from '../../session/lexer.ts'
import { replaceParameters } from '../parameters.ts'
import {
  type Assignment,
  findWriteVerb,
  type NestedToken,
  nameAt,
  namesAt,
  nestedTokens,
  type Range,
  rowsAt,
  setListAt,
} from './assignments.ts'

export interface Write {
  /** As in a command tag. */
  readonly command: string
  /** As it is spelled. */
  readonly target: string
  /** Whether an `INSERT` handles existing keys. */
  readonly isUpsert: boolean
  /** Whether it does so by updating their rows. */
  readonly updatesOnConflict: boolean
  /** The number of rows, if the source of an `INSERT` is only a `VALUES` list. */
  readonly valuesCount: number | undefined
  /** Whether it is an `UPDATE` or `MERGE` that names each column it writes, so that the target may have more. */
  readonly namesColumns: boolean
  /** Whether the effect on a row depends on that row alone, so that the rows can be processed in parts. */
  readonly isRowWise: boolean
  /** The query of an `INSERT`, unless that is a `VALUES` list, or the source of each `MERGE` action that copies it. */
  readonly sources: readonly Source[]
  /** The expressions of each `SET` list, or the columns that `OR REPLACE` lists, by lower-case column name. */
  readonly updates: readonly ReadonlyMap<string, string>[]
  /** The lower-case names in its `RETURNING` clause. */
  readonly returned: ReadonlySet<string>
  textFor(rewrite: Rewrite): string
}

/** A query whose columns are assigned to those of the target. */
export interface Source {
  readonly query: string
  /** The target's columns, in lower case. Undefined for all. */
  readonly columns?: readonly string[] | 'byName' | undefined
  /** Whether its columns replace those of existing rows. */
  readonly isUpdate: boolean
}

export interface Rewrite {
  /** That of the target. */
  readonly schema: string
  /** Replaces the query of an `INSERT`. */
  readonly source?: string | undefined
  /** Replaces each expression that is assigned to a column. */
  readonly assigned: (expression: string, column: Assignment['column']) => string
  /** Replaces the target's name where it stands for a whole row. */
  readonly row: (name: string) => string | undefined
}

const queryStart = /^(\(|select|from|with|values|table|(un)?pivot)$/

/** Undefined unless the statement is a write. It must be valid. */
export function parseWrite(original: string): Write | undefined {
  // A part of the statement must keep the numbers of its parameters.
  const text = replaceParameters(original, index => `$${index + 1}`)
  const tokens = [...nestedTokens(text)]
  const verb = runUnsliced(findWriteVerb(tokens))
  if (verb === undefined) return undefined
  const word = (index: number): string => tokens[index]?.keyword ?? ''
  const startOf = (index: number): number => tokens[index]?.start ?? text.length
  const slice = (from: number, to: number): string => text.slice(startOf(from), startOf(to))
  const outer = [...tokens.keys()].filter(i => tokens[i]?.depth === 0)
  const findAll = (from: number, test: (index: number) => boolean): number[] =>
    outer.filter(i => i >= from && test(i))
  const find = (from: number, test: (index: number) => boolean): number =>
    outer.find(i => i >= from && test(i)) ?? tokens.length
  const verbAt = tokens.indexOf(verb)
  const hasOr = word(verbAt + 1) === 'or'
  const isReplace = hasOr && word(verbAt + 2) === 'replace'
  let targetAt = verbAt + (hasOr ? 3 : 1)
  if (/^(into|from|table)$/.test(word(targetAt))) targetAt++
  if (word(targetAt) === 'only') targetAt++
  const pathAt = targetAt
  while (word(targetAt + 1) === '.') targetAt += 2
  let aliasAt = word(targetAt + 1) === 'as' ? targetAt + 2 : targetAt + 1
  if (/^(set|using)$/.test(word(aliasAt))) aliasAt = targetAt

  const isInsert = verb.keyword === 'insert'
  const isColumnList = (i: number): boolean => word(i) === '(' && !queryStart.test(word(i + 1))
  const isByName = (i: number): boolean => word(i) === 'by' && word(i + 1) === 'name'
  const queryAt = find(targetAt + 1, i => queryStart.test(word(i)) && !isColumnList(i))
  const listAt = find(targetAt + 1, isColumnList)
  const columns = isInsert && listAt < queryAt ? namesAt(tokens, listAt) : undefined
  const conflictAt = find(queryAt, i => word(i) === 'on' && word(i + 1) === 'conflict')
  const returningAt = find(targetAt, i => word(i) === 'returning')
  const tailAt = Math.min(conflictAt, returningAt)
  const isList =
    word(queryAt) === 'values' &&
    find(queryAt, i => /^(union|except|intersect)$/.test(word(i))) >= tailAt
  const rows = isInsert && isList ? rowsAt(tokens, queryAt, columns) : []
  const isOnlyList =
    isInsert && isList && find(queryAt + 1, i => !/^[(),]$/.test(word(i))) >= tailAt
  const ctes = text.slice(0, verb.start)
  const sources: Source[] = []
  if (isInsert && !isList)
    sources.push({
      query: `${ctes} from (${slice(queryAt, tailAt)}\n)`,
      columns: find(targetAt, isByName) < queryAt ? 'byName' : columns,
      isUpdate: isReplace,
    })

  const isMerge = verb.keyword === 'merge'
  const actions = findAll(
    targetAt,
    i => isMerge && word(i - 1) === 'then' && /^(insert|update)$/.test(word(i)),
  )
  const isNamed = (i: number): boolean =>
    word(i + 1) === '(' || (word(i + 1) === 'set' && word(i + 2) !== '*')
  for (const at of actions) {
    const valuesAt = word(at + 1) === '(' ? find(at, i => word(i) === ')') + 1 : at + 1
    if (word(valuesAt) === 'values')
      rows.push(
        ...rowsAt(tokens, valuesAt, valuesAt > at + 1 ? namesAt(tokens, at + 1) : undefined),
      )
    else if (!isNamed(at) && word(at + 1) !== 'default') {
      const whenAt = find(targetAt, i => word(i) === 'when')
      const joins = findAll(targetAt, i => i < whenAt && /^(on|using)$/.test(word(i)))
      const query = `${ctes} from ${slice((joins[0] ?? 0) + 1, joins.at(-1) ?? 0)}\n`
      sources.push({
        query,
        columns: isByName(at + 1) ? 'byName' : undefined,
        isUpdate: word(at) === 'update',
      })
    }
  }
  const sets = (
    verb.keyword === 'update'
      ? [find(targetAt + 1, i => word(i) === 'set')]
      : findAll(targetAt, i => word(i - 1) === 'update' && word(i) === 'set' && isNamed(i - 1))
  ).map(at => setListAt(tokens, at))
  const updates = sets.map(
    set => new Map(set.map(({ column, from, to }) => [String(column), slice(from, to)])),
  )
  if (isReplace && columns) updates.push(new Map(columns.map(name => [name, `excluded.${name}`])))
  const readsOthers = (i: number): boolean =>
    word(i) === 'from'
      ? word(i - 1) !== 'distinct' && (tokens[i]?.depth === 0 || word(i - 1) === '(')
      : /^(select|using|table)$/.test(word(i))
  const namesColumns = verb.keyword === 'update' || (isMerge && actions.every(isNamed))

  /** A subquery is left alone, since the name may mean a table there. */
  const withRows = ({ from, to }: Range, row: Rewrite['row']): string => {
    const indexes = Array.from({ length: to - from }, (_, i) => from + i)
    if (!namesColumns || indexes.some(readsOthers)) return slice(from, to)
    const isRow = (i: number): boolean =>
      nameAt(tokens, i) === nameAt(tokens, aliasAt) &&
      (i === from || /^[(,[=]$/.test(word(i - 1))) &&
      (!/^[.(:]$/.test(word(i + 1)) || text.startsWith('::', startOf(i + 1)))
    return indexes.map(i => (isRow(i) && row(nameAt(tokens, i))) || slice(i, i + 1)).join('')
  }
  return {
    command: verb.keyword === 'truncate' ? 'DELETE' : verb.keyword.toUpperCase(),
    target: nameOf(tokens[targetAt] as NestedToken),
    isUpsert: isInsert && (hasOr || conflictAt < tokens.length),
    updatesOnConflict: isReplace || (isInsert && sets.length > 0),
    valuesCount: isOnlyList ? rows.length : undefined,
    namesColumns,
    isRowWise: verbAt === 0 && !tokens.some((_, i) => i > targetAt && readsOthers(i)),
    sources,
    updates,
    returned: namesIn(slice(returningAt, tokens.length)),
    textFor({ schema, source, assigned, row }) {
      const edits = [{ from: pathAt, to: targetAt, text: `${schema}.` }]
      if (source !== undefined)
        edits.push({ from: 0, to: verbAt, text: '' }, { from: queryAt, to: tailAt, text: source })
      for (const each of [...rows, ...sets].flat())
        edits.push({ ...each, text: assigned(withRows(each, row), each.column) })
      const returning = { from: returningAt + 1, to: tokens.length }
      if (returningAt < tokens.length) edits.push({ ...returning, text: withRows(returning, row) })
      let result = ''
      let copied = 0
      for (const edit of edits.sort((a, b) => a.from - b.from || a.to - b.to)) {
        // Several columns can share one expression.
        if (edit.from >= copied) result += `${slice(copied, edit.from)} ${edit.text} `
        copied = edit.to
      }
      return result + slice(copied, tokens.length)
    },
  }
}
