// This process's view of one loglet in ZooKeeper, with linearizable queries for its tail and trim point.
//
// Each query goes through the leader as a write that checks or returns state, so its result is current however far the
// connected server lags.

import { setMaxListeners } from 'node:events'
import { LogletClosedError, LogletLostError, position, type TailState } from '../contract.ts'
import type { Clock, Random } from '../ports/ports.ts'
import { TailWatch } from '../tail-watch.ts'
import { type ErrorContext, isRejection, toLogletError } from './errors.ts'
import { decodeRoot, encodeRoot, type Layout } from './layout.ts'
import { readLinearizable } from './linearizable-read.ts'
import { withRetry } from './retry.ts'
import { noData, type Stat, type ZooKeeper } from './zookeeper.ts'

export interface LogletStoreOptions extends ErrorContext {
  readonly zookeeper: ZooKeeper
  readonly clock: Clock
  readonly random: Random
  readonly layout: Layout
}

export class LogletStore {
  readonly options: LogletStoreOptions
  readonly layout: Layout
  readonly watch = new TailWatch()
  readonly closer = new AbortController()
  /** The highest trim point that this process has seen. */
  trimmed = 0
  private sealedAt: TailState | undefined

  constructor(options: LogletStoreOptions) {
    this.options = options
    this.layout = options.layout
    // One listener per request.
    setMaxListeners(0, this.closer.signal)
  }

  get closed(): boolean {
    return this.closer.signal.aborted
  }

  /** Runs an idempotent request with retries. @throws {LogletError}, or the signal's reason once it is aborted */
  async request<T>(work: (zookeeper: ZooKeeper) => Promise<T>, signal?: AbortSignal): Promise<T> {
    const { zookeeper, clock } = this.options
    try {
      return await withRetry(clock, () => work(zookeeper), signal, this.closer.signal)
    } catch (error) {
      throw this.errorOf(error)
    }
  }

  errorOf(error: unknown): unknown {
    return toLogletError(this.options, error)
  }

  closedError(outcome: 'refused' | 'unknown'): LogletClosedError {
    return new LogletClosedError(`${this.options.name} is closed`, outcome)
  }

  /** The tail as of some moment during the call. A sealed tail is final and is cached. */
  async findTail(signal?: AbortSignal): Promise<TailState> {
    if (this.sealedAt !== undefined) return this.sealedAt
    const { open, entries, root } = this.layout
    const touch = { type: 'set', path: entries, data: noData } as const
    const state = await this.request(async zookeeper => {
      try {
        const [, result] = await zookeeper.multi([{ type: 'check', path: open }, touch])
        return { tail: tailOf(result?.stat), sealed: false }
      } catch (error) {
        if (!isRejection(error, 'NO_NODE', 0)) throw error
      }
      try {
        const [result] = await zookeeper.multi([touch])
        return { tail: tailOf(result?.stat), sealed: true }
      } catch (error) {
        if (!isRejection(error, 'NO_NODE')) throw error
        throw new LogletLostError(`${this.options.name}: node ${root} does not exist`, 'unknown')
      }
    }, signal)
    if (state.sealed) this.sealedAt = state
    return state
  }

  /** Reads the trim point. @throws {LogletLostError} when the loglet does not exist */
  async findTrimPoint(signal?: AbortSignal): Promise<{ trim: number; version: number }> {
    const { name } = this.options
    const { root } = this.layout
    const found = await this.request(zookeeper => readLinearizable(zookeeper, root), signal)
    if (found === undefined)
      throw new LogletLostError(`${name}: node ${root} does not exist`, 'unknown')
    const trim = decodeRoot(found.data)
    if (trim === undefined)
      throw new LogletLostError(
        `${name}: ${root} is being removed, or was created by a newer version of Logloom`,
        'unknown',
      )
    this.trimmed = Math.max(this.trimmed, trim)
    return { trim: this.trimmed, version: found.stat.version }
  }

  /** Raises the trim point to at least `before`. The sweeper deletes the entries afterwards. @throws {LogletError} */
  async moveTrimPoint(before: number): Promise<void> {
    const { root } = this.layout
    for (;;) {
      const { trim, version } = await this.findTrimPoint()
      if (trim >= before) return
      await this.request(async zookeeper => {
        try {
          await zookeeper.multi([{ type: 'set', path: root, data: encodeRoot(before), version }])
        } catch (error) {
          // Another process or an earlier attempt has moved it.
          if (!isRejection(error, 'BAD_VERSION')) throw error
        }
      })
    }
  }

  /**
   * Determines why a read did not find `path`, a node of the entry at `at`. Returns undefined if the node exists and
   * the server was merely lagging, in which case the caller should read again.
   */
  async classifyMissing(
    at: number,
    path: string,
    signal?: AbortSignal,
  ): Promise<'trimmed' | 'lost' | undefined> {
    if (at >= this.watch.tail) {
      const { tail } = await this.findTail(signal)
      if (at >= tail) throw new RangeError(`position ${at} is not below the tail ${tail}`)
    }
    const { root } = this.layout
    for (;;) {
      const { trim, version } = await this.findTrimPoint(signal)
      if (at < trim) return 'trimmed'
      const exists = await this.request(async zookeeper => {
        try {
          // Check both atomically, so that an entry deleted by a concurrent trim is not reported as lost.
          await zookeeper.multi([
            { type: 'check', path: root, version },
            { type: 'check', path },
          ])
          return true
        } catch (error) {
          if (isRejection(error, 'NO_NODE', 1)) return false
          if (isRejection(error, 'BAD_VERSION', 0) || isRejection(error, 'NO_NODE', 0))
            return undefined
          throw error
        }
      }, signal)
      if (exists !== undefined) return exists ? undefined : 'lost'
    }
  }
}

/** `cversion` counts child creations plus deletions, so the number of creations is (cversion + numChildren) / 2. */
export function tailOf(stat: Stat | undefined): ReturnType<typeof position> {
  if (stat === undefined) throw new Error('ZooKeeper returned no stat for the updated node')
  return position((stat.cversion + stat.numChildren) / 2)
}
