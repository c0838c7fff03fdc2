// Preallocates LMDB's data file. When a page write fails for lack of space, lmdb 3.5 formats a message of over 100
// characters into a 100-byte buffer (mdb_page_flush in its mdb.c), which corrupts the heap and later aborts the
// process. The file is therefore extended with real, non-sparse bytes beyond anything the next commit can need, so that
// a full disk surfaces here as an ordinary error.

import { type FileHandle, open, truncate } from 'node:fs/promises'
import { readDiskSpace } from '../../../../loglets/ports/node-disk-space.ts'
import { syncFile } from '../../../../loglets/ports/node-sync.ts'
import type { StoreOp } from './store.ts'

/** Windows can neither truncate nor replace a file while it is mapped. */
export const canShrinkMappedFile = process.platform !== 'win32'

const stepBytes = 1 << 20
/** Left free for the small files of a trim or a start. */
const spareBytes = 32 << 10
/** A shared, read-only buffer of zeros. */
const zeros = new Uint8Array(stepBytes)

/** Page counts of the B-tree before a commit. */
export interface TreePages {
  readonly pageSize: number
  readonly treeDepth: number
  readonly treeLeafPageCount: number
  readonly treeBranchPageCount: number
  readonly overflowPages: number
}

/** The size of the next commit. */
export interface CommitSize {
  /** Keys that are put or deleted. */
  readonly keys: number
  /** Total sizes of the keys and of the values that are put. */
  readonly keyBytes: number
  readonly valueBytes: number
  /** The pages of the values that are larger than one, which `valueBytes` may then omit. */
  readonly valuePages?: number
}

/** At least the header of an overflow page. */
const pageHeaderBytes = 64

export function measureCommit(ops: readonly StoreOp[], pageSize: number): CommitSize {
  const size = { keys: ops.length, keyBytes: 0, valueBytes: 0, valuePages: 0 }
  for (const op of ops) {
    if (op.type !== 'put') continue
    const { length } = op.value
    size.keyBytes += op.key.length
    if (length <= pageSize) size.valueBytes += length
    else size.valuePages += Math.ceil((length + pageHeaderBytes) / pageSize)
  }
  return size
}

/** An upper bound on the new pages that a commit needs, assuming that LMDB reuses none. */
export function pagesNeeded(commit: CommitSize, tree: TreePages): number {
  const { pageSize, treeDepth, treeLeafPageCount, treeBranchPageCount, overflowPages } = tree
  const { keys, keyBytes, valueBytes, valuePages = 0 } = commit
  // Each page on the path to a key is copied once. A full leaf splits into two half-full ones. A value larger than half
  // a page gets overflow pages. Long keys make the tree deep, and fill as many branch pages as leaves.
  const copied = Math.min(keys, treeLeafPageCount) + Math.min(keys * treeDepth, treeBranchPageCount)
  const filled =
    Math.ceil((6 * keyBytes + 3 * valueBytes) / pageSize) + Math.ceil(keys / 8) + valuePages
  // The free list is written too, at 8 bytes per page.
  const freed = copied + Math.min(keys, overflowPages) + (copied + filled) / 64
  return Math.ceil(copied + filled + freed / 64) + 64
}

/** The bound for a commit that clears the tree, which adds all its pages to the free list. */
export function pagesNeededToClear(tree: TreePages): number {
  const { treeLeafPageCount, treeBranchPageCount, overflowPages } = tree
  return 64 + Math.ceil((treeLeafPageCount + treeBranchPageCount + overflowPages) / 64)
}

export class FilePreallocator {
  /** LMDB's data file. */
  path: string
  size: number
  private file: FileHandle | undefined

  constructor(path: string, size: number) {
    this.path = path
    this.size = size
  }

  /** The free space of the disk; infinite if it reports no size. */
  async freeBytes(): Promise<number> {
    const { free, total } = await readDiskSpace(this.path)
    return total === 0 ? Infinity : free
  }

  /** Returns what a large commit has left beyond `usedBytes`, if the disk is short of it. LMDB must not be writing. */
  async releaseBeyond(usedBytes: number): Promise<void> {
    if (!canShrinkMappedFile) return
    const excess = this.size - usedBytes - stepBytes
    if (excess <= 0 || excess < (await this.freeBytes()) / 16) return
    this.size -= excess
    await truncate(this.path, this.size)
  }

  /** Extends the file to at least `bytes`. LMDB must not be writing. @throws ENOSPC, EDQUOT, EIO */
  async extendTo(bytes: number): Promise<void> {
    if (bytes <= this.size) return
    this.file ??= await open(this.path, 'r+')
    this.size = (await this.file.stat()).size
    if (bytes <= this.size) return
    const free = await this.freeBytes()
    const left = free - (bytes - this.size)
    // A failed attempt must not take the space that the log needs for deletions.
    if (left < spareBytes) {
      const message = `ENOSPC: ${this.path} must grow by ${bytes - this.size} bytes, and ${free} are free`
      throw Object.assign(new Error(message), { code: 'ENOSPC' })
    }
    while (this.size < bytes) {
      const toStep = stepBytes - (this.size % stepBytes)
      const length = left < 8 * stepBytes ? Math.min(toStep, bytes - this.size) : toStep
      const { bytesWritten } = await this.file.write(zeros, 0, length, this.size)
      // After a short write, the next write reports the error.
      this.size += bytesWritten
    }
    // Some file systems report a full disk only at this point.
    await syncFile(this.file)
  }

  async close(): Promise<void> {
    await this.file?.close()
    this.file = undefined
  }
}
