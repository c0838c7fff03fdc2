// The MetaStore: one versioned value with compare-and-set (architecture.md 4.3). It decides which of several concurrent
// reconfigurations wins, and is never on the append path: when it is down, appends continue and only reconfiguration
// waits.

export interface MetaStore {
  /** How long a rate limit of the store would delay a write that starts now. Default 0. */
  readonly writeDelayMs?: number
  /** Whether reads and writes are rounds of a consensus protocol, so that a read can delay a write. Default false. */
  readonly isVoted?: boolean
  /** The size of the largest value that `write` accepts. Default: no limit. */
  readonly valueBytesMax?: number | undefined
  /** The current value. Version 0 and no value before the first write. Linearizable. */
  read(): Promise<{ readonly value: Uint8Array | undefined; readonly version: number }>
  /**
   * Durably writes the value as version `expectedVersion + 1` if the version is still `expectedVersion`. Otherwise
   * returns the current version. If the promise rejects, the outcome is unknown: read again.
   */
  write(value: Uint8Array, expectedVersion: number): Promise<WriteResult>
  /**
   * Does the part of the next `write` that does not depend on its value, which makes that faster. It changes no value.
   * @throws {MetaStoreUnavailableError}
   */
  prepareWrite?(): Promise<void>
  /** Frees a client that its backend would otherwise keep until it is closed. No call may follow. */
  dispose?(): Promise<void>
  /**
   * Records the loglets that this node has created but not yet added to the chain. Without it, a crash may leave
   * orphaned stores.
   */
  readonly notes?: NoteStore
}

export type WriteResult =
  | { readonly ok: true; readonly version: number }
  | { readonly ok: false; readonly version: number; readonly value: Uint8Array | undefined }

/**
 * An intent record for a loglet that this node is about to create or retire. `expectedIndex` and `expectedVersion` are
 * the last segment and the version that the chain update expects. The loglet may be deleted once the chain is past them
 * and does not refer to it.
 */
export interface Note {
  readonly id: string
  readonly spec: string
  readonly placement?: readonly string[]
  readonly expectedIndex?: number
  readonly expectedVersion?: number
}

/** This node's durable intent records, by loglet id. */
export interface NoteStore {
  list(): Promise<readonly Note[]>
  /** Durable once resolved; replaces an older note of the same id. */
  put(note: Note): Promise<void>
  /** Idempotent. */
  delete(id: string): Promise<void>
}

/**
 * Opens metastores on a storage backend: `KIND://ADDRESS`. They share the process's connections to the backend, and are
 * closed with them.
 */
export interface MetaStoreProvider {
  readonly kind: string
  /** Does no I/O. @throws {LogletSpecError} for an invalid address */
  validate(address: string): void
  /**
   * The metastore at the address, which is created by its first write. Does no I/O. While the backend is unreachable or
   * rejects this process, `read` and `write` reject within seconds with a {@link MetaStoreUnavailableError} that names
   * the backend and the remedy; they never report an empty value.
   */
  open(address: string): MetaStore
}

/** The metastore is unreachable or has too many concurrent writers. The outcome of a write is unknown: read again. */
export class MetaStoreUnavailableError extends Error {
  override readonly name: string = 'MetaStoreUnavailableError'
  readonly code = 'METASTORE_UNAVAILABLE'
}

/** The stored value is corrupt. Nothing is overwritten; an operator must decide what to do. */
export class MetaStoreCorruptError extends Error {
  override readonly name: string = 'MetaStoreCorruptError'
  readonly code = 'METASTORE_CORRUPT'
}

/** The metastore is missing, or older than this node has seen it. */
export class MetaStoreRolledBackError extends MetaStoreCorruptError {
  override readonly name = 'MetaStoreRolledBackError'
}
