// Splits an INSERT, UPDATE, DELETE or MERGE around its target, so that it can run against a copy of that relation.

import { nameOf } from '../../lexer.ts'
import { type NestedToken, nestedTokens, writeVerbOf } from '../../statement.ts'
import { replaceParameters } from '../parameters.ts'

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
  /** The source of an `INSERT`, unless that is a `VALUES` list, whose types and defaults depend on the target. */
  readonly query: string | undefined
  /** The columns that an `INSERT` lists, without the parentheses. */
  readonly columnList: string | undefined
  readonly isByName: boolean
  /** The statement with the target in `schema`, and with `source` in place of the query. */
  textFor(schema: string, source?: string): string
}

const queryStart = /^(\(|select|from|with|values|table|(un)?pivot)$/

/** Undefined unless the statement is a write. It must be valid. */
export function parseWrite(original: string): Write | undefined {
  // A part of the statement must keep the numbers of its parameters.
  const text = replaceParameters(original, index => `$${index + 1}`)
  const tokens = [...nestedTokens(text)]
  const verb = writeVerbOf(tokens)
  if (verb === undefined) return undefined
  const word = (index: number): string => tokens[index]?.keyword ?? ''
  const startOf = (index: number): number => tokens[index]?.start ?? text.length
  const find = (from: number, test: (index: number) => boolean): number => {
    const index = tokens.findIndex(({ depth }, i) => i >= from && depth === 0 && test(i))
    return index < 0 ? tokens.length : index
  }
  const verbAt = tokens.indexOf(verb)
  const hasOr = word(verbAt + 1) === 'or'
  let nameAt = verbAt + (hasOr ? 3 : 1)
  if (/^(into|from|table)$/.test(word(nameAt))) nameAt++
  if (word(nameAt) === 'only') nameAt++
  const pathAt = nameAt
  while (word(nameAt + 1) === '.') nameAt += 2

  const isInsert = verb.keyword === 'insert'
  const isColumnList = (i: number): boolean => word(i) === '(' && !queryStart.test(word(i + 1))
  const queryAt = find(nameAt + 1, i => queryStart.test(word(i)) && !isColumnList(i))
  const listAt = find(nameAt + 1, isColumnList)
  const listEnd = find(listAt, i => word(i) === ')')
  const conflictAt = find(queryAt, i => word(i) === 'on' && word(i + 1) === 'conflict')
  const returningAt = find(queryAt, i => word(i) === 'returning')
  const tailAt = Math.min(conflictAt, returningAt)
  const query = `${text.slice(0, verb.start)} from (${text.slice(startOf(queryAt), startOf(tailAt))}\n)`
  const readsOthers = (i: number): boolean =>
    word(i) === 'from'
      ? word(i - 1) !== 'distinct' && (tokens[i]?.depth === 0 || word(i - 1) === '(')
      : /^(select|using|table)$/.test(word(i))
  const updateAt = find(conflictAt, i => word(i) === 'do' && word(i + 1) === 'update')
  const list = tokens.slice(queryAt + 1, tailAt).filter(({ depth }) => depth === 0)
  const isList = word(queryAt) === 'values' && list.every(({ keyword }) => /^[(),]$/.test(keyword))
  const isPositional = (i: number): boolean =>
    word(i - 1) === 'then' &&
    ((word(i) === 'insert' && word(i + 1) !== '(') ||
      (word(i) === 'update' && (word(i + 1) !== 'set' || word(i + 2) === '*')))
  return {
    command: verb.keyword === 'truncate' ? 'DELETE' : verb.keyword.toUpperCase(),
    target: nameOf(tokens[nameAt] as NestedToken),
    isUpsert: isInsert && (hasOr || conflictAt < tokens.length),
    updatesOnConflict: hasOr ? word(verbAt + 2) === 'replace' : updateAt < tokens.length,
    valuesCount: isList ? list.filter(({ keyword }) => keyword === '(').length : undefined,
    namesColumns:
      /^(update|merge)$/.test(verb.keyword) && find(nameAt, isPositional) === tokens.length,
    isRowWise: verbAt === 0 && !tokens.some((_, i) => i > nameAt && readsOthers(i)),
    query: isInsert && word(queryAt) !== 'values' ? query : undefined,
    columnList: listAt < queryAt ? text.slice(startOf(listAt + 1), startOf(listEnd)) : undefined,
    isByName: find(nameAt, i => word(i) === 'by' && word(i + 1) === 'name') < queryAt,
    textFor(schema, source) {
      const head = `${text.slice(source === undefined ? 0 : verb.start, startOf(pathAt))} ${schema}.`
      if (source === undefined) return head + text.slice(startOf(nameAt))
      const target = text.slice(startOf(nameAt), startOf(queryAt))
      return `${head}${target} ${source} ${text.slice(startOf(tailAt))}`
    },
  }
}
