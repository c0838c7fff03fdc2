// A redo journal for commits that are too large for one store transaction (lmdb-store.ts). The whole commit is
// journaled first and then applied in parts. If a store has a journal when it is opened, it finishes that commit.
//
// Each journal row holds a sequence of operations (op-codec.ts).

import { nextSlice } from '../../../../wire/async/time-slice.ts'
import { journalKey } from './keys.ts'
import { decodeOps, encodedSizeOf, encodeOps } from './op-codec.ts'
import type { StoreOp, StorePair } from './store.ts'

type Put = Extract<StoreOp, { readonly type: 'put' }>

/** A row is closed at this size, so that packing it takes less than a millisecond. */
const rowBytesMin = 64 << 10

/** Packs operations into journal rows, yielding to the event loop between rows. */
export async function journalOf(ops: readonly StoreOp[]): Promise<readonly Put[]> {
  const rows: Put[] = []
  let from = 0
  let bytes = 0
  for (let i = 0; i < ops.length; i++) {
    bytes += encodedSizeOf(ops[i] as StoreOp)
    if (bytes < rowBytesMin && i < ops.length - 1) continue
    await nextSlice()
    const value = encodeOps(ops.slice(from, i + 1))
    rows.push({ type: 'put', key: journalKey(rows.length), value })
    from = i + 1
    bytes = 0
  }
  return rows
}

/** Decodes journal rows into operations, which are views of the rows. Undefined if corrupt or in a newer format. */
export function readJournal(rows: readonly StorePair[]): readonly StoreOp[] | undefined {
  const ops: StoreOp[] = []
  for (const [, row] of rows) {
    const decoded = decodeOps(row)
    if (decoded === undefined) return undefined
    for (const op of decoded) ops.push(op)
  }
  return ops
}
