// The operator's commands on the history window, and the snapshot of the past that this broker is serving
// (docs/internals/design/history.md). There is one at a time, because it holds a second state.

import { LogletLostError } from '../../loglets/contract.ts'
import { withTimeout } from '../../wire/async/abortable.ts'
import { hasCode, LogloomError } from '../../wire/errors.ts'
import type { HistoryDescription } from '../../wire/responses/history.ts'
import { formatDuration } from '../../wire/text/units.ts'
import type { AsOf } from './config/as-of.ts'
import { type MirrorReader, openMirrorReader } from './engine/mirror/mirror-reader.ts'
import { proposeOne } from './engine/proposal.ts'
import { heapUsageOf } from './engine/space/heap-usage.ts'
import { asUnavailable } from './engine/unavailable.ts'
import { windowMsMax } from './engine/undo/history-window.ts'
import { findBases } from './engine/undo/past-bases.ts'
import { unavailable } from './engine/undo/past-log.ts'
import { checkWithinFork, describeOldest, resolveTarget } from './engine/undo/past-target.ts'
import {
  describeTarget,
  type PastState,
  type PastTarget,
  type RebuildOptions,
  rebuildPast,
} from './engine/undo/rebuild-past.ts'
import type { Engine } from './engine.ts'
import type { SnapshotImage } from './snapshot/image.ts'
import { type PastSelection, PastSnapshot } from './snapshot/past-snapshot.ts'
import { copySecurity } from './snapshot/state-copy.ts'
import type { StateMachine } from './state/state-machine.ts'
import { MemoryStore } from './state/store/memory-store.ts'
import type { StateStore } from './state/store/store.ts'
import type { EventNote } from './state/undo/commands.ts'
import type { StoredEvent } from './state/undo/event-list.ts'
import type { Moment } from './state/undo/undo-machine.ts'

export type { AsOf }

export interface PastRequest extends PastSelection {
  readonly asOf: AsOf
  /** Adds today's API keys, ACLs and quotas to the image. */
  readonly security: boolean
  readonly force: boolean
}

export interface OpenPast {
  readonly past: PastSnapshot
  readonly image: SnapshotImage
}

interface PastSource extends Pick<RebuildOptions, 'log' | 'tail' | 'bases'> {
  /** Whether it lacks the latest writes. */
  readonly isBehind?: boolean
}

interface Session {
  readonly id: string
  readonly stopping: AbortController
  readonly opening: Promise<OpenPast>
  readonly store: Promise<StateStore>
  opened?: OpenPast
  /** Present if the past is read from the mirror. */
  mirror?: MirrorReader
  /** Bytes of the log. */
  progress: { readonly done: number; readonly total: number }
  /** On the monotonic clock. */
  usedAt: number
}

/** Each needs a second copy of the state. */
const pastSnapshotsMax = 1
/** A client that has sent no request for this long loses its turn to the next one. It has probably been killed. */
const replaceAfterMs = 5000
const closeAfterMs = 60_000
const heapCheckEntries = 1000

export class UndoAdmin {
  private readonly engine: Engine
  private session: Session | undefined
  private closing: Promise<void> = Promise.resolve()

  constructor(engine: Engine) {
    this.engine = engine
  }

  /** Oldest first, with their corrected times. */
  get events(): readonly StoredEvent[] {
    const { undo, time } = this.engine.machine
    return undo.events.all.map(each => ({
      ...each,
      time: time.corrections.correct(each.time, each.position),
    }))
  }

  /** The past moment that a read-only broker with `asOf` serves. */
  get servedMoment(): Readonly<Moment> | undefined {
    return this.engine.options.readOnly?.moment
  }

  describe(): Omit<HistoryDescription, 'events'> {
    const { window, options, liveBatches, machine } = this.engine
    const mirror = window.describeMirror()
    // A read-only broker runs no cleaner, so it has not searched for its lowest live batch.
    const dead = options.readOnly ? machine.meter.trimPoint : liveBatches.lowestSeen
    return { ...window.describe('log', options.log, dead), ...(mirror && { mirror }) }
  }

