// Rebuilds past states in one scratch store: from the broker's own log, or else from its mirror
// (docs/internals/design/history.md).

import { LogletLostError } from '../../loglets/contract.ts'
import { hasCode, LogloomError } from '../../wire/errors.ts'
import { type MirrorReader, openMirrorReader } from './engine/mirror/mirror-reader.ts'
import { type HeapUsage, heapUsageOf } from './engine/space/heap-usage.ts'
import { asUnavailable } from './engine/unavailable.ts'
import { findBases } from './engine/undo/past-bases.ts'
import { unavailable } from './engine/undo/past-log.ts'
import { describeOldest } from './engine/undo/past-target.ts'
import {
  describeTarget,
  type PastState,
  type PastTarget,
  type RebuildOptions,
  rebuildPast,
} from './engine/undo/rebuild-past.ts'
import type { Engine } from './engine.ts'
import type { StateMachine } from './state/state-machine.ts'
import type { StateStore } from './state/store/store.ts'

export interface PastSource extends Pick<RebuildOptions, 'log' | 'tail' | 'bases' | 'pace'> {
  readonly isMirror: boolean
  /** Whether it lacks the latest writes. */
  readonly isBehind: boolean
}

export interface ReplayOptions extends Pick<RebuildOptions, 'follower'> {
  /** Whether a state that was replayed without the unreadable entries is right. Without it, they are an error. */
  readonly verify?: ((machine: StateMachine) => boolean) | undefined
  /** What `verify` checks, for the error. */
  readonly subject?: string
}

/** In bytes of the log. */
export interface ReplayProgress {
  readonly done: number
  readonly total: number
}

const heapCheckEntries = 1000
/** Both states together may exceed the limit of one, by most of the heap that is left for garbage. */
const bothStatesFraction = 7 / 5

export class PastBuilder {
  progress: ReplayProgress = { done: 0, total: 0 }
  private readonly engine: Engine
  private readonly store: StateStore
  private readonly signal: AbortSignal
  private mirror: MirrorReader | undefined

  /** It owns the store. */
  constructor(engine: Engine, store: StateStore, signal: AbortSignal) {
    this.engine = engine
    this.store = store
    this.signal = signal
  }

  /** Calls `use` with the log, and again with the mirror if that fails with HISTORY_UNAVAILABLE. */
  async build<T>(use: (source: PastSource) => Promise<T>): Promise<T> {
    const { checkpointer, machine, options, window } = this.engine
    const { log } = options
    try {
      const bases = await findBases(log, window.points, checkpointer)
      return await use({ log, tail: machine.applied, bases, isMirror: false, isBehind: false })
    } catch (error) {
      if (!hasCode(error, ['HISTORY_UNAVAILABLE']) || log.chain.mirror === undefined) throw error
      return this.buildFromMirror(use, error)
    }
  }

  /** It replaces the result of the last call. @throws HISTORY_UNAVAILABLE, LIMIT_EXCEEDED */
  async replay(
    { isBehind, isMirror, ...source }: PastSource,
    target: PastTarget,
    { follower, verify, subject = 'the selection' }: ReplayOptions = {},
  ): Promise<PastState> {
    const { engine, store, signal } = this
    const { bases, tail } = source
    const next = bases.findLast(({ time = 0 }) => 'time' in target && time > target.time)
    const end = 'time' in target ? (next?.position ?? tail) : target.position
    const skipped: number[] = []
    const onUnreadable = (position: number): void => {
      skipped.push(position)
      engine.reportCorruption(position, 'a replay of the past cannot read the entry')
    }
    const options: RebuildOptions = {
      ...source,
      store,
      applications: engine.options.applications,
      correctTime: (time, position) => engine.machine.time.corrections.correct(time, position),
      onProgress: this.progressMeter(follower === undefined ? end : tail),
      follower,
      onUnreadable: verify === undefined || isMirror ? undefined : onUnreadable,
      signal,
    }
    const state = await rebuildPast(options, target)
    if (skipped.length > 0 && verify?.(state.machine) !== true)
      throw unavailable(
        `a part of ${subject} is lost: the log is corrupt at position ${skipped[0]}`,
        `to get what was written before that, restore with --as-of ${skipped[0]} and --rename`,
      )
    const isAtTail = 'position' in target && target.position === tail && target.index === 0
    const isComplete = follower?.isDone() ?? (state.moment.position < tail || isAtTail)
    if (!isBehind || isComplete) return state
    throw unavailable(
      `it ends at position ${tail}, which may be before ${describeTarget(target)}`,
      'try again once the mirror has caught up',
    )
  }

  /** Resolves once the store is deleted. */
  async close(): Promise<void> {
    await Promise.all([this.mirror?.close(), this.store.close()])
  }

  /** `cause` is why the broker's own log has failed. */
  private async buildFromMirror<T>(
    use: (source: PastSource) => Promise<T>,
    cause: LogloomError,
  ): Promise<T> {
    const { machine, mirrorContext, mirroring, window } = this.engine
    const needed = machine.visiblePosition
    await mirroring.catchUp()
    try {
      this.mirror = await openMirrorReader(mirrorContext)
      const { log, tail } = this.mirror
      const points = window.points.filter(({ stored: [, end] }) => end <= tail)
      const bases = await findBases(log, points)
      return await use({ log, tail, bases, isMirror: true, isBehind: tail < needed })
    } catch (error) {
      if (!(error instanceof LogletLostError) && !hasCode(error, ['HISTORY_UNAVAILABLE']))
        throw asUnavailable(error) ?? error
      const oldest = window.describeMirror()?.oldest
      const reach = oldest === undefined ? '' : `; ${describeOldest(oldest)}`
      throw unavailable(
        `${cause.message}, and the mirror cannot supply that either (${error.message})${reach}`,
        error instanceof LogloomError ? error.hint : undefined,
      )
    }
  }

  /** Also checks the heap. */
  private progressMeter(end: number): (past: StateMachine) => void {
    const to = this.engine.window.bytesBelow(end)
    let from: number | undefined
    return past => {
      const at = past.meter.total
      from ??= at
      this.progress = { done: at - from, total: Math.max(at, to) - from }
      if (past.entryCount % heapCheckEntries === 1) checkHeap(this.engine, heapUsageOf(past))
    }
  }
}

/** @throws LIMIT_EXCEEDED unless a past state of this size fits beside the present one */
export function checkHeap({ heapGate }: Engine, past: HeapUsage): void {
  const parts = [...Object.values(heapGate.usage), ...Object.values(past)]
  const actual = parts.reduce((sum, bytes) => sum + bytes, 0)
  const limit = Math.floor(heapGate.limit.bytes * bothStatesFraction)
  if (actual <= limit) return
  throw new LogloomError(
    'LIMIT_EXCEEDED',
    `the present and the past state need ${actual} bytes of memory together, and the limit is ${limit}`,
    { limit, actual },
    { hint: 'restart the broker with more memory, or delete unused topics and groups first' },
  )
}
