// The object store interface that `block-loglet.ts` needs. `s3/` and `etcd/` implement it, and the simulator has an
// implementation that loses responses.
//
// A store must provide an atomic create-if-absent and read-after-write consistency.

/** `[from, to)` */
export interface ByteRange {
  readonly from: number
  readonly to: number
}

export interface ListOptions {
  readonly after?: string
  readonly limit: number
}

export interface BlockStore {
  /** Target object size. */
  readonly blockBytes: number
  /** The concurrent requests that the store benefits from. It is also the write window that inspect.ts relies on. */
  readonly concurrency: number
  /**
   * Creates an object, or resolves with false if the key exists. An error with outcome `refused` means that nothing was
   * written; after any other error, the object may exist now or appear later.
   * @throws {StoreError}
   */
  create(key: string, bytes: readonly Uint8Array[], signal?: AbortSignal): Promise<boolean>
  /** Reads the object, or bytes `[from, to)` clamped to its size. Undefined if it does not exist. */
  get(key: string, range?: ByteRange, signal?: AbortSignal): Promise<Uint8Array | undefined>
  /** The store behind a cache. Only caching stores have it. */
  readonly uncached?: BlockStore
  /** Drops a cached copy that failed its checksum. Only caching stores implement it. */
  invalidate?(key: string): Promise<void>
  /** Up to `limit` keys that begin with `prefix` and sort after `after`, in byte order. */
  list(prefix: string, options: ListOptions): Promise<readonly string[]>
  /** Idempotent. */
  remove(keys: readonly string[]): Promise<void>
}

/**
 * `denied`: invalid or missing credentials. `full`: out of quota or disk space. `unsupported`: the store lacks a
 * required feature, so retrying cannot help.
 */
export type StoreErrorReason = 'unreachable' | 'denied' | 'full' | 'unsupported' | 'failed'

/** A store request failed. The message names the store and suggests a fix. */
export class StoreError extends Error {
  override readonly name = 'StoreError'
  readonly reason: StoreErrorReason
  readonly outcome: 'refused' | 'unknown'

  constructor(
    reason: StoreErrorReason,
    outcome: 'refused' | 'unknown',
    message: string,
    cause?: unknown,
  ) {
    super(message, cause === undefined ? undefined : { cause })
    this.reason = reason
    this.outcome = outcome
  }
}
