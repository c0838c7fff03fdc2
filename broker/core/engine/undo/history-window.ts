// Keeps the log restorable for a window of time (docs/internals/design/history.md). The maintenance leader writes
// restore points, and each trim stops at what the oldest of them needs. Erasure and a lack of space shorten the window.
// The default window also stays within a budget, and raises no finding.

import { acceptedLossEndOf, segmentAt } from '../../../../loglets/chain.ts'
import { lsn } from '../../../../loglets/contract.ts'
import { abortable } from '../../../../wire/async/abortable.ts'
import { SerialQueue } from '../../../../wire/async/serial-queue.ts'
import { hasCode, LogloomError } from '../../../../wire/errors.ts'
import type { HistoryWindow as WindowStatus } from '../../../../wire/responses/history.ts'
import { type Finding, finding } from '../../host/health.ts'
import type { Command, Decision } from '../../state/commands.ts'
import { undoInPlaceLevel } from '../../state/feature-level.ts'
import { pastHoldPrefix } from '../../state/restore/holds.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import { unverifiedMs } from '../../state/time/clock-wait.ts'
import type { EventNote, Place, WindowChange } from '../../state/undo/commands.ts'
import type { DatedPoint } from '../../state/undo/restore-points.ts'
import type { BrokerSettings, EngineOptions } from '../broker-options.ts'
import type { Checkpointer } from '../checkpoints/checkpointer.ts'
import { operatorError } from '../log-operations.ts'
import type { ShipperReport } from '../mirror/mirror-progress.ts'
import type { LiveBatches } from '../read/live-batches.ts'
import type { SpaceGate } from '../space/space-gate.ts'
import type { ClockGuard } from '../time/clock-guard.ts'
import { isExpiryPaused } from '../time/paused-expiry.ts'
import { DefaultWindow } from './default-window.ts'
import { estimateHistoryBytes } from './history-bytes.ts'
import { mirrorExtentOf } from './mirror-extent.ts'
import { writeParts } from './point-parts.ts'
import { proposeWhenAdmitted } from './propose-when-admitted.ts'
import { findUnused } from './unused-segments.ts'
import { findCoverage, findShortening, type WindowCoverage } from './window-findings.ts'
import {
  chosenMs,
  defaultWindowMs,
  findWindowChange,
  hasDefaultWindow,
  storeDefault,
  windowMsMax,
} from './window-length.ts'
import {
  findOldest,
  idleBytesMax,
  isIntact,
  isPointDue,
  type LogExtent,
  neededPoints,
  usesRange,
} from './window-plan.ts'

