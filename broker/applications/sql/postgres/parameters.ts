// Decodes the parameters of a Bind message. Values stay bound: the text only gains casts for the types that are fixed.
//
//   n = $1   with int4   →   n = CAST($1 AS INTEGER)
//
// The engine converts arrays and untyped text, once it knows what the statement expects.

import { LogloomError } from '../../../../wire/errors.ts'
import type { SqlParameter } from '../../../../wire/sql.ts'
import { sqlError } from '../session/errors.ts'
import { forEachToken, type Token } from '../session/lexer.ts'
import {
  elementsMax,
  invalidArray,
  parseArray,
  quoteElement,
  toDuckDbInput,
} from '../session/postgres-input.ts'
import { MessageReader, utf8Of } from './messages.ts'
import { decimalTypeOf } from './types/numeric.ts'
import { type PostgresType, postgresTypeOf, typeOfOid } from './types/types.ts'

export interface Parameter {
  /** An array is text in PostgreSQL's format. */
  readonly value: SqlParameter
  /** 0 if the value is cast like a string literal. */
  readonly oid: number
}

/** The protocol counts parameters in 16 bits. */
const parametersMax = 65_535

/** The highest `$n`. @throws SQL_ERROR */
export async function parameterCountOf(text: string): Promise<number> {
  let count = 0
  await forEachPlaceholder(text, (_, number) => {
    if (number < 1 || number > parametersMax)
      throw sqlError('syntaxError', `parameters are numbered from $1 to $${parametersMax}`)
    count = Math.max(count, number)
  })
  return count
}

async function forEachPlaceholder(text: string, visit: (token: Token, number: number) => void) {
  if (!text.includes('$')) return
  await forEachToken(text, token => {
    if (token.kind === 'parameter' && token.text.startsWith('$'))
      visit(token, Number(token.text.slice(1)))
  })
}

/** The OID for a parameter to which the engine has given `type`. */
export function inferredOid(type: string, isInCatalog: boolean): number {
  const element = /^(.*)\[\d*\]$/.exec(type)?.[1]
  const isOid = isInCatalog && (element ?? type) === 'UINTEGER'
  const { oid, arrayOid } = (isOid && typeOfOid(26)) || postgresTypeOf(element ?? type)
  return element === undefined ? oid : arrayOid
}

/** @param oid 0 if the type is unknown @throws SQL_ERROR */
export function decodeParameter(
  bytes: Buffer | null,
  isBinary: boolean,
  oid: number,
): SqlParameter {
  if (bytes === null) return null
  const type = typeOfOid(oid)
  if (type === undefined || oid !== type.arrayOid) {
    const value = isBinary ? fromBinary(bytes, oid, type) : utf8Of(bytes)
    if (isBinary || typeof value !== 'string' || type?.cast === undefined) return value
    return type.fromText?.(value) ?? toDuckDbInput(value, type.cast)
  }
  if (isBinary) {
    const elements = parseBinaryArray(bytes).map(each => {
      if (each === null) return 'NULL'
      const text =
        type.name === 'bytea' ? `\\x${each.toString('hex')}` : fromBinary(each, oid, type)
      return quoteElement(String(text))
    })
    return `{${elements.join()}}`
  }
  const text = utf8Of(bytes)
  // DuckDB's own syntax for lists is accepted too.
  if (!text.startsWith('[') && parseArray(text) === undefined) throw invalidArray()
  return text
}

/** Casts each placeholder that has a type. */
export async function withCasts(text: string, parameters: readonly Parameter[]): Promise<string> {
  const casts = parameters.map(castOf)
  if (casts.every(cast => cast === undefined)) return text
  let result = ''
  let at = 0
  await forEachPlaceholder(text, (token, number) => {
    const cast = casts[number - 1]
    if (cast === undefined) return
    result += `${text.slice(at, token.start)}CAST(${token.text} AS ${cast})`
    at = token.start + token.text.length
  })
  return result + text.slice(at)
}

function castOf({ value, oid }: Parameter): string | undefined {
  const type = typeOfOid(oid)
  const isArray = oid === type?.arrayOid
  const elements = () => (isArray && typeof value === 'string' && parseArray(value)) || [value]
  const name = type?.name === 'numeric' ? decimalTypeOf(elements()) : type?.cast
  return isArray ? `${name ?? 'VARCHAR'}[]` : name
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

/** dimensions · has nulls · element OID · for each dimension, length and lower bound (all i32) · elements */
function parseBinaryArray(bytes: Buffer): (Buffer | null)[] {
  const reader = new MessageReader(bytes, 0)
  const dimensions = reader.take(12).readInt32BE()
  const length = dimensions === 0 ? 0 : reader.take(8).readUInt32BE()
  if (dimensions > 1 || length > elementsMax) throw invalidArray()
  return Array.from({ length }, () => reader.value())
}
