// Decompresses gzip (RFC 1952) and its DEFLATE blocks (RFC 1951), for runtimes that have neither zlib nor
// DecompressionStream.
//
//   member  1f 8b 08, u8 flags, 6 bytes, optional fields, blocks, u32 CRC-32, u32 length
//   block   1 bit: the last one, 2 bits: stored, fixed codes or dynamic codes, content

import { crc32 } from '#platform'
import { runSliced } from '../async/time-slice.ts'
import { corrupt } from '../batches/batch-body.ts'
import type { Decompressor } from './decompress.ts'
import { OutputBuffer } from './output-buffer.ts'

/** A Huffman code. The entry at the next `bits` input bits is `symbol << 4 | length`, or 0 if no code matches. */
interface Code {
  readonly bits: number
  readonly table: Uint16Array
}

const flags = { headerCrc: 2, extra: 4, name: 8, comment: 16, reserved: 0xe0 } as const
const endOfBlock = 256
/** The order in which a block lists the code for its code lengths. */
const codeLengthOrder = [16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15]

/** @throws BATCH_CORRUPT, OutputLimitError */
export const gunzip: Decompressor['run'] = (bytes, bytesMax) =>
  runSliced(readMembers(new BitReader(bytes), new OutputBuffer(4 * bytes.length, bytesMax)))

/** The size of the first member's header. @throws BATCH_CORRUPT */
export function gzipHeaderBytes(bytes: Uint8Array): number {
  const input = new BitReader(bytes)
  skipHeader(input)
  return input.bytesRead
}

function* readMembers(input: BitReader, output: OutputBuffer): Generator<void, Uint8Array> {
  do {
    const start = output.length
    skipHeader(input)
    for (let isLast = false; !isLast; yield) {
      isLast = input.read(1) === 1
      const type = input.read(2)
      if (type === 0) copyStored(input, output)
      else if (type === 3) corrupt('invalid DEFLATE block type')
      else yield* inflate(input, output, type === 1 ? fixedLengths : readCodeLengths(input))
    }
    input.align()
    const content = output.bytes().subarray(start)
    if (input.readUint32() !== crc32(content) || input.readUint32() !== content.length)
      corrupt('the gzip trailer does not match the content')
  } while (!input.isAtEnd)
  return output.bytes()
}

function skipHeader(input: BitReader): void {
  const [magic, method, present] = [input.read(16), input.read(8), input.read(8)]
  if (magic !== 0x8b1f || method !== 8 || present & flags.reserved) corrupt('invalid gzip header')
  input.take(6)
  if (present & flags.extra) input.take(input.read(16))
  if (present & flags.name) while (input.read(8) !== 0);
  if (present & flags.comment) while (input.read(8) !== 0);
  if (present & flags.headerCrc) input.take(2)
}

function copyStored(input: BitReader, output: OutputBuffer): void {
  input.align()
  const length = input.read(16)
  if (input.read(16) !== (length ^ 0xffff)) corrupt('invalid length of a stored DEFLATE block')
  output.literal(input.take(length), 0, length)
}

/** The code length of each symbol, for literals and match lengths, and for distances. */
type CodeLengths = readonly [literals: Uint8Array, distances: Uint8Array]

const fixedLengths: CodeLengths = [
  new Uint8Array(288).fill(8).fill(9, 144, 256).fill(7, 256, 280),
  new Uint8Array(30).fill(5),
]

function readCodeLengths(input: BitReader): CodeLengths {
  const [literals, distances, listed] = [input.read(5) + 257, input.read(5) + 1, input.read(4) + 4]
  const ownLengths = new Uint8Array(codeLengthOrder.length)
  for (const symbol of codeLengthOrder.slice(0, listed)) ownLengths[symbol] = input.read(3)
  const code = buildCode(ownLengths)
  const lengths = new Uint8Array(literals + distances)
  for (let at = 0; at < lengths.length; ) {
    const symbol = input.decode(code)
    // 16 repeats the previous length, and 17 and 18 are runs of zeros.
    const length = symbol < 16 ? symbol : symbol === 16 ? lengths[at - 1] : 0
    const count = symbol < 16 ? 1 : symbol === 18 ? 11 + input.read(7) : 3 + input.read(symbol - 14)
    if (length === undefined || at + count > lengths.length) corrupt('invalid DEFLATE code lengths')
    lengths.fill(length, at, at + count)
    at += count
  }
  return [lengths.subarray(0, literals), lengths.subarray(literals)]
}