export interface HistoryWindowOptions
  extends Pick<EngineOptions, 'clock' | 'dataDir' | 'log' | 'random' | 'store'> {
  readonly settings: Pick<
    BrokerSettings,
    'entryBytesMax' | 'historyMs' | 'logEraseIntervalMs' | 'reclaimBytesMin' | 'tierTo'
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

export const windowCheckMs = 1000
const partBytesMax = 256 << 10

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
  private readonly byDefault: DefaultWindow
  /** The floor of the restore point that is being written. */
  private nextFloor = Infinity

  constructor(options: HistoryWindowOptions) {
    this.options = options
    this.byDefault = new DefaultWindow({
      ...options,
      points: () => this.points,
      pointBytes: () => this.pointBytes,
      windowMs: () => this.windowMs('log'),
      start: () => this.start('log'),
      lossEnd: () => this.lossEnd,
    })
  }

  /** See {@link datePoints}. */
  get points(): readonly DatedPoint[] {
    return datePoints(this.options.machine)
  }

  /** The window that is in effect; 0 if it is off. */
  windowMs(place: Place): number {
    const wantedMs = this.isDefault(place) ? defaultWindowMs : chosenMs(this.options, place)
    return Math.min(wantedMs, windowMsMax(this.options.settings.logEraseIntervalMs))
  }

  /** Whether nobody has chosen the window. A mirror has no default. */
  isDefault(place: Place): boolean {
    return place === 'log' && hasDefaultWindow(this.options)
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

  /** How far the log may be trimmed if it has no live batches below `dead`. A required trim overrides the default. */
  limit(dead: number, isRequired = false): number {
    const before = Math.min(dead, this.pinnedFrom)
    const isOff = this.windowMs('log') === 0 || (isRequired && this.isDefault('log'))
    if (isOff && !this.isBeingRead) return before
    const { log, machine } = this.options
    const { meter, undo } = machine
    const lacking = this.lackingBytes(0)
    const points = this.needed('log', log)
    if (lacking > 0) {
      const enough = meter.estimateBelow(log.trimPoint) + lacking
      const kept = points.find(({ floor }) => meter.estimateBelow(floor) >= enough)
      return Math.min(before, kept?.floor ?? before)
    }
    // Until a chosen window has a point, what the last checkpoints need is kept.
    const withoutPoint = this.isDefault('log') ? this.nextFloor : 0
    const floor = this.isBeingRead ? 0 : (points[0]?.floor ?? withoutPoint)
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
    if (this.isDefault(place)) this.byDefault.budget.addEmptySegment(from, to)
    const [oldest] = this.needed(place, extent)
    if (this.isDefault(place) && oldest === undefined) return this.nextFloor < to
    return oldest === undefined || usesRange(oldest, from, to)
  }

  /** See {@link DefaultWindow.defersRelocation}. */
  defersRelocation(logBytes: number, deadBytes: number): boolean {
    return this.isDefault('log') && this.byDefault.defersRelocation(logBytes, deadBytes)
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
    const { isLeader, liveBatches, signal } = this.options
    if (!isLeader()) return
    const change = findWindowChange(this.options)
    if (change?.isDefault) await this.store(change)
    else if (change) await this.set(change, { kind: 'setWindow' })
    // The cleaner searches for the first live batch too, but may be busy for long.
    if (this.isDefault('log')) await liveBatches.lowest(signal)
    await this.writeIf(() => this.isDue()).catch((error: unknown) => {
      // If the log has filled up meanwhile, the window is shortened, and `findings` reports that.
      if (!hasCode(error, ['STORAGE_FULL']) || this.lackingBytes(this.pointBytes) <= 0) throw error
    })
  }

  /** Changes the windows for an operator. The new ones take over the history of the default. */
  async set(change: WindowChange, event: EventNote): Promise<void> {
    await this.startDefault()
    await this.store(change, event)
  }

  /** Resolves once a restore point needs no log below `before`, unless the window is off or space is short. */
  ensurePoint(before = 0): Promise<void> {
    const lacksPoint = (extent: LogExtent): boolean =>
      !this.points.some(each => each.parts > 0 && each.floor >= before && isIntact(each, extent))
    return this.writeIf(() => this.extentsWithWindow.some(lacksPoint))
  }

  /** Gives up the history that needs the log below `before`, which must have no live batches. */
  async cut(before: number): Promise<void> {
    const { machine, propose } = this.options
    if (!this.holdsLog && this.windowMs('mirror') === 0) return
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
      ...(this.isDefault(place) && this.byDefault.describe()),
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
    return (['log', 'mirror'] as const).flatMap(place => {
      const coverage = this.coverage(place)
      const text = coverage && findShortening(coverage)
      return text === undefined ? [] : finding('HISTORY_SHORTENED', text)
    })
  }

  /** Undefined unless an operator has chosen the window, and the extent of the place is known. */
  private coverage(place: Place): WindowCoverage | undefined {
    const windowMs = this.windowMs(place)
    const extent = place === 'log' ? this.options.log : this.mirrorExtent
    if (windowMs === 0 || this.isDefault(place) || extent === undefined) return undefined
    return {
      ...findCoverage(this.options, place, neededPoints(this.points, this.start(place)), extent),
      windowMs,
      lacksSpace: this.lackingBytes(this.pointBytes) > 0,
    }
  }

  /** Records which points the present windows should have, because the next ones should have them too. */
  private async store(change: WindowChange, event?: EventNote): Promise<void> {
    const { log, machine, propose } = this.options
    const expectedOf = (place: Place): number => {
      // The default may drop any point but the last.
      const point = this.isDefault(place)
        ? this.needed(place, log).at(-1)
        : this.coverage(place)?.expected
      return point?.addedAt ?? machine.applied
    }
    const expectedFrom = { log: expectedOf('log'), mirror: expectedOf('mirror') }
    const extension = machine.level >= undoInPlaceLevel && { expectedFrom }
    await propose({ type: 'setWindow', ...change, ...extension, ...(event && { event }) })
  }

  /** Stores the default window, and the start of an untrimmed log as its first point. */
  private async startDefault(): Promise<void> {
    const { log, machine, propose } = this.options
    if (!this.isDefault('log')) return
    if (!machine.undo.points.settings.isCapped) await this.store(storeDefault)
    const [base] = this.needed('log', log)
    if (base === undefined || machine.undo.points.all.length > 0) return
    const { time: _, addedAt: __, ...point } = base
    if (this.lackingBytes(0) <= 0)
      await propose({ type: 'addRestorePoint', point, expiredBelow: 0 })
  }

  private get mirrorExtent(): LogExtent | undefined {
    return mirrorExtentOf(this.options.log.chain, this.options.mirrorReport())
  }

  /** A new mirror begins where the log does, so the log stands in for one whose extent is unknown. */
  private get extentsWithWindow(): readonly LogExtent[] {
    const { log } = this.options
    const isAffordable = !this.isDefault('log') || this.byDefault.budget.admitsPoint
    return [
      ...(this.windowMs('log') > 0 && isAffordable ? [log] : []),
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

  /** The shorter of the chosen windows that are on; 0 if there is none. */
  private get shortestMs(): number {
    const own = this.isDefault('log') ? 0 : this.windowMs('log')
    const mirror = this.windowMs('mirror')
    return Math.min(own || mirror, mirror || own)
  }

  /** No replay can start below this position, because it would cross a loss. */
  private get lossEnd(): number {
    const { log } = this.options
    return Math.max(log.lastLostSegment()?.end ?? 0, acceptedLossEndOf(log.chain))
  }

  /** An estimate of the next point's size. The state may have grown much since the last one. */
  private get pointBytes(): number {
    const { clockGuard, machine, store } = this.options
    const { bytes = 0, time = 0 } = machine.undo.points.all.at(-1) ?? {}
    // It may also have shrunk, and one large point must not end the default window forever.
    const isStale = this.shortestMs === 0 && clockGuard.expiryTime - time > defaultWindowMs
    return Math.max(isStale ? 0 : bytes, store.file?.size().usedBytes ?? 0)
  }

  /** The time at which the window starts. A clock that has jumped or is ahead must not shorten it. */
  private start(place: Place): number {
    const { clockGuard } = this.options
    if (isExpiryPaused({ clockGuard, doubtMs: clockGuard.doubtMs })) return -Infinity
    return clockGuard.expiryTime - unverifiedMs(clockGuard.wait) - this.windowMs(place)
  }

  private needed(place: Place, extent: LogExtent): readonly DatedPoint[] {
    if (this.isDefault(place)) return this.byDefault.kept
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
    if (this.isDefault('log') && this.byDefault.isPointDue) return true
    if (this.shortestMs === 0) return false
    const last = this.points.at(-1)
    if (last === undefined || last.position < this.lossEnd) return true
    if (chosenMs(this.options, 'log') > 0 && !isIntact(last, log)) return true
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
      const isOn = this.windowMs('log') + this.windowMs('mirror') > 0
      if (!isOn || this.lackingBytes(this.pointBytes) > 0 || !isNeeded()) return
      try {
        await this.startDefault()
        await this.write()
      } catch (error) {
        throw operatorError(error)
      } finally {
        this.nextFloor = Infinity
      }
    }
    return abortable(this.writes.run(write), this.options.signal)
  }

  private async write(): Promise<void> {
    const { checkpointer, liveBatches, log, machine, random, settings, signal } = this.options
    // Within one epoch, what is unused now is unused in the later checkpoint, or a running restore has declared it.
    const epoch = machine.level >= undoInPlaceLevel && { epoch: machine.undo.operations.epoch }
    const floor = await liveBatches.lowest(signal)
    this.nextFloor = floor
    const floorBytes = this.bytesBelow(floor)
    const earlier = this.isDefault('log') && {
      earlierPointsBytes: this.byDefault.budget.pointsBytes,
    }
    const floorCreatedAt = segmentAt(log.chain, lsn(floor))?.createdAt ?? 0
    const unused = await findUnused(this.options, floor)
    const partBytes = Math.min(partBytesMax, settings.entryBytesMax >> 1)
    const propose = (command: Command): Promise<Decision> =>
      proposeWhenAdmitted(this.options, command)
    const writer = { id: random.hex(8), partBytes, propose }
    // An incremental checkpoint may have rows that were deleted long ago.
    const isFull = settings.logEraseIntervalMs >= 0
    const stored = await checkpointer.writeAndUse(each => writeParts(each, writer), isFull)
    const start = Math.min(this.start('log'), this.start('mirror'))
    // A chosen window keeps the points that it has lost, for its finding.
    const kept = this.points.filter(each => this.shortestMs > 0 || isIntact(each, log))
    const expiredBelow = neededPoints(kept, start)[0]?.position ?? stored.position
    const endBytes = this.bytesBelow(stored.stored[1])
    const measures = { floorBytes, endBytes, floorCreatedAt, ...earlier }
    const point = { ...stored, floor, unused, measures }
    const decision = await propose({ type: 'addRestorePoint', point, expiredBelow, ...epoch })
    if (!decision.ok) throw new LogloomError(decision.code, decision.message)
  }
}
