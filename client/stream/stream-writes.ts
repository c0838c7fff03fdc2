// Sends a client's appends to streams, in order and exactly once across retries and reconnects (protocol.md 18).
//
// Each stream has one request in flight, and what is appended meanwhile joins the next. A request has a new epoch of
// the client's one writer id, so nothing is kept for a stream between requests. If a request fails, so do the writes
// that its handle has queued after it, so that a later value or a close does not hide the gap.

import { type Frame, LogloomError, wireLimits } from '../../wire/index.ts'
import { streamLimits } from '../../wire/streams.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import { asLogloomError, closedError, isTransient, notStarted } from '../base/failures.ts'
import { Notifier } from '../base/notifier.ts'
import type { PendingWrite } from '../base/pending-writes.ts'
import { randomId } from '../base/random-id.ts'
import type { Connection } from '../connection/connection.ts'
import { uintOf } from '../connection/validate-response.ts'
import type { SerializeQueue } from '../producer/serialize-queue.ts'
import { Heartbeats } from './heartbeats.ts'
import type { Target } from './target.ts'

/** A value or a close. One callback is called, once. */
export interface Write {
  readonly target: Target
  readonly value?: Uint8Array
  readonly key?: string | undefined
  readonly close?:
    | { readonly close: 'ended' }
    | { readonly close: 'failed'; readonly reason: string }
  /** The offset of an earlier value. The write fails if the log has lost that value. */
  readonly after?: () => number | undefined
  /** Set while it is queued. */
  pending?: PendingWrite | undefined
  succeed(offset: number, response: Frame): void
  fail(error: LogloomError): void
}

const requestBytesMax = 512 << 10
const requestValuesMax = 4096
/** Queued values of all streams. Beyond this, `append` fails, and `pipeFrom` waits from half of it. */
export const queuedBytesMax = 64 << 20
/** The memory that a queued write takes besides its value. */
const writeOverheadBytes = 256

export const heldBytes = ({ value }: Pick<Write, 'value'>): number =>
  (value?.length ?? 0) + writeOverheadBytes

export class StreamWrites {
  readonly connection: Connection
  readonly heartbeats: Heartbeats
  /** Writes pass it before {@link push}, with the stream's topic as their key. */
  readonly serializing: SerializeQueue
  queuedBytes = 0
  readonly #timeoutMs: number
  readonly #id = randomId()
  #epoch = 0
  /** Only streams with a request in flight have an entry. */
  readonly #queues = new Map<string, Write[]>()
  readonly #idle = new Notifier()
  readonly #stop = new AbortController()
  readonly #pipes = new Set<Promise<unknown>>()

