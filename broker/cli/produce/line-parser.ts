// Converts an input line of `logloom produce` to a key and a value.
//
// Guarantees: values are the exact bytes of the line. Numeric keys from JSON keep their digits. Input without keys is
// not parsed.

import { isUtf8 } from 'node:buffer'
import { invalidRequest, type LogloomError } from '../../../wire/errors.ts'
import { explainJsonError } from '../../../wire/text/json-error.ts'
import { memberSource, numbersIn } from '../../../wire/text/json-text.ts'
import { notUtf8 } from '../../../wire/text/text-input.ts'
import { delimiterBytes } from '../base/escapes.ts'

export interface LineRecord {
  readonly key?: Uint8Array | string | null
  readonly value: Uint8Array | string | null
  readonly headers?: readonly (readonly [string, string | Uint8Array])[]
  /** Milliseconds since 1970. */
  readonly timestamp?: number
  readonly partition?: number
}

export interface LineParser {
  /** Parses a line; undefined if it should be skipped. `number` starts at 1. @throws INVALID_REQUEST */
  parse(line: Buffer, number: number): LineRecord | undefined
  /** Returns a warning if keys were expected but no line had one. */
  missingKeyWarning(): string | undefined
}

interface KeyOptions {
  readonly keyDelimiter?: string
  readonly keyField?: string
  readonly raw?: true
}

/** Hint for files with CR-only line endings. */
export const crLineEndingsHint = String.raw`if lines end with CR, convert them: tr '\r' '\n' < FILE`

const fieldsShown = 10
const fieldLength = 40
/** Longer lines are not analyzed for JSON syntax errors. */
const analyzedLengthMax = 100_000

/** Returns the parser that the options select. */
export function createLineParser({ keyDelimiter, keyField, raw }: KeyOptions): LineParser {
  const clean = raw === true ? (line: Buffer) => line : stripBom
  if (keyDelimiter !== undefined) return new DelimitedParser(keyDelimiter, clean)
  if (keyField !== undefined) return new KeyFieldParser(keyField, clean)
  return { parse: line => ({ value: line }), missingKeyWarning: () => undefined }
}

class DelimitedParser implements LineParser {
  readonly #delimiter: Buffer
  readonly #clean: (line: Buffer) => Buffer
  #state: 'no line' | 'none found' | 'found' = 'no line'

  constructor(delimiter: string, clean: (line: Buffer) => Buffer) {
    // Unknown escapes are literal text: `-K '\\'`.
    this.#delimiter = delimiterBytes(delimiter, '-K', true)
    this.#clean = clean
  }

