// Reads the names and types in a column list without DuckDB, which a broker need not have. A type that it does not
// know accepts any value, and is checked only when a statement reads it.

import {
  type Conversion,
  decimalConversion,
  itemConversion,
  listConversion,
  scalarConversion,
  structConversion,
} from '../session/conversions.ts'
import { nameOf, type Token, tokenize } from '../session/lexer.ts'

export interface DeclaredColumn {
  readonly name: string
  /** As DuckDB names it, but without the members of a struct. */
  readonly type: string
  readonly convert: Conversion
  readonly isKey: boolean
}

type DeclaredType = Pick<DeclaredColumn, 'type' | 'convert'>

/** By the name of a `DuckDBTypeId`. The first match counts. */
const spellings: readonly (readonly [id: string, spelling: RegExp])[] = Object.entries({
  TINYINT: 'tinyint|int1',
  SMALLINT: 'smallint|int2|int16|short',
  INTEGER: 'integer|int|int4|int32|signed',
  BIGINT: 'bigint|int8|int64|long',
  HUGEINT: 'hugeint|int128',
  UTINYINT: 'utinyint|uint8',
  USMALLINT: 'usmallint|uint16',
  UINTEGER: 'uinteger|uint32',
  UBIGINT: 'ubigint|uint64',
  UHUGEINT: 'uhugeint|uint128',
  DOUBLE: String.raw`double precision|double|float8|float \( (2[5-9]|[3-5]\d) \)`,
  FLOAT: String.raw`float \( \d+ \)|float|float4|real`,
  BOOLEAN: 'boolean|bool|logical',
  BLOB: 'blob|bytea|binary|varbinary',
  UUID: 'uuid',
  DATE: 'date',
  TIME_TZ: 'timetz|time with time zone',
  TIME: 'time without time zone|time',
  TIMESTAMP_TZ: String.raw`timestamptz|timestamp( \( \d \))? with time zone`,
  TIMESTAMP_S: String.raw`timestamp_s|timestamp \( 0 \)`,
  TIMESTAMP_MS: String.raw`timestamp_ms|timestamp \( [1-3] \)`,
  TIMESTAMP_NS: String.raw`timestamp_ns|timestamp \( [7-9] \)`,
  TIMESTAMP: String.raw`timestamp( \( [4-6] \))?( without time zone)?|datetime`,
  INTERVAL: 'interval',
}).map(([id, spelling]) => [id, new RegExp(`^(?:${spelling})(?= |$)`)])
const decimal = /^(?:decimal|numeric|dec)(?: \( (\d+)(?: , (\d+))? \))?(?= |$)/
const anyType: DeclaredType = { type: 'VARCHAR', convert: json => json }
const depthMax = 16

export function declaredColumnsOf(definition: string): DeclaredColumn[] {
  const items = splitAtCommas([...tokenize(definition)])
  const isConstraint = (item: readonly Token[]): boolean =>
    /^(constraint|primary|check|unique|foreign)$/.test(wordsOf(item.slice(0, 1)))
  const keys = items.flatMap(item => {
    const at = item.findIndex((_, i) => wordsOf(item.slice(i, i + 2)) === 'primary key')
    const name = at < 0 ? undefined : item[isConstraint(item) ? at + 3 : 0]
    return name === undefined ? [] : nameOf(name).toLowerCase()
  })
  return items
    .filter(item => !isConstraint(item))
    .map(([first, ...rest]) => {
      const name = nameOf(first as Token)
      return { name, ...typeOf(rest, 0), isKey: keys.includes(name.toLowerCase()) }
    })
}

/** The type at the start of the tokens. */
function typeOf(tokens: readonly Token[], depth: number): DeclaredType {
  const { length, ...base } = baseTypeOf(tokens, depth)
  let type: DeclaredType = base
  for (let at = length, size; tokens[at] !== undefined; at += size === undefined ? 2 : 3) {
    const [found, digits] = /^\[ (?:(\d+) )?\]/.exec(wordsOf(tokens.slice(at, at + 3))) ?? []
    if (wordsOf(tokens.slice(at, at + 1)) === 'array' || ++depth > depthMax) return anyType
    if (found === undefined) break
    size = digits === undefined ? undefined : Number(digits)
    const convert = listConversion(itemConversion(type.convert, true), size)
    type = { type: `${type.type}[${digits ?? ''}]`, convert }
  }
  return type
}

/** `length` counts its tokens. */
function baseTypeOf(tokens: readonly Token[], depth: number): DeclaredType & { length: number } {
  const words = wordsOf(tokens.slice(0, 8))
  const lengthOf = (match: string): number => match.split(' ').length
  if (words.startsWith('struct (') && depth < depthMax) {
    const length = closingIndex(tokens) + 1
    const members = splitAtCommas(tokens.slice(2, length - 1)).map(
      ([name, ...rest]) =>
        [nameOf(name as Token), itemConversion(typeOf(rest, depth + 1).convert, true)] as const,
    )
    return { type: 'STRUCT', convert: structConversion(new Map(members)), length }
  }
  const [match, width = '18', scale = match?.includes('(') ? '0' : '3'] = decimal.exec(words) ?? []
  if (match !== undefined) {
    const convert = decimalConversion(Number(width), Number(scale))
    return { type: `DECIMAL(${width},${scale})`, convert, length: lengthOf(match) }
  }
  for (const [id, spelling] of spellings) {
    const [found] = spelling.exec(words) ?? []
    if (found !== undefined)
      return {
        type: id.replace('_TZ', 'TZ'),
        convert: scalarConversion(id),
        length: lengthOf(found),
      }
  }
  return { ...anyType, length: tokens[1]?.text === '(' ? closingIndex(tokens) + 1 : 1 }
}

/** That of the parenthesis that closes the first one. */
function closingIndex(tokens: readonly Token[]): number {
  let depth = 0
  const index = tokens.findIndex(({ text }) =>
    text === '(' ? ++depth < 0 : text === ')' && --depth === 0,
  )
  return index < 0 ? tokens.length : index
}

/** Leaves out empty items. */
function splitAtCommas(tokens: readonly Token[]): Token[][] {
  const items: Token[][] = [[]]
  let depth = 0
  for (const token of tokens) {
    if (token.kind === 'symbol')
      depth += '([{'.includes(token.text) ? 1 : ')]}'.includes(token.text) ? -1 : 0
    if (token.text === ',' && depth === 0) items.push([])
    else items.at(-1)?.push(token)
  }
  return items.filter(item => item.length > 0)
}

const wordsOf = (tokens: readonly Token[]): string =>
  tokens.map(({ text }) => text.toLowerCase()).join(' ')
