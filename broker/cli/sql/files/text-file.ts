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
  /** Reads it from the start. */
  chunks(): AsyncGenerator<string>
}

/** A file's normalized copy. */
export interface FileTable {
  /** The table expression that reads it. */
  readonly table: string
  readonly names: readonly string[]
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

/** Reads the file once to find its encoding. @throws SQL_ERROR */
export async function openTextFile(path: string, { warn, signal }: FileContext): Promise<TextFile> {
  const hint = 'save it as UTF-8, or convert it: iconv -f ENCODING -t UTF-8 FILE'
  let marked: string | undefined
  let decoder: InstanceType<typeof TextDecoder> | undefined
  let isValid = true
  let mayBeWindows1252 = true
  const validate = (bytes?: Buffer): void => {
    try {
      if (isValid) decoder?.decode(bytes, { stream: bytes !== undefined })
    } catch {
      isValid = false
    }
  }
  for await (const bytes of bytesOf(path, signal)) {
    if (decoder === undefined) marked = byteOrderMark(bytes, path)?.encoding
    decoder ??= new TextDecoder(marked, { fatal: true })
    if (marked === undefined && bytes.includes(0))
      throw fileError(`${path} is binary, or UTF-16 without a byte order mark`, hint)
    validate(bytes)
    mayBeWindows1252 &&= marked === undefined && !unlikeWindows1252.test(bytes.toString('latin1'))
  }
  validate()
  if (!isValid && !mayBeWindows1252)
    throw fileError(`${path} has an unknown encoding, or mixes several`, hint)
  if (!isValid) warn(`${path} is not UTF-8, and was read as Windows-1252`)
  return {
    path,
    hasUtf8Bom: marked === 'utf-8',
    async *chunks() {
      const text = new TextDecoder(isValid ? marked : 'windows-1252')
      for await (const bytes of bytesOf(path, signal)) yield text.decode(bytes, { stream: true })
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
