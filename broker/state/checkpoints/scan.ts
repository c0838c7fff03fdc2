// Reads the state's rows in key order, without the rows that the store keeps for itself.

import { changeLogStart, journalKey } from '../keys.ts'
import { keyAfter, type StateStore, type StorePair } from '../store.ts'

/** Rows read or written per event loop iteration. */
export const rowsPerPage = 512
/** A page also ends with the row that reaches this size. */
export const pageBytesMax = 256 << 10
export const firstKey = Uint8Array.of(0)

/** A read copies its rows, also those that no longer fit in the page. */
const rowsPerRead = 32
const journalPrefix = journalKey(0)[0]

export interface Page {
  readonly rows: readonly StorePair[]
  /** Where the next page starts; undefined after the last one. */
  readonly next: Uint8Array | undefined
}

/** The page that starts at `low`. It ends early with the row that reaches `bytesMax`. */
export function pageAt(store: StateStore, low: Uint8Array, bytesMax = pageBytesMax): Page {
  const rows: StorePair[] = []
  let bytes = 0
  let next = low
  for (let read = 0; read < rowsPerPage; read += rowsPerRead) {
    const found = store.range({ low: next, high: changeLogStart, limit: rowsPerRead })
    for (const row of found) {
      const [key, value] = row
      if (key[0] !== journalPrefix) rows.push(row)
      bytes += key.length + value.length
      if (bytes >= bytesMax) return { rows, next: keyAfter(key) }
    }
    const last = found[rowsPerRead - 1]
    if (last === undefined) return { rows, next: undefined }
    next = keyAfter(last[0])
  }
  return { rows, next }
}
