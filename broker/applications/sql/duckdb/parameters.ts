// A statement's parameters: bound for its execution, and as literals of the same type for its plan.

import type { DuckDBPreparedStatement } from '@duckdb/node-api'
import type { SqlParameter } from '../../../../wire/sql.ts'
import { pluralize } from '../../../../wire/text/plural.ts'
import { sqlError } from '../session/errors.ts'
import { quoteString, tokenize } from '../session/lexer.ts'
import { withRecurring } from './catalog.ts'
import { connection, withPrepared } from './duckdb.ts'
import { DuckDBTypeId } from './duckdb-api.ts'

/** Like {@link withPrepared}, with those of `values` bound that the statement names. */
export async function withBound<T>(
  text: string,
  values: readonly SqlParameter[],
  use: (prepared: DuckDBPreparedStatement) => Promise<T>,
  on = connection,
): Promise<T> {
  const { indexes, renumbered } = withoutGaps(text)
  const own = indexes.map(index => {
    const value = values[index]
    if (value !== undefined) return value
    throw sqlError(
      'undefinedParameter',
      `there is no parameter $${index + 1}: the statement was given ${pluralize(values.length, 'value')}`,
      'number the parameters $1, $2 and so on, and pass a value for each',
    )
  })
  const bindAndUse = (prepared: DuckDBPreparedStatement): Promise<T> => {
    if (prepared.parameterCount > own.length)
      throw sqlError('undefinedParameter', 'parameters cannot have names', 'use $1, $2 and so on')
    rejectMisreadJson(prepared, renumbered, own, indexes)
    bind(prepared, own)
    return use(prepared)
  }
  return (own.length > 0 ? withRecurring : withPrepared)(renumbered, bindAndUse, on)
}

/** DuckDB cannot bind `$2` in a statement without `$1`. `indexes` has the old index of each new parameter. */
export function withoutGaps(text: string): { indexes: number[]; renumbered: string } {
  const named = new Set<number>()
  replaceParameters(text, index => void named.add(index))
  const indexes = [...named].sort((a, b) => a - b)
  const numbers = new Map(indexes.map((index, i) => [index, `$${i + 1}`]))
  const hasGaps = indexes.some((index, i) => index !== i)
  return { indexes, renumbered: hasGaps ? replaceParameters(text, i => numbers.get(i)) : text }
}

const nestedTypes: readonly DuckDBTypeId[] = [
  DuckDBTypeId.LIST,
  DuckDBTypeId.ARRAY,
  DuckDBTypeId.STRUCT,
  DuckDBTypeId.MAP,
]

/** Arrays and objects arrive as JSON text. A direct cast would read `\n` as `n`, and `IN $1` would find substrings. */
function rejectMisreadJson(
  prepared: DuckDBPreparedStatement,
  text: string,
  values: readonly SqlParameter[],
  indexes: readonly number[],
): void {
  for (const [i, value] of values.entries()) {
    if (typeof value !== 'string' || !/^[[{]/.test(value)) continue
    const isMisread = nestedTypes.includes(prepared.parameterTypeId(i + 1))
      ? /\\[bfnrtu]/.test(value.replaceAll('\\\\', ''))
      : value.startsWith('[') && isSearchedIn(text, `$${i + 1}`)
    const name = `$${(indexes[i] as number) + 1}`
    if (isMisread)
      throw sqlError(
        'dataException',
        `${name} is JSON, but would be read as text`,
        `cast it through JSON, as in ${name}::json::text[]`,
      )
  }
}

function isSearchedIn(text: string, parameter: string): boolean {
  const words = Array.from(tokenize(text), token => token.text.toLowerCase())
  return words.some(
    (word, i) => word === parameter && words[i - 1] === 'in' && words[i + 1] !== ':',
  )
}

function bind(prepared: DuckDBPreparedStatement, values: readonly SqlParameter[]): void {
  for (const [i, value] of values.entries()) {
    const index = i + 1
    if (value === null) prepared.bindNull(index)
    else if (typeof value === 'string') prepared.bindVarchar(index, value)
    else if (typeof value === 'boolean') prepared.bindBoolean(index, value)
    else if (value instanceof Uint8Array) prepared.bindBlob(index, value)
    else {
      const type = numberTypeOf(value)
      if (type === 'DOUBLE') prepared.bindDouble(index, Number(value))
      else if (type === 'INTEGER') prepared.bindInteger(index, Number(value))
      else if (type === 'BIGINT') prepared.bindBigInt(index, BigInt(value))
      else if (type === 'HUGEINT') prepared.bindHugeInt(index, BigInt(value))
      else prepared.bindBigNum(index, BigInt(value))
    }
  }
}

export function literalOf(value: SqlParameter): string {
  // DuckDB's parser ends a statement at NUL.
  if (typeof value === 'string') return value.split('\0').map(quoteString).join(' || chr(0) || ')
  if (value === null || typeof value === 'boolean') return String(value)
  if (value instanceof Uint8Array) return `unhex('${Buffer.from(value).toString('hex')}')`
  return `'${Object.is(value, -0) ? '-0' : value}'::${numberTypeOf(value)}`
}

/** Replaces each parameter that has a value. */
export function withLiterals(text: string, values: readonly SqlParameter[]): string {
  return replaceParameters(text, i => (values[i] === undefined ? undefined : literalOf(values[i])))
}

/** Replaces each parameter by an expression, unless that is undefined. `index` is 0 for `$1`. */
export function replaceParameters(
  text: string,
  expressionOf: (index: number) => string | undefined,
): string {
  if (!/[$?]/.test(text)) return text
  let result = ''
  let copied = 0
  let highest = 0
  for (const token of tokenize(text)) {
    if (token.kind !== 'parameter') continue
    const number = token.text === '?' ? highest + 1 : Number(token.text.slice(1))
    highest = Math.max(highest, number)
    const expression = expressionOf(number - 1)
    if (expression === undefined) continue
    result += `${text.slice(copied, token.start)}(${expression})`
    copied = token.start + token.text.length
  }
  return result + text.slice(copied)
}

function numberTypeOf(value: number | bigint) {
  if (typeof value === 'number' && (!Number.isSafeInteger(value) || Object.is(value, -0)))
    return 'DOUBLE'
  const fits = (bits: number): boolean => BigInt.asIntN(bits, BigInt(value)) === BigInt(value)
  return fits(32) ? 'INTEGER' : fits(64) ? 'BIGINT' : fits(128) ? 'HUGEINT' : 'BIGNUM'
}
