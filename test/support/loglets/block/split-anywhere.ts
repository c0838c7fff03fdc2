import type { Entry } from '../../../../loglets/contract.ts'
import { entryBytes } from '../../../../loglets/entry-size.ts'
import type { Piece } from '../../../../loglets/pieces.ts'

/** Splits any entry into up to eight pieces, with keys that depend on its size, and leaves a rest without a key. */
export function splitAnywhere(entry: Entry): readonly Piece[] {
  const bytes = entryBytes(entry)
  const step = Math.ceil(bytes / 8) + (bytes % 3)
  return Array.from({ length: Math.floor(bytes / step) }, (_, i) => ({
    key: (bytes + 3 * i) % 5,
    end: (i + 1) * step,
  }))
}
