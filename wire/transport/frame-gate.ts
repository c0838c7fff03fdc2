// Limits how many frames ws parses in one step. A 64 KB chunk can hold eleven thousand frames, and ws parses a whole
// chunk synchronously. The gate therefore feeds ws in slices of a bounded number of frames. Between slices the owner
// may pause the stream, which defers the rest of the chunk, or discard all input except the peer's close frame.
//
//   stream ── chunk ──► FrameGate ── at most framesPerSlice frames ──► ws
//      ▲                    │
//      └── while paused: the rest of the chunk is unshifted
//
// Deferred bytes go back into the stream, so its end event follows them, and they are dropped if it is destroyed. The
// gate reads only frame headers (RFC 6455, 5.2) and leaves their validation to ws. A chunk in the middle of a large
// frame passes unchanged. The gate buffers nothing, except for an owner that receives large frames as chunks.

import type { Duplex } from 'node:stream'
import { ChunkedFrame, type ChunkReceiver } from './chunked-frame.ts'

/** Frames that ws parses in one step, which takes about 0.1 ms. */
export const framesPerSlice = 256

const closeOpcode = 8
/** When input is discarded, a frame that lacks more than this is not completed, since ws would buffer it. */
const completedBytesMax = 16 << 10

type Deliver = (slice: Uint8Array) => void

export class FrameGate {
  /** Called with the number of bytes that were forwarded or dropped. */
  onBytes: (bytes: number) => void = () => {}
  /** On a server: gets large messages instead of ws, in order with the others. */
  receiver: ChunkReceiver | undefined
  private readonly stream: Duplex
  private readonly deliver: Deliver
  private readonly boundaries = new FrameBoundaries()
  private isCloseOnly = false
  /** The current frame is being dropped. */
  private isDropping = false
  /** True if ws is left in the middle of a frame, and so cannot parse the close frame. */
  private isCutOff = false
  /** All further input is dropped. */
  private isEnded = false
  /** The current frame, while it is collected for the receiver. */
  private frame: ChunkedFrame | undefined

  /** Replaces the single data listener that ws has on `stream`, before any data arrives. */
  constructor(stream: Duplex) {
    const [listener, ...others] = stream.listeners('data') as Deliver[]
    if (listener === undefined || others.length > 0)
      throw new Error(
        `the stream has ${others.length} data listeners in addition to the one from ws`,
      )
    this.stream = stream
    this.deliver = slice => listener.call(stream, slice)
    stream.off('data', listener)
    const take = (chunk: Uint8Array): void => this.take(chunk)
    stream.on('data', take)
    // Run before ws, which would parse all remaining input in one step.
    stream.prependListener('close', () => {
      stream.off('data', take)
      if (stream.readableLength > 0) stream.read(stream.readableLength)
    })
  }

  /** Bytes of an incomplete frame that ws has not seen. */
  get collectedBytes(): number {
    return this.frame?.bytes ?? 0
  }

  /** The bytes that the current message still lacks; undefined if more fragments will follow. */
  get missingBytes(): number | undefined {
    return this.boundaries.isFragmented ? undefined : this.boundaries.payloadRemaining
  }

  /** From now on, forwards only the peer's close frame. */
  allowOnlyClose(): void {
    this.isCloseOnly = true
    if (this.boundaries.payloadRemaining <= completedBytesMax) return
    this.isDropping = true
    this.isCutOff = true
  }

  /** From now on, forwards nothing. */
  end(): void {
    this.isEnded = true
  }

  private take(chunk: Uint8Array): void {
    const { stream } = this
    for (let at = 0; at < chunk.length && !stream.destroyed; ) {
      if (at > 0 && stream.isPaused()) {
        stream.unshift(chunk.subarray(at))
        return
      }
      const from = at
      at = this.shouldDrop(chunk, at) ? this.drop(chunk, at) : this.forward(chunk, at)
      this.onBytes(at - from)
    }
  }

  /** A frame that ws has started reading is forwarded to its end, unless it is cut off. */
  private shouldDrop(chunk: Uint8Array, at: number): boolean {
    if (this.isEnded || !this.isCloseOnly) return this.isEnded
    return this.boundaries.isAtBoundary ? opcodeOf(chunk, at) !== closeOpcode : this.isDropping
  }

  /** @returns the end of the forwarded range */
  private forward(chunk: Uint8Array, from: number): number {
    const { boundaries } = this
    if (this.isCutOff) {
      this.isEnded = true
      this.stream.end()
      return chunk.length
    }
    if (this.isForReceiver(chunk, from)) this.frame = new ChunkedFrame()
    if (this.frame !== undefined) return this.collect(this.frame, chunk as Buffer, from)
    let at = from
    let frames = this.isCloseOnly ? framesPerSlice - 1 : 0
    do at = boundaries.next(chunk, at)
    while (
      at < chunk.length &&
      ++frames < framesPerSlice &&
      !boundaries.isClosed &&
      !this.isForReceiver(chunk, at)
    )
    // ws reads nothing after a close frame.
    this.isEnded ||= boundaries.isClosed
    this.deliver(at - from === chunk.length ? chunk : chunk.subarray(from, at))
    return at
  }

