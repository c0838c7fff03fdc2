// Frames a TCP or TLS stream into requests that are prefixed with their i32 length, as Kafka's and ZooKeeper's are. It
// implements the same interface as a WebSocket, so that the gateway can handle both alike.

import type { Socket } from 'node:net'
import type { WeightedSemaphore } from '../../wire/async/weighted-semaphore.ts'
import type { ServerSocket } from '../../wire/transport/server.ts'
import { LargeRequestPermit } from '../load/large-request-permit.ts'

/** Larger requests must first reserve memory for their declared length. */
const largeRequestBytes = 2 << 20
/** Requests framed between time slice checks. */
const requestsPerCheck = 256
/** Size of the length field. */
const headBytes = 4
/** A request gets a buffer of its declared length once this much of it has arrived, or memory is reserved for it. */
const initialBufferBytes = 256 << 10
/** Until then, this many of its chunks are kept as they are. More are copied into an initial buffer. */
const chunksMax = 8

export class LengthPrefixedSocket implements ServerSocket {
  onMessage: (bytes: Uint8Array) => void = () => {}
  onClose: (code: number, reason: string) => void = () => {}
  onDrain: () => void = () => {}
  /** Called after the last message when the client half-closes. It may still read. */
  onEnd: () => void = () => this.close()
  /** Called for an invalid length, after which the stream cannot be framed. */
  onTooLarge: (bytes: number) => void = () => {}
  /** Never called, because this framing has neither pings nor text frames. */
  onPong: () => void = () => {}
  onPing: () => void = () => {}
  onText: () => void = () => {}
  onProtocolError: () => void = () => {}
  requestBytesMax: number
  readonly remoteAddress: string
  readonly remotePort: number
  readonly stream: Socket
  private readonly receiveMemory: WeightedSemaphore
  private onProgress: (bytes: number) => void = () => {}
  private readonly head = Buffer.alloc(headBytes)
  private headBytes = 0
  private request: Buffer | undefined
  /** The received parts of the request, while it has no buffer. */
  private chunks: Buffer[] = []
  /** Length of the request being received; 0 between requests. */
  private size = 0
  private filled = 0
  private isDiscarding = false
  /** The bytes received so far of a large request that is waiting for memory. */
  private pending: Buffer | undefined
  private permit: LargeRequestPermit | undefined
  private isPaused = false

  constructor(stream: Socket, requestBytesMax: number, receiveMemory: WeightedSemaphore) {
    this.stream = stream
    this.receiveMemory = receiveMemory
    this.requestBytesMax = requestBytesMax
    this.remoteAddress = stream.remoteAddress ?? ''
    this.remotePort = stream.remotePort ?? 0
    stream.setNoDelay(true)
    stream.setKeepAlive(true, 60_000)
    stream.on('data', (chunk: Buffer) => this.onData(chunk))
    stream.on('drain', () => this.onDrain())
    // Every error is followed by a close event.
    stream.on('error', () => {})
    stream.on('close', () => {
      this.discardInput()
      this.onClose(1006, '')
    })
    // By default, Node would end the socket at this point and drop the last requests.
    stream.allowHalfOpen = true
    stream.on('end', () => this.onEnd())
  }

  get bufferedAmount(): number {
    return this.stream.writableLength
  }

  get partialBytes(): number {
    return this.filled + this.headBytes
  }

  send(bytes: Uint8Array): void {
    if (!this.stream.writableEnded) this.stream.write(bytes)
  }

  sendChunks(chunks: readonly Uint8Array[]): void {
    for (const chunk of chunks) this.send(chunk)
  }

  sendText(): void {}

  ping(): void {}

  cork(): void {
    this.stream.cork()
  }

  uncork(): void {
    this.stream.uncork()
  }

  pause(): void {
    this.isPaused = true
    this.stream.pause()
  }

  resume(): void {
    this.isPaused = false
    if (this.pending === undefined) this.stream.resume()
  }

  /** Buffered data is still sent. */
  close(): void {
    this.stream.end()
  }

  terminate(): void {
    this.stream.destroy()
  }

  watchBytes(listener: (bytes: number) => void): void {
    this.onProgress = listener
  }

  discardInput(): void {
    this.isDiscarding = true
    this.pending = undefined
    this.endRequest()
  }

  private endRequest(): void {
    this.request = undefined
    this.chunks = []
    this.size = 0
    this.filled = 0
    this.permit?.release()
    this.permit = undefined
  }

  /** A chunk may contain thousands of requests. If reading is paused, the rest is pushed back onto the stream. */
  private onData(chunk: Buffer): void {
    let reportedAt = 0
    let requests = 0
    for (let at = 0; at < chunk.length && !this.isDiscarding; ) {
      if (this.size === 0) {
        if (requests++ === requestsPerCheck) {
          this.onProgress(at - reportedAt)
          reportedAt = at
          requests = 0
        }
        if (this.isPaused && at > 0) {
          this.stream.unshift(chunk.subarray(at))
          this.onProgress(at - reportedAt)
          return
        }
        const size = this.sizeAt(chunk, at)
        if (size === undefined) break
        at += headBytes - this.headBytes
        this.headBytes = 0
        if (size < 0 || size > this.requestBytesMax) {
          this.discardInput()
          this.onTooLarge(size)
          return
        }
        if (chunk.length - at >= size) {
          this.onMessage(chunk.subarray(at, at + size))
          at += size
          continue
        }
        this.size = size
        if (size > largeRequestBytes) {
          this.waitForMemory(chunk.subarray(at))
          return
        }
      }
      at += this.fill(chunk, at)
    }
    this.onProgress(chunk.length - reportedAt)
  }

  /** The length that begins or continues at `at`; undefined while it is incomplete. */
  private sizeAt(chunk: Buffer, at: number): number | undefined {
    if (this.headBytes === 0 && chunk.length - at >= headBytes) return chunk.readInt32BE(at)
    const copied = chunk.copy(this.head, this.headBytes, at)
    if (this.headBytes + copied === headBytes) return this.head.readInt32BE()
    this.headBytes += copied
    return undefined
  }

  /** Moves what was received to a new buffer. */
  private allocate(bytes: number): Buffer {
    const request = Buffer.allocUnsafeSlow(bytes)
    this.request?.copy(request, 0, 0, this.filled)
    let at = 0
    for (const chunk of this.chunks.splice(0)) at += chunk.copy(request, at)
    this.request = request
    return request
  }

  /** @returns how many bytes of the chunk belong to the request */
  private fill(chunk: Buffer, at: number): number {
    const length = Math.min(chunk.length - at, this.size - this.filled)
    const filled = this.filled + length
    const isSmall = filled < Math.min(this.size, initialBufferBytes)
    let { request } = this
    if (request === undefined && isSmall && this.chunks.length < chunksMax) {
      this.chunks.push(chunk.subarray(at, at + length))
      this.filled = filled
      return length
    }
    if (request === undefined || filled > request.length)
      request = this.allocate(isSmall ? Math.min(this.size, initialBufferBytes) : this.size)
    chunk.copy(request, this.filled, at, at + length)
    this.filled = filled
    if (filled === this.size) {
      this.endRequest()
      this.onMessage(request)
    }
    return length
  }

  private waitForMemory(rest: Buffer): void {
    this.pending = rest
    this.stream.pause()
    this.permit = new LargeRequestPermit(this.receiveMemory, this.size)
    void this.permit.granted.then(() => {
      const { pending } = this
      this.pending = undefined
      if (pending === undefined) return
      this.allocate(this.size)
      this.onData(pending)
      if (!this.isPaused && this.pending === undefined) this.stream.resume()
    })
  }
}
