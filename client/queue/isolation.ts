// Runs suspects alone. A suspect is a record whose lock has expired, so it may have crashed its worker. All queues of a
// process crash together, so they share one instance.
//
//   no handler starts ──► the running ones end ──► the broker confirms ──► the suspect runs ──► its outcome is stored
//
// Both waits have a timeout, because a handler may be long or wait for another record. A series of suspects has one
// too. After a timeout, suspects run with other records, and the broker does not count a crash against them. The
// timeouts double with each expired lock, so a record that keeps crashing its worker is eventually run alone.

import { type ClientClock, sleep } from '../base/clock.ts'

/** The timeout of each wait, and of a series, for records with one expired lock. In ms. */
export const isolationTimeoutMs = 10_000
const seriesTimeoutMs = 60_000

/** The steps of running one suspect. None of them rejects. */
export interface SuspectRun {
  readonly expiredLocks: number
  /** Aborts if the queue closes. */
  readonly signal: AbortSignal
  /** Has the broker confirm that the record runs alone, and delivers it. */
  startAlone(): Promise<void>
  /** Delivers it like any other record. */
  startShared(): void
  /** Resolves once the broker knows the record's outcome, or that it no longer runs alone. */
  endAlone(): Promise<void>
}

/** By clock, which all clients of a process share unless a test simulates several processes. */
const instances = new WeakMap<ClientClock, Isolation>()

export class Isolation {
  readonly #clock: ClientClock
  readonly #listeners = new Set<() => void>()
  #active = 0
  #idle: AbortController | undefined
  /** The number of suspects that are running or waiting. */
  #suspects = 0
  #isEnding = false
  #lastRun: Promise<void> = Promise.resolve()
  #series = { startMs: 0, lastMs: Number.NEGATIVE_INFINITY, timedOutLocks: 0 }

  private constructor(clock: ClientClock) {
    this.#clock = clock
  }

  static shared(clock: ClientClock): Isolation {
    const isolation = instances.get(clock) ?? new Isolation(clock)
    instances.set(clock, isolation)
    return isolation
  }

  /** True while only a suspect may start. */
  get isBlocked(): boolean {
    return this.#suspects > 0
  }

  /** Also true while the last suspect's outcome is being stored, which saves a round trip per suspect. */
  get allowsFetch(): boolean {
    return this.#suspects === Number(this.#isEnding)
  }

  get isBusy(): boolean {
    return this.#active > 0
  }

  /** Counts a running handler, or a delivered record that is not settled, until {@link leave}. */
  enter(): void {
    this.#active++
  }

  leave(): void {
    if (--this.#active === 0) this.#idle?.abort()
  }

  /** Calls `listener` when other records may be fetched or started again. @returns a function that unsubscribes */
  onUnblocked(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Runs the suspect after the earlier ones, and blocks all other records from now on. */
  add(suspect: SuspectRun): void {
    const nowMs = this.#clock.nowMs()
    if (!this.isBlocked && nowMs - this.#series.lastMs > isolationTimeoutMs) {
      this.#series = { startMs: nowMs, lastMs: nowMs, timedOutLocks: 0 }
    }
    this.#suspects++
    this.#lastRun = this.#lastRun.then(async () => {
      await this.#run(suspect)
      this.#isEnding = false
      this.#series.lastMs = this.#clock.nowMs()
      this.#suspects--
      this.#notify()
    })
  }

  async #run(suspect: SuspectRun): Promise<void> {
    const { expiredLocks, signal } = suspect
    const series = this.#series
    const factor = 2 ** (expiredLocks - 1)
    const hasTimedOut =
      expiredLocks <= series.timedOutLocks ||
      this.#clock.nowMs() - series.startMs > seriesTimeoutMs * factor
    if (!hasTimedOut) await this.#waitUntilIdle(isolationTimeoutMs * factor, signal)
    if (signal.aborted) return
    const canRunAlone = !hasTimedOut && !this.isBusy
    if (canRunAlone) {
      await suspect.startAlone()
      await this.#waitUntilIdle(isolationTimeoutMs * factor)
    }
    if (this.isBusy) series.timedOutLocks = Math.max(series.timedOutLocks, expiredLocks)
    if (!canRunAlone) return suspect.startShared()
    this.#isEnding = true
    this.#notify()
    await suspect.endAlone()
  }

  #notify(): void {
    if (this.allowsFetch) for (const listener of this.#listeners) listener()
  }

  async #waitUntilIdle(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    if (!this.isBusy) return
    this.#idle = new AbortController()
    await sleep(this.#clock, timeoutMs, this.#idle.signal, signal)
    this.#idle = undefined
  }
}
