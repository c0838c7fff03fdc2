// The rows that record which dead letters have been replayed.
//
//   key:    topic id (8 bytes)  partition (4)  target id (16)  to (8)
//   value:  from (8)
//
// A target is the group that a dead letter goes back to, and the topic that it came from. A row covers the letters of
// its target at the offsets `[from, to)` of a dead-letter topic. Other targets may have letters in the same range, so a
// topic that many groups share needs no row for each letter.

import { rangeOfPrefix } from '../../../../wire/bytes/key-range.ts'
import { putU32, putU64, readU64 } from '../../../../wire/bytes/u64.ts'
import type { Rows } from '../../../core/state/application.ts'

export type OffsetRange = readonly [from: number, to: number]

export const targetIdBytes = 16
export const topicKeyBytes = 8

export function u64Bytes(value: number): Uint8Array {
  const bytes = new Uint8Array(8)
  putU64(bytes, 0, value)
  return bytes
}

/** The ranges of one target in one partition of a dead-letter topic. They do not overlap. */
export class ReplayedRanges {
  private readonly rows: Rows
  private readonly prefix: Uint8Array

  constructor(rows: Rows, topicId: number, partition: number, targetId: Uint8Array) {
    this.rows = rows
    this.prefix = new Uint8Array(12 + targetIdBytes)
    putU64(this.prefix, 0, topicId)
    putU32(this.prefix, 8, partition)
    this.prefix.set(targetId, 12)
  }

  /** Whether a range includes any of the offsets `[from, to)`. */
  overlaps([from, to]: OffsetRange): boolean {
    const keys = { ...rangeOfPrefix(this.prefix), from: this.keyOf(from + 1) }
    const [first] = this.rows.range({ ...keys, limit: 1 })
    return first !== undefined && readU64(first[1], 0) < to
  }

  /** Only apply may call it. @returns the row's key */
  add([from, to]: OffsetRange): Uint8Array {
    const key = this.keyOf(to)
    this.rows.put(key, u64Bytes(from))
    return key
  }

  /** Deletes the ranges that end at or before `offset`. Only apply may call it. */
  trim(offset: number): void {
    this.rows.deleteRange({ from: this.prefix, to: this.keyOf(offset + 1) })
  }

  private keyOf(to: number): Uint8Array {
    const key = new Uint8Array(this.prefix.length + 8)
    key.set(this.prefix)
    putU64(key, this.prefix.length, to)
    return key
  }
}
