// Keeps writes in call order while asynchronous codecs serialize their values.
//
// Codecs run concurrently, and each write starts once its value and all earlier writes with its key are ready. The key
// is usually the topic, so a slow codec delays no other topic, and may itself write to one. A write that has nothing to
// wait for starts synchronously. Others start in their caller's async context, which tracing and acks depend on.

import { abortable } from '../../wire/async/abortable.ts'
import { LogloomError } from '../../wire/index.ts'
import type { ClientClock } from '../base/clock.ts'
import { notStarted } from '../base/failures.ts'
import { awaitedLater, isPromise, type MaybePromise } from '../base/maybe-promise.ts'
import { HeapGuard } from './heap-guard.ts'

/** The size of a waiting value is unknown, so the heap is measured from this many on. */
const unmeasuredWritesMax = 1024

export class SerializeQueue {
  readonly #clock: ClientClock
  readonly #timeoutMs: number
  readonly #heap: HeapGuard
  /** For each key with waiting writes, resolves once they have all started. */
  readonly #tails = new Map<unknown, Promise<unknown>>()
  /** Rejects the value of each waiting write. */
  readonly #waiting = new Set<(error: Error) => void>()
  #isHeapFull = false
  #closedBy: LogloomError | undefined

  constructor(clock: ClientClock, timeoutMs: number, heap = new HeapGuard()) {
    this.#clock = clock
    this.#timeoutMs = timeoutMs
    this.#heap = heap
  }

  /** The number of waiting writes. */
  get size(): number {
    return this.#waiting.size
  }

  /** Whether {@link run} would wait. */
  mustWait(key: unknown, value?: unknown): boolean {
    return isPromise(value) || (this.#waiting.size > 0 && this.#tails.has(key))
  }

  /**
   * Calls `write` in its turn. `take` returns the value, or throws the codec's error, the signal's reason, TIMEOUT, or
   * the error of {@link close}.
   * @throws LIMIT_EXCEEDED, without calling `write`, if the heap is nearly exhausted
   */
  run<V, R>(
    key: unknown,
    value: MaybePromise<V>,
    write: (take: () => V) => R,
    signal?: AbortSignal,
  ): R | Promise<Awaited<R>> {
    if (!this.mustWait(key, value)) return write(() => value as V)
    void awaitedLater(value)
    if (this.#closedBy) throw this.#closedBy
    this.#checkHeap()
    const { promise, resolve, reject } = Promise.withResolvers<V>()
    abortable(Promise.resolve(value), signal).then(resolve, reject)
    const cancel = this.#clock.schedule(this.#timeoutMs, () => reject(this.#timeoutError()))
    this.#waiting.add(reject)
    const started = Promise.allSettled([promise, this.#tails.get(key)]).then(([result]) => {
      cancel()
      this.#waiting.delete(reject)
      this.#isHeapFull = false
      if (this.#tails.get(key) === tail) this.#tails.delete(key)
      // The wrapper keeps the next write from waiting for this one's result.
      const written = write(() => {
        signal?.throwIfAborted()
        if (this.#closedBy) throw this.#closedBy
        if (result.status === 'rejected') throw result.reason
        return result.value
      })
      return { written }
    })
    // The caller gets this write's error, and the next write must start either way.
    const tail: Promise<unknown> = Promise.allSettled([started])
    this.#tails.set(key, tail)
    return abortable(started.then(({ written }) => written) as Promise<Awaited<R>>, signal)
  }

  /** Resolves once the writes that are waiting now have started. Never rejects. */
  drained(): Promise<unknown> {
    return Promise.all(this.#tails.values())
  }

  /** Fails the waiting writes. */
  close(error: LogloomError): void {
    this.#closedBy = notStarted(error)
    for (const reject of this.#waiting) reject(this.#closedBy)
  }

  #checkHeap(): void {
    const { size } = this
    this.#isHeapFull ||= size >= unmeasuredWritesMax && this.#heap.isExhausted(Infinity)
    if (!this.#isHeapFull) return
    const message = `${size} writes are waiting for a codec, and this process is almost out of memory`
    const hint = 'await earlier writes first, or `await producer.ready()` before each send'
    throw new LogloomError('LIMIT_EXCEEDED', message, { actual: size }, { retriable: true, hint })
  }

  #timeoutError(): LogloomError {
    const message = `the codec has not serialized the value within ${this.#timeoutMs} ms (deliveryTimeoutMs)`
    const hint = 'nothing was written; check what the codec waits for, such as a schema registry'
    return new LogloomError('TIMEOUT', message, { outcome: 'not-written' }, { hint })
  }
}
