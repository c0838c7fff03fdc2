// The embedded key-value store behind the state machine: LMDB in production, and a sorted map in simulation
// (architecture.md 5.2). Keys and values are opaque bytes, and keys are ordered bytewise.

export type StoreOp =
  | { readonly type: 'put'; readonly key: Uint8Array; readonly value: Uint8Array }
  | { readonly type: 'delete'; readonly key: Uint8Array }
  /** Deletes the keys in `[low, high]` that earlier commits wrote. */
  | { readonly type: 'deleteRange'; readonly low: Uint8Array; readonly high: Uint8Array }

export interface StoreRange {
  /** Both inclusive. */
  readonly low: Uint8Array
  readonly high: Uint8Array
  readonly reverse?: boolean
  readonly limit?: number
  /** The result ends with the row whose key and value bring it to this size. */
  readonly bytesMax?: number
}

export type StorePair = readonly [key: Uint8Array, value: Uint8Array]

export interface StoreSize {
  readonly fileBytes: number
  /** The pages that hold rows. It is an upper bound on the size of a full checkpoint. */
  readonly usedBytes: number
  /** The preallocated end of the file. */
  readonly spareBytes: number
}

/** The file of a store on a disk. It reuses the space of deleted rows, but returns it only when it is compacted. */
export interface StoreFile {
  /** False if the platform does not allow {@link compact}. */
  readonly canCompact?: boolean
  /** Accesses no disk. */
  size(): StoreSize
  /**
   * Replaces the file with a copy of its rows, while reads and commits continue. `beforeStep` cancels that by throwing.
   * It must not overlap with itself, `clear` or `close`. @throws ENOSPC or EDQUOT, which leave the store unchanged
   */
  compact(beforeStep: () => Promise<void>): Promise<void>
}

/** A result may be a view of Node's shared buffer pool, so copy the bytes that are kept for long. */
export interface StateStore {
  readonly file?: StoreFile | undefined
  get(key: Uint8Array): Uint8Array | undefined
  /** Reads the last finished commit, or part of a large one in progress. The pairs stay valid after later calls. */
  range(range: StoreRange): readonly StorePair[]
  /** Number of rows, in constant time. */
  rowCount(): number
  /**
   * Applies the operations atomically and durably: range deletions first, then the others in order. Only one commit may
   * run at a time. Reads may see part of a large commit, but after a crash it is all or nothing.
   * @throws ENOSPC or EDQUOT if the disk is full, in which case the next commit must repeat these operations. After any
   * other error, the store must not be used.
   */
  commit(ops: readonly StoreOp[]): Promise<void>
  /** Removes everything, before a rebuild. */
  clear(): Promise<void>
  close(): Promise<void>
}

/** Whether a limit of the range may have cut its result short. */
export function isFull(
  rows: readonly StorePair[],
  { limit, bytesMax = Infinity }: StoreRange,
): boolean {
  return rows.length === limit || rows.reduce((sum, row) => sum + sizeOfPair(row), 0) >= bytesMax
}

export function sizeOfPair([key, value]: StorePair): number {
  return key.length + value.length
}