  /** Resolves once later mistakes can be undone. @throws INVALID_REQUEST */
  async setWindow(
    windows: { readonly windowMs?: number; readonly mirrorWindowMs?: number },
    event: EventNote,
  ): Promise<void> {
    const { engine } = this
    const { logEraseIntervalMs } = engine.settings
    const limit = windowMsMax(logEraseIntervalMs)
    const actual = Math.max(windows.windowMs ?? 0, windows.mirrorWindowMs ?? 0)
    if (actual > limit) {
      throw new LogloomError(
        'INVALID_REQUEST',
        `a window of ${formatDuration(actual)} would delay erasure: the limit is ${formatDuration(limit)}, ` +
          'half of logEraseIntervalMs',
        { limit, actual },
        { hint: 'choose a shorter window, or raise --log-erase-interval-ms' },
      )
    }
    await proposeOne(engine, { type: 'setWindow', ...windows, event })
    await engine.window.ensurePoint()
    if (engine.window.windowMs('mirror') > 0) await engine.mirroring.catchUp()
    engine.maintenance.scheduleCheck()
  }

  /** Gives up the history that needs the log below `before`, which must have no live batches. */
  async cut(before: number): Promise<void> {
    await this.engine.window.cut(before)
    await this.engine.window.ensurePoint(before)
  }

  /** Starts to rebuild the past, after the caller has caught up. @throws LIMIT_EXCEEDED, INVALID_REQUEST, … */
  open(id: string, request: PastRequest): void {
    const { clock, openScratchStore = async () => new MemoryStore() } = this.engine.options
    const { clockGuard, machine, options } = this.engine
    const target = resolveTarget(request.asOf, machine, Math.max(clockGuard.now, clockGuard.time))
    if (options.readOnly !== undefined) checkWithinFork(target, options.readOnly)
    if (this.session !== undefined && clock.now() - this.session.usedAt < replaceAfterMs) {
      throw new LogloomError(
        'LIMIT_EXCEEDED',
        `this broker already serves a snapshot of the past, and the limit is ${pastSnapshotsMax} (pastSnapshotsMax)`,
        { limit: pastSnapshotsMax, actual: pastSnapshotsMax + 1 },
        { retriable: true, hint: 'try again when that has ended, or on another broker' },
      )
    }
    const stopping = new AbortController()
    const store = this.close().then(openScratchStore)
    const opening = store.then(each => this.build(session, each, target, request))
    // Its next request gets the error.
    opening.catch(() => {})
    const progress = { done: 0, total: 0 }
    const session: Session = { id, stopping, opening, store, progress, usedAt: clock.now() }
    this.session = session
  }

  /** Waits for the snapshot for up to `ms`. @returns the progress if it is not ready @throws its error */
  async poll(id: string, ms: number): Promise<OpenPast | Session['progress']> {
    const session = this.use(id)
    const { clock } = this.engine.options
    try {
      return await withTimeout(clock, ms, session.opening, () => session.progress)
    } finally {
      session.usedAt = clock.now()
    }
  }

  /** @throws SNAPSHOT_EXPIRED */
  opened(id: string): PastSnapshot {
    const { opened } = this.use(id)
    if (opened === undefined) throw expired(id)
    return opened.past
  }

  /** Counts as a request of the snapshot's client, if it is one of the past. */
  touch(id: string): void {
    if (this.session?.id === id) this.use(id)
  }

  /** Without `id`, closes any snapshot. Resolves once its store is deleted. */
  close(id?: string): Promise<void> {
    const { session } = this
    if (session === undefined || (id ?? session.id) !== session.id) return this.closing
    this.session = undefined
    session.stopping.abort(expired(session.id))
    const release = async (): Promise<void> => {
      const [store] = await Promise.allSettled([session.store, session.opening])
      await Promise.all([
        session.mirror?.close(),
        store.status === 'fulfilled' && store.value.close(),
      ])
    }
    this.closing = release().catch(this.engine.tasks.reporterOf('history').failed)
    return this.closing
  }

