// Allocates commit rows from Node's shared buffer pool. The store's thread reads each value by address, which requires
// moving an on-heap array off the heap and looking up each allocation. With ten thousand rows, that dominated a commit
// and blocked the event loop.
//
// Use this only for rows that are dropped once they are stored or decoded. A long-lived one would pin a slab.

import { type Frame, packFrame } from '../../../../wire/frames/frame.ts'

/** Returns uninitialized memory. The caller must write every byte. */
export function rowBytes(length: number): Uint8Array {
  return Buffer.allocUnsafe(length)
}

export function rowCopy(bytes: Uint8Array): Uint8Array {
  const row = rowBytes(bytes.length)
  row.set(bytes)
  return row
}

/** Like {@link packFrame}, for one of many small rows. */
export function packRow(frame: Frame): Uint8Array {
  return rowCopy(packFrame(frame))
}
