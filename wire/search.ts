// The response and the limits of `searchRecords` (protocol.md 6.6).

import type { Decoded } from './schemas.ts'

export const searchLimits = {
  /** Characters of the search text. */
  searchTextLengthMax: 1000,
  /** Records per page. */
  searchRecordsMax: 5000,
  /** Bytes of one record in a page, and the size at which a page ends. */
  searchBytesMax: 1 << 20,
} as const

/** A record in a {@link SearchPage}. */
export interface FoundRecord {
  readonly partition: number
  readonly offset: number
  /** Unix time in ms. */
  readonly timestamp: number
  readonly key: Uint8Array | null
  /** Null for a tombstone. */
  readonly value: Uint8Array | null
  readonly headers: readonly (readonly [string, Uint8Array])[]
  /** The size of the whole key, value and headers. */
  readonly bytes: number
  /** Set if fields or their decoded forms were cut off at `recordBytesMax`. A read returns the whole record. */
  readonly truncated?: true
  /** Present if the field was serialized with a schema, and the broker has a schema registry. */
  readonly decodedKey?: Decoded
  readonly decodedValue?: Decoded
}

/**
 * Offsets `[offset, next)` that could not be searched. With `undecodable`, the range has `records` records that were
 * searched only as bytes and did not match.
 */
export interface SearchGap {
  readonly type: 'trimmed' | 'lost' | 'corrupt' | 'unsupported' | 'undecodable'
  readonly partition: number
  readonly offset: number
  readonly next: number
  readonly records?: number
  readonly reason?: string
}

/** The result of one step of a search. It may have no records although the search is not complete. */
export interface SearchPage {
  readonly records: readonly FoundRecord[]
  readonly gaps: readonly SearchGap[]
  /** The number of records that this step has searched. */
  readonly scanned: number
  /** The number of offsets that this step has covered, and that are left. Compacted and aborted ones count too. */
  readonly covered: number
  readonly remaining: number
  /** The number of offsets at the end of the partitions that open transactions hide. */
  readonly unstable: number
  /** The topic's partition count. */
  readonly partitions: number
  /** In a search for a key: whether the topic has a key index. */
  readonly keyIndex?: boolean
  /** Continues the search. Absent when it is complete. */
  readonly cursor?: Uint8Array
  /** In a search's first page: pass it as `after` to search the records that were appended since. */
  readonly end?: Uint8Array
}
