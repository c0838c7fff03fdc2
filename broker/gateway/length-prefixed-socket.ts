// Frames a TCP or TLS stream into requests that are prefixed with their i32 length, as Kafka's and ZooKeeper's are. It
// implements the same interface as a WebSocket, so that the gateway can handle both alike.

import type { Socket } from 'node:net'
import type { ServerSocket } from '../../wire/transport/server.ts'

/** Requests framed between time slice checks. */
const requestsPerCheck = 256
/** Size of the length field. */
const headBytes = 4
/** The sizes through which a request's buffer grows, so that a declared length alone allocates little. */
const bufferSizes = [16 << 10, 256 << 10, 3 << 20]
/** Until it has this many bytes, a request keeps up to `chunksMax` chunks as they are. */
const unbufferedBytesMax = 256 << 10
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
  private isPaused = false

  constructor(stream: Socket, requestBytesMax: number) {
    this.stream = stream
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

  get expectedBytes(): number {
    return this.size
  }

  send(bytes: Uint8Array): void {
    if (!this.stream.writableEnded) this.stream.write(bytes)
  }

  sendChunks(chunks: readonly Uint8Array[]): void {
    for (const chunk of chunks) this.send(chunk)
  }

  sendText(): void {}

  ping(): void {}

  keepAlive(): void {}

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
    this.stream.resume()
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
    this.endRequest()
  }

  private endRequest(): void {
    this.request = undefined
    this.chunks = []
    this.size = 0
    this.filled = 0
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
    const isSmall = filled < Math.min(this.size, unbufferedBytesMax)
    let { request } = this
    if (request === undefined && isSmall && this.chunks.length < chunksMax) {
      this.chunks.push(chunk.subarray(at, at + length))
      this.filled = filled
      return length
    }
    if (request === undefined || filled > request.length)
      request = this.allocate(
        Math.min(this.size, bufferSizes.find(size => size >= filled) ?? this.size),
      )
    chunk.copy(request, this.filled, at, at + length)
    this.filled = filled
    if (filled === this.size) {
      this.endRequest()
      this.onMessage(request)
    }
    return length
  }
}
