// Decodes user-supplied text files. A byte order mark (BOM) selects the encoding; the default is UTF-8.
//
// Guarantees: UTF-8 and UTF-16 with a BOM (PowerShell's `>`, Notepad, spreadsheets) decode to the same text as plain
// UTF-8, without the BOM. The encoding is never guessed. Invalid UTF-8 is rejected with the line number and a
// conversion command, or passed through if the caller wants bytes. UTF-32 is detected and rejected (Unicode 17, section
// 23.8).

import { joinBytes } from '../bytes/join-bytes.ts'
import { LogloomError } from '../errors.ts'

export type BomEncoding = 'utf-8' | 'utf-16le' | 'utf-16be'

export interface ByteOrderMark {
  readonly encoding: BomEncoding
  /** Length of the BOM in bytes. */
  readonly length: number
}

const lenientUtf8 = /* @__PURE__ */ new TextDecoder()
/** Bytes needed to recognize any BOM. */
const bomBytesMax = 4
/** Order matters: the UTF-32LE BOM begins with the UTF-16LE BOM. */
const boms = [
  { encoding: 'utf-32le', bytes: [0xff, 0xfe, 0, 0] },
  { encoding: 'utf-32be', bytes: [0, 0, 0xfe, 0xff] },
  { encoding: 'utf-8', bytes: [0xef, 0xbb, 0xbf] },
  { encoding: 'utf-16le', bytes: [0xff, 0xfe] },
  { encoding: 'utf-16be', bytes: [0xfe, 0xff] },
] as const

/** Detects a leading BOM. `source` names the input in error messages. @throws INVALID_REQUEST for UTF-32 */
export function byteOrderMark(bytes: Uint8Array, source: string): ByteOrderMark | undefined {
  const found = boms.find(bom => bom.bytes.every((byte, i) => bytes[i] === byte))
  if (found === undefined) return undefined
  const { encoding } = found
  // Half a character after the BOM means that the input is binary.
  if (encoding !== 'utf-8' && bytes.length === bomBytesMax - 1) return undefined
  if (encoding === 'utf-32le' || encoding === 'utf-32be')
    throw encodingError(`${source} is ${encoding.toUpperCase()}, which is not supported`, encoding)
  return { encoding, length: found.bytes.length }
}

/** Decodes text. @throws INVALID_REQUEST naming the line if the bytes are not text */
export function decodeText(bytes: Uint8Array, source: string): string {
  const bom = byteOrderMark(bytes, source)
  const { encoding, length } = bom ?? { encoding: 'utf-8', length: 0 }
  let text: string
  try {
    text = strictDecoder(encoding).decode(bytes.subarray(length))
  } catch {
    throw bom === undefined || encoding === 'utf-8'
      ? notUtf8(bytes, source)
      : malformed(source, encoding)
  }
  // Some tools write UTF-16 without a BOM, where every other byte is 0.
  if (bom === undefined && text.includes('\0'))
    throw encodingError(
      `${source} contains NUL characters, like UTF-16 without a byte order mark`,
      'utf-16le',
    )
  return text
}

/** Honors a BOM and tolerates invalid bytes, for text in which only ASCII matters, such as PEM files with comments. */
export function decodeLeniently(bytes: Uint8Array, source: string): string {
  const bom = byteOrderMark(bytes, source)
  return new TextDecoder(bom?.encoding).decode(bytes.subarray(bom?.length ?? 0))
}

/**
 * Like `trimStart`, for the UTF-8 text in `[from, to)`. It also skips byte order marks, which concatenated files have.
 * @returns the position of the first other character, or else `to`
 */
export function skipBlanks(bytes: Uint8Array, from: number, to: number): number {
  let at = from
  while (at < to) {
    const byte = bytes[at] as number
    // No blank has more than three bytes.
    const length = byte < 0x80 ? 1 : byte < 0xe0 ? 2 : 3
    const isBlank =
      length === 1
        ? byte === 0x20 || (byte >= 0x09 && byte <= 0x0d)
        : lenientUtf8.decode(bytes.subarray(at, at + length)).trim() === ''
    if (!isBlank) break
    at += length
  }
  return at
}

/** The error for bytes that are not UTF-8; `firstLine` is the number of their first line. */
export function notUtf8(bytes: Uint8Array, source: string, firstLine = 1): LogloomError {
  let line = firstLine
  for (let from = 0; from < bytes.length; line++) {
    const newline = bytes.indexOf(10, from)
    const to = newline < 0 ? bytes.length : newline + 1
    try {
      strictDecoder('utf-8').decode(bytes.subarray(from, to))
    } catch {
      break
    }
    from = to
  }
  return encodingError(`line ${line} of ${source} is not UTF-8`, 'windows-1252')
}

type Decoder = InstanceType<typeof TextDecoder>

/** Converts a byte stream with a BOM to plain UTF-8. A stream without a BOM passes through unchanged. */
export class Utf8Transcoder {
  readonly #source: string
  /** Buffers the first bytes until a BOM can be detected or ruled out. */
  #head: Uint8Array | undefined = new Uint8Array()
  #decoder: Decoder | undefined
  #encoding: BomEncoding = 'utf-8'

  constructor(source: string) {
    this.#source = source
  }

  /** Returns the converted bytes, as a view of `chunk` if possible. @throws INVALID_REQUEST */
  push(chunk: Uint8Array): Uint8Array {
    if (this.#head === undefined) return this.#convert(chunk, true)
    const bytes = this.#head.length === 0 ? chunk : joinBytes([this.#head, chunk])
    // A short first line must not wait for the next one.
    const mayBeBom = boms.some(bom => bom.bytes.every((byte, i) => (bytes[i] ?? byte) === byte))
    if (bytes.length >= bomBytesMax || !mayBeBom) return this.#begin(bytes, true)
    this.#head = bytes.slice()
    return new Uint8Array()
  }

  /** Returns the remaining bytes at the end of the stream. @throws INVALID_REQUEST */
  end(): Uint8Array {
    return this.#head === undefined
      ? this.#convert(new Uint8Array(), false)
      : this.#begin(this.#head, false)
  }

  #begin(bytes: Uint8Array, more: boolean): Uint8Array {
    this.#head = undefined
    const bom = byteOrderMark(bytes, this.#source)
    if (bom === undefined) return bytes
    this.#encoding = bom.encoding
    if (bom.encoding !== 'utf-8') this.#decoder = strictDecoder(bom.encoding)
    return this.#convert(bytes.subarray(bom.length), more)
  }

  #convert(bytes: Uint8Array, stream: boolean): Uint8Array {
    if (this.#decoder === undefined) return bytes
    try {
      return new TextEncoder().encode(this.#decoder.decode(bytes, { stream }))
    } catch {
      throw malformed(this.#source, this.#encoding)
    }
  }
}

function strictDecoder(encoding: BomEncoding): Decoder {
  return new TextDecoder(encoding, { fatal: true, ignoreBOM: true })
}

function malformed(source: string, encoding: BomEncoding): LogloomError {
  const bom = `the byte order mark of ${encoding.toUpperCase()}`
  return encodingError(`${source} begins with ${bom}, but is not valid`, encoding)
}

function encodingError(message: string, encoding: string): LogloomError {
  const hint = `save it as UTF-8, or convert it: iconv -f ${encoding.toUpperCase()} -t UTF-8 FILE`
  return new LogloomError('INVALID_REQUEST', message, {}, { hint })
}
