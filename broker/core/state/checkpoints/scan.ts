// Reads the state's rows in key order, without the rows that the store keeps for itself.

import { keyAfter } from '../../../../wire/bytes/key-range.ts'
import { changeLogStart, journalKey } from '../store/keys.ts'
import { isFull, type StateStore, type StorePair } from '../store/store.ts'

/** Rows read or written per event loop iteration. */
export const rowsPerPage = 512
/** A page also ends with the row that reaches this size. */
export const pageBytesMax = 256 << 10
export const firstKey = Uint8Array.of(0)

const journalPrefix = journalKey(0)[0]

export interface Page {
  readonly rows: readonly StorePair[]
  /** Where the next page starts; undefined after the last one. */
  readonly next: Uint8Array | undefined
}

/** The page that starts at `low`. It ends early with the row that reaches `bytesMax`. */
export function pageAt(store: StateStore, low: Uint8Array, bytesMax = pageBytesMax): Page {
  const range = { low, high: changeLogStart, limit: rowsPerPage, bytesMax }
  const found = store.range(range)
  const last = isFull(found, range) ? found.at(-1) : undefined
  return {
    rows: found.filter(([key]) => key[0] !== journalPrefix),
    next: last && keyAfter(last[0]),
  }
}
