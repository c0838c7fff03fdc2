// Decodes the parameters of a Bind message, and adapts a statement to them. Values stay bound: the text only gains
// casts for declared types, and a placeholder for each array element.
//
//   n = $1          with int4      →  n = CAST($1 AS INTEGER)
//   id = ANY($1)    with '{7,8}'   →  id IN ($1, $2)

import { LogloomError } from '../../../../wire/errors.ts'
import type { SqlParameter } from '../../../../wire/sql.ts'
import { sqlError } from '../session/errors.ts'
import { type Token, tokenize } from '../session/lexer.ts'
import { MessageReader, utf8Of } from './messages.ts'
import { decimalTypeOf } from './types/numeric.ts'
import { temporalFromText } from './types/temporal.ts'
import { type PostgresType, postgresTypeOf, typeOfOid } from './types/types.ts'

export interface Parameter {
  /** Null for an array. */
  readonly value: SqlParameter
  readonly elements?: readonly SqlParameter[]
}

/** The protocol counts parameters in 16 bits. */
const parametersMax = 65_535

interface Placeholder {
  readonly index: number
  /** The text that it takes up, with any `= ANY(…)` or `<> ALL(…)` around it. */
  readonly start: number
  readonly end: number
  /** The equivalent of that comparison. */
  readonly operator?: 'IN' | 'NOT IN'
}

