// Reads a text file in chunks, whatever its encoding: UTF-8, UTF-16 with a byte order mark, or Windows-1252.

import { createReadStream } from 'node:fs'
import { pipeline } from 'node:stream'
import { createGunzip } from 'node:zlib'
import type { LogloomError } from '../../../../wire/errors.ts'
import { byteOrderMark } from '../../../../wire/text/text-input.ts'
import { sqlError } from '../../../applications/sql/session/errors.ts'

export interface TextFile {
  readonly path: string
  readonly hasUtf8Bom?: boolean
  readonly isSkipped?: (line: number) => boolean
  /** Reads it from the start. */
  chunks(): AsyncGenerator<string>
}

export interface Example {
  readonly text: string
  readonly line: number
}

/** Converts the text of a column's cells. */
export interface Parser {
  readonly type: string
  /** Returns text that DuckDB casts to `type`. Undefined if the cells are such text already. */
  readonly parse: ((text: string) => string | null) | undefined
}

/** A value of a file. */
export interface Cell {
  readonly line: number
  /** That of its column. */
  readonly name: string
  readonly text: string
  /** As the copy has it. */
  readonly value: string | null
  /** Those of its record, for `--skip-lines`. Undefined if other records share them. */
  readonly lines: string | undefined
  /** The line of another value of its column, because of which this one was not read as a number or a date. */
  readonly causeLine?: number | undefined
}

export const cellText = (
  path: string,
  { line, name, text }: Pick<Cell, 'line' | 'name' | 'text'>,
): string =>
  `line ${line} of ${path} has ${JSON.stringify(text.slice(0, 100))} in column ${JSON.stringify(name)}`

/** A file's normalized copy. */
export interface FileCopy {
  /** That of the original. */
  readonly path: string
  readonly names: readonly string[]
  /** For each name, the first line that has it. */
  readonly lines: readonly number[]
  cells(): AsyncGenerator<Cell>
}

export interface FileTable extends FileCopy {
  /** The table expression that reads it. */
  readonly table: string
  /** Whether `--output` wrote it. */
  readonly isExport?: boolean
  /** Whether nothing in the file tells its first line from the others. */
  readonly mayLackHeader?: boolean
  readonly suspicions: readonly Suspicion[]
}

/** A sign that a file is not read as its author meant it. */
export interface Suspicion {
  readonly message: string
  readonly hint: string
  /** Whether it fails a write that has no WHERE clause. Otherwise it is a warning. */
  readonly isCertain?: boolean
}

export interface FileContext {
  readonly warn: (warning: string) => void
  readonly signal: AbortSignal | undefined
}

/** In Latin-1: UTF-8 sequences, and runs of letters as in Cyrillic, Greek and East Asian code pages. */
const unlikeWindows1252 = /[\xc2\xc3][\x80-\xbf]|\xe2[\x80\x82]|[\x80-\xff]{4}/

export const fileError = (message: string, hint: string): LogloomError =>
  sqlError('dataException', message, hint)

/** Reads the file once to find its encoding. `path` is its name in messages. @throws SQL_ERROR */
export async function openTextFile(
  source: string,
  { warn, signal }: FileContext,
  path = source,
): Promise<TextFile> {
  const hint = 'save it as UTF-8, or convert it: iconv -f ENCODING -t UTF-8 FILE'
  let marked: string | undefined
  let decoder: InstanceType<typeof TextDecoder> | undefined
  let isValid = true
  let mayBeWindows1252 = true
  let line = 1
  let invalidLine = 0
  const lineOf = (bytes: Buffer, at: number): number => {
    let count = line
    for (let i = bytes.indexOf(0x0a); i >= 0 && i < at; i = bytes.indexOf(0x0a, i + 1)) count++
    return count
  }
  const validate = (bytes?: Buffer): void => {
    try {
      if (isValid) decoder?.decode(bytes, { stream: bytes !== undefined })
    } catch {
      isValid = false
      const text = bytes?.toString() ?? ''
      invalidLine = line + text.slice(0, Math.max(0, text.indexOf('\ufffd'))).split('\n').length - 1
    }
  }
  for await (const bytes of bytesOf(source, signal)) {
    if (decoder === undefined) marked = byteOrderMark(bytes, path)?.encoding
    decoder ??= new TextDecoder(marked, { fatal: true })
    if (marked === undefined && bytes.includes(0))
      throw fileError(
        `line ${lineOf(bytes, bytes.indexOf(0))} of ${path} has a NUL byte, ` +
          'so the file may be binary, or UTF-16 without a byte order mark',
        `${hint}; or remove such bytes: tr -d '\\0' < FILE`,
      )
    validate(bytes)
    mayBeWindows1252 &&= marked === undefined && !unlikeWindows1252.test(bytes.toString('latin1'))
    line = lineOf(bytes, bytes.length)
  }
  validate()
  if (!isValid && !mayBeWindows1252)
    throw fileError(
      `line ${invalidLine} of ${path} is not UTF-8: the file has an unknown encoding, or mixes several`,
      hint,
    )
  if (!isValid) warn(`${path} is not UTF-8, and was read as Windows-1252`)
  return {
    path,
    hasUtf8Bom: marked === 'utf-8',
    async *chunks() {
      const text = new TextDecoder(isValid ? marked : 'windows-1252')
      for await (const bytes of bytesOf(source, signal)) yield text.decode(bytes, { stream: true })
    },
  }
}

async function* bytesOf(path: string, signal: AbortSignal | undefined): AsyncGenerator<Buffer> {
  const file = createReadStream(path, { highWaterMark: 256 * 1024, signal })
  try {
    // An error of either stream ends the iteration.
    yield* /\.gz$/i.test(path) ? pipeline(file, createGunzip(), () => {}) : file
  } catch (error) {
    signal?.throwIfAborted()
    const hint = 'check the path; to read several files, use read_csv or read_json'
    throw fileError(`cannot read ${path}: ${(error as Error).message}`, hint)
  }
}
