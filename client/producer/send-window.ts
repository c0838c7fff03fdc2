// Producer backpressure: bounds the buffered bytes and queues callers until there is space.
//
// Callers proceed in FIFO order. The limit can be exceeded by the one record that reaches it. The memory of queued
// records is bounded too, so an application that never awaits its sends gets an error instead of running out of memory.

import { LogloomError, onAbort } from '../../wire/index.ts'
import type { ClientClock } from '../base/clock.ts'
import { HeapGuard } from './heap-guard.ts'
import { WaitQueue } from './wait-queue.ts'

export interface Waiter {
  run(): void
  fail(error: Error): void
  /** Bytes that it holds while waiting. */
  readonly heldBytes?: number
  /** The deadline, for waiters that share the default timeout and its single timer. */
  dueMs?: number
}

export class SendWindow {
  /** For error messages: the option that sets `blockMs`, and how callers can avoid waiting. */
  texts = { option: 'maxBlockMs', remedy: '`await producer.ready()` before each send' }
  readonly #bytesMax: number
  readonly #blockMs: number
  readonly #clock: ClientClock
  readonly #onWait: () => void
  readonly #waiters = new WaitQueue<Waiter>()
  readonly #heap: HeapGuard
  #heldBytes = 0
  /** One rejection shared by all callers while memory is short, because there can be a million of them. */
  #rejection: Promise<never> | undefined
  #cancelTimer: (() => void) | undefined
  #bytes = 0
  #closedBy: LogloomError | undefined

  /** `onWait` is called when the first caller has to wait, and whenever callers remain after space was freed. */
  constructor(
    bytesMax: number,
    blockMs: number,
    clock: ClientClock,
    onWait: () => void,
    heap = new HeapGuard(),
  ) {
    this.#heap = heap
    this.#bytesMax = bytesMax
    this.#blockMs = blockMs
    this.#clock = clock
    this.#onWait = onWait
  }

  /** The default timeout of `admit`, in ms. */
  get blockMs(): number {
    return this.#blockMs
  }

  get bytes(): number {
    return this.#bytes
  }

  get full(): boolean {
    return this.#bytes >= this.#bytesMax
  }

  /** True if a new caller would have to wait. */
  get isBusy(): boolean {
    return this.full || this.#waiters.size > 0
  }

  reserve(bytes: number): void {
    this.#bytes += bytes
  }