  private isForReceiver(chunk: Uint8Array, at: number): boolean {
    const { boundaries, receiver } = this
    if (receiver === undefined || !boundaries.isAtBoundary || boundaries.isFragmented) return false
    return ChunkedFrame.beginsAt(chunk, at, receiver.bytesMax)
  }

  /** @returns the end of the frame, or of the chunk */
  private collect(frame: ChunkedFrame, chunk: Buffer, from: number): number {
    const at = this.boundaries.next(chunk, from)
    frame.add(at - from === chunk.length ? chunk : chunk.subarray(from, at))
    if (this.boundaries.isAtBoundary) {
      this.frame = undefined
      this.receiver?.onChunks(frame.payload)
    } else if (frame.hasSmallChunks) {
      this.frame = undefined
      for (const each of frame.chunks) this.deliver(each)
    }
    return at
  }

  /** @returns the beginning of the close frame, or the end of the chunk */
  private drop(chunk: Uint8Array, from: number): number {
    const { boundaries } = this
    if (this.isEnded) return chunk.length
    let at = from
    while (at < chunk.length) {
      if (boundaries.isAtBoundary && opcodeOf(chunk, at) === closeOpcode) break
      at = boundaries.next(chunk, at)
    }
    this.isDropping = !boundaries.isAtBoundary
    return at
  }
}

/** Finds frame boundaries across chunks. */
export class FrameBoundaries {
  /** True once a complete close frame has arrived. */
  isClosed = false
  /** True between the first and the last fragment of a message. */
  isFragmented = false
  /** Remaining bytes of the current frame after its header. */
  payloadRemaining = 0
  /** The part of an incomplete header received so far. */
  private readonly header = new Uint8Array(14)
  private headerBytes = 0
  private isClose = false

  /** True if the next byte begins a frame. */
  get isAtBoundary(): boolean {
    return this.payloadRemaining === 0 && this.headerBytes === 0
  }

  /** @returns the end of the frame that contains `at` or begins there; the end of the chunk if the frame continues */
  next(chunk: Uint8Array, at: number): number {
    let from = at
    if (this.payloadRemaining === 0) {
      from = this.readHeader(chunk, at)
      if (this.headerBytes > 0) return from
    }
    const end = Math.min(chunk.length, from + this.payloadRemaining)
    this.payloadRemaining -= end - from
    this.isClosed ||= this.isClose && this.payloadRemaining === 0
    return end
  }

  /** @returns the position after the consumed header bytes; the header is complete if `headerBytes` is 0 */
  private readHeader(chunk: Uint8Array, at: number): number {
    if (this.headerBytes === 0) {
      const size = headerSize(chunk, at, chunk.length)
      if (size <= chunk.length - at) {
        this.begin(chunk, at)
        return at + size
      }
    }
    let from = at
    while (from < chunk.length) {
      this.header[this.headerBytes++] = chunk[from++] as number
      if (this.headerBytes < headerSize(this.header, 0, this.headerBytes)) continue
      this.headerBytes = 0
      this.begin(this.header, 0)
      break
    }
    return from
  }

  private begin(bytes: Uint8Array, at: number): void {
    this.isClose = opcodeOf(bytes, at) === closeOpcode
    // Control frames, from the close opcode on, may come between fragments.
    if (opcodeOf(bytes, at) < closeOpcode) this.isFragmented = (bytes[at] as number) < 0x80
    const short = (bytes[at + 1] as number) & 0x7f
    if (short < 126) this.payloadRemaining = short
    else {
      this.payloadRemaining = 0
      const end = at + 2 + lengthSize(short)
      for (let i = at + 2; i < end; i++)
        this.payloadRemaining = this.payloadRemaining * 256 + (bytes[i] as number)
    }
  }
}

function opcodeOf(bytes: Uint8Array, at: number): number {
  return (bytes[at] as number) & 0x0f
}

/** Size of the header that begins at `at`; at least 2, and more once the second byte is available before `end`. */
function headerSize(bytes: Uint8Array, at: number, end: number): number {
  if (at + 2 > end) return 2
  const second = bytes[at + 1] as number
  return 2 + lengthSize(second & 0x7f) + (second & 0x80 ? 4 : 0)
}

function lengthSize(short: number): number {
  return short < 126 ? 0 : short === 126 ? 2 : 8
}