  constructor(connection: Connection, deliveryTimeoutMs: number, serializing: SerializeQueue) {
    this.serializing = serializing
    this.connection = connection
    // A retry must arrive while the stream still remembers its writer.
    this.#timeoutMs = Math.min(deliveryTimeoutMs, streamLimits.streamWriterIdleMs / 2)
    this.heartbeats = new Heartbeats(connection, (op, fields) => this.#call(op, fields))
  }

  /** Aborts when the client starts to close. */
  get closing(): AbortSignal {
    return this.#stop.signal
  }

  /** Makes {@link close} wait until a pipe has told its readers that it was interrupted. */
  track(pipe: Promise<void>): Promise<void> {
    this.#pipes.add(pipe)
    return pipe.finally(() => this.#pipes.delete(pipe))
  }

  /** @throws CONNECTION_CLOSED, LIMIT_EXCEEDED, MESSAGE_TOO_LARGE */
  push(write: Write): void {
    if (this.connection.closedBy) throw notStarted(this.connection.closedBy)
    if (write.close?.close !== 'failed') this.closing.throwIfAborted()
    if (write.value !== undefined) this.#checkSize(write.value)
    this.queuedBytes += heldBytes(write)
    write.pending = this.connection.writes?.begin()
    const { name } = write.target
    const queue = this.#queues.get(name)
    if (queue !== undefined) queue.push(write)
    else {
      this.#queues.set(name, [write])
      // Appends of the same tick share the request.
      queueMicrotask(() => void this.#drain(name))
    }
  }

  /** Rejects new writes, and resolves once the others have settled. */
  async close(): Promise<void> {
    this.#stop.abort(notStarted(closedError('client')))
    await Promise.allSettled(this.#pipes)
    while (this.#queues.size > 0) await this.#idle.wait()
  }

  #checkSize({ length }: Uint8Array): void {
    // The broker applies its exact limit. This keeps a request within a frame.
    const limit = this.connection.limits?.batchBytesMax ?? wireLimits.batchBytesMax
    if (length > limit) {
      const message = `the value has ${length} bytes, the limit is ${limit} (batchBytesMax)`
      const hint = 'split it into several values'
      throw new LogloomError('MESSAGE_TOO_LARGE', message, { limit, actual: length }, { hint })
    }
    const actual = this.queuedBytes + length
    if (actual <= queuedBytesMax) return
    throw new LogloomError(
      'LIMIT_EXCEEDED',
      `the appends to streams that are not acknowledged take more than ${queuedBytesMax} bytes`,
      { limit: queuedBytesMax, actual },
      { hint: 'await append, or use pipeFrom' },
    )
  }

  /** Never rejects. */
  async #drain(name: string): Promise<void> {
    const queue = this.#queues.get(name) as Write[]
    while (queue.length > 0) {
      const writes = queue.splice(0, countJoinable(queue))
      try {
        const { offset, response } = await this.#send(writes)
        for (const [i, write] of writes.entries())
          this.#release(write).succeed(offset + i, response)
      } catch (cause) {
        const error = asLogloomError(cause)
        const target = writes[0]?.target
        // Another handle's writes, such as a close, do not depend on these.
        const later = queue.splice(0)
        for (const write of later) (write.target === target ? writes : queue).push(write)
        for (const write of writes) this.#release(write, error).fail(error)
      }
    }
    this.#queues.delete(name)
    this.#idle.notify()
  }

  #release(write: Write, error?: LogloomError): Write {
    write.pending?.end(error)
    this.queuedBytes -= heldBytes(write)
    return write
  }

  /** `offset` is that of the first value. */
  async #send(writes: readonly Write[]): Promise<{ offset: number; response: Frame }> {
    const { target, key, after } = writes[0] as Write
    const values = writes.flatMap(({ value }) => (value === undefined ? [] : [value]))
    const close = writes.at(-1)?.close
    const fields: Frame = withoutUndefined({
      stream: target.name,
      topicId: target.topicId,
      values,
      after: after?.(),
      key: key === undefined ? undefined : new TextEncoder().encode(key),
      // A close alone is idempotent.
      writer: values.length > 0 ? { id: this.#id, epoch: this.#epoch++, sequence: 0 } : undefined,
      ...close,
    })
    const response = await this.#call('appendStream', fields)
    target.topicId ??= uintOf(response, 'topicId')
    return { offset: values.length > 0 ? uintOf(response, 'offset') : 0, response }
  }

  #call(op: string, fields: Frame): Promise<Frame> {
    return this.connection.call(op, fields, { timeoutMs: this.#timeoutMs }).catch(explainFailure)
  }
}

/** The number of leading writes that one request can carry. */
function countJoinable(queue: readonly Write[]): number {
  const first = queue[0] as Write
  let bytes = first.value?.length ?? 0
  let count = 1
  for (; count < Math.min(queue.length, requestValuesMax); count++) {
    const { target, value, key } = queue[count] as Write
    bytes += (value?.length ?? 0) + (key?.length ?? 0)
    const fits = value === undefined || key === first.key
    const followsValue = queue[count - 1]?.value !== undefined
    if (!fits || !followsValue || target !== first.target || bytes > requestBytesMax) break
  }
  return count
}

/** The error of the last attempt says nothing about the earlier ones. */
function explainFailure(cause: unknown): never {
  if (!isTransient(cause)) throw cause
  const { code, message, hint } = cause as LogloomError
  if (code === 'CONNECTION_CLOSED') throw cause
  const text = `the write to the stream was not acknowledged in time: ${message}`
  throw new LogloomError('TIMEOUT', text, { outcome: 'unknown' }, { cause, hint })
}
