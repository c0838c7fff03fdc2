// Collects a large binary WebSocket frame as the chunks in which it was read, where ws would copy them into one buffer.
//
// Node reads an accepted socket into new buffers of at most 64 KiB, and has no public way to change that: `onread` is
// only for sockets that the process opens. A receiver that just passes the bytes on can use those buffers as they are.
//
//   0x82 │ 0xFF │ u64 length │ mask, all zero │ payload …

import { getU32, readU64 } from '../bytes/u64.ts'

/** Where a client's large messages go. */
export interface ChunkReceiver {
  /** Larger frames are left to ws, which rejects them. */
  readonly bytesMax: number
  onChunks(chunks: readonly Buffer[]): void
}

const headerBytes = 14
/** For smaller chunks, a copy costs less than handling each of them. This also bounds their number. */
const averageBytesMin = 8 << 10
/** The first chunks of a frame may be of any size. */
const smallChunksMax = 8

export class ChunkedFrame {
  /** The bytes that have arrived, header included. */
  readonly chunks: Buffer[] = []
  bytes = 0

  /** Whether the header at `at` is that of a whole binary message of at least 64 KiB, with an all-zero mask. */
  static beginsAt(chunk: Uint8Array, at: number, bytesMax: number): boolean {
    if (at + headerBytes > chunk.length || chunk[at + 1] !== 0xff || chunk[at] !== 0x82)
      return false
    const length = readU64(chunk, at + 2)
    return length >= 0x1_0000 && length <= bytesMax && getU32(chunk, at + 10) === 0
  }

  add(chunk: Buffer): void {
    this.chunks.push(chunk)
    this.bytes += chunk.length
  }

  /** Whether the frame should go to ws after all. */
  get hasSmallChunks(): boolean {
    return (this.chunks.length - smallChunksMax) * averageBytesMin > this.bytes
  }

  /** The chunks without the header, once the frame is complete. */
  get payload(): readonly Buffer[] {
    const [first, ...rest] = this.chunks as [Buffer, ...Buffer[]]
    return first.length === headerBytes ? rest : [first.subarray(headerBytes), ...rest]
  }
}