function* inflate(input: BitReader, output: OutputBuffer, lengths: CodeLengths): Generator<void> {
  const [literals, distances] = lengths.map(buildCode) as [Code, Code]
  const byte = new Uint8Array(1)
  for (
    let symbol = input.decode(literals);
    symbol !== endOfBlock;
    symbol = input.decode(literals)
  ) {
    if (symbol < endOfBlock) {
      byte[0] = symbol
      output.literal(byte, 0, 1)
    } else {
      if (symbol > 285) corrupt('invalid DEFLATE match length')
      const length = symbol === 285 ? 258 : 3 + readValue(input, symbol - 257, 4)
      output.repeat(1 + readValue(input, input.decode(distances), 2), length)
    }
    if (output.shouldYield()) yield
  }
}

/** The tables of RFC 1951, 3.2.5: after the first two groups of symbols, each group has one more extra bit. */
function readValue(input: BitReader, symbol: number, groupSize: number): number {
  const extraBits = Math.floor(symbol / groupSize) - 1
  if (extraBits <= 0) return symbol
  return ((groupSize + (symbol % groupSize)) << extraBits) + input.read(extraBits)
}

/** Assigns consecutive codes by length, and then by symbol (RFC 1951, 3.2.2). */
function buildCode(lengths: Uint8Array): Code {
  const bits = Math.max(...lengths)
  const table = new Uint16Array(1 << bits)
  for (let length = 1, code = 0; length <= bits; length++, code <<= 1) {
    for (let symbol = 0; symbol < lengths.length; symbol++) {
      if (lengths[symbol] !== length) continue
      if (code >> length !== 0) corrupt('a DEFLATE code has too many symbols')
      // Codes are stored from their highest bit.
      let reversed = 0
      for (let bit = 0; bit < length; bit++) reversed = (reversed << 1) | ((code >> bit) & 1)
      for (let at = reversed; at < table.length; at += 1 << length)
        table[at] = (symbol << 4) | length
      code++
    }
  }
  return { bits, table }
}

/** Reads each byte from its lowest bit. Its methods throw BATCH_CORRUPT at the end of the input. */
class BitReader {
  private readonly bytes: Uint8Array
  private bitOffset = 0

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
  }

  /** The position must be aligned. */
  get bytesRead(): number {
    return this.bitOffset / 8
  }

  get isAtEnd(): boolean {
    return this.bitOffset === 8 * this.bytes.length
  }

  /** Reads up to 16 bits. */
  read(bits: number): number {
    const value = this.peek(bits)
    this.skip(bits)
    return value
  }

  readUint32(): number {
    return this.read(16) + this.read(16) * 0x1_0000
  }

  decode({ bits, table }: Code): number {
    const entry = table[this.peek(bits)] as number
    if (entry === 0) corrupt('invalid DEFLATE code')
    this.skip(entry & 15)
    return entry >> 4
  }

  align(): void {
    this.skip(-this.bitOffset & 7)
  }

  /** Returns a view of the next bytes. The position must be aligned. */
  take(length: number): Uint8Array {
    const start = this.bytesRead
    this.skip(8 * length)
    return this.bytes.subarray(start, start + length)
  }

  private peek(bits: number): number {
    const { bytes, bitOffset } = this
    const at = bitOffset >>> 3
    const word = (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16)
    return (word >> (bitOffset & 7)) & ((1 << bits) - 1)
  }

  private skip(bits: number): void {
    this.bitOffset += bits
    if (this.bitOffset > 8 * this.bytes.length) corrupt('the gzip data is truncated')
  }
}
