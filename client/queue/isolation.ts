// Finds the record that crashes a process. A suspect is a record whose lock has expired twice in a row. All queues of a
// process crash together, so they share one instance, which runs one suspect at a time.
//
// A suspect first runs beside other records, so that a worker that was killed twice delays no other queue. After a
// third expired lock, and on its last attempt, its run is exclusive:
//
//   no handler starts ──► the running ones end ──► the broker confirms ──► the suspect runs ──► its outcome is stored
//
// Both waits have a timeout, because a handler may be long or wait for another record. A series of suspects has one
// too. After a timeout, suspects run like other records, and the broker does not count a crash against them. The
// timeouts double with each further expired lock, so a record that keeps crashing its worker is eventually run alone.

import { type ClientClock, sleep } from '../base/clock.ts'

/** One expired lock usually means a deployment or an outage, not a bad record. */
export const suspectLocksMin = 2
const exclusiveLocksMin = 3
/** The first timeout of each wait, and of a series, in ms. */
export const isolationTimeoutMs = 10_000
const seriesTimeoutMs = 60_000
/** The time in which other queues can fetch and start a record after an exclusive run, in ms. */
const resumeMs = 100

/** The steps of running one suspect. None of them rejects. */
export interface SuspectRun {
  readonly expiredLocks: number
  readonly isLastAttempt: boolean
  /** Aborts once its member no longer holds the record. */
  readonly removed: AbortSignal
  /** Has the broker confirm that a crash counts against the record, and delivers it. */
  startAlone(): Promise<void>
  /** Delivers it like any other record. */
  startShared(): void
  /** Resolves once the broker knows the record's outcome, or that it no longer runs alone. */
  endAlone(): Promise<void>
}

/** By clock, which all clients of a process share unless a test simulates several processes. */
const instances = new WeakMap<ClientClock, Isolation>()

export class Isolation {
  /** True while only a suspect may start. */
  isBlocked = false
  readonly #clock: ClientClock
  readonly #listeners = new Set<() => void>()
  #active = 0
  #idle: AbortController | undefined
  /** The number of suspects that are running or waiting. */
  #suspects = 0
  #lastRun: Promise<void> = Promise.resolve()
  #series = { startMs: 0, lastMs: Number.NEGATIVE_INFINITY, timedOutLocks: 0 }
  /** The last exclusive run, and whether another record has started lately. */
  #block = { endMs: Number.NEGATIVE_INFINITY, durationMs: 0, hasOthers: false }

  private constructor(clock: ClientClock) {
    this.#clock = clock
  }

  static shared(clock: ClientClock): Isolation {
    const isolation = instances.get(clock) ?? new Isolation(clock)
    instances.set(clock, isolation)
    return isolation
  }

  get hasSuspect(): boolean {
    return this.#suspects > 0
  }

  get isBusy(): boolean {
    return this.#active > 0
  }

  /** Counts a running handler, or a delivered record that is not settled, until {@link leave}. */
  enter(): void {
    this.#active++
    this.#block.hasOthers = true
  }

  leave(): void {
    if (--this.#active === 0) this.#idle?.abort()
  }

  /** Calls `listener` when other records may be fetched and started again. @returns a function that unsubscribes */
  onUnblocked(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Runs the suspect after the earlier ones. */
  add(suspect: SuspectRun): void {
    const nowMs = this.#clock.nowMs()
    if (!this.hasSuspect && nowMs - this.#series.lastMs > isolationTimeoutMs) {
      this.#series = { startMs: nowMs, lastMs: nowMs, timedOutLocks: 0 }
    }
    this.#suspects++
    this.#lastRun = this.#lastRun.then(async () => {
      if (!suspect.removed.aborted) await this.#run(suspect)
      this.#series.lastMs = this.#clock.nowMs()
      this.#suspects--
      if (!this.isBlocked) return
      this.isBlocked = false
      for (const listener of this.#listeners) listener()
    })
  }

  async #run(suspect: SuspectRun): Promise<void> {
    const { expiredLocks, isLastAttempt } = suspect
    const series = this.#series
    const factor = 2 ** Math.max(0, expiredLocks - exclusiveLocksMin)
    const hasTimedOut =
      expiredLocks <= series.timedOutLocks ||
      this.#clock.nowMs() - series.startMs > seriesTimeoutMs * factor
    if (hasTimedOut) return suspect.startShared()
    const timeoutMs = isolationTimeoutMs * factor
    const isInTime = await (isLastAttempt || expiredLocks >= exclusiveLocksMin
      ? this.#runExclusive(suspect, timeoutMs)
      : this.#runAlone(suspect, timeoutMs))
    if (!isInTime) series.timedOutLocks = expiredLocks
  }

  /** @returns false after a timeout */
  async #runAlone(suspect: SuspectRun, timeoutMs: number): Promise<boolean> {
    await suspect.startAlone()
    await sleep(this.#clock, timeoutMs, suspect.removed)
    const isInTime = suspect.removed.aborted
    await suspect.endAlone()
    return isInTime
  }

  /** @returns false after a timeout */
  async #runExclusive(suspect: SuspectRun, timeoutMs: number): Promise<boolean> {
    const { removed } = suspect
    await this.#yieldToOthers(removed)
    const startMs = this.#clock.nowMs()
    this.isBlocked = true
    this.#idle = new AbortController()
    if (this.isBusy) await sleep(this.#clock, timeoutMs, this.#idle.signal, removed)
    this.#idle = undefined
    if (removed.aborted) return true
    const canRunAlone = !this.isBusy
    if (!canRunAlone) suspect.startShared()
    const isInTime = canRunAlone && (await this.#runAlone(suspect, timeoutMs))
    const endMs = this.#clock.nowMs()
    this.#block = { endMs, durationMs: endMs - startMs, hasOthers: false }
    return isInTime
  }

  /** While other records keep running, they get up to as much time as the last exclusive run took. */
  async #yieldToOthers(signal: AbortSignal): Promise<void> {
    const block = this.#block
    do {
      const leftMs = block.endMs + block.durationMs - this.#clock.nowMs()
      if (leftMs <= 0 || signal.aborted) return
      block.hasOthers = false
      await sleep(this.#clock, Math.min(resumeMs, leftMs), signal)
    } while (block.hasOthers || this.isBusy)
  }
}
