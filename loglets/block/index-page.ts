// An index page: the positions and size of each block in a range, so that lookups need not read the blocks. One page is
// stored per 256 blocks, and the last partial page is stored in the seal marker.
//
//   block (float64) | first position (float64) | nonce (8 bytes) | for each block: end, bytes | CRC-32 of the above
//
// `end` is the first position after the block, relative to the page's first position. Void blocks and seals hold no
// positions. Numbers are big-endian and 4 bytes unless noted. Pages of releases before 0.3.0 have no CRC, which
// is detected from their length.
//
// If the page has a grouped block, each block also has its `directory bytes`, and a zero byte precedes the CRC. Earlier
// releases reject a page of that odd length, and then stop at the block's header instead of reporting a loss.

import { partitionPoint } from '../../wire/binary-search.ts'
import { crc32 } from '../../wire/bytes/crc32.ts'
import { Knob } from '../knob.ts'
import { crcBytes, endsWithCrc } from './format.ts'
import type { ResumePoint } from './keys.ts'

/** A block's index entry. */
export interface Block {
  /** The number in its key. */
  readonly block: number
  readonly first: number
  readonly count: number
  /** Size of the object. */
  readonly bytes: number
  /** 0 unless the block is grouped. */
  readonly directoryBytes: number
}

export const pageBlocks = new Knob('block.pageBlocks', 256)
const pageHeaderBytes = 24

export class IndexPage {
  /** First block. */
  readonly block: number
  /** First position of each block. */
  readonly firstPositions: number[] = []
  readonly sizes: number[] = []
  private readonly directorySizes: number[] = []
  /** First position after the page. */
  tail: number
  /** The nonce of the last valid block. */
  nonce: string

  constructor({ block, first, nonce }: ResumePoint) {
    this.block = block
    this.tail = first
    this.nonce = nonce
  }

  /** First block after the page. */
  get next(): number {
    return this.block + this.firstPositions.length
  }

  get resumePoint(): ResumePoint {
    return { block: this.next, first: this.tail, nonce: this.nonce }
  }

  add(count: number, bytes: number, directoryBytes = 0): void {
    this.firstPositions.push(this.tail)
    this.sizes.push(bytes)
    this.directorySizes.push(directoryBytes)
    this.tail += count
  }

  /** A void block has the same first position as the next valid block, so take the last match. */
  find(position: number): Block | undefined {
    const i = partitionPoint(this.firstPositions, first => first <= position) - 1
    return position < this.tail ? this.at(this.block + i) : undefined
  }

  at(block: number): Block | undefined {
    const i = block - this.block
    const first = this.firstPositions[i]
    if (first === undefined) return undefined
    const count = (this.firstPositions[i + 1] ?? this.tail) - first
    const [bytes, directoryBytes] = [this.sizes[i] as number, this.directorySizes[i] as number]
    return { block, first, count, bytes, directoryBytes }
  }

  encode(): Uint8Array {
    const hasGrouped = this.directorySizes.some(size => size > 0)
    const step = hasGrouped ? 12 : 8
    const length = pageHeaderBytes + step * this.firstPositions.length + (hasGrouped ? 1 : 0)
    const bytes = Buffer.alloc(length + crcBytes)
    const base = this.firstPositions[0] ?? this.tail
    bytes.writeDoubleBE(this.block, 0)
    bytes.writeDoubleBE(base, 8)
    bytes.write(this.nonce, 16, 'hex')
    this.sizes.forEach((size, i) => {
      const at = pageHeaderBytes + step * i
      bytes.writeUInt32BE((this.firstPositions[i + 1] ?? this.tail) - base, at)
      bytes.writeUInt32BE(size, at + 4)
      if (hasGrouped) bytes.writeUInt32BE(this.directorySizes[i] as number, at + 8)
    })
    bytes.writeUInt32BE(crc32(bytes.subarray(0, length)), length)
    return bytes
  }

  /** Returns undefined if the bytes are corrupt. */
  static decode(encoded: Uint8Array): IndexPage | undefined {
    const bytes = Buffer.from(encoded.buffer, encoded.byteOffset, encoded.length)
    if (bytes.length < pageHeaderBytes || bytes.length % 4 > 1) return undefined
    if (bytes.length % 8 !== 0 && !endsWithCrc(bytes)) return undefined
    const base = bytes.readDoubleBE(8)
    const nonce = bytes.toString('hex', 16, 24)
    const page = new IndexPage({ block: bytes.readDoubleBE(0), first: base, nonce })
    const step = bytes.length % 4 === 1 ? 12 : 8
    for (let at = pageHeaderBytes; at + step <= bytes.length; at += step) {
      const count = base + bytes.readUInt32BE(at) - page.tail
      page.add(count, bytes.readUInt32BE(at + 4), step === 12 ? bytes.readUInt32BE(at + 8) : 0)
    }
    return page
  }
}
