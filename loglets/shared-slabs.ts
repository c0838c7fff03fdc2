// Reusable slabs of shared memory for entries that wait for an upload. A worker thread can read them without a copy
// (`s3/upload-thread.ts`), and they cause no major GCs, unlike buffers that are kept until the upload ends.
//
// Shared memory is freed only after a GC in each thread, and does not prompt one. So slabs are never dropped: the
// process keeps as many as it has needed at once, which the `WriteWindow` of their user bounds.

import type { Entry } from './contract.ts'

const slabBytes = 1 << 20

/** The reference count of each slab. */
const references = new WeakMap<ArrayBufferLike, number>()
/** The slabs without references. The last one is reused first. */
const free: ArrayBufferLike[] = []

/** Holds copies of entries, which are added and released in the order of their positions. */
export class SlabQueue {
  /** `last` is the position of the last entry that has bytes in the slab. */
  private readonly slabs: { readonly memory: ArrayBufferLike; used: number; last: number }[] = []

  /** Returns a copy that is valid until its position is released. */
  add(position: number, bytes: Uint8Array): Entry {
    const parts: Uint8Array[] = []
    for (let from = 0; from < bytes.length; ) {
      let slab = this.slabs.at(-1)
      if (slab === undefined || slab.used === slabBytes) {
        slab = { memory: takeSlab(), used: 0, last: position }
        this.slabs.push(slab)
      }
      const length = Math.min(bytes.length - from, slabBytes - slab.used)
      const part = Buffer.from(slab.memory, slab.used, length)
      part.set(length === bytes.length ? bytes : bytes.subarray(from, from + length))
      parts.push(part)
      slab.used += length
      slab.last = position
      from += length
    }
    return parts
  }

  releaseBelow(position: number): void {
    for (let [slab] = this.slabs; slab !== undefined && slab.last < position; [slab] = this.slabs) {
      this.slabs.shift()
      addReference(slab.memory, -1)
    }
  }
}

export const isInSlab = ({ buffer }: Uint8Array): boolean => references.has(buffer)

/** Prevents the reuse of the slabs that hold these bytes. Call the result once to release them. */
export function retainSlabs(parts: Entry): () => void {
  const slabs = parts.filter(isInSlab).map(({ buffer }) => buffer)
  for (const slab of slabs) addReference(slab, 1)
  return () => {
    for (const slab of slabs) addReference(slab, -1)
  }
}

function takeSlab(): ArrayBufferLike {
  const slab = free.at(-1) ?? new SharedArrayBuffer(slabBytes)
  addReference(slab, 1)
  return slab
}

function addReference(slab: ArrayBufferLike, change: 1 | -1): void {
  const before = references.get(slab)
  if (before === 0) free.splice(free.lastIndexOf(slab), 1)
  const count = (before ?? 0) + change
  references.set(slab, count)
  if (count === 0) free.push(slab)
}