  /** The periodic task. */
  async closeIfAbandoned(): Promise<void> {
    const idleMs = this.engine.options.clock.now() - (this.session?.usedAt ?? Infinity)
    if (idleMs >= closeAfterMs) await this.close()
  }

  private use(id: string): Session {
    if (this.session?.id !== id) throw expired(id)
    this.session.usedAt = this.engine.options.clock.now()
    return this.session
  }

  private async build(
    session: Session,
    store: StateStore,
    target: PastTarget,
    request: PastRequest,
  ): Promise<OpenPast> {
    const { checkpointer, machine, options, window } = this.engine
    const { log } = options
    const build = async (source: PastSource): Promise<OpenPast> => {
      const past = new PastSnapshot(
        source.log,
        await this.rebuild(session, store, source, target),
        request.force,
      )
      const rights = request.security ? copySecurity(machine) : undefined
      return { past, image: await past.capture(request, rights) }
    }
    const tail = machine.applied
    try {
      session.opened = await build({
        log,
        tail,
        bases: await findBases(log, window.points, checkpointer),
      })
    } catch (error) {
      if (!hasCode(error, ['HISTORY_UNAVAILABLE']) || log.chain.mirror === undefined) throw error
      session.opened = await this.buildFromMirror(session, build, error)
    }
    return session.opened
  }

  /** `cause` is why the broker's own log has failed. */
  private async buildFromMirror(
    session: Session,
    build: (source: PastSource) => Promise<OpenPast>,
    cause: LogloomError,
  ): Promise<OpenPast> {
    const { machine, mirrorContext, mirroring, window } = this.engine
    const needed = machine.visiblePosition
    await mirroring.catchUp()
    try {
      session.mirror = await openMirrorReader(mirrorContext)
      const { log, tail } = session.mirror
      const points = window.points.filter(({ stored: [, end] }) => end <= tail)
      return await build({
        log,
        tail,
        bases: await findBases(log, points),
        isBehind: tail < needed,
      })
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

  private async rebuild(
    session: Session,
    store: StateStore,
    { isBehind = false, ...source }: PastSource,
    target: PastTarget,
  ): Promise<PastState> {
    const { machine, options, window } = this.engine
    const { bases, tail } = source
    const next = bases.findLast(({ time = 0 }) => 'time' in target && time > target.time)
    const to = window.bytesBelow('time' in target ? (next?.position ?? tail) : target.position)
    let from: number | undefined
    const onProgress = (past: StateMachine): void => {
      const at = past.meter.total
      from ??= at
      session.progress = { done: at - from, total: Math.max(at, to) - from }
      if (past.entryCount % heapCheckEntries === 1) this.checkHeap(past)
    }
    const correctTime = (time: number, position: number): number =>
      machine.time.corrections.correct(time, position)
    const { applications } = options
    const { signal } = session.stopping
    const state = await rebuildPast(
      { ...source, store, applications, correctTime, onProgress, signal },
      target,
    )
    const isAtTail = 'position' in target && target.position === tail && target.index === 0
    if (!isBehind || state.moment.position < tail || isAtTail) return state
    throw unavailable(
      `it ends at position ${tail}, which may be before ${describeTarget(target)}`,
      'try again once the mirror has caught up',
    )
  }

  /** @throws LIMIT_EXCEEDED */
  private checkHeap(past: StateMachine): void {
    const { usage, limit } = this.engine.heapGate
    const parts = [...Object.values(usage), ...Object.values(heapUsageOf(past))]
    const actual = parts.reduce((sum, bytes) => sum + bytes, 0)
    if (actual <= limit.bytes) return
    throw new LogloomError(
      'LIMIT_EXCEEDED',
      `the present and the past state need ${actual} bytes of memory together, and the limit is ${limit.bytes}`,
      { limit: limit.bytes, actual },
      { hint: 'restart the broker with more memory' },
    )
  }
}

function expired(id: string): LogloomError {
  return new LogloomError(
    'SNAPSHOT_EXPIRED',
    `this broker does not have snapshot ${id.slice(0, 40)}: it was idle for too long, or started on another broker`,
    { reason: 'image' },
  )
}