  release(bytes: number): void {
    this.#bytes -= bytes
    while (this.#waiters.size > 0 && !this.full) this.#next()?.run()
    if (this.#waiters.size > 0) this.#onWait()
  }

  /** @throws LIMIT_EXCEEDED if the buffer is full, or would be with `expectedBytes` that are still to come */
  assertCapacity(expectedBytes = 0): void {
    const bytes = this.#bytes + expectedBytes
    if (bytes < this.#bytesMax) return
    throw new LogloomError(
      'LIMIT_EXCEEDED',
      `the producer's buffer is full: ${bytes} of ${this.#bytesMax} bytes (maxInflightBytes)`,
      { limit: this.#bytesMax, actual: bytes },
      { retriable: true, hint: 'await producer.ready() before sending more records' },
    )
  }

  /**
   * Runs `action` as soon as there is space. Rejects with the action's error, with TIMEOUT after `blockMs`, or with the
   * signal's reason.
   */
  async admit<R>(action: () => R, signal?: AbortSignal, blockMs = this.#blockMs): Promise<R> {
    if (this.#closedBy) throw this.#closedBy
    if (signal?.aborted) throw signal.reason
    if (!this.isBusy) return action()
    return new Promise<R>((resolve, reject) => {
      const cleanup = (): void => {
        cancel()
        signal?.removeEventListener('abort', abort)
        dequeue()
        this.#stopTimerIfIdle()
      }
      const waiter: Waiter = {
        run: () => {
          cleanup()
          try {
            resolve(action())
          } catch (error) {
            reject(error)
          }
        },
        fail: error => (cleanup(), reject(error)),
      }
      const abort = (): void => waiter.fail(signal?.reason as Error)
      const cancel = this.#clock.schedule(blockMs, () => waiter.fail(this.#timeoutError(blockMs)))
      onAbort(signal, abort)
      const isFirst = this.#waiters.size === 0
      const dequeue = this.#waiters.push(waiter)
      if (isFirst) this.#onWait()
    })
  }

  /**
   * Like `admit` with the default timeout, but uses less memory per waiter.
   * @returns a LIMIT_EXCEEDED rejection if the heap is nearly exhausted
   */
  wait(waiter: Waiter): Promise<never> | undefined {
    const { heldBytes = 0 } = waiter
    if (this.#rejection) return this.#rejection
    if (this.#heap.isExhausted(this.#heldBytes)) {
      this.#rejection = Promise.reject(this.#outOfMemoryError())
      return this.#rejection
    }
    this.#heldBytes += heldBytes
    waiter.dueMs = this.#clock.nowMs() + this.#blockMs
    const isFirst = this.#waiters.size === 0
    this.#waiters.push(waiter)
    this.#cancelTimer ??= this.#clock.schedule(this.#blockMs, () => this.#expire())
    if (isFirst) this.#onWait()
    return undefined
  }

  #next(): Waiter | undefined {
    const next = this.#waiters.shift()
    if (next) this.#onDequeued(next)
    return next
  }

  #onDequeued({ heldBytes = 0 }: Waiter): void {
    this.#heldBytes -= heldBytes
    this.#rejection = undefined
    this.#stopTimerIfIdle()
  }

  /** Stops the timer if no caller is waiting. */
  #stopTimerIfIdle(): void {
    if (this.#waiters.size > 0) return
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
  }

  #outOfMemoryError(): LogloomError {
    return new LogloomError(
      'LIMIT_EXCEEDED',
      `${this.#waiters.size} records are waiting for buffer space, and this process is almost out of memory`,
      { actual: this.#heldBytes },
      { retriable: true, hint: this.texts.remedy },
    )
  }

  /** Rejects the waiters that have timed out, which are at the front of the queue. */
  #expire(): void {
    // Timers may fire slightly early.
    const nowMs = this.#clock.nowMs() + 1
    this.#cancelTimer = undefined
    const { due, next } = this.#waiters.takeDue(({ dueMs }) =>
      dueMs === undefined ? undefined : dueMs <= nowMs,
    )
    const error = this.#timeoutError(this.#blockMs)
    for (const waiter of due) {
      this.#onDequeued(waiter)
      waiter.fail(error)
    }
    if (next?.dueMs !== undefined)
      this.#cancelTimer = this.#clock.schedule(next.dueMs - nowMs, () => this.#expire())
  }

  #timeoutError(blockMs: number): LogloomError {
    const option = blockMs === this.#blockMs ? this.texts.option : 'deliveryTimeoutMs'
    const message =
      `no buffer space after ${Math.round(blockMs)} ms (${option}): ` +
      `${this.#bytes} bytes are awaiting acks`
    return new LogloomError(
      'TIMEOUT',
      message,
      { outcome: 'not-written' },
      {
        hint:
          `nothing was written; ${this.texts.remedy}; ` +
          'if the broker is too slow, see `logloom health`',
      },
    )
  }

  /** Resolves once every current waiter has been admitted or has failed. */
  async drained(): Promise<void> {
    if (this.#waiters.size === 0) return
    // The queue is FIFO, so this runs after all earlier waiters.
    await this.admit(() => {}).catch(() => {})
  }

  /** Rejects all current and future waiters. */
  close(error: LogloomError): void {
    this.#closedBy = error
    for (let waiter = this.#next(); waiter; waiter = this.#next()) waiter.fail(error)
  }
}
