// Relocates the live batches in the oldest part of the log to the tail, so that the old part can be trimmed. It works
// like the cleaner of a log-structured file system, but always oldest first, because only a prefix of the log can be
// trimmed. This prevents one topic with long retention from pinning the dead bytes of other topics.
//
//   before    |..A....B..A........|B.B.A.BB.A...        total > target
//   after                         |B.B.A.BB.A...AAB     same offsets, bytes and timestamps; new locations
//
// Batches move a few megabytes at a time, sorted by partition, so that old data of one partition is read sequentially.
// Live batches are never trimmed, and records are not decoded.

import { LogloomError } from '../../../../wire/errors.ts'
import { readStoredHeader } from '../../batches/stored-batch.ts'
import { isMissing, readBatches } from '../../engine/read/batch-reads.ts'
import type { LiveBatch, LiveBatches } from '../../engine/read/live-batches.ts'
import type { HistoryWindow } from '../../engine/undo/history-window.ts'
import type { Move } from '../../state/commands.ts'
import { summaryBytes } from '../../state/entry/batch-summary.ts'
import { moveHeaderBytes } from '../../state/entry/command-format.ts'
import { commandLimits, inCommands, MoveGroup, type MoverOptions, proposeMoves } from './mover.ts'

export interface RelocationOptions extends MoverOptions {
  readonly liveBatches: LiveBatches
  /** Resolves once this broker has applied the log up to its tail. */
  readonly sync: () => Promise<void>
  readonly window: Pick<HistoryWindow, 'defersRelocation' | 'holdsLog' | 'isDefault'>
  /** Target log size, as a percentage of live bytes. */
  readonly targetPercent: number
  /** Whether the position is in tiered storage, where {@link SparseSegments} cleans individual segments instead. */
  readonly isTiered: (lsn: number) => boolean
  /** Bytes by which the log may exceed the target. */
  readonly slackBytes: number
  /** Trims the log up to the first live batch. */
  readonly trimDeadPrefix: () => Promise<void>
  readonly onRelocated: (batches: number, bytes: number) => void
}

/** Relocation starts at this fraction of the allowed excess, because the copies need space until the trim. */
const startFraction = 7 / 8
const stopFraction = 3 / 4
/** During a run, the log is trimmed whenever this fraction of it can be freed. */
const trimFraction = 1 / 16
/** The batches that are sorted together, and held in memory meanwhile. */
const chunkLimits = { bytes: 8 << 20, moves: 32_768 }
/** An upper bound on the log bytes that a move takes in addition to its batch. */
const moveOverheadBytesMax = 2 * moveHeaderBytes + summaryBytes

export class Relocation {
  private readonly options: RelocationOptions
  /**
   * Set when all batches were relocated and the log still exceeds its target, because the excess is not batch data. The
   * next run waits until the log's total bytes reach this value.
   */
  private resumeAtBytes = 0
  /** The log bytes per live byte that relocation does not free, such as headers, as of the last complete run. */
  private overheadRatio: number | undefined
  /** Bytes copied since the last trim. */
  private untrimmedBytes = 0

  constructor(options: RelocationOptions) {
    this.options = options
  }

  get isDue(): boolean {
    const { isTiered, machine, window } = this.options
    const { logBytes } = this
    const isOverTarget =
      machine.meter.total >= this.resumeAtBytes &&
      logBytes > this.sizeLimit(startFraction) &&
      !window.defersRelocation(logBytes, logBytes - machine.topics.bytes)
    return (isOverTarget || this.needsSpace(0)) && !isTiered(this.start)
  }

  /** Total size of the log's untrimmed entries from a position on. */
  bytesFrom(position: number): number {
    const { machine, log } = this.options
    const { meter } = machine
    let bytes = meter.total - meter.below(position)
    for (const { start, end, isTrimmed } of log.chain.segments)
      if (isTrimmed === true && end !== undefined && start >= position)
        bytes -= meter.below(end) - meter.below(start)
    return bytes
  }

  /** Where the log would start without the history window. Relocation cannot free what only the window keeps. */
  private get start(): number {
    const { headroom, liveBatches, log, window } = this.options
    const isHeld = window.holdsLog && headroom?.isLow !== true
    return Math.max(log.trimPoint, isHeld ? liveBatches.lowestSeen : 0)
  }

  /** The size of the log from {@link start} on. */
  get logBytes(): number {
    return this.bytesFrom(this.start)
  }