  parse(raw: Buffer): LineRecord | undefined {
    const line = this.#clean(raw)
    const at = line.indexOf(this.#delimiter)
    if (at < 0 && isBlank(line)) return undefined
    if (at >= 0) this.#state = 'found'
    else if (this.#state === 'no line') this.#state = 'none found'
    if (at < 0) return { value: line }
    return { key: line.subarray(0, at), value: line.subarray(at + this.#delimiter.length) }
  }

  missingKeyWarning(): string | undefined {
    if (this.#state !== 'none found') return undefined
    const delimiter = JSON.stringify(this.#delimiter.toString())
    return `no line contains the delimiter ${delimiter}, so no record has a key`
  }
}

class KeyFieldParser implements LineParser {
  readonly #field: string
  readonly #clean: (line: Buffer) => Buffer
  #isFound = false
  /** Field names of the first object. */
  #fields: readonly string[] | undefined

  constructor(field: string, clean: (line: Buffer) => Buffer) {
    this.#field = field
    this.#clean = clean
  }

  parse(raw: Buffer, number: number): LineRecord | undefined {
    const line = this.#clean(raw)
    if (!isUtf8(line)) throw notUtf8(line, 'stdin', number)
    const text = line.toString()
    if (text.trim() === '') return undefined
    const object = parseObject(text, number)
    // Own properties only, because every object inherits a `constructor`.
    if (!Object.hasOwn(object, this.#field)) {
      if (!this.#isFound && this.#fields === undefined) this.#rejectMisspelling(Object.keys(object))
      this.#fields ??= Object.keys(object)
      return { key: null, value: line }
    }
    this.#isFound = true
    return { key: keyOf(object[this.#field], text, this.#field), value: line }
  }

  /** For the first line, so that nothing is written. */
  #rejectMisspelling(names: readonly string[]): void {
    const similar = names.find(name => normalize(name) === normalize(this.#field))
    if (similar === undefined) return
    throw invalidRequest(`the first line has no field ${JSON.stringify(this.#field)}`, {
      hint: `did you mean ${JSON.stringify(similar)}?`,
    })
  }

  missingKeyWarning(): string | undefined {
    if (this.#isFound || this.#fields === undefined) return undefined
    const names = this.#fields
    const shown = names
      .slice(0, fieldsShown)
      .map(name => JSON.stringify(name.slice(0, fieldLength)))
    const suggestion =
      names.length === 0
        ? ''
        : `; available fields: ${shown.join(', ')}${names.length > fieldsShown ? ', …' : ''}`
    return `no line has the field ${JSON.stringify(this.#field)}, so no record has a key${suggestion}`
  }
}

/** Normalizes a name by dropping case, spaces and punctuation. */
const normalize = (name: string): string => name.toLowerCase().replace(/[^\p{L}\p{N}]/gu, '')

/** @throws INVALID_REQUEST */
function parseObject(text: string, number: number): Readonly<Record<string, unknown>> {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch {
    throw notAnObject(text, number, '--key-field', false)
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw notAnObject(text, number, '--key-field', true)
  return value as Readonly<Record<string, unknown>>
}

/** The error for a line that is not the JSON object that `option` requires. `isJson`: it is another JSON value. */
export function notAnObject(
  text: string,
  number: number,
  option: string,
  isJson: boolean,
): LogloomError {
  const isCsv =
    number === 1 && option === '--key-field' && /^\s*[^\s{[][^\r]*[,;\t]/.test(text.slice(0, 1000))
  const hint = text.includes('\0')
    ? 'it looks like UTF-16 without a byte order mark: iconv -f UTF-16LE -t UTF-8 FILE'
    : text.trimEnd().includes('\r')
      ? crLineEndingsHint
      : isCsv
        ? 'if it is CSV, add --input csv'
        : text.startsWith('[')
          ? `${option} expects one JSON object per line; split an array with jq -c '.[]' FILE`
          : `${isJson ? '' : describeSyntaxError(text)}${option} expects one JSON object per line`
  return invalidRequest(`line ${number} is not a JSON object`, { hint })
}

function describeSyntaxError(text: string): string {
  if (text.length > analyzedLengthMax) return ''
  const { column, reason, hint } = explainJsonError(text)
  return `column ${column}: ${reason}${hint === undefined ? '' : ` (${hint})`}; `
}

/** Converts a field to a key: strings unchanged, null as null, anything else as JSON. */
function keyOf(field: unknown, text: string, name: string): string | null {
  if (field === null) return null
  if (typeof field === 'string') return field
  if (typeof field === 'boolean') return String(field)
  const source = memberSource(text, name) ?? ''
  if (typeof field === 'number') return source
  // Use normalized JSON unless that would change a number.
  const written = JSON.stringify(field)
  return numbersIn(written).join() === numbersIn(source).join() ? written : source
}

const isBlank = (line: Buffer): boolean => line.every(byte => byte === 0x20 || byte === 0x09)

/** Strips a UTF-8 byte order mark. Concatenated files can have one on any line. */
export function stripBom(line: Buffer): Buffer {
  return line[0] === 0xef && line[1] === 0xbb && line[2] === 0xbf ? line.subarray(3) : line
}
