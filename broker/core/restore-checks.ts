// What a restore needs to know about the log and the broker's resources. The list of events, a dry run and the restore
// itself all ask here (docs/internals/design/restore.md).

import { LogloomError } from '../../wire/errors.ts'
import type { AsOf } from '../../wire/text/as-of.ts'
import { formatBytes } from '../../wire/text/units.ts'
import { findBases } from './engine/undo/past-bases.ts'
import { hasPosition, unavailable } from './engine/undo/past-log.ts'
import { checkWithinFork, describeOldest, resolveTarget } from './engine/undo/past-target.ts'
import { describeTarget } from './engine/undo/rebuild-past.ts'
import type { Engine } from './engine.ts'
import { checkHeap } from './past-builder.ts'
import { heapWeights } from './state/heap-size.ts'
import { checkPartitionCount } from './state/restore/hidden-topics.ts'
import type { PastTarget, RevivedRange } from './state/undo/commands.ts'
import { digestTopics } from './state/undo/subject-digest.ts'

/** What a restore adds. */
export interface RestoreNeeds {
  /** The batches that are indexed again, and those that are written again. */
  readonly indexedBytes: number
  readonly copiedBytes: number
  readonly batches: number
  readonly partitions: number
}

/** An upper bound for a batch's entry in the log, in the state store and in a checkpoint. */
const indexBytesPerBatch = 64

export class RestoreChecks {
  private readonly engine: Engine

  constructor(engine: Engine) {
    this.engine = engine
  }

  /** @throws INVALID_REQUEST, HISTORY_UNAVAILABLE */
  resolve(asOf: AsOf): PastTarget {
    const { clockGuard, machine, options } = this.engine
    const target = resolveTarget(asOf, machine, Math.max(clockGuard.now, clockGuard.time))
    if (options.readOnly !== undefined) checkWithinFork(target, options.readOnly)
    return target
  }

  /** No replay to the target, and no batch of then or later, is below this position. */
  floorOf(target: PastTarget): number {
    const point = this.engine.window.points.findLast(({ position, time }) =>
      'time' in target ? time <= target.time : position <= target.position,
    )
    return point?.floor ?? 0
  }

  /** @returns the checks that need no replay, as of now. They throw HISTORY_UNAVAILABLE or LIMIT_EXCEEDED. */
  async prepareReachCheck(): Promise<(target: PastTarget) => void> {
    const { engine } = this
    const { checkpointer, options, window } = engine
    const { log } = options
    const bases = await findBases(log, window.points, checkpointer)
    const { oldest } = window.describe('log', log, 0)
    const lowest = bases.at(-1)?.position ?? Infinity
    return target => {
      // Only a replay can tell the time of a checkpoint, or what a mirror has.
      if ('position' in target && target.position < lowest && log.chain.mirror === undefined)
        throw unavailable(
          `the log no longer has the state of ${describeTarget(target)}: ${describeOldest(oldest)}`,
        )
      checkHeap(engine, engine.heapGate.usage)
    }
  }

  /** The lowest position of the log that is known to be unreadable. */
  get firstCorruption(): number | undefined {
    const { corruptRanges, options } = this.engine
    const positions = [...corruptRanges.keys()].filter(each => each >= options.log.trimPoint)
    return positions.length === 0 ? undefined : Math.min(...positions)
  }

  /** @returns whether the broker's own log is known to have lost something at a position, as of now */
  findSuspects(): (position: number) => boolean {
    const { corruptRanges, options } = this.engine
    const lost = options.log.lostSegments()
    return position =>
      corruptRanges.has(position) ||
      lost.some(({ start, end = Infinity }) => start <= position && position < end)
  }

  /** Whether the log has the position, and keeps it while a restore with this floor is running. */
  isPinned(position: number, floor: number): boolean {
    const { options, trimGuard } = this.engine
    return (
      position >= floor && hasPosition(options.log, position) && !trimGuard.isReserved(position)
    )
  }

  /** Another broker may have deleted a part of the log. */
  async refresh(): Promise<void> {
    const { log } = this.engine.options
    await log.refresh()
    await log.refreshTrimPoint()
  }

  revivedRange(floor: number): RevivedRange {
    const unused: [from: number, to: number][] = []
    for (const { start, end = 0, isTrimmed } of this.engine.options.log.chain.segments) {
      if (isTrimmed !== true || end <= floor) continue
      const last = unused.at(-1)
      if (last?.[1] === start) last[1] = end
      else unused.push([start, end])
    }
    return { floor, unused }
  }

  /** @throws STORAGE_FULL, LIMIT_EXCEEDED */
  checkResources({ indexedBytes, copiedBytes, batches, partitions }: RestoreNeeds): void {
    const { heapGate, logBytes, machine, space } = this.engine
    const tooMany = checkPartitionCount(machine.topics, partitions)
    if (tooMany !== undefined)
      throw new LogloomError(tooMany.code, tooMany.message, tooMany.details)
    if (partitions > 0)
      heapGate.check({ part: 'topics', bytes: partitions * heapWeights.partition, isNew: true })
    // A copy shares its batches with its original, until the cleaner relocates them.
    const sharedBytes = Math.min(indexedBytes, logBytes.live + indexedBytes - logBytes.total)
    const needed = copiedBytes + Math.max(0, sharedBytes) + batches * indexBytesPerBatch
    const { available = Infinity, name = '' } = space.gate.space ?? {}
    if (needed === 0 || needed <= available) return
    const limit = Math.max(0, available)
    throw new LogloomError(
      'STORAGE_FULL',
      `the restore needs ${formatBytes(needed)}, but ${name} has only ${formatBytes(limit)} for records`,
      { limit, actual: needed },
      { retriable: false, hint: 'add space, or restore fewer topics at a time' },
    )
  }

  /** See {@link digestTopics}. */
  digestTopics(ids: readonly number[]): string {
    return digestTopics(this.engine.machine, ids)
  }

  hasOpenTransaction(topicId: number): boolean {
    return this.engine.machine.transactions.isOpenIn(topicId)
  }
}
