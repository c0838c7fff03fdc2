// The interface between the broker and a storage backend.

import type { Sequencing } from '../../../loglets/block/sequencing.ts'
import type { CachePool } from '../../../loglets/cache/cache-pool.ts'
import type { LogletProvider } from '../../../loglets/contract.ts'
import type { MetaStoreProvider } from '../../../loglets/metastore/metastore.ts'
import type { BackendStatus } from './backend-monitor.ts'

/** Tells whether another process has replaced this one. */
export interface WriteFence {
  /** Aborted once this process is known to be fenced. */
  readonly signal: AbortSignal
  /** Asks the metastore. Rejects unless this process may still write. */
  check(): Promise<void>
}

/** What this process may write to remote storage. */
export interface StorePolicy {
  /** True on a copy of a data directory, and for a read-only broker. */
  readonly isReadOnly: () => boolean
  /** Undefined unless this process is registered in the metastore. */
  readonly fence?: () => WriteFence | undefined
}

export interface Backend {
  readonly kind: string
  /** Called once. With `sequencing`, one broker writes on behalf of the cluster if the backend benefits from that. */
  createLogletProvider(sequencing: Sequencing | undefined, caches: CachePool): LogletProvider
  readonly metastore?: MetaStoreProvider
  /** One per open connection. */
  monitors(): readonly BackendStatus[]
  close(): Promise<void>
}