  /** Relocates and trims until the log is well below its target size. */
  async run(signal: AbortSignal): Promise<void> {
    const { isLeader, machine, liveBatches, slackBytes } = this.options
    const { meter } = machine
    const chunk = new MoveGroup<LiveBatch>(chunkLimits)
    const moved = { batches: 0, bytes: 0 }
    const totalBefore = meter.total
    let reachedTarget = false
    // The last run may have ended for lack of space, before its trim.
    if (this.untrimmedBytes > 0 && this.options.headroom?.isLow === true) await this.trim(signal)
    const lowest = await liveBatches.lowest(signal)
    // The new copies will be above this position, and are not relocated again.
    const before = machine.locationsCompleteBelow
    // The location index may be incomplete. The cleaner handles trims that need no relocation.
    if (lowest >= before && before < machine.applied) return
    for await (const location of liveBatches.below(before, signal)) {
      if (!isLeader()) break
      const free = meter.below(location.lsn) - meter.below(this.start)
      const logBytes = this.logBytes + chunk.bytes
      reachedTarget =
        logBytes - free <= this.sizeLimit(stopFraction) &&
        !this.needsSpace(free - chunk.bytes, 1 / 2)
      // A trim frees only whole files, so a full log is cleaned until it really has space.
      reachedTarget &&= this.options.headroom?.isFull !== true
      if (reachedTarget) break
      moved.batches++
      moved.bytes += location.entry.length
      const isFull = chunk.add(location, location.entry.length)
      const isTrimDue = free >= Math.max(slackBytes / 2, logBytes * trimFraction)
      const isStep = this.isStepComplete(chunk)
      if (isFull || isStep || (isTrimDue && chunk.reaches(commandLimits))) {
        await this.move(chunk.take(), signal)
        if (isTrimDue || isStep) await this.trim(signal)
      }
    }
    await this.move(chunk.take(), signal)
    await this.trim(signal)
    if (reachedTarget || !isLeader()) return
    // Another run can free what was written or deleted during this one.
    const copiedBytes = moved.bytes + moved.batches * moveOverheadBytesMax
    const writtenBytes = Math.max(0, meter.total - totalBefore - copiedBytes)
    const live = Math.max(moved.bytes, machine.topics.bytes)
    const overhead = Math.min(copiedBytes, this.logBytes) - moved.bytes
    this.overheadRatio = Math.max(0, overhead) / Math.max(1, moved.bytes)
    if (this.logBytes - writtenBytes > this.sizeLimit(stopFraction, live))
      this.resumeAtBytes = meter.total + Math.max(slackBytes, this.logBytes / 2)
  }

  /** Relocates all live batches below `before`, and trims on the way. @returns whether none is left */
  async evacuate(before: number, signal: AbortSignal): Promise<boolean> {
    const { isLeader, liveBatches, machine, slackBytes } = this.options
    if (before > machine.locationsCompleteBelow) return false
    const chunk = new MoveGroup<LiveBatch>(chunkLimits)
    for await (const location of liveBatches.below(before, signal)) {
      if (!isLeader()) return false
      const isFull = chunk.add(location, location.entry.length)
      const isStep = this.isStepComplete(chunk)
      if (!isFull && !isStep) continue
      await this.move(chunk.take(), signal)
      const free = machine.meter.below(location.lsn) - machine.meter.below(this.start)
      if (isStep || free >= Math.max(slackBytes / 2, this.logBytes * trimFraction)) {
        await this.trim(signal)
      }
    }
    await this.move(chunk.take(), signal)
    return (await liveBatches.lowest(signal)) >= before
  }

  /** Relocates the live batches in `[from, to)`. */
  async relocateRange(from: number, to: number, signal: AbortSignal): Promise<void> {
    const { isLeader, liveBatches } = this.options
    const chunk = new MoveGroup<LiveBatch>(chunkLimits)
    for await (const location of liveBatches.from({ lsn: from, start: 0 }, to, signal)) {
      if (!isLeader()) return
      this.options.headroom?.requireSpare(chunk.bytes + location.entry.length)
      if (chunk.add(location, location.entry.length)) await this.move(chunk.take(), signal)
    }
    await this.move(chunk.take(), signal)
  }

