// Keeps the log restorable for a window of time (docs/design/history.md). The maintenance leader writes restore
// points, and each trim stops at what the oldest of them needs. The window gives way to erasure and to a lack of space.

import { acceptedLossEndOf } from '../../../../loglets/chain.ts'
import { abortable } from '../../../../wire/async/abortable.ts'
import { SerialQueue } from '../../../../wire/async/serial-queue.ts'
import { hasCode, LogloomError } from '../../../../wire/errors.ts'
import type { HistoryWindow as WindowStatus } from '../../../../wire/responses/history.ts'
import { formatIsoSeconds } from '../../../../wire/text/iso-time.ts'
import { formatDuration } from '../../../../wire/text/units.ts'
import { type Finding, finding } from '../../host/health.ts'
import type { Command, Decision } from '../../state/commands.ts'
import { historyLevel } from '../../state/feature-level.ts'
import { pastHoldPrefix } from '../../state/restore/holds.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import { unverifiedMs } from '../../state/time/clock-wait.ts'
import type { PositionRange } from '../../state/undo/commands.ts'
import type { DatedPoint } from '../../state/undo/restore-points.ts'
import type { BrokerSettings, EngineOptions } from '../broker-options.ts'
import type { Checkpointer } from '../checkpoints/checkpointer.ts'
import { operatorError } from '../log-operations.ts'
import type { LiveBatches } from '../read/live-batches.ts'
import type { SpaceGate } from '../space/space-gate.ts'
import type { ClockGuard } from '../time/clock-guard.ts'
import { isExpiryPaused } from '../time/paused-expiry.ts'
import { writeParts } from './point-parts.ts'
import { isIntact, isPointDue, type LogExtent, neededPoints, usesRange } from './window-plan.ts'

export interface HistoryWindowOptions extends Pick<EngineOptions, 'log' | 'random' | 'store'> {
  readonly settings: Pick<
    BrokerSettings,
    'entryBytesMax' | 'historyMs' | 'logEraseIntervalMs' | 'tierTo'
  >
  readonly machine: StateMachine
  readonly checkpointer: Checkpointer
  readonly liveBatches: LiveBatches
  readonly clockGuard: ClockGuard
  readonly gate: SpaceGate
  readonly propose: (command: Command) => Promise<Decision>
  readonly isLeader: () => boolean
  readonly signal: AbortSignal
}

/** The log's own history, or its mirror's. */
export type Place = 'log' | 'mirror'

export const windowCheckMs = 1000
const partBytesMax = 256 << 10
/** An idle log needs no new point to free this little. */
const idleBytesMax = 16 << 10

/** The longest window that leaves a rewrite for erasure its time. */
export function windowMsMax(logEraseIntervalMs: number): number {
  return logEraseIntervalMs < 0 ? Infinity : Math.floor(logEraseIntervalMs / 2)
}

export class HistoryWindow {
  private readonly options: HistoryWindowOptions
  private readonly writes = new SerialQueue()

  constructor(options: HistoryWindowOptions) {
    this.options = options
  }

  /** The restore points, oldest first, with their corrected times. */
  get points(): readonly DatedPoint[] {
    const { machine } = this.options
    return machine.undo.points.all.map(point => ({
      ...point,
      time: machine.time.corrections.correct(point.time, point.addedAt),
    }))
  }

  /** The window that is in effect; 0 if it is off. */
  windowMs(place: Place): number {
    const { log, machine, settings } = this.options
    const { windowMs, mirrorWindowMs } = machine.undo.points.settings
    if (place === 'mirror' && log.chain.mirror === undefined) return 0
    const wanted = place === 'log' ? windowMs : mirrorWindowMs
    return Math.min(wanted, windowMsMax(settings.logEraseIntervalMs))
  }

  /** Whether the log may be longer than the cleaner would leave it. */
  get holdsLog(): boolean {
    return this.windowMs('log') > 0 || this.isBeingRead
  }

  /** How far the log may be trimmed if it is dead below `before`. */
  limit(before: number): number {
    if (!this.holdsLog) return before
    const { log, machine } = this.options
    const { meter, undo } = machine
    const lacking = this.lackingBytes(0)
    const points = this.needed('log', log)
    if (lacking > 0) {
      const enough = meter.estimateBelow(log.trimPoint) + lacking
      const kept = points.find(({ floor }) => meter.estimateBelow(floor) >= enough)
      return Math.min(before, kept?.floor ?? before)
    }
    // Until there is a point, what the last checkpoints need is kept.
    const floor = this.isBeingRead ? 0 : (points[0]?.floor ?? 0)
    return Math.min(before, Math.max(floor, undo.points.settings.cutAt, log.trimPoint))
  }

