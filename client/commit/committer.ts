// Sends a client's commits of rows and jobs, each exactly once across retries and reconnects.
//
// Unconditional writes share one lane, so they take effect in call order, and are merged while others are in flight.
// Conditional commits cannot be merged, and a lane allows only five requests in flight, so they use a pool of lanes
// and have no order. One send window bounds the memory of both.

import { abortable } from '../../wire/async/abortable.ts'
import { type LogloomError, wireLimits } from '../../wire/index.ts'
import { closedError, notStarted } from '../base/failures.ts'
import type { MaybePromise } from '../base/maybe-promise.ts'
import { Notifier } from '../base/notifier.ts'
import { endWith } from '../base/pending-writes.ts'
import type { Connection } from '../connection/connection.ts'
import { CommandLane } from '../producer/command-lane.ts'
import type { UnitFields, UnitResult } from '../producer/merged-request.ts'
import { ProducerIdSource } from '../producer/producer-id.ts'
import { type Publisher, PublishMerger, type UnitOptions } from '../producer/publish-merger.ts'
import { SendWindow } from '../producer/send-window.ts'
import { SerializeQueue } from '../producer/serialize-queue.ts'
import {
  type CommitRequest,
  checkCommitLimits,
  explainConflict,
  isConditional,
  jobBytes,
  writtenBytes,
} from './commit-request.ts'
import { jobMergePolicy } from './job-merging.ts'

const poolLanesMax = 16
const windowBytesMax = 32 << 20
/** Memory overhead of a pending commit. */
const commitOverheadBytes = 2048

interface PooledLane {
  readonly publisher: Publisher
  load: number
}

export class Committer {
  readonly deliveryTimeoutMs: number
  /** The timeout of a request that is a step of a write, such as a transaction's read. It outlasts the same outages. */
  readonly stepTimeoutMs: number
  /** Orders the client's writes that wait for a codec, other than those of producers. */
  readonly serializing: SerializeQueue
  readonly #connection: Connection
  readonly #window: SendWindow
  readonly #ordered: PublishMerger
  readonly #lanes: CommandLane[] = []
  readonly #pool: PooledLane[] = []
  readonly #idle = new Notifier()
  readonly #stop = new AbortController()
  #pending = 0
  #isClosing = false

  constructor(connection: Connection, deliveryTimeoutMs: number) {
    this.deliveryTimeoutMs = deliveryTimeoutMs
    this.stepTimeoutMs = Math.max(deliveryTimeoutMs, connection.requestTimeoutMs)
    this.#connection = connection
    const { clock } = connection
    this.serializing = new SerializeQueue(clock, deliveryTimeoutMs)
    this.#window = new SendWindow(windowBytesMax, deliveryTimeoutMs, clock, () => {})
    this.#window.texts = { option: 'deliveryTimeoutMs', remedy: 'await earlier writes first' }
    this.#ordered = new PublishMerger(this.#newLane(), connection, jobMergePolicy)
  }

  /** Aborts once nothing more can be committed. */
  get closed(): AbortSignal {
    return this.#stop.signal
  }

