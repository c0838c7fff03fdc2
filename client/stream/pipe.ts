// Copies an iterable to a stream and closes it.
//
// Guarantees: the stream gets a prefix of the source, and ends only after all of it. Memory is bounded. While the
// source is silent, the stream does not expire, and a close by someone else is noticed within a second
// (heartbeats.ts).

import { abortable, linkSignals } from '../../wire/async/abortable.ts'
import { invalidRequest } from '../../wire/errors.ts'
import { type Frame, LogloomError, warn } from '../../wire/index.ts'
import { streamTopic } from '../../wire/streams.ts'
import { isPromise, type MaybePromise } from '../base/maybe-promise.ts'
import { Notifier } from '../base/notifier.ts'
import { typeName } from '../base/values.ts'
import { heldBytes, queuedBytesMax, type StreamWrites, type Write } from './stream-writes.ts'
import type { Target } from './target.ts'

/** A `ReadableStream` counts even where it is not async iterable. */
export type Chunks<T> = AsyncIterable<T> | Iterable<T> | ReadableStream<T>

/** What to pipe: the chunks, or a function that starts them. Its signal aborts when the pipe stops early. */
export type StreamSource<T> = Chunks<T> | ((signal: AbortSignal) => Chunks<T> | Promise<Chunks<T>>)

/** Turns chunks into values. `end` throws if some of the input is incomplete. */
export interface ChunkEncoder {
  encode(chunk: unknown): MaybePromise<Uint8Array> | undefined
  end(): void
}

const pendingBytesMax = 1 << 20

export class Pipe {
  readonly #writes: StreamWrites
  readonly #target: Target
  /** Aborted with the first error of a write or of the source. */
  readonly #stop = new AbortController()
  readonly #progress = new Notifier()
  #pendingBytes = 0
  #ackedOffset: number | undefined

  constructor(writes: StreamWrites, target: Target) {
    this.#writes = writes
    this.#target = target
  }

  /** Resolves once the stream has ended. @throws the error of the source or of a write, or the signal's reason */
  async run(
    source: StreamSource<unknown>,
    encoder: ChunkEncoder,
    abort?: AbortSignal,
  ): Promise<void> {
    const { signal, release } = linkSignals(this.#stop.signal, this.#writes.closing, abort)
    let chunks: AsyncIterator<unknown> | Iterator<unknown> | undefined
    const { serializing } = this.#writes
    const topic = streamTopic(this.#target.name)
    let hasSourceEnded = false
    let stopHeartbeats: (() => void) | undefined
    try {
      if (typeof source !== 'function' && !isPromise(source)) chunks = iteratorOf(source)
      signal.throwIfAborted()
      stopHeartbeats = this.#writes.heartbeats.add(this.#target, error => {
        // After that, the response to the close decides.
        if (!hasSourceEnded) this.#stop.abort(error)
      })
      const started = typeof source === 'function' ? source(signal) : source
      chunks ??= iteratorOf(await abortable(Promise.resolve(started), signal))
      for (;;) {
        const next = await abortable(Promise.resolve(chunks.next()), signal)
        signal.throwIfAborted()
        if (next.done === true) break
        const value = encoder.encode(next.value)
        const pushed =
          value && serializing.run(topic, value, take => this.#push({ value: take() }), signal)
        if (pushed !== undefined) await pushed
        while (this.#isFull) await abortable(this.#progress.wait(), signal)
      }
      encoder.end()
      // An empty source must not end the stream before the earlier appends.
      if (serializing.mustWait(topic))
        await serializing.run(topic, undefined, take => take(), signal)
      hasSourceEnded = true
      this.#push({ close: { close: 'ended' } })
      // An abort can no longer keep the stream from ending.
      while (this.#pendingBytes > 0) await this.#progress.wait()
      this.#stop.signal.throwIfAborted()
    } catch (error) {
      this.#stop.abort(error)
      // A generator that is suspended in an await would block this.
      if (chunks !== undefined) void this.#cancel(chunks, error)
      throw error
    } finally {
      stopHeartbeats?.()
      release()
    }
  }

  async #cancel(chunks: AsyncIterator<unknown> | Iterator<unknown>, cause: unknown): Promise<void> {
    try {
      await chunks.return?.()
    } catch (error) {
      // A source that has failed repeats its error, and one that got the signal may report the abort.
      if (error === cause || Object(error).name === 'AbortError') return
      const message = `cannot cancel the source of stream ${this.#target.name}: ${String(error)}`
      warn(message, 'LOGLOOM_MISTAKE')
    }
  }

  get #isFull(): boolean {
    const isClientFull = this.#pendingBytes > 0 && this.#writes.queuedBytes > queuedBytesMax / 2
    return isClientFull || this.#pendingBytes >= pendingBytesMax
  }

  #push(write: Pick<Write, 'value' | 'close'>): void {
    const bytes = heldBytes(write)
    const settle = (): void => {
      this.#pendingBytes -= bytes
      this.#progress.notify()
    }
    const fail = (error: Error): void => {
      this.#stop.abort(error)
      settle()
    }
    const succeed = (offset: number, { state, reason }: Frame): void => {
      this.#ackedOffset = offset
      if (state !== 'failed' || write.close === undefined) return settle()
      const message = `stream ${this.#target.name} has already failed${typeof reason === 'string' ? `: ${reason}` : ''}`
      fail(new LogloomError('STREAM_CLOSED', message, { topic: streamTopic(this.#target.name) }))
    }
    const after = (): number | undefined => this.#ackedOffset
    this.#writes.push({ target: this.#target, ...write, after, succeed, fail })
    this.#pendingBytes += bytes
  }
}

function iteratorOf<T>(chunks: Chunks<T>): AsyncIterator<T> | Iterator<T> {
  if (typeof chunks === 'string' || chunks instanceof Uint8Array) return [chunks as T].values()
  if (typeof chunks === 'object' && chunks !== null && 'getReader' in chunks) {
    // Unlike the `return` of its own iterator, `cancel` interrupts a pending read.
    const reader = chunks.getReader()
    return {
      next: () => reader.read() as Promise<IteratorResult<T>>,
      return: () => reader.cancel().then(() => ({ done: true, value: undefined })),
    }
  }
  const { [Symbol.asyncIterator]: asynchronous, [Symbol.iterator]: synchronous } = Object(chunks)
  const start: unknown = asynchronous ?? synchronous
  if (typeof start !== 'function')
    throw invalidRequest(
      `pipeFrom expects an iterable or a ReadableStream, not ${typeName(chunks)}`,
    )
  const iterator = start.call(chunks) as AsyncIterator<T>
  const { destroy } = chunks as { readonly destroy?: unknown }
  if (typeof destroy !== 'function') return iterator
  // The `return` of a Node stream's iterator would wait for a pending read too.
  return {
    next: () => iterator.next(),
    return: () => {
      destroy.call(chunks)
      return Promise.resolve({ done: true, value: undefined })
    },
  }
}
