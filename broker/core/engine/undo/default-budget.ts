// The space that the default history window may take, and how much of it is in use (docs/internals/design/history.md).
// Only the bytes count that the log would not have without the window:
//
//          floor of A   first live batch                          tail
//   |-trimmed-|############|.......#.......#####.........#.........|
//              deleted data        A       a tiered      B
//                                          segment without live batches

import { lastSegment } from '../../../../loglets/chain.ts'
import { backendOf } from '../../../../loglets/durability.ts'
import type { DiskSpace } from '../../../../loglets/ports/ports.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import type { RestorePoint } from '../../state/undo/commands.ts'
import type { EngineOptions } from '../broker-options.ts'
import type { LiveBatches } from '../read/live-batches.ts'
import type { SpaceGate } from '../space/space-gate.ts'
import { usesRange } from './window-plan.ts'

export interface DefaultBudgetOptions extends Pick<EngineOptions, 'log' | 'dataDir'> {
  readonly machine: StateMachine
  readonly liveBatches: Pick<LiveBatches, 'lowestSeen'>
  readonly gate: Pick<SpaceGate, 'space'>
  /** An estimate of the next restore point's size. */
  readonly pointBytes: () => number
}

const diskFractionMax = 0.05
const freeFractionMin = 0.2
/** For buckets, and other storage of unknown size. */
const backendBytesMax = 1 << 30
/** ZooKeeper keeps its data in memory, and etcd has a quota of 2 GiB by default. */
const lowCapacityBytesMax = 16 << 20
/** Restore points take at most this fraction of the budget. */
const pointsFractionMax = 1 / 2

export class DefaultBudget {
  private readonly options: DefaultBudgetOptions
  /** The ends of the segments that tiering has found without live batches, by their starts. */
  private readonly found = new Map<number, number>()
  private foundAtRevivals = 0

  constructor(options: DefaultBudgetOptions) {
    this.options = options
  }

  /** 0 if a restore point does not fit, because history could then not expire. */
  get bytesMax(): number {
    const bytes = Math.floor(this.storageBytesMax)
    return this.options.pointBytes() <= pointsFractionMax * bytes ? bytes : 0
  }

  /** Whether another restore point fits. */
  get admitsPoint(): boolean {
    return this.pointsBytes + this.options.pointBytes() < pointsFractionMax * this.bytesMax
  }

  /** The size of the restore points above the first live batch. Those that have expired stay until a trim too. */
  get pointsBytes(): number {
    const { machine, liveBatches } = this.options
    const last = machine.undo.points.all.at(-1)
    const { lowestSeen } = liveBatches
    if (last === undefined || last.stored[1] <= lowestSeen) return 0
    // The earlier points are taken to be evenly spread.
    const span = this.bytesIn(last.floor, last.position)
    const fraction = span === 0 ? 0 : Math.min(1, this.bytesIn(lowestSeen, last.position) / span)
    return last.bytes + Math.round(fraction * (last.measures?.earlierPointsBytes ?? 0))
  }

  /** The log that has no live batches, and that the point needs. */
  deadBytes(point: Pick<RestorePoint, 'floor' | 'unused'>): number {
    const { lowestSeen } = this.options.liveBatches
    let bytes = this.bytesIn(point.floor, lowestSeen)
    for (const [start, end] of this.emptySegments) {
      if (end <= lowestSeen) this.emptySegments.delete(start)
      else if (usesRange(point, start, end)) bytes += this.bytesIn(Math.max(start, lowestSeen), end)
    }
    return bytes
  }

  /** The points, oldest first, whose history fits. */
  affordable<Point extends RestorePoint>(points: readonly Point[]): readonly Point[] {
    const { bytesMax } = this
    const spareBytes = bytesMax - this.pointsBytes
    const first = bytesMax === 0 ? -1 : points.findIndex(each => this.deadBytes(each) <= spareBytes)
    return first < 0 ? [] : points.slice(first)
  }

  /** Counts a segment that could be deleted out of order. */
  addEmptySegment(start: number, end: number): void {
    this.emptySegments.set(start, end)
  }

  /** A restore may have made their batches live again. */
  private get emptySegments(): Map<number, number> {
    const { revivals } = this.options.machine.topics.locations
    if (revivals !== this.foundAtRevivals) this.found.clear()
    this.foundAtRevivals = revivals
    return this.found
  }

  /** The lowest limit of the storage that has a part of the log. A mirror keeps what the log keeps. */
  private get storageBytesMax(): number {
    const { dataDir, gate, log } = this.options
    const { chain, registry } = log
    const specs = new Set(chain.segments.flatMap(({ spec, isTrimmed }) => (isTrimmed ? [] : spec)))
    const isOnBackend = [...specs].map(spec => backendOf(spec) !== undefined)
    // After a switch to a backend, the gate no longer measures the disks that have the earlier segments.
    const ownDisks = isOnBackend.includes(false) && dataDir?.space ? [dataDir.space] : []
    const disks = (gate.space?.disks ?? ownDisks).filter(({ total }) => total > 0)
    const limits = this.diskLimits(disks)
    if (disks.length === 0 || isOnBackend.includes(true) || chain.mirror !== undefined)
      limits.push(backendBytesMax)
    if (registry.properties(lastSegment(chain).spec).lowCapacity) limits.push(lowCapacityBytesMax)
    return Math.max(0, Math.min(...limits))
  }

  /** Any one disk may have all of the history. */
  private diskLimits(disks: readonly DiskSpace[]): number[] {
    const { liveBatches, log } = this.options
    const usedBytes = this.bytesIn(log.trimPoint, liveBatches.lowestSeen) + this.pointsBytes
    return disks.map(({ free, total }) =>
      Math.min(diskFractionMax * total, free + usedBytes - freeFractionMin * total),
    )
  }

  /** The size of `[from, to)`, without the segments that tiering has deleted. */
  private bytesIn(from: number, to: number): number {
    const { log, machine } = this.options
    const sizeOf = (start: number, end: number): number =>
      start < end ? machine.meter.estimateBelow(end) - machine.meter.estimateBelow(start) : 0
    let bytes = sizeOf(from, to)
    for (const { start, end = start, isTrimmed } of log.chain.segments)
      if (isTrimmed) bytes -= sizeOf(Math.max(start, from), Math.min(end, to))
    return bytes
  }
}
