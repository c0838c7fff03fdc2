// Grouped blocks and sorted files store the pieces of their entries that have the same key together, so that a reader
// of one key can fetch them alone. The caller chooses the pieces and the keys, which mean nothing to a loglet.

import type { Entry } from './contract.ts'

/** The bytes of an entry from the end of the previous piece to `end`. */
export interface Piece {
  /** An unsigned 32-bit number. Runs are sorted by it. */
  readonly key: number
  readonly end: number
}

/** Returns the pieces of an entry in order, none of them empty. Any bytes after the last get {@link noKey}. */
export type SplitEntry = (entry: Entry) => readonly Piece[]

/** For bytes that are read only with their whole entry. */
export const noKey = 0
