// A window is a range of the log, and the offset ranges of the batches that were written in it. It ends at the location
// in its key, and starts after the previous row's. It has thousands of batches:
//
//   0xff, then varints per offset range, sorted:   Δ partition id   first offset   offset count
//
// A store can also have rows for single batches (old-formats/single-rows.ts).

import { VarintReader, VarintWriter } from '../../../../wire/bytes/varint-buffer.ts'
import { readSingleLocation } from '../old-formats/single-rows.ts'
import { locationKey, locationOfKey } from '../store/keys.ts'
import { rowCopy } from '../store/row-bytes.ts'
import type { StoreOp, StorePair } from '../store/store.ts'
import type { TopicIdPartition } from '../topics/topics.ts'

/** An entry's position, and a byte offset in the entry. */
export interface LogLocation {
  readonly lsn: number
  readonly start: number
}

/** A batch's log location, partition and base offset. */
export interface BatchLocation extends LogLocation {
  readonly topicId: number
  readonly partition: number
  readonly base: number
}

/** The base offsets `[from, to)` of a partition. */
export interface OffsetRange extends TopicIdPartition {
  readonly from: number
  readonly to: number
}

/** A single batch's row starts with the top byte of a topic id, and ids never get that high. */
const windowMarker = Uint8Array.of(0xff)
/** Partition ids are `topicId * partitionIds + partition`; this is above `partitionsMax`. */
const partitionIds = 2 ** 18
/** A range is extended over this many offsets of other batches. Skipping them costs less than another index lookup. */
const skippedOffsetsMax = 256

const writer = new VarintWriter()

export class LocationWindow {
  /** The location of the last batch. */
  readonly last = { lsn: -1, start: 0 }
  /** `from, to` pairs by partition id. They may overlap. */
  private readonly bounds = new Map<number, number[]>()
  private count = 0

  /** Merges adjacent rows of either kind. */
  static decode(rows: readonly StorePair[]): LocationWindow {
    const window = new LocationWindow()
    for (const [key, value] of rows) {
      Object.assign(window.last, locationOfKey(key))
      if (isWindow(value)) window.addEncoded(value)
      else window.addBatch(...readSingleLocation(value), 1)
    }
    return window
  }

  get rangeCount(): number {
    return this.count
  }

  /** Adds the batch with the offsets `[base, base + span)`. Does not change `last`. */
  addBatch(topicId: number, partition: number, base: number, span: number): void {
    this.addRange(topicId * partitionIds + partition, base, base + span)
  }

  /** Sorted and disjoint. They may include batches that are outside the window. */
  ranges(): OffsetRange[] {
    const ranges: OffsetRange[] = []
    for (const id of Float64Array.from(this.bounds.keys()).sort()) {
      const topicId = Math.floor(id / partitionIds)
      const partition = id % partitionIds
      const bounds = mergeOverlaps(this.bounds.get(id) as number[])
      for (let i = 0; i < bounds.length; i += 2) {
        ranges.push({ topicId, partition, from: bounds[i] as number, to: bounds[i + 1] as number })
      }
    }
    return ranges
  }

  toRow(): StoreOp {
    writer.truncate()
    writer.raw(windowMarker)
    let previous = 0
    for (const { topicId, partition, from, to } of this.ranges()) {
      const id = topicId * partitionIds + partition
      writer.unsigned(id - previous)
      writer.unsigned(from)
      writer.unsigned(to - from)
      previous = id
    }
    const key = locationKey(this.last.lsn, this.last.start)
    return { type: 'put', key, value: rowCopy(writer.bytes) }
  }

  private addEncoded(value: Uint8Array): void {
    const reader = new VarintReader(value, windowMarker.length)
    for (let id = 0; !reader.isDone; ) {
      id += reader.unsigned()
      const from = reader.unsigned()
      this.addRange(id, from, from + reader.unsigned())
    }
  }

  private addRange(id: number, from: number, to: number): void {
    const bounds = this.bounds.get(id)
    if (bounds === undefined) this.bounds.set(id, [from, to])
    else {
      // A partition usually has two growing ranges at most: its new batches, and those that the cleaner moves.
      for (let i = bounds.length - 1; i >= Math.max(1, bounds.length - 3); i -= 2) {
        const skipped = from - (bounds[i] as number)
        if (skipped < 0 || skipped > skippedOffsetsMax) continue
        bounds[i] = to
        return
      }
      bounds.push(from, to)
    }
    this.count++
  }
}

export function isWindow(value: Uint8Array): boolean {
  return value[0] === windowMarker[0]
}

/** Orders locations as in the log. */
export function compareLocations(a: LogLocation, b: LogLocation): number {
  return a.lsn - b.lsn || a.start - b.start
}

/** Takes and returns `from, to` pairs. */
function mergeOverlaps(bounds: readonly number[]): readonly number[] {
  // A window has thousands of partitions, and most of them have one range.
  if (bounds.length === 2) return bounds
  const pairs: [number, number][] = []
  for (let i = 0; i < bounds.length; i += 2) pairs.push(bounds.slice(i, i + 2) as [number, number])
  const merged: [number, number][] = []
  for (const pair of pairs.sort(([a], [b]) => a - b)) {
    const last = merged.at(-1)
    if (last === undefined || pair[0] > last[1]) merged.push(pair)
    else last[1] = Math.max(last[1], pair[1])
  }
  return merged.flat()
}
