// Keeps the log restorable for a window of time (docs/internals/design/history.md). The maintenance leader writes
// restore points, and each trim stops at what the oldest of them needs. Erasure and a lack of space shorten the window.

import { acceptedLossEndOf, segmentAt } from '../../../../loglets/chain.ts'
import { lsn } from '../../../../loglets/contract.ts'
import { abortable } from '../../../../wire/async/abortable.ts'
import { SerialQueue } from '../../../../wire/async/serial-queue.ts'
import { hasCode, LogloomError } from '../../../../wire/errors.ts'
import type { HistoryWindow as WindowStatus } from '../../../../wire/responses/history.ts'
import { formatIsoSeconds } from '../../../../wire/text/iso-time.ts'
import { formatDuration } from '../../../../wire/text/units.ts'
import { type Finding, finding } from '../../host/health.ts'
import type { Command, Decision } from '../../state/commands.ts'
import { undoInPlaceLevel } from '../../state/feature-level.ts'
import { pastHoldPrefix } from '../../state/restore/holds.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import { unverifiedMs } from '../../state/time/clock-wait.ts'
import type { PositionRange } from '../../state/undo/commands.ts'
import type { DatedPoint } from '../../state/undo/restore-points.ts'
import type { BrokerSettings, EngineOptions } from '../broker-options.ts'
import type { Checkpointer } from '../checkpoints/checkpointer.ts'
import { operatorError } from '../log-operations.ts'
import type { ShipperReport } from '../mirror/mirror-progress.ts'
import type { LiveBatches } from '../read/live-batches.ts'
import type { SpaceGate } from '../space/space-gate.ts'
import type { ClockGuard } from '../time/clock-guard.ts'
import { isExpiryPaused } from '../time/paused-expiry.ts'
import { estimateHistoryBytes } from './history-bytes.ts'
import { writeParts } from './point-parts.ts'
import {
  findOldest,
  isIntact,
  isPointDue,
  type LogExtent,
  neededPoints,
  usesRange,
} from './window-plan.ts'

export interface HistoryWindowOptions
  extends Pick<EngineOptions, 'clock' | 'log' | 'random' | 'store'> {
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
  /** The highest position that is known to be unreadable, or -1. */
  readonly lastCorruption: () => number
  readonly mirrorReport: () => ShipperReport | undefined
  readonly signal: AbortSignal
}

/** The log's own history, or its mirror's. */
export type Place = 'log' | 'mirror'

export const windowCheckMs = 1000
const partBytesMax = 256 << 10
const throttledRetryMs = 100
const throttledMsMax = 30_000
/** An idle log needs no new point to free this little. */
const idleBytesMax = 16 << 10

/** The longest window that leaves a rewrite for erasure its time. */
export function windowMsMax(logEraseIntervalMs: number): number {
  return logEraseIntervalMs < 0 ? Infinity : Math.floor(logEraseIntervalMs / 2)
}

/** The restore points, oldest first, with their corrected times. */
export function datePoints({ undo, time }: StateMachine): readonly DatedPoint[] {
  return undo.points.all.map(point => ({
    ...point,
    time: time.corrections.correct(point.time, point.addedAt),
  }))
}

export class HistoryWindow {
  private readonly options: HistoryWindowOptions
  private readonly writes = new SerialQueue()

  constructor(options: HistoryWindowOptions) {
    this.options = options
  }

  /** See {@link datePoints}. */
  get points(): readonly DatedPoint[] {
    return datePoints(this.options.machine)
  }

  /** The window that is in effect; 0 if it is off. */
  windowMs(place: Place): number {
    return Math.min(this.wantedMs(place), windowMsMax(this.options.settings.logEraseIntervalMs))
  }

  /** Whether the trim point in the state is a primary's, and this log is or was a mirror that has not followed it. */
  get keepsPrimaryTrims(): boolean {
    const { log, machine } = this.options
    const { mirrorOf, promotion } = log.chain
    const { windowMs, mirrorWindowMs } = machine.undo.points.settings
    if (mirrorOf !== undefined) return mirrorWindowMs > 0
    return windowMs + mirrorWindowMs > 0 && machine.meter.trimPoint <= (promotion?.position ?? -1)
  }

  /** Whether the log may be longer than the cleaner would leave it. */
  get holdsLog(): boolean {
    return this.windowMs('log') > 0 || this.isBeingRead || this.pinnedFrom < Infinity
  }

