// A reverse index from log location to batches, in log order, so that the cleaner can find the oldest live batches
// without scanning all topics (architecture.md 5.2 "Cleaning").
//
// A window (location-window.ts) only says that batches were once written there. The partition's index decides whether
// they are still live, so nothing is written when a batch dies, and windows below the trim point are deleted in bulk.
// They are not part of the state hash, and apply does not depend on them.

import { Knob } from '../../../../loglets/knob.ts'
import { latin1Of } from '../../batches/latin1.ts'
import { type PendingCommit, type Steps } from '../steps.ts'
import { locationKey, locationOfKey, prefixRange } from '../store/keys.ts'
import type { StateStore, StoreOp } from '../store/store.ts'
import type { IndexEntry, PartitionState, TopicIdPartition } from '../topics/topics.ts'
import { emptyEntry, IndexEntries } from './index-entries.ts'
import { compareLocations, isWindow, LocationWindow, type LogLocation } from './location-window.ts'

/** The cleaner holds the live batches of one window in memory. */
const windowBatchesMax = new Knob('index.windowBatches', 32_768)
/** Bounds the time for encoding and decoding a window. */
const windowRangesMax = 4096
/** Rows of single batches that are read as one window. */
const singlesPerWindow = 250

const allLocations = prefixRange(10)

/** Batches of one partition that are in no window yet, because they were held back or indexed again. */
interface LateBatches extends TopicIdPartition {
  readonly entries: IndexEntries
  lowestLsn: number
  readonly last: { lsn: number; start: number }
}

export class BatchLocations {
  /** Increases whenever a restore has indexed dead batches again. Otherwise, a dead location stays dead. */
  revivals = 0
  private readonly store: StateStore
  /** Not in the store yet, in log order. */
  private windows: LocationWindow[] = []
  /** The last of `windows`, while it accepts batches. */
  private open: LocationWindow | undefined
  private openBatches = 0
  private late: LateBatches[] = []
  /** The last of `late`, while it accepts batches. */
  private openLate: LateBatches | undefined
  /** The lowest position of those that were indexed again since {@link takeRevivedFrom}. */
  private revivedFrom = Infinity
  /** The highest location so far. */
  private readonly end = { lsn: -1, start: 0 }
  /** The next commit deletes the rows below this position. */
  private prunedTo = 0

  constructor(store: StateStore) {
    this.store = store
  }

  load(): void {
    const [last] = this.store.range({ ...allLocations, reverse: true, limit: 1 })
    if (last !== undefined) Object.assign(this.end, locationOfKey(last[0]))
  }

  add({ topicId, partition }: PartitionState, entry: IndexEntry): void {
    if (compareLocations(entry, this.end) <= 0) return this.addLate(topicId, partition, entry)
    moveTo(this.end, entry)
    const window = this.open ?? this.openWindow()
    window.addBatch(topicId, partition, entry.base, entry.span)
    moveTo(window.last, entry)
    if (windowBatchesMax.isReachedBy(++this.openBatches) || window.rangeCount === windowRangesMax)
      this.open = undefined
  }

  /** Must be called if batches from this position on have been indexed again. */
  noteRevived(lsn: number): void {
    this.revivals++
    this.revivedFrom = Math.min(this.revivedFrom, lsn)
  }

  /** For the one reader that remembers the lowest live location. Infinity if none was revived since the last call. */
  takeRevivedFrom(): number {
    const { revivedFrom } = this
    this.revivedFrom = Infinity
    return revivedFrom
  }

  /** The windows have all batches below this position. */
  get completeBelow(): number {
    return this.late.reduce(
      (lowest, { lowestLsn }) => Math.min(lowest, lowestLsn),
      Number.MAX_SAFE_INTEGER,
    )
  }

  /** The window that contains the location, or else the next one. */
  windowAt(location: LogLocation): LocationWindow | undefined {
    const [first] = this.rowsFrom(location, 1)
    if (first === undefined) return this.windows.find(window => reaches(window, location))
    if (isWindow(first[1])) return LocationWindow.decode([first])
    const rows = this.rowsFrom(location, singlesPerWindow)
    const end = rows.findIndex(([, value]) => isWindow(value))
    return LocationWindow.decode(end < 0 ? rows : rows.slice(0, end))
  }

