// The operator's commands on the history window, and the one past state that this broker can hold, for a snapshot or
// for a restore (docs/internals/design/history.md).

import { withTimeout } from '../../wire/async/abortable.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { HistoryDescription } from '../../wire/responses/history.ts'
import type { AsOf } from '../../wire/text/as-of.ts'
import { formatDuration } from '../../wire/text/units.ts'
import { asUnavailable } from './engine/unavailable.ts'
import { positionAtTime } from './engine/undo/position-at-time.ts'
import type { PastTarget } from './engine/undo/rebuild-past.ts'
import { windowMsMax } from './engine/undo/window-length.ts'
import type { Engine } from './engine.ts'
import { PastBuilder, type ReplayProgress } from './past-builder.ts'
import { RestoreChecks } from './restore-checks.ts'
import type { SnapshotImage } from './snapshot/image.ts'
import { PastSnapshot } from './snapshot/past-snapshot.ts'
import { copySecurity } from './snapshot/state-copy.ts'
import { MemoryStore } from './state/store/memory-store.ts'
import type { EventNote } from './state/undo/commands.ts'
import type { StoredEvent } from './state/undo/event-list.ts'
import type { RestoreOperations } from './state/undo/operations.ts'
import type { Moment } from './state/undo/undo-machine.ts'

export type { AsOf }

export interface PastRequest {
  readonly asOf: AsOf
  /** Adds today's API keys, ACLs and quotas to the image. */
  readonly security: boolean
  readonly force: boolean
}

export interface OpenPast {
  readonly past: PastSnapshot
  readonly image: SnapshotImage
}

/** A snapshot of the past. */
interface Session {
  readonly id: string
  readonly stopping: AbortController
  readonly builder: Promise<PastBuilder>
  readonly opening: Promise<OpenPast>
  started?: PastBuilder
  opened?: OpenPast
  /** On the monotonic clock. */
  usedAt: number
}

/** Each needs a second copy of the state. */
const pastSnapshotsMax = 1
/** A client that has sent no request for this long loses its turn to the next one. It has probably been killed. */
const replaceAfterMs = 5000
const closeAfterMs = 60_000
const noProgress: ReplayProgress = { done: 0, total: 0 }

export class UndoAdmin {
  readonly checks: RestoreChecks
  private readonly engine: Engine
  private isRestoring = false
  private session: Session | undefined
  private closing: Promise<void> = Promise.resolve()

  constructor(engine: Engine) {
    this.engine = engine
    this.checks = new RestoreChecks(engine)
  }

  get operations(): Pick<RestoreOperations, 'byId' | 'running' | 'fence'> {
    return this.engine.machine.undo.operations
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
    await engine.window.set(windows, event)
    await engine.window.ensurePoint()
    if (engine.window.windowMs('mirror') > 0) await engine.mirroring.catchUp()
    engine.maintenance.scheduleCheck()
  }

  /** Gives up the history that needs the log below `before`, which must have no live batches. */
  async cut(before: number): Promise<void> {
    await this.engine.window.cut(before)
    await this.engine.window.ensurePoint(before)
  }

  /** The position at which a read sees that moment, after the caller has caught up. @throws HISTORY_UNAVAILABLE, … */
  async findPosition(asOf: AsOf): Promise<number> {
    const target = this.checks.resolve(asOf)
    if ('position' in target) return target.position
    const { machine, mirroring, options } = this.engine
    const correctTime = (time: number, position: number): number =>
      machine.time.corrections.correct(time, position)
    try {
      const source = { log: options.log, tail: mirroring.snapshotPosition, correctTime }
      return await positionAtTime(source, target.time)
    } catch (error) {
      throw asUnavailable(error) ?? error
    }
  }

  /** Starts to rebuild the past, after the caller has caught up. @throws LIMIT_EXCEEDED, INVALID_REQUEST, … */
  open(id: string, request: PastRequest): void {
    const target = this.checks.resolve(request.asOf)
    this.requireIdle()
    const stopping = new AbortController()
    const builder = this.createBuilder(stopping.signal)
    const opening = builder.then(each => this.build(session, each, target, request))
    // Its next request gets the error.
    opening.catch(() => {})
    const usedAt = this.engine.options.clock.now()
    const session: Session = { id, stopping, opening, builder, usedAt }
    this.session = session
  }

  /** For a restore. @throws LIMIT_EXCEEDED, which is retriable, while this broker serves a snapshot of the past */
  async withPast<T>(signal: AbortSignal, use: (builder: PastBuilder) => Promise<T>): Promise<T> {
    this.requireIdle()
    this.isRestoring = true
    try {
      const builder = await this.createBuilder(signal)
      return await use(builder).finally(() => builder.close())
    } finally {
      this.isRestoring = false
    }
  }

  /** Waits for the snapshot for up to `ms`. @returns the progress if it is not ready @throws its error */
  async poll(id: string, ms: number): Promise<OpenPast | ReplayProgress> {
    const session = this.use(id)
    const { clock } = this.engine.options
    try {
      return await withTimeout(
        clock,
        ms,
        session.opening,
        () => session.started?.progress ?? noProgress,
      )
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
      const [builder] = await Promise.allSettled([session.builder, session.opening])
      if (builder.status === 'fulfilled') await builder.value.close()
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

  private requireIdle(): void {
    const idleMs = this.engine.options.clock.now() - (this.session?.usedAt ?? -Infinity)
    if (!this.isRestoring && idleMs >= replaceAfterMs) return
    const user = this.isRestoring ? 'runs a restore' : 'serves a snapshot of the past'
    throw new LogloomError(
      'LIMIT_EXCEEDED',
      `this broker already ${user}, and the limit is ${pastSnapshotsMax} (pastSnapshotsMax)`,
      { limit: pastSnapshotsMax, actual: pastSnapshotsMax + 1 },
      { retriable: true, hint: 'try again when that has ended, or on another broker' },
    )
  }

  /** Closes an abandoned snapshot first. */
  private async createBuilder(signal: AbortSignal): Promise<PastBuilder> {
    const { openScratchStore = async () => new MemoryStore() } = this.engine.options
    await this.close()
    return new PastBuilder(this.engine, await openScratchStore(), signal)
  }

  private async build(
    session: Session,
    builder: PastBuilder,
    target: PastTarget,
    { security, force }: PastRequest,
  ): Promise<OpenPast> {
    session.started = builder
    session.opened = await builder.build(async source => {
      const past = new PastSnapshot(source.log, await builder.replay(source, target), force)
      await past.checkBatches()
      const rights = security ? copySecurity(this.engine.machine) : undefined
      return { past, image: await past.capture(rights) }
    })
    return session.opened
  }
}

function expired(id: string): LogloomError {
  return new LogloomError(
    'SNAPSHOT_EXPIRED',
    `this broker does not have snapshot ${id.slice(0, 40)}: it was idle for too long, or started on another broker`,
    { reason: 'image' },
  )
}