  /** How far the log may be trimmed if it has no live batches below `dead`. */
  limit(dead: number): number {
    const before = Math.min(dead, this.pinnedFrom)
    if (this.windowMs('log') === 0 && !this.isBeingRead) return before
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

  /** How far the mirror may follow a trim of the log. */
  limitMirror(trimPoint: number): number {
    const before = Math.min(trimPoint, this.pinnedFrom)
    if (this.windowMs('mirror') === 0) return before
    const { mirrorExtent } = this
    if (mirrorExtent === undefined) return 0
    // The next point may be in progress, unless the log has no space for it.
    const withoutPoint = this.lackingBytes(this.pointBytes) > 0 ? before : 0
    const [oldest] = this.needed('mirror', mirrorExtent)
    const floor = this.isBeingRead ? 0 : (oldest?.floor ?? withoutPoint)
    return Math.min(before, Math.max(floor, this.options.machine.undo.points.settings.cutAt))
  }

  /** Whether a segment without live batches must stay. */
  holdsRange(place: Place, extent: LogExtent, from: number, to: number): boolean {
    if (this.isBeingRead || to > this.pinnedFrom) return true
    if (this.windowMs(place) === 0) return false
    const [oldest] = this.needed(place, extent)
    return oldest === undefined || usesRange(oldest, from, to)
  }

  /** Like {@link holdsRange}, for a segment of the mirror. */
  holdsMirrorRange(from: number, to: number): boolean {
    const { mirrorExtent } = this
    return mirrorExtent === undefined || this.holdsRange('mirror', mirrorExtent, from, to)
  }

  /** The bytes of all entries that were ever written below the position. */
  bytesBelow(position: number): number {
    const { meter, undo } = this.options.machine
    return estimateHistoryBytes(meter, undo.points.all, position)
  }

  /** The periodic task. */
  async check(): Promise<void> {
    const { machine, settings, isLeader, propose } = this.options
    if (!isLeader()) return
    const { isSet, windowMs } = machine.undo.points.settings
    if (this.wantedMs('log') > windowMs) {
      const event = { kind: 'setWindow' } as const
      await propose({ type: 'setWindow', windowMs: this.wantedMs('log'), event })
    } else if (!isSet && windowMs !== settings.historyMs)
      await propose({ type: 'setWindow', windowMs: settings.historyMs, isDefault: true })
    await this.writeIf(() => this.isDue()).catch((error: unknown) => {
      // If the log has filled up meanwhile, the window is shortened, and `findings` reports that.
      if (!hasCode(error, ['STORAGE_FULL']) || this.lackingBytes(this.pointBytes) <= 0) throw error
    })
  }

  /** Resolves once a restore point needs no log below `before`, unless the window is off or space is short. */
  ensurePoint(before = 0): Promise<void> {
    const lacksPoint = (extent: LogExtent): boolean =>
      !this.points.some(each => each.floor >= before && isIntact(each, extent))
    return this.writeIf(() => this.extentsWithWindow.some(lacksPoint))
  }

  /** Gives up the history that needs the log below `before`, which must have no live batches. */
  async cut(before: number): Promise<void> {
    const { machine, propose } = this.options
    if (this.shortestMs === 0 && !this.holdsLog) return
    if (before > machine.undo.points.settings.cutAt) await propose({ type: 'cutHistory', before })
  }

  /** `extent` is what the place still has, and `dead` where it would begin without the window. */
  describe(place: Place, extent: LogExtent, dead: number): WindowStatus {
    const windowMs = this.windowMs(place)
    const { log, lastCorruption } = this.options
    // A replay crosses a corrupt entry only if it can show that the entry did not matter.
    const corruptAt = place === 'log' && lastCorruption() >= log.trimPoint ? lastCorruption() : -1
    const points = this.points.filter(({ position }) => position > corruptAt)
    const oldest = findOldest(points, extent, corruptAt >= 0 || log.lastLostSegment() !== undefined)
    const keptBytes = this.bytesBelow(dead) - this.bytesBelow(extent.trimPoint)
    return {
      windowMs,
      ...(oldest && { oldest }),
      bytes: windowMs === 0 ? 0 : Math.max(0, keptBytes),
    }
  }

  /** Undefined without a mirror. It is based on the shipper's last report. */
  describeMirror(): WindowStatus | undefined {
    const { log, machine, mirrorReport } = this.options
    const { mirrorExtent } = this
    if (log.chain.mirror === undefined) return undefined
    if (mirrorExtent === undefined) return { windowMs: this.windowMs('mirror'), bytes: 0 }
    const { oldest, ...status } = this.describe('mirror', mirrorExtent, machine.meter.trimPoint)
    const [, end = 0] = this.points.find(each => each.position === oldest?.position)?.stored ?? []
    const isShipped = end <= (mirrorReport()?.tail ?? -1)
    return { ...status, ...(oldest && isShipped && { oldest }) }
  }

  findings(): readonly Finding[] {
    const problems = [
      this.findShortening('log', this.options.log),
      this.findShortening('mirror', this.mirrorExtent),
    ]
    return problems.flatMap(text => (text === undefined ? [] : finding('HISTORY_SHORTENED', text)))
  }

  private findShortening(place: Place, extent: LogExtent | undefined): string | undefined {
    const windowMs = this.windowMs(place)
    if (windowMs === 0 || extent === undefined) return undefined
    const name = place === 'log' ? 'the history window' : "the mirror's history window"
    const points = neededPoints(this.points, this.start(place))
    const oldest = points.find(point => isIntact(point, extent))
    if (oldest === undefined && this.lackingBytes(this.pointBytes) > 0)
      return `add space, or shorten ${name}: the log has no space for its ${formatDuration(windowMs)}`
    // Points from before this window was set may have been kept only for a shorter one, or for the other place.
    const { setAt = 0 } = this.options.machine.undo.points.settings
    const expected = points.find(point => point.addedAt >= setAt || point === oldest)
    if (oldest !== expected) {
      const since = oldest === undefined ? 'now' : formatIsoSeconds(oldest.time)
      return place === 'log'
        ? `add space, or shorten ${name}: the history before ${since} was given up for lack of space`
        : `check the mirror's bucket: the mirror lacks the history before ${since}, because it was ` +
            'seeded again, has lost objects, or has reached its quota'
    }
    if (windowMs === this.wantedMs(place)) return undefined
    return `raise logEraseIntervalMs, or shorten ${name}: erasure limits it to ${formatDuration(windowMs)}`
  }

  /** A promoted mirror keeps its window, until an operator sets another. */
  private wantedMs(place: Place): number {
    const { log, machine } = this.options
    const { mirror, mirrorOf, promotion } = log.chain
    const { windowMs, mirrorWindowMs, setAt = 0 } = machine.undo.points.settings
    if (place === 'mirror') return mirror === undefined ? 0 : mirrorWindowMs
    if (mirrorOf !== undefined) return mirrorWindowMs
    return setAt < (promotion?.position ?? 0) ? Math.max(windowMs, mirrorWindowMs) : windowMs
  }

  /** Undefined while it is unknown, and for a mirror that has another history. */
  private get mirrorExtent(): LogExtent | undefined {
    const { log, mirrorReport } = this.options
    const { mirror } = log.chain
    const { extent } = mirrorReport() ?? {}
    if (extent === undefined || mirror === undefined || mirror.failure) return undefined
    const { trimPoint, createdAt, deleted } = extent
    const trimmed = deleted.map(([start, end]) => ({ start, end, isTrimmed: true as const }))
    return { trimPoint, chain: { segments: [{ start: trimPoint, createdAt }, ...trimmed] } }
  }

  /** A new mirror begins where the log does, so the log stands in for one whose extent is unknown. */
  private get extentsWithWindow(): readonly LogExtent[] {
    const { log } = this.options
    return [
      ...(this.windowMs('log') > 0 ? [log] : []),
      ...(this.windowMs('mirror') > 0 ? [this.mirrorExtent ?? log] : []),
    ]
  }

  /** The running restores keep the log from here on, even if space is short. Only erasure overrides them. */
  private get pinnedFrom(): number {
    const { operations, points } = this.options.machine.undo
    return Math.max(operations.floor, points.settings.cutAt)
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

  /** What must be freed to keep this many more bytes. It leaves the cleaner the space that it needs. */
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
    if (last.position <= this.options.lastCorruption()) return true
    // The mirror was started or seeded again after that point.
    const { mirrorExtent } = this
    if (this.windowMs('mirror') > 0 && mirrorExtent && !isIntact(last, mirrorExtent)) return true
    const bytes = machine.meter.total - this.bytesBelow(last.addedAt + 1)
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
    const { checkpointer, liveBatches, log, machine, random, settings, signal } = this.options
    // Within one epoch, what is unused now is unused in the later checkpoint, or a running restore has declared it.
    const epoch = machine.level >= undoInPlaceLevel && { epoch: machine.undo.operations.epoch }
    const floor = await liveBatches.lowest(signal)
    const floorBytes = this.bytesBelow(floor)
    const floorCreatedAt = segmentAt(log.chain, lsn(floor))?.createdAt ?? 0
    const unused = await this.findUnused(floor)
    const partBytes = Math.min(partBytesMax, settings.entryBytesMax >> 1)
    const propose = (command: Command): Promise<Decision> => this.proposeWhenAdmitted(command)
    const writer = { id: random.hex(8), partBytes, propose }
    // An incremental checkpoint may have rows that were deleted long ago.
    const isFull = settings.logEraseIntervalMs >= 0
    const stored = await checkpointer.writeAndUse(each => writeParts(each, writer), isFull)
    const start = Math.min(this.start('log'), this.start('mirror'))
    const expiredBelow = neededPoints(this.points, start)[0]?.position ?? 0
    const measures = { floorBytes, endBytes: this.bytesBelow(stored.stored[1]), floorCreatedAt }
    const point = { ...stored, floor, unused, measures }
    const decision = await propose({ type: 'addRestorePoint', point, expiredBelow, ...epoch })
    if (!decision.ok) throw new LogloomError(decision.code, decision.message)
  }

  /** A full backlog must not make a large point start over. */
  private async proposeWhenAdmitted(command: Command): Promise<Decision> {
    const { clock, propose, signal } = this.options
    for (let waitedMs = 0; ; waitedMs += throttledRetryMs) {
      try {
        return await propose(command)
      } catch (error) {
        if (!hasCode(error, ['THROTTLED']) || waitedMs >= throttledMsMax) throw error
      }
      await clock.sleep(throttledRetryMs, signal)
    }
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