  /** How far the mirror may follow a trim of the log at `before`. */
  limitMirror(before: number, mirror: LogExtent): number {
    if (this.windowMs('mirror') === 0) return before
    const floor = this.isBeingRead ? 0 : (this.needed('mirror', mirror)[0]?.floor ?? 0)
    return Math.min(before, Math.max(floor, this.options.machine.undo.points.settings.cutAt))
  }

  /** Whether a segment without live batches must stay. */
  holdsRange(place: Place, extent: LogExtent, from: number, to: number): boolean {
    if (this.isBeingRead) return true
    if (this.windowMs(place) === 0) return false
    const [oldest] = this.needed(place, extent)
    return oldest === undefined || usesRange(oldest, from, to)
  }

  /** The periodic task. */
  async check(): Promise<void> {
    const { machine, settings, isLeader, propose } = this.options
    if (!isLeader() || machine.level < historyLevel) return
    const { isSet, windowMs } = machine.undo.points.settings
    if (!isSet && windowMs !== settings.historyMs)
      await propose({ type: 'setWindow', windowMs: settings.historyMs, isDefault: true })
    await this.writeIf(() => this.isDue()).catch((error: unknown) => {
      // The window gives way to a log that has filled up meanwhile, and `findings` reports that.
      if (!hasCode(error, ['STORAGE_FULL']) || this.lackingBytes(this.pointBytes) <= 0) throw error
    })
  }

  /** Resolves once a restore point needs no log below `before`, unless the window is off or space is short. */
  ensurePoint(before = 0): Promise<void> {
    const { log } = this.options
    return this.writeIf(
      () => !this.points.some(each => each.floor >= before && isIntact(each, log)),
    )
  }

  /** Gives up the history that needs the log below `before`, which must have no live batches. */
  async cut(before: number): Promise<void> {
    const { machine, propose } = this.options
    if (this.shortestMs === 0 && !this.isBeingRead) return
    if (before > machine.undo.points.settings.cutAt) await propose({ type: 'cutHistory', before })
  }

  /** `extent` is what the place still has, and `dead` where it would begin without the window. */
  describe(place: Place, extent: LogExtent, dead: number): WindowStatus {
    const { log, machine } = this.options
    const { meter } = machine
    const windowMs = this.windowMs(place)
    const point = this.points.find(each => isIntact(each, extent))
    const isWhole = extent.trimPoint === 0 && !extent.chain.segments.some(each => each.isTrimmed)
    const start = { position: 0, time: extent.chain.segments[0]?.createdAt ?? point?.time ?? 0 }
    const oldest = isWhole && log.lastLostSegment() === undefined ? start : point
    const keptBytes = meter.estimateBelow(dead) - meter.estimateBelow(extent.trimPoint)
    return {
      windowMs,
      ...(oldest && { oldest: { position: oldest.position, time: oldest.time } }),
      bytes: windowMs === 0 ? 0 : Math.max(0, keptBytes),
    }
  }

  findings(): readonly Finding[] {
    const { log, machine } = this.options
    const [windowMs, wanted] = [this.windowMs('log'), machine.undo.points.settings.windowMs]
    if (windowMs === 0) return []
    const shortened = (text: string): readonly Finding[] => [finding('HISTORY_SHORTENED', text)]
    const points = neededPoints(this.points, this.start('log'))
    const oldest = points.find(point => isIntact(point, log))
    const remedy = 'add space, or shorten the history window'
    if (oldest === undefined && this.lackingBytes(this.pointBytes) > 0)
      return shortened(`${remedy}: the log has no space for its ${formatDuration(windowMs)}`)
    if (oldest !== points[0]) {
      const since = oldest === undefined ? 'now' : formatIsoSeconds(oldest.time)
      return shortened(`${remedy}: the history before ${since} was given up for lack of space`)
    }
    if (windowMs === wanted) return []
    return shortened(
      `raise logEraseIntervalMs, or shorten the history window: erasure limits it to ${formatDuration(windowMs)}`,
    )
  }

  /** Whether a snapshot of the past is running on any broker. */
  private get isBeingRead(): boolean {
    const { machine, clockGuard } = this.options
    return machine.restores.holds.isActive(clockGuard.expiryTime, pastHoldPrefix)
  }

  /** The shorter of the windows that are on; 0 if both are off. */
  private get shortestMs(): number {
    const [own, mirror] = [this.windowMs('log'), this.windowMs('mirror')]
    return Math.min(own || mirror, mirror || own)
  }

