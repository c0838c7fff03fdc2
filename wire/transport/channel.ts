// The client side of the request/response protocol (protocol.md 1).
//
// Guarantees: one frame per request. Responses may arrive in any order. Every request settles exactly once: with its
// response, the broker's error, TIMEOUT (from one shared sweep timer), the signal's reason, or CONNECTION_CLOSED. The
// channel never retries and does not interpret operations.

import { InFlightMap } from '../async/in-flight-map.ts'
import { onAbort } from '../async/on-abort.ts'
import { joinBytes } from '../bytes/join-bytes.ts'
import { LogloomError, type WireError } from '../errors.ts'
import { type Frame, packFrameZeroCopy, packMessage, unpackFrame } from '../frames/frame.ts'
import { checkFrame } from '../frames/guard.ts'
import { largeFrameOps, wireLimits } from '../limits.ts'
import type { FrameSocket } from './socket.ts'

export interface RequestOptions {
  readonly signal?: AbortSignal | undefined
  /** How long to wait for the response. After a TIMEOUT, the outcome is unknown. */
  readonly timeoutMs?: number
  /** Replaces the encoding if the socket can send chunks: see {@link zeroCopyField}. */
  readonly packChunks?: (frame: Frame) => Chunks
}

export interface RequestChannelOptions {
  /** Called for frames without an id, with their size. If it throws BAD_FRAME, the connection is closed. */
  readonly onPush?: (frame: Frame, messageBytes: number) => void
  /** Called when a quota is exceeded. If `isMuted`, the broker stops reading this connection for `throttleMs`. */
  readonly onThrottle?: ((throttleMs: number, isMuted: boolean) => void) | undefined
}

/** An encoded request, optionally followed by its zero-copy field. */
type Chunks = readonly [Uint8Array] | readonly [Uint8Array, Uint8Array]

interface PendingRequest {
  readonly resolve: (frame: Frame) => void
  readonly reject: (error: Error) => void
  deadline: number
  readonly op: string
  readonly bytes: number
}

const sweepMs = 100
/** Smaller fields are cheaper to copy than to write separately. */
const zeroCopyBytesMin = 4096
/** Close code for an invalid frame from the broker; browsers cannot send 1008. */
const invalidFrameCloseCode = 3000
/** The code that a socket reports if it ended without a close frame. */
const abnormalCloseCode = 1006
/** The same limit as for a whole message in Node. */
const fragmentedBytesMax = 64 << 20
const responseLimits = { elementsMax: wireLimits.replyElementsMax }

/** Sends requests over one socket, which it owns from now on. */
export class RequestChannel {
  readonly closed: Promise<{ readonly code: number; readonly reason: string }>
  /** The peer's request size limit, if known. It is enforced locally, because the peer would close the connection. */
  frameBytesMax: number | undefined
  /** The same for `largeFrameOps`, if it is higher. */
  writeFrameBytesMax: number | undefined
  /** The broker's latest timeline token, and the log position that its frames have reflected (protocol.md 1.8). */
  timeline = ''
  seen = 0
  readonly #socket: FrameSocket
  readonly #options: RequestChannelOptions
  readonly #pending = new InFlightMap<PendingRequest>()
  #markClosed: (code: number, reason: string) => void = () => {}
  #nextId = 1
  #receivedBytes = 0
  /** The parts of a message that the broker has split (protocol.md 1.6). */
  #fragments: Uint8Array[] = []
  #fragmentBytes = 0
  #sweeper: ReturnType<typeof setInterval> | undefined
  #closeError: LogloomError | undefined
  #lastError: LogloomError | undefined