  /** Whether the storage is nearly full, and this fraction of a worthwhile amount is dead besides `freedBytes`. */
  private needsSpace(freedBytes: number, fraction = 1): boolean {
    const { headroom, log, machine } = this.options
    if (headroom?.isLow !== true) return false
    const { meter, topics } = machine
    // Earlier releases wrote files larger than a small disk, which a few live batches can keep from being deleted.
    const mayPinFile = this.overheadRatio === undefined && log.trimPoint > 0
    if (mayPinFile && headroom.isFull && topics.bytes < headroom.stepBytes) return true
    const rounding = meter.estimateBelow(log.trimPoint) - meter.below(log.trimPoint)
    const dead =
      this.logBytes - rounding - topics.bytes * (1 + (this.overheadRatio ?? 0)) - freedBytes
    return dead >= fraction * headroom.relocationBytes(this.logBytes)
  }

  /** Whether a trim must follow this chunk, because more copies might not fit. */
  private isStepComplete(chunk: MoveGroup<LiveBatch>): boolean {
    const bytes = this.untrimmedBytes + chunk.bytes + chunk.length * moveOverheadBytesMax
    return bytes >= (this.options.headroom?.stepBytes ?? Infinity)
  }

  private async trim(signal: AbortSignal): Promise<void> {
    await this.options.trimDeadPrefix()
    if (this.options.window.holdsLog) await this.options.liveBatches.lowest(signal)
    this.untrimmedBytes = 0
    await this.options.headroom?.awaitDeletion(signal)
  }

  /** The live bytes plus this fraction of the allowed excess. */
  private sizeLimit(fraction: number, live = this.options.machine.topics.bytes): number {
    const { log, machine, slackBytes, targetPercent, window } = this.options
    const excess = (live * (targetPercent - 100)) / 100 + slackBytes
    // The default window must not take space that its budget does not count.
    if (window.isDefault('log')) return live + fraction * excess
    // The window keeps each copy's original, so a long one takes less space with fewer copies.
    const heldBytes = machine.meter.below(this.start) - machine.meter.below(log.trimPoint)
    return live + fraction * Math.max(excess, Math.sqrt(live * heldBytes))
  }

  /** Reads the batches in log order, and appends them by partition. */
  private async move(locations: readonly LiveBatch[], signal: AbortSignal): Promise<void> {
    const { isLeader, onRelocated, throttle } = this.options
    const byPartition = new Map<string, Move[]>()
    for (const group of inCommands(locations, ({ entry }) => entry.length)) {
      signal.throwIfAborted()
      for (const move of await this.read(group)) {
        const key = `${move.topicId}/${move.partition}`
        if (byPartition.get(key)?.push(move) === undefined) byPartition.set(key, [move])
      }
    }
    const sorted = [...byPartition.values()].flatMap(moves => moves.sort((a, b) => a.base - b.base))
    // An entry is trimmed as a whole, so the next run needs the space to copy all of it.
    const bytesMax = (this.options.headroom?.stepBytes ?? Infinity) / 4
    for (const moves of inCommands(sorted, ({ batch }) => batch.length, bytesMax)) {
      if (!isLeader()) return
      const bytes = moves.reduce((sum, { batch }) => sum + batch.length, 0)
      await throttle.acquire(bytes, signal)
      await this.options.headroom?.awaitSpace(bytes, signal)
      this.untrimmedBytes += bytes + moves.length * moveOverheadBytesMax
      onRelocated(await proposeMoves(this.options, moves), bytes)
    }
  }

  /** Omits the batches that have died meanwhile. */
  private async read(locations: readonly LiveBatch[]): Promise<readonly Move[]> {
    const { log, machine } = this.options
    const batches = await readBatches(
      log,
      locations.map(({ entry }) => entry),
      { willBeStored: true },
    )
    // Another maintenance leader may have relocated and trimmed them, while this broker lags.
    if (batches.some(isMissing)) await this.options.sync()
    return locations.flatMap((location, i) => {
      const batch = batches[i] as (typeof batches)[number]
      if (!isMissing(batch)) {
        const { topicId, partition, base, lsn, start } = location
        return [{ topicId, partition, base, lsn, start, batch, header: readStoredHeader(batch) }]
      }
      if (this.options.liveBatches.confirm(location) === undefined) return []
      throw new LogloomError(
        'LOG_LOST',
        `cannot relocate the batch of topic ${location.topicId}[${location.partition}] at offset ${location.base} ` +
          `(${batch.detail}): the log cannot be trimmed past position ${location.lsn} ` +
          'until `topic trim` deletes the batch',
        { lsn: location.lsn, applied: machine.applied },
      )
    })
  }
}