  /** An estimate of the next point's size. The state may have grown much since the last one. */
  private get pointBytes(): number {
    const { machine, store } = this.options
    const lastBytes = machine.undo.points.all.at(-1)?.bytes ?? 0
    return Math.max(lastBytes, store.file?.size().usedBytes ?? 0)
  }

  /** The time at which the window starts. A clock that has jumped or is ahead must not shorten it. */
  private start(place: Place): number {
    const { clockGuard } = this.options
    if (isExpiryPaused({ clockGuard, doubtMs: clockGuard.doubtMs })) return -Infinity
    return clockGuard.expiryTime - unverifiedMs(clockGuard.wait) - this.windowMs(place)
  }

  private needed(place: Place, extent: LogExtent): readonly DatedPoint[] {
    return neededPoints(this.points, this.start(place)).filter(point => isIntact(point, extent))
  }

  /** What must be freed to keep this many more bytes. The window gives way before the cleaner runs short of space. */
  private lackingBytes(bytes: number): number {
    const { isFull, space } = this.options.gate
    if (isFull) return Infinity
    if (space === undefined) return 0
    const lacking = 2 * space.watermark + bytes - space.available
    return space.hasLowReplica === true ? Math.max(lacking, space.watermark) : lacking
  }

  private isDue(): boolean {
    const { log, machine, clockGuard, liveBatches } = this.options
    const last = this.points.at(-1)
    if (last === undefined) return true
    // No replay can cross a loss.
    const lossEnd = Math.max(log.lastLostSegment()?.end ?? 0, acceptedLossEndOf(log.chain))
    if (last.position < lossEnd || (this.windowMs('log') > 0 && !isIntact(last, log))) return true
    const bytes = machine.meter.total - machine.meter.estimateBelow(last.addedAt + 1)
    const ms = Math.abs(clockGuard.expiryTime - last.time)
    // Batches may have died while that point was written, and only a later one lets their space go.
    const deadBytes =
      machine.meter.estimateBelow(liveBatches.lowestSeen) - machine.meter.estimateBelow(last.floor)
    const isIdle =
      machine.visiblePosition <= last.addedAt + 1 && deadBytes <= 2 * last.bytes + idleBytesMax
    return !isIdle && isPointDue({ bytes, ms, pointBytes: last.bytes, windowMs: this.shortestMs })
  }

  private writeIf(isNeeded: () => boolean): Promise<void> {
    const write = async (): Promise<void> => {
      if (this.shortestMs > 0 && this.lackingBytes(this.pointBytes) <= 0 && isNeeded())
        await this.write().catch((error: unknown) => Promise.reject(operatorError(error)))
    }
    return abortable(this.writes.run(write), this.options.signal)
  }

  private async write(): Promise<void> {
    const { checkpointer, liveBatches, random, settings, propose, signal } = this.options
    // Batches only die or move to the tail, so what is unused now is unused in the later checkpoint.
    const floor = await liveBatches.lowest(signal)
    const unused = await this.findUnused(floor)
    const partBytes = Math.min(partBytesMax, settings.entryBytesMax >> 1)
    const writer = { id: random.hex(8), partBytes, propose }
    // An incremental checkpoint may have rows that were deleted long ago.
    const isFull = settings.logEraseIntervalMs >= 0
    const stored = await checkpointer.writeAndUse(each => writeParts(each, writer), isFull)
    const start = Math.min(this.start('log'), this.start('mirror'))
    const expiredBelow = neededPoints(this.points, start)[0]?.position ?? 0
    const point = { ...stored, floor, unused }
    const decision = await propose({ type: 'addRestorePoint', point, expiredBelow })
    if (!decision.ok) throw new LogloomError(decision.code, decision.message)
  }

  /** The sealed segments without live batches, which only tiering deletes out of order. */
  private async findUnused(floor: number): Promise<readonly PositionRange[]> {
    const { log, machine, liveBatches, settings, signal } = this.options
    const ranges: [from: number, to: number][] = []
    const complete = machine.locationsCompleteBelow
    for (const { start, end = Infinity, isTrimmed } of log.chain.segments) {
      if (end <= floor || end > complete || (settings.tierTo === '' && !isTrimmed)) continue
      const isUsed = !isTrimmed && (await liveBatches.first({ lsn: start, start: 0 }, end, signal))
      if (isUsed) continue
      const last = ranges.at(-1)
      if (last?.[1] === start) last[1] = end
      else ranges.push([start, end])
    }
    return ranges
  }
}