  /** Call this before starting work for the application. @throws CONNECTION_CLOSED once the client is closing */
  assertOpen(): void {
    if (this.#connection.closedBy) throw notStarted(this.#connection.closedBy)
    if (this.#isClosing) throw notStarted(closedError('client'))
  }

  /**
   * Sends a commit that writes. Aborting cancels it only if it has not been sent.
   * @param via sends the request instead of this committer's own lanes
   * @throws CONFLICT, LEASE_EXPIRED, LIMIT_EXCEEDED, UNKNOWN_TOPIC, NOT_A_TABLE; otherwise like `Producer.send`
   */
  commit(
    request: CommitRequest & UnitFields,
    options: Partial<UnitOptions> = {},
    via: Publisher = isConditional(request) ? this.#pooled : this.#ordered,
  ): Promise<UnitResult> {
    const { signal, timeoutMs = this.deliveryTimeoutMs } = options
    const since = options.since ?? { divergence: this.#connection.divergence }
    // Avoids async, because a million calls can wait for the window at once.
    const committed = new Promise<UnitResult>((resolve, reject) => {
      checkCommitLimits(request)
      if (this.closed.aborted) throw notStarted(this.closed.reason as LogloomError)
      let heldBytes = commitOverheadBytes + jobBytes(request.jobs ?? [])
      for (const { writes = [] } of request.tables) heldBytes += writtenBytes(writes)
      const end = (): void => {
        // This starts waiting commits first, so `close` cannot miss them.
        this.#window.release(heldBytes)
        this.#untrack()
      }
      const run = (): void => {
        this.#pending++
        this.#window.reserve(heldBytes)
        via.run(request, { signal, timeoutMs, since }).then(
          result => (end(), resolve(result)),
          (error: unknown) => (end(), resolve(Promise.reject(explainConflict(request, error)))),
        )
      }
      if (!this.#window.isBusy) run()
      else this.#window.wait({ heldBytes, run, fail: reject })?.catch(reject)
    })
    return abortable(committed, signal)
  }

  /** Like `serializing.run`. The ack or commit of the calling handler also waits for a write that has not started. */
  afterCodec<V, R>(
    key: unknown,
    value: MaybePromise<V>,
    write: (value: V) => Promise<R>,
    signal?: AbortSignal,
  ): Promise<R> {
    if (!this.serializing.mustWait(key, value)) return write(value as V)
    const written = this.serializing.run(key, value, take => write(take()), signal)
    return endWith(this.#connection.writes?.begin(), written)
  }

  /** A publisher that adds `request` to a `publish`, and sends the result with {@link commit}. */
  publisherOf(
    request: CommitRequest,
    via: Publisher | undefined,
    since?: UnitOptions['since'],
  ): Publisher {
    const { tables, leases, jobs } = request
    return {
      run: ({ records, expect, commit, ack }, options) =>
        this.commit(
          { tables, leases, jobs, records, expect, commit, ack },
          since === undefined ? options : { ...options, since },
          via,
        ),
    }
  }

  /** Tests the conditions of a commit that writes nothing, all at one moment. @throws like {@link commit} */
  async validate(request: CommitRequest, signal: AbortSignal | undefined): Promise<void> {
    checkCommitLimits(request)
    await this.#connection
      .call('commit', request, { signal, timeoutMs: this.stepTimeoutMs })
      .catch((error: unknown) => Promise.reject(explainConflict(request, error)))
  }

  /** Makes {@link close} wait for `work`. */
  track<R>(work: Promise<R>): Promise<R> {
    this.#pending++
    work.then(this.#untrack, this.#untrack)
    return work
  }

  /** Waits at most `timeoutMs` for pending work, then rejects the rest. A later call can shorten the timeout. */
  async close(timeoutMs: number): Promise<void> {
    this.#isClosing = true
    const cancel = this.#connection.clock.schedule(timeoutMs, () => this.#terminate())
    while (this.#pending > 0 && !this.closed.aborted) await this.#idle.wait()
    cancel()
    this.#terminate()
  }

  #terminate(): void {
    const error = closedError('client')
    this.#stop.abort(error)
    this.serializing.close(error)
    this.#window.close(notStarted(error))
    for (const lane of this.#lanes) lane.close(error)
    this.#idle.notify()
  }

  readonly #untrack = (): void => {
    if (--this.#pending === 0) this.#idle.notify()
  }

  readonly #pooled: Publisher = {
    run: async (request, options) => {
      const pooled = this.#chooseLane()
      pooled.load++
      try {
        return await pooled.publisher.run(request, options)
      } finally {
        pooled.load--
      }
    },
  }

  /** Prefers existing lanes, because each new one must first get a producer ID. */
  #chooseLane(): PooledLane {
    const free = this.#pool.find(({ load }) => load < wireLimits.producerInFlightMax)
    if (free) return free
    if (this.#pool.length === poolLanesMax)
      return this.#pool.reduce((best, each) => (each.load < best.load ? each : best))
    const added = { publisher: new PublishMerger(this.#newLane(), this.#connection), load: 0 }
    this.#pool.push(added)
    return added
  }

  #newLane(): CommandLane {
    const lane = new CommandLane(this.#connection, new ProducerIdSource(this.#connection), 'commit')
    this.#lanes.push(lane)
    return lane
  }
}