  constructor(socket: FrameSocket, options: RequestChannelOptions = {}) {
    this.#socket = socket
    this.#options = options
    this.closed = new Promise(resolve => {
      this.#markClosed = (code, reason) => {
        this.#fail(code, reason)
        resolve({ code, reason })
      }
    })
    socket.onClose = (code, reason) => this.#markClosed(code, reason)
    socket.onMessage = bytes => {
      this.#receivedBytes += bytes.length
      this.#receive(bytes)
    }
  }

  /** True once the socket has closed. */
  get isClosed(): boolean {
    return this.#closeError !== undefined
  }

  get inFlight(): number {
    return this.#pending.size
  }

  /** The bytes received so far, for detecting an unresponsive peer. Browsers count only whole messages. */
  get received(): number {
    return this.#socket.bytesRead ?? this.#receivedBytes
  }

  /** Ids ascend. */
  get nextId(): number {
    return this.#nextId
  }

  /** The id of the oldest pending request, or else the next one. */
  get oldestId(): number {
    return this.#pending.keys()[0] ?? this.#nextId
  }

  /** The total size of the pending requests that are larger than `aboveBytes`. */
  pendingBytes(aboveBytes: number): number {
    let total = 0
    for (const { bytes } of this.#pending.values()) if (bytes > aboveBytes) total += bytes
    return total
  }

  /** Gives each pending request `ms` more. */
  extendTimeouts(ms: number): void {
    for (const pending of this.#pending.values()) pending.deadline += ms
  }

  get bufferedAmount(): number {
    return this.#socket.bufferedAmount
  }

  /**
   * Sends a request and resolves with the response, whose bin fields are views of the message.
   * @throws the broker's error, TIMEOUT, CONNECTION_CLOSED, INVALID_REQUEST for unsupported or too many fields,
   * MESSAGE_TOO_LARGE, or the signal's reason
   */
  request(op: string, fields: Frame = {}, options: RequestOptions = {}): Promise<Frame> {
    const { signal, timeoutMs, packChunks } = options
    return new Promise((resolve, reject) => {
      if (this.#closeError !== undefined || signal?.aborted) {
        reject(this.#closeError ?? (signal?.reason as Error))
        return
      }
      const id = this.#nextId++
      // Pack first, because this throws if a frame cannot carry the fields.
      const frame = Object.assign({}, fields, { op, id })
      const chunks: Chunks =
        packChunks && this.#socket.sendChunks ? packChunks(frame) : [packMessage(frame)]
      const bytesMax =
        (largeFrameOps.has(op) ? this.writeFrameBytesMax : undefined) ?? this.frameBytesMax
      if (bytesMax !== undefined) checkRequestLimits(op, chunks, bytesMax)
      const deadline =
        timeoutMs === undefined ? Number.POSITIVE_INFINITY : performance.now() + timeoutMs
      const pending: PendingRequest = { resolve, reject, deadline, op, bytes: sizeOf(chunks) }
      this.#pending.set(id, pending)
      if (timeoutMs !== undefined) this.#startSweeping()
      if (signal !== undefined) this.#watch(signal, id, pending)
      if (chunks.length === 1) this.#socket.send(chunks[0])
      else this.#socket.sendChunks?.(chunks)
    })
  }

  /** Sends a one-way frame. */
  send(frame: Frame): void {
    if (this.#closeError === undefined) this.#socket.send(packMessage(frame))
  }

  /** Starts closing. Once the socket has closed, `closed` resolves and pending requests are rejected. */
  close(code?: number, reason?: string): void {
    this.#socket.close(code, reason)
  }

  /** Closes the channel without waiting for the peer, which may never respond to the close frame. */
  abandon(reason: string): void {
    this.#markClosed(abnormalCloseCode, reason)
    this.#socket.close()
  }

  /** Closes the channel immediately after a protocol violation and ignores further messages from the peer. */
  closeWithError({ message }: LogloomError): void {
    this.#socket.onMessage = () => {}
    this.#socket.close(invalidFrameCloseCode, message)
    this.#markClosed(invalidFrameCloseCode, message)
  }

  #receive(bytes: Uint8Array): void {
    let frame: Frame
    try {
      frame = unpackFrame(bytes, responseLimits)
    } catch (error) {
      this.#socket.close(invalidFrameCloseCode, (error as Error).message)
      return
    }
    if (typeof frame.seen === 'number') {
      if (typeof frame.timeline === 'string') this.timeline = frame.timeline
      this.seen = frame.seen
      // Some responses are returned to the application as they are.
      delete frame.seen
    }
    if (typeof frame.throttleMs === 'number' && frame.throttleMs > 0)
      this.#options.onThrottle?.(frame.throttleMs, typeof frame.id === 'number')
    if (typeof frame.id !== 'number') {
      if (frame.op === 'fragment') this.#reassemble(frame, bytes.length)
      else if (frame.op !== undefined) this.#push(frame, bytes.length)
      // An error without an id is not a response: the broker got an invalid frame and will close the connection.
      else if (isError(frame.error)) this.#lastError = LogloomError.fromWire(frame.error)
      return
    }
    const pending = this.#take(frame.id)
    if (pending === undefined) return
    if (frame.error === undefined) pending.resolve(frame)
    else if (isError(frame.error)) pending.reject(LogloomError.fromWire(frame.error))
    else
      pending.reject(
        new LogloomError('INTERNAL', `the error response to ${pending.op} has no code`),
      )
  }

  #reassemble({ data, more }: Frame, messageBytes: number): void {
    this.#fragmentBytes += messageBytes
    if (!(data instanceof Uint8Array) || this.#fragmentBytes > fragmentedBytesMax) {
      this.closeWithError(new LogloomError('BAD_FRAME', 'the broker sent an invalid fragment'))
      return
    }
    this.#fragments.push(data)
    if (more === true) return
    this.#receive(joinBytes(this.#fragments.splice(0)))
    // Only now, so that the limit also bounds fragments within fragments.
    this.#fragmentBytes = 0
  }

  /** An invalid push closes the connection. Throwing from here would crash the process. */
  #push(frame: Frame, messageBytes: number): void {
    try {
      this.#options.onPush?.(frame, messageBytes)
    } catch (error) {
      if ((error as Partial<LogloomError>).code !== 'BAD_FRAME') throw error
      this.closeWithError(error as LogloomError)
    }
  }

  #take(id: number): PendingRequest | undefined {
    const pending = this.#pending.get(id)
    this.#pending.delete(id)
    return pending
  }

  #watch(signal: AbortSignal, id: number, pending: PendingRequest): void {
    const abort = (): void => this.#take(id)?.reject(signal.reason as Error)
    onAbort(signal, abort)
    const withCleanup = <T>(settle: (value: T) => void) => {
      return (value: T): void => {
        signal.removeEventListener('abort', abort)
        settle(value)
      }
    }
    this.#pending.set(id, {
      ...pending,
      resolve: withCleanup(pending.resolve),
      reject: withCleanup(pending.reject),
    })
  }

  #startSweeping(): void {
    this.#sweeper ??= setInterval(() => this.#sweep(), sweepMs)
  }

  #sweep(): void {
    const now = performance.now()
    let timed = 0
    for (const id of this.#pending.keys()) {
      const pending = this.#pending.get(id) as PendingRequest
      if (pending.deadline <= now) {
        this.#pending.delete(id)
        pending.reject(new LogloomError('TIMEOUT', `the ${pending.op} request timed out`))
      } else if (pending.deadline !== Number.POSITIVE_INFINITY) timed++
    }
    if (timed === 0) this.#stopSweeping()
  }

  #stopSweeping(): void {
    clearInterval(this.#sweeper)
    this.#sweeper = undefined
  }

  #fail(code: number, reason: string): void {
    if (this.#closeError !== undefined) return
    this.#closeError = new LogloomError(
      'CONNECTION_CLOSED',
      `the connection closed with ${code}${reason === '' ? '' : ` (${reason})`}`,
      { closeCode: code, reason },
      { cause: this.#lastError },
    )
    this.#stopSweeping()
    for (const pending of this.#pending.values()) pending.reject(this.#closeError)
    this.#pending.clear()
  }
}

