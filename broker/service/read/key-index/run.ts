// A run has a posting for each record in a range of a partition's offsets. A posting is five u32 words:
//
//   hash of the key · offset minus the run's base · start · length · CRC
//
// The last three are the record's extent in its batch. A start of 0 means that it has none, because the batch is
// compressed or unreadable. The length is then the number of records that the posting stands for.

import { murmur2 } from '../../../../wire/batches/partitioner.ts'
import type { RecordLocation } from '../../../core/engine/read/record-reads.ts'

export const postingWords = 5
export const postingBytes = postingWords * Uint32Array.BYTES_PER_ELEMENT
export const runOffsetsMax = 2 ** 32

/** The hash of a lost or corrupt batch, which may hold any key. A key with one of these hashes only reads more. */
export const unreadableHash = 0
export const keylessHash = 1

export interface RunSummary {
  /** It covers the offsets `[from, to)`. No batch crosses these bounds. */
  readonly from: number
  readonly to: number
  readonly base: number
  readonly postings: number
  /** The records that its batches had when they were indexed. */
  readonly records: number
  /** The postings with {@link unreadableHash}. */
  readonly unreadable: number
  /** The partition count with which the default partitioner sends all its keys to this partition; 0 if it does not. */
  readonly partitions: number
}

export interface Lookup {
  readonly hash: number
  readonly from: number
  readonly to: number
  readonly limit: number
  /** Finds the last postings instead of the first ones. */
  readonly isBackward: boolean
}

export interface Run {
  readonly summary: RunSummary
  /** In the direction of the lookup. */
  find(lookup: Lookup): Promise<RecordLocation[]> | RecordLocation[]
  /** All postings, in chunks, sorted by hash and offset. */
  sorted(): AsyncIterator<Uint32Array, void>
}

export const hashKey = (key: Uint8Array): number => murmur2(key) >>> 0

/** As `partitionForKey`. */
export const partitionForHash = (hash: number, partitions: number): number =>
  (hash & 0x7fffffff) % partitions

/** Adds the matches among `words` to `found`. The postings of one hash MUST be in offset order. */
export function collectPostings(
  words: Uint32Array,
  base: number,
  { hash, from, to, limit, isBackward }: Lookup,
  found: RecordLocation[],
): void {
  const step = isBackward ? -postingWords : postingWords
  for (let at = isBackward ? words.length + step : 0; at >= 0 && at < words.length; at += step) {
    if (words[at] !== hash) continue
    if (found.length >= limit) return
    const offset = base + (words[at + 1] as number)
    if (offset < from || offset >= to) continue
    const [start, length] = [words[at + 2] as number, words[at + 3] as number]
    found.push({ offset, start, length, crc: words[at + 4] as number })
  }
}

export function copyPosting(from: Uint32Array, at: number, to: Uint32Array, toAt: number): void {
  for (let i = 0; i < postingWords; i++) to[toAt + i] = from[at + i] as number
}
