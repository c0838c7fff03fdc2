// The rules of the history window that nobody has chosen (docs/internals/design/history.md): it keeps what fits its
// budget, and writes a restore point only when that frees deleted data or shortens a replay.

import type { HistoryWindow as WindowStatus } from '../../../../wire/responses/history.ts'
import type { DatedPoint } from '../../state/undo/restore-points.ts'
import type { BrokerSettings } from '../broker-options.ts'
import type { ClockGuard } from '../time/clock-guard.ts'
import { DefaultBudget, type DefaultBudgetOptions } from './default-budget.ts'
import { estimateHistoryBytes } from './history-bytes.ts'
import { isDefaultPointDue, isIntact, neededPoints, originOf } from './window-plan.ts'

export interface DefaultWindowOptions extends DefaultBudgetOptions {
  readonly settings: Pick<BrokerSettings, 'reclaimBytesMin'>
  readonly clockGuard: ClockGuard
  readonly points: () => readonly DatedPoint[]
  /** The length of the window, and the time at which it starts. */
  readonly windowMs: () => number
  readonly start: () => number
  /** No replay can start below this position. */
  readonly lossEnd: () => number
  /** The highest position that is known to be unreadable, or -1. */
  readonly lastCorruption: () => number
}

export class DefaultWindow {
  readonly budget: DefaultBudget
  private readonly options: DefaultWindowOptions

  constructor(options: DefaultWindowOptions) {
    this.options = options
    this.budget = new DefaultBudget(options)
  }

  /** The points, oldest first, that the window needs and can afford. */
  get kept(): readonly DatedPoint[] {
    const { log, start } = this.options
    const intact = neededPoints(this.bases, start()).filter(point => isIntact(point, log))
    return this.budget.affordable(intact)
  }

  get isPointDue(): boolean {
    const { clockGuard, log, lossEnd, machine, pointBytes, settings, windowMs } = this.options
    const { meter, undo } = machine
    // A running restore lowers the floor of each new point, which would then free nothing.
    if (undo.operations.running.length > 0 || !this.budget.admitsPoint) return false
    const last = this.bases.at(-1)
    if (last === undefined) return true
    const readableFrom = Math.max(lossEnd(), this.options.lastCorruption() + 1)
    return isDefaultPointDue({
      bytes: meter.total - estimateHistoryBytes(meter, undo.points.all, last.addedAt + 1),
      deadBytes: this.budget.deadBytes(last),
      hasDeletions: meter.deletedAt >= last.floor,
      ms: Math.abs(clockGuard.expiryTime - last.time),
      isUsable: last.position >= readableFrom && isIntact(last, log),
      pointBytes: pointBytes(),
      windowMs: windowMs(),
      bytesMax: this.budget.bytesMax,
      reclaimBytesMin: settings.reclaimBytesMin,
    })
  }

  describe(): Pick<WindowStatus, 'bytes' | 'bytesMax' | 'isDefault'> {
    const { budget } = this
    const [oldest] = this.kept
    const bytes = budget.pointsBytes + (oldest === undefined ? 0 : budget.deadBytes(oldest))
    return { bytes, bytesMax: budget.bytesMax, isDefault: true }
  }

  /**
   * Whether the originals of relocated batches would push the latest event out of the budget, while the dead bytes that
   * relocation frees fit. Both sizes are those of the log from its first live batch on.
   */
  defersRelocation(logBytes: number, deadBytes: number): boolean {
    const { machine, start } = this.options
    const { budget } = this
    const event = machine.undo.events.all.at(-1)
    if (event === undefined) return false
    const base = this.kept.findLast(({ position }) => position <= event.position)
    const time = machine.time.corrections.correct(event.time, event.position)
    if (base === undefined || time < start()) return false
    const spareBytes = budget.bytesMax - budget.pointsBytes - budget.deadBytes(base)
    return deadBytes <= spareBytes && spareBytes < logBytes
  }

  /** Until there is a restore point, the start of the log stands in for one. */
  private get bases(): readonly DatedPoint[] {
    const { log, lossEnd, machine, points } = this.options
    const { all, settings } = machine.undo.points
    return all.length === 0 && settings.cutAt === 0 && lossEnd() === 0 ? [originOf(log)] : points()
  }
}