/** A `packChunks` that sends a large binary field without copying it. Do not modify it until the response. */
export function zeroCopyField(field: string): (frame: Frame) => Chunks {
  return frame => {
    const bytes = frame[field]
    return bytes instanceof Uint8Array && bytes.length >= zeroCopyBytesMin
      ? packFrameZeroCopy(frame, field, bytes)
      : [packMessage(frame)]
  }
}

function sizeOf([bytes, payload]: Chunks): number {
  return bytes.length + (payload?.length ?? 0)
}

/** @throws MESSAGE_TOO_LARGE, INVALID_REQUEST */
function checkRequestLimits(op: string, chunks: Chunks, bytesMax: number): void {
  const [bytes, payload] = chunks
  const actual = sizeOf(chunks)
  if (actual > bytesMax)
    throw new LogloomError(
      'MESSAGE_TOO_LARGE',
      `${op}: the request has ${actual} bytes, the limit is ${bytesMax} (frameBytesMax)`,
      { limit: bytesMax, actual },
      { hint: 'split it into several requests' },
    )
  // An element takes at least one byte.
  if (payload !== undefined || actual <= wireLimits.elementsMax) return
  try {
    checkFrame(bytes)
  } catch (cause) {
    const { message, details } = cause as LogloomError
    throw new LogloomError('INVALID_REQUEST', `${op}: ${message}`, details, {
      cause,
      hint: 'split it into several requests',
    })
  }
}

function isError(value: unknown): value is WireError {
  if (typeof value !== 'object' || value === null) return false
  const { code, message } = value as Partial<WireError>
  return typeof code === 'string' && typeof message === 'string'
}
