// Reads the state's rows in key order, without the rows that the store keeps for itself.

import { changeLogStart, journalKey } from '../keys.ts'
import { keyAfter, type StateStore, type StorePair } from '../store.ts'

/** Rows read or written per event loop iteration. */
export const rowsPerPage = 512
export const firstKey = Uint8Array.of(0)

const journalPrefix = journalKey(0)[0]

export interface Page {
  readonly rows: readonly StorePair[]
  /** Where the next page starts; undefined after the last one. */
  readonly next: Uint8Array | undefined
}

/** The page that starts at `low`. It ends early with the row that reaches `bytesMax`. */
export function pageAt(store: StateStore, low: Uint8Array, bytesMax = Infinity): Page {
  const found = store.range({ low, high: changeLogStart, limit: rowsPerPage })
  const rows: StorePair[] = []
  let bytes = 0
  for (const row of found) {
    const [key, value] = row
    if (key[0] !== journalPrefix) rows.push(row)
    bytes += key.length + value.length
    if (bytes >= bytesMax || row === found[rowsPerPage - 1]) return { rows, next: keyAfter(key) }
  }
  return { rows, next: undefined }
}
