// The interfaces for time, randomness and the disk (architecture.md 9). The production adapters are node-disk.ts and
// node-clock.ts. The seeded simulator implements the same interfaces, so it tests the production code.

export interface Clock {
  /** Monotonic milliseconds, possibly fractional; only differences are meaningful. */
  now(): number
  /** Wall clock, milliseconds since 1970; may jump. */
  wall(): number
  /** Resolves after `ms`; rejects with the signal's reason when aborted. */
  sleep(ms: number, signal?: AbortSignal): Promise<void>
}

export interface Random {
  /** Uniform in `[0, 1)`. */
  next(): number
  /** `bytes` random bytes as lower-case hex; unique in practice. Secrets use it, so it must be unpredictable. */
  hex(bytes: number): string
}

/** Errors keep Node's `code` (`ENOSPC`, `EIO`, `ENOENT`, …). Paths use `/` and are relative to the disk's root. */
export interface Disk {
  /** Opens for reading and writing. Fails with ENOENT if it is missing or, with `create`, with EEXIST if it exists. */
  open(path: string, options?: { create?: boolean }): Promise<DiskFile>
  /** Sorted names in a directory; ENOENT if it does not exist. */
  list(path: string): Promise<readonly string[]>
  /** Creates the directory and its parents; succeeds if it exists. */
  mkdir(path: string): Promise<void>
  exists(path: string): Promise<boolean>
  /** Atomic; replaces the target. Durable only after `syncDir` of the parent. */
  rename(from: string, to: string): Promise<void>
  /** Removes a file or a directory tree; no error when absent. */
  remove(path: string): Promise<void>
  /** Makes creates, renames and removes in the directory durable. */
  syncDir(path: string): Promise<void>
  /** Absent if the disk has no known size. */
  space?(): Promise<DiskSpace>
}

export interface DiskSpace {
  /** Bytes that this user may still write. */
  readonly free: number
  readonly total: number
}

/** `length` bytes from file offset `at`. */
export interface FileRange {
  readonly at: number
  readonly length: number
}

/** Returns uninitialized memory that starts at a multiple of 8. */
export type Allocate = (bytes: number) => Uint8Array

export interface RangeOptions {
  /** The result MAY be from there. */
  readonly allocate?: Allocate | undefined
  /** Runs one of the reads, so that the caller can time or delay it. If it is used, it is used for all of them. */
  readonly run?: <T>(read: () => Promise<T>) => Promise<T>
}

export interface DiskFile {
  /**
   * Writes the buffers consecutively from `at`, continuing after short writes. After an error (ENOSPC) any prefix may
   * have been written, and the caller must truncate. One write at a time per file.
   */
  write(buffers: readonly Uint8Array[], at: number): Promise<void>
  /**
   * `write` and `datasync` in one step, which is cheaper. Everything that was written before MUST be synced already.
   * Optional.
   */
  writeDurably?(buffers: readonly Uint8Array[], at: number): Promise<void>
  /** Reads up to `length` bytes at `at`; shorter only at the end of the file. The result MAY be from `allocate`. */
  read(at: number, length: number, allocate?: Allocate): Promise<Uint8Array>
  /**
   * Reads the ranges into one buffer, back to back. The result ends where the first range crosses the end of the file.
   * Optional: `read-ranges.ts` falls back to `read`.
   */
  readRanges?(ranges: readonly FileRange[], options?: RangeOptions): Promise<Uint8Array>
  /** fdatasync. After an error, unsynced data in this file must never be trusted. */
  datasync(): Promise<void>
  truncate(length: number): Promise<void>
  size(): Promise<number>
  close(): Promise<void>
}