  /** Removes the windows that end below `before`. */
  prune(before: number): void {
    this.late = this.late.filter(({ last }) => last.lsn >= before)
    this.openLate = undefined
    this.windows = this.windows.filter(({ last }) => last.lsn >= before)
    if (this.windows.length === 0) this.open = undefined
    this.prunedTo = Math.max(this.prunedTo, before)
  }

  takeChanges(): PendingCommit {
    const { prunedTo } = this
    const [windows, late] = [new Set(this.windows), new Set(this.late)]
    this.open = undefined
    this.openLate = undefined
    this.prunedTo = 0
    const merge = (): Steps<Iterable<LocationWindow>> => this.merge([...windows], [...late])
    return {
      *encode(ops) {
        if (prunedTo > 0) ops.push(deleteBelow(prunedTo))
        for (const window of yield* merge()) {
          ops.push(window.toRow())
          yield
        }
      },
      done: () => {
        this.windows = this.windows.filter(window => !windows.has(window))
        this.late = this.late.filter(batches => !late.has(batches))
      },
    }
  }

  private addLate(topicId: number, partition: number, entry: IndexEntry): void {
    let batches = this.openLate
    if (batches?.topicId !== topicId || batches.partition !== partition) {
      const last = { lsn: -1, start: 0 }
      batches = { topicId, partition, entries: new IndexEntries(), lowestLsn: Infinity, last }
      this.late.push(batches)
      this.openLate = batches
    }
    batches.entries.push(entry)
    batches.lowestLsn = Math.min(batches.lowestLsn, entry.lsn)
    if (compareLocations(entry, batches.last) > 0) moveTo(batches.last, entry)
  }

  /** Adds each late batch to the window that contains it. @returns the windows to store */
  private *merge(
    unstored: readonly LocationWindow[],
    late: readonly LateBatches[],
  ): Steps<Iterable<LocationWindow>> {
    // For the batches beyond all windows, which have been pruned.
    const rest = new LocationWindow()
    for (const { last } of late) if (!reaches(rest, last)) moveTo(rest.last, last)
    const decoded = new Map<string, LocationWindow>()
    const windowOf = (location: LogLocation): LocationWindow => {
      const rows = this.rowsFrom(location, 1)
      if (rows[0] === undefined) return unstored.find(each => reaches(each, location)) ?? rest
      return decoded.getOrInsertComputed(latin1Of(rows[0][0]), () => LocationWindow.decode(rows))
    }
    const [entry, from] = [emptyEntry(), { lsn: 0, start: 0 }]
    for (const { topicId, partition, entries } of late) {
      let window: LocationWindow | undefined
      for (let i = 0; i < entries.size; i++) {
        entries.entryOf(i, entry)
        if (window === undefined || !reaches(window, entry) || compareLocations(entry, from) < 0) {
          yield
          window = windowOf(entry)
          moveTo(from, entry)
        }
        window.addBatch(topicId, partition, entry.base, entry.span)
      }
    }
    const changed = [...decoded.values(), ...unstored, ...(rest.rangeCount > 0 ? [rest] : [])]
    // Readers can see part of a commit, and take a stored window to start right after the previous stored one.
    return changed.sort((a, b) => compareLocations(a.last, b.last))
  }

  private openWindow(): LocationWindow {
    this.open = new LocationWindow()
    this.openBatches = 0
    this.windows.push(this.open)
    return this.open
  }

  private rowsFrom({ lsn, start }: LogLocation, limit: number): ReturnType<StateStore['range']> {
    return this.store.range({ low: locationKey(lsn, start), high: allLocations.high, limit })
  }
}

function reaches(window: LocationWindow, location: LogLocation): boolean {
  return compareLocations(window.last, location) >= 0
}

function moveTo(location: { lsn: number; start: number }, { lsn, start }: LogLocation): void {
  location.lsn = lsn
  location.start = start
}

function deleteBelow(lsn: number): StoreOp {
  return { type: 'deleteRange', low: allLocations.low, high: locationKey(lsn - 1, 2 ** 32 - 1) }
}
