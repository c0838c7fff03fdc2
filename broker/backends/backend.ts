// The interface between the broker and a storage backend.

import type { Sequencing } from '../../loglets/block/sequencing.ts'
import type { LogletProvider } from '../../loglets/contract.ts'
import type { MetaStoreProvider } from '../../loglets/metastore/metastore.ts'
import type { BackendMonitor } from './backend-monitor.ts'

/** What this process may write to remote storage. */
export interface WritePolicy {
  /** True on a copy of a data directory. */
  readonly isReadOnly: () => boolean
  /** False until all cluster members can read checksummed entries. */
  readonly writesChecksums: () => boolean
  /** False until all cluster members know the copy of the heads at the end of a block. */
  readonly writesHeads: () => boolean
}

export interface Backend {
  readonly kind: string
  /** Called once. With `sequencing`, one broker writes on behalf of the cluster if the backend benefits from that. */
  createLogletProvider(sequencing: Sequencing | undefined): LogletProvider
  readonly metastore?: MetaStoreProvider
  /** One per open connection. */
  monitors(): readonly BackendMonitor[]
  close(): Promise<void>
}
