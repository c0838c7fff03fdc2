// Implements `lingerMs` with one timer for all of a producer's partitions.
//
// A batch opened at time t is released by the first timer at or after t + lingerMs. With lingerMs = 0, or while
// lingering is suspended, it is released in a microtask, so records added together are still batched together. All
// batches linger equally long, so they become due in FIFO order. Those opened in one synchronous run count from the
// first, so that a slow call is not split into two requests.
//
// Unless the application sets `lingerMs`, that time is only an upper bound: as in Nagle's algorithm, batches are also
// released at the end of the event loop iteration in which no request is in flight. This stops while acks are slow, as
// on a distant link or S3. There it would save little time, but a record that left early would cost one more request,
// and could make the next records wait for a second write.
//
// Where small batches are costly, with compression or under a quota, a steady stream lingers too. A batch then leaves
// early only if none is likely to follow: its caller has just got an ack, or the producer has been quiet.

import { nextLoopIteration } from '#platform'
import type { ClientClock } from '../base/clock.ts'
import type { OutgoingBatch } from './outgoing-batch.ts'
import type { PartitionLane } from './partition-lane.ts'

interface Lingering {
  readonly lane: PartitionLane
  readonly batch: OutgoingBatch
  readonly dueMs: number
}

/** What an adaptive linger needs to know about its producer. */
export interface LingerLoad {
  /** The number of requests that await a response. */
  inFlight(): number
  prefersLargeBatches(): boolean
}

/** Acks are slow if their smoothed latency is above this, which is twice the default `lingerMs`. */
const slowMs = 10
/** With this bound and weight, one outlier cannot make fast acks count as slow. */
const sampleMsMax = 30
const sampleWeight = 0.25

export class Linger {
  readonly #lingerMs: number
  readonly #clock: ClientClock
  #waiting: Lingering[] = []
  #armed = false
  #cancel: (() => void) | undefined
  #suspensions = 0
  #releasing = false
  readonly #load: LingerLoad | undefined
  /** The time of the last response, recorded only while large batches are preferred. */
  #completedMs = Number.NEGATIVE_INFINITY
  /** True for the rest of the event loop iteration of a response. */
  #isAcking = false
  #latencyMs: number | undefined
  #isCheckScheduled = false
  /** When the batches of the current synchronous run are due. */
  #runDueMs: number | undefined

  /** Without `load`, every batch lingers for the full time. */
  constructor(lingerMs: number, clock: ClientClock, load?: LingerLoad) {
    this.#load = load
    this.#lingerMs = lingerMs
    this.#clock = clock
  }

  add(lane: PartitionLane, batch: OutgoingBatch): void {
    const nowMs = this.#clock.nowMs()
    if (this.#runDueMs === undefined) {
      this.#runDueMs = nowMs + this.#lingerMs
      void Promise.resolve().then(this.#endRun)
    }
    this.#waiting.push({ lane, batch, dueMs: this.#runDueMs })
    const isStream = !this.#isAcking && nowMs - this.#completedMs < this.#lingerMs
    if (this.#isIdle && !isStream) this.#checkSoon()
    else if (!this.#armed) this.#arm(this.#lingerMs)
    if (this.#suspensions > 0) this.#releaseSoon()
  }

  readonly #endRun = (): void => {
    this.#runDueMs = undefined
  }

  /** Call this when a request has completed, with its latency if it got a response. */
  onCompleted(latencyMs: number | undefined): void {
    if (latencyMs !== undefined) {
      const sampleMs = Math.min(latencyMs, sampleMsMax)
      this.#latencyMs ??= sampleMs
      this.#latencyMs += (sampleMs - this.#latencyMs) * sampleWeight
    }
    if (this.#load?.prefersLargeBatches()) {
      this.#completedMs = this.#clock.nowMs()
      this.#isAcking = true
      void nextLoopIteration().then(() => {
        this.#isAcking = false
      })
    } else if (this.#waiting.length > 0 && this.#isIdle) this.#checkSoon()
  }

  get #isIdle(): boolean {
    return this.#load?.inFlight() === 0 && (this.#latencyMs ?? 0) <= slowMs
  }

  /** Waits for the end of the iteration, so that callers who were woken by the same ack share a request. */
  #checkSoon(): void {
    if (this.#isCheckScheduled) return
    this.#isCheckScheduled = true
    void nextLoopIteration().then(() => {
      this.#isCheckScheduled = false
      if (this.#isIdle) this.releaseAll()
      else if (!this.#armed) this.#releaseDue()
    })
  }

  /** Releases all open batches now, and new ones in a microtask. @returns a function that resumes lingering */
  suspend(): () => void {
    this.#suspensions++
    this.releaseAll()
    return () => {
      this.#suspensions--
    }
  }

  /** Releases every open batch now. */
  releaseAll(): void {
    for (const { lane, batch } of this.#waiting.splice(0)) {
      if (lane.open === batch) lane.sendSoon()
    }
  }

  stop(): void {
    this.#cancel?.()
    this.#waiting = []
  }

  #releaseSoon(): void {
    if (this.#releasing) return
    this.#releasing = true
    queueMicrotask(() => {
      this.#releasing = false
      this.releaseAll()
    })
  }

  #arm(delayMs: number): void {
    this.#armed = true
    const run = (): void => this.#releaseDue()
    if (this.#lingerMs === 0) queueMicrotask(run)
    else this.#cancel = this.#clock.schedule(delayMs, run)
  }

  #releaseDue(): void {
    this.#armed = false
    // Timers may fire slightly early, so include what is due within this millisecond.
    const nowMs = this.#clock.nowMs() + 1
    let due = 0
    for (const { lane, batch, dueMs } of this.#waiting) {
      if (dueMs > nowMs && lane.open === batch) break
      due++
      if (lane.open === batch) lane.sendSoon()
    }
    this.#waiting.splice(0, due)
    const next = this.#waiting[0]
    if (next && !this.#armed) this.#arm(Math.max(1, next.dueMs - nowMs))
  }
}
