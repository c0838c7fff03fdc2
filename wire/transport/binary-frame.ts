// Writes unfragmented binary WebSocket frames (RFC 6455, 5.2). The header has one of three forms, followed by the mask
// if bit m is set:
//
//   0x82 │ m, length < 126    0x82 │ m, 126 │ u16 length    0x82 │ m, 127 │ u64 length

import type { Writable } from 'node:stream'

const maskBit = 0x80
/** Copying a small message costs less than a vectored write. */
const copyBelowBytes = 1024

/**
 * Writes a message directly to the stream, bypassing ws, which needs one contiguous buffer per message. Ordering is
 * preserved because ws writes its own frames synchronously when compression is off.
 */
export function writeBinary(stream: Writable, chunks: readonly Uint8Array[], masked = false): void {
  const length = chunks.reduce((sum, chunk) => sum + chunk.length, 0)
  const header = binaryFrameHeader(length, masked)
  if (length < copyBelowBytes) stream.write(Buffer.concat([header, ...chunks]))
  else for (const chunk of [header, ...chunks]) stream.write(chunk)
}

/** In a {@link SharedMessage}, smaller chunks are joined, because each chunk of a write costs time for each socket. */
const joinBelowBytes = 8192

/** A server's message that is framed once, however many sockets send it. The chunks MUST NOT change. */
export class SharedMessage {
  readonly chunks: readonly Uint8Array[]
  private frame: readonly Uint8Array[] | undefined

  constructor(chunks: readonly Uint8Array[]) {
    this.chunks = chunks
  }

  /** The WebSocket frame, header included. */
  get framed(): readonly Uint8Array[] {
    if (this.frame !== undefined) return this.frame
    const frame: Uint8Array[] = []
    const length = this.chunks.reduce((sum, chunk) => sum + chunk.length, 0)
    let small: Uint8Array[] = [binaryFrameHeader(length)]
    for (const chunk of this.chunks) {
      if (chunk.length < joinBelowBytes) {
        small.push(chunk)
        continue
      }
      if (small.length > 0) frame.push(Buffer.concat(small))
      small = []
      frame.push(chunk)
    }
    if (small.length > 0) frame.push(Buffer.concat(small))
    this.frame = frame
    return frame
  }
}

/** `masked` adds an all-zero mask, because client frames must be masked. */
export function binaryFrameHeader(length: number, masked = false): Buffer {
  const lengthBytes = length < 126 ? 0 : length < 0x1_0000 ? 2 : 8
  const header = Buffer.allocUnsafe(2 + lengthBytes + (masked ? 4 : 0)).fill(0)
  header[0] = 0x82
  header[1] = (masked ? maskBit : 0) | (lengthBytes === 0 ? length : lengthBytes === 2 ? 126 : 127)
  if (lengthBytes === 2) header.writeUInt16BE(length, 2)
  else if (lengthBytes === 8) header.writeBigUInt64BE(BigInt(length), 2)
  return header
}