export function placeholdersOf(text: string): Placeholder[] {
  if (!text.includes('$')) return []
  const tokens = [...tokenize(text)]
  return tokens.flatMap(({ kind, start, text: name }, i): Placeholder[] => {
    if (kind !== 'parameter' || !name.startsWith('$')) return []
    const index = Number(name.slice(1)) - 1
    if (index < 0 || index >= parametersMax)
      throw sqlError('syntaxError', `parameters are numbered from $1 to $${parametersMax}`)
    const plain = [{ index, start, end: start + name.length }]
    const after = tokens[i + 1]
    if (after?.text !== ')' || tokens[i - 1]?.text !== '(') return plain
    const before = tokens.slice(Math.max(0, i - 4), i)
    // The lexer yields operators character by character.
    const words = before.map(token => token.text.toUpperCase()).join(' ')
    const isAny = /(?<![<>!=] )= (ANY|SOME) \($/.test(words)
    if (!isAny && !/(< >|! =) ALL \($/.test(words)) return plain
    const from = (before.at(isAny ? -3 : -4) as Token).start
    return [{ index, start: from, end: after.start + 1, operator: isAny ? 'IN' : 'NOT IN' }]
  })
}

/** The indexes of the parameters that the text uses as arrays, in `= ANY(…)` or `<> ALL(…)`. */
export function comparedArraysOf(text: string): Set<number> {
  if (!/any|some|all/i.test(text)) return new Set()
  return new Set(placeholdersOf(text).flatMap(({ operator, index }) => (operator ? index : [])))
}

/** The OID for a parameter to which the engine has given `type`. */
export function inferredOid(type: string, isElement: boolean): number {
  const element = isElement ? type : /^(.*)\[\d*\]$/.exec(type)?.[1]
  return element === undefined ? postgresTypeOf(type).oid : postgresTypeOf(element).arrayOid
}

/** Whether the meaning of a value depends on the parameter's type. All other text is cast like a string literal. */
export function needsType(bytes: Buffer | null, isBinary: boolean, isArray: boolean): boolean {
  if (bytes === null || isBinary) return bytes !== null
  if (isArray) return bytes.includes('\\x')
  const text = bytes.toString()
  return (
    text.startsWith('\\x') || temporalFromText(text) !== text || parseTextArray(text) !== undefined
  )
}

/** @param oid 0 if the type is unknown @throws SQL_ERROR */
export function decodeParameter(bytes: Buffer | null, isBinary: boolean, oid: number): Parameter {
  if (bytes === null) return { value: null }
  const type = typeOfOid(oid)
  if (type === undefined || oid !== type.arrayOid)
    return { value: isBinary ? fromBinary(bytes, oid, type) : fromText(utf8Of(bytes), type) }
  if (isBinary) {
    const elements = parseBinaryArray(bytes)
    return { value: null, elements: elements.map(each => each && fromBinary(each, oid, type)) }
  }
  const text = utf8Of(bytes)
  // DuckDB's own syntax for lists.
  if (text.startsWith('[')) return { value: text }
  const elements = parseTextArray(text)
  if (elements === undefined) throw invalidArray()
  return { value: null, elements: elements.map(each => each && fromText(each, type)) }
}

/** Without `parameters`, the text is for describing, where a compared array stands for one element. */
export function bindParameters(
  text: string,
  declaredTypes: readonly number[],
  parameters?: readonly Parameter[],
): { readonly text: string; readonly values: readonly SqlParameter[] } {
  const values = parameters?.map(({ value, elements }) => elements?.[0] ?? value) ?? []
  const lists = new Map<number, string>()
  let result = ''
  let at = 0
  for (const { index, start, end, operator } of placeholdersOf(text)) {
    const oid = declaredTypes[index] ?? 0
    const type = typeOfOid(oid)
    const cast = (number: number, suffix = ''): string => {
      const name = type?.name === 'numeric' ? decimalTypeOf(values[number - 1]) : type?.cast
      return name === undefined ? `$${number}` : `CAST($${number} AS ${name}${suffix})`
    }
    const elements = parameters?.[index]?.elements
    // The first element keeps the parameter's number.
    if (elements !== undefined && !lists.has(index))
      lists.set(
        index,
        elements.map((each, i) => cast(i ? values.push(each) : index + 1)).join(', '),
      )
    const list = lists.get(index)
    result += text.slice(at, start)
    at = end
    if (operator === undefined)
      result +=
        list === undefined ? cast(index + 1, oid === type?.arrayOid ? '[]' : '') : `[${list}]`
    else if (list === '') result += ` ${operator} (SELECT NULL WHERE false)`
    else if (list === undefined && values[index] != null) throw invalidArray()
    else result += ` ${operator} (${list ?? cast(index + 1)})`
  }
  return { text: result + text.slice(at), values }
}

function fromText(text: string, type: PostgresType | undefined): SqlParameter {
  return type?.fromText === undefined ? text : type.fromText(text)
}

function fromBinary(bytes: Buffer, oid: number, type: PostgresType | undefined): SqlParameter {
  const hint = 'send the parameter in text format'
  if (type === undefined)
    throw sqlError('featureNotSupported', `type ${oid} is not supported in binary format`, hint)
  try {
    if (type.size < 0 || bytes.length === type.size) return (type.fromBinary ?? utf8Of)(bytes)
  } catch (error) {
    if (error instanceof LogloomError) throw error
  }
  throw sqlError('invalidBinary', `${bytes.length} bytes are not a valid binary ${type.name}`, hint)
}

function parseTextArray(text: string): (string | null)[] | undefined {
  if (!text.startsWith('{') || !text.endsWith('}')) return undefined
  if (text.slice(1, -1).trim() === '') return []
  const elements: (string | null)[] = []
  const element = /(?:\s*"([^"\\]*(?:\\.[^"\\]*)*)"\s*|([^"\\{},]+))(?:,|\}$)/sy
  for (element.lastIndex = 1; element.lastIndex < text.length; ) {
    const [found, quoted, bare = ''] = element.exec(text) ?? []
    if (found === undefined) return undefined
    if (quoted !== undefined) elements.push(quoted.replace(/\\(.)/gs, '$1'))
    else elements.push(bare.trim().toUpperCase() === 'NULL' ? null : bare.trim())
    if (elements.length > parametersMax) throw invalidArray()
  }
  return elements
}

/** dimensions · has nulls · element OID · for each dimension, length and lower bound (all i32) · elements */
function parseBinaryArray(bytes: Buffer): (Buffer | null)[] {
  const reader = new MessageReader(bytes, 0)
  const dimensions = reader.take(12).readInt32BE()
  const length = dimensions === 0 ? 0 : reader.take(8).readUInt32BE()
  if (dimensions > 1 || length > parametersMax) throw invalidArray()
  return Array.from({ length }, () => reader.value())
}

function invalidArray(): LogloomError {
  return sqlError(
    'dataException',
    `expected an array of one dimension and at most ${parametersMax} elements (parametersMax)`,
    'write it as {1,2,3}',
  )
}
