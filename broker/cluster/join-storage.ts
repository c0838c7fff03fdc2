// Registers a broker with `storage`. That is its first write to the bucket, and fences its predecessor, so a broker
// that cannot serve the log must fail earlier. The plan of its start has checked what the prefix holds.

import { decodeChain, LogElsewhereError } from '../../loglets/chain.ts'
import type { SeenState } from '../../loglets/metastore/backend-metastore.ts'
import { ForeignMetaStoreError } from '../../loglets/metastore/cluster-metastore.ts'
import { HandoverRejectedError } from '../../loglets/metastore/handover.ts'
import {
  MetaStoreCorruptError,
  MetaStoreRolledBackError,
  MetaStoreUnavailableError,
} from '../../loglets/metastore/metastore.ts'
import type { Clock } from '../../loglets/ports/ports.ts'
import { type ErrorCode, LogloomError } from '../../wire/errors.ts'
import { awaitBackend, isOutage } from '../core/backends/await-backend.ts'
import { invalidConfig } from '../core/config/setting-value.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import type { Discovery } from './discovery.ts'
import { rejectCopy } from './storage-copy.ts'

export interface JoinStorageOptions {
  readonly discovery: Discovery
  /** Rejects an incomplete bucket. */
  readonly checkStore: () => Promise<unknown>
  readonly clock: Clock
  readonly logger: BrokerLogger
}

/**
 * Registers this process. The bucket has responded before, so it waits out any outage.
 * @throws LOG_UNAVAILABLE, LOG_LOST, DATA_DIR_FOREIGN, INVALID_CONFIG, UNSUPPORTED_VERSION, NODE_FENCED
 */
export async function joinStorage(options: JoinStorageOptions): Promise<void> {
  const { discovery, clock, logger } = options
  const { metaStore } = discovery
  const join = async (): Promise<void> => {
    const { value } = await metaStore.read()
    // This also waits for a log that is being moved to the bucket.
    if (value !== undefined) rejectCopy(metaStore.name, decodeChain(value))
    rejectFixedPeers(metaStore.name, metaStore.header)
    await options.checkStore()
    await discovery.register()
  }
  const shouldWait = (error: unknown): boolean =>
    error instanceof LogElsewhereError ? error.notice.notice === 'expected' : isOutage(error)
  await awaitBackend(join, { clock, logger, shouldWait }).catch((error: Error) => {
    throw explainStorageError(error)
  })
  await discovery.awaitOldBrokers()
}

/** @throws INVALID_CONFIG */
export function rejectFixedPeers(name: string, header: SeenState | undefined): void {
  const { members = [], registry, version = 0 } = header ?? {}
  if (members.length === 0 || registry !== undefined || version === 0) return
  throw invalidConfig(
    `${name} is the metastore of a cluster with fixed peers; nothing was changed`,
    'storage',
    'join that cluster with --node, --peers and --metastore, or choose another prefix',
  )
}

const explanations: readonly (readonly [new (message: string) => Error, ErrorCode, string])[] = [
  [ForeignMetaStoreError, 'DATA_DIR_FOREIGN', 'correct --storage, or use an empty --data'],
  [
    MetaStoreRolledBackError,
    'DATA_DIR_FOREIGN',
    'correct --storage, or restore the object PREFIX/metastore; for a new or restored log, use an empty --data',
  ],
  [HandoverRejectedError, 'DATA_DIR_FOREIGN', 'correct --storage, or choose an unused prefix'],
  [MetaStoreCorruptError, 'LOG_LOST', 'check --storage, and the object PREFIX/metastore'],
  [MetaStoreUnavailableError, 'LOG_UNAVAILABLE', 'check --storage and the AWS credentials'],
]

/** Adds the remedy to an error of the bucket's metastore. */
export function explainStorageError(cause: Error): Error {
  const [, code, hint] = explanations.find(([type]) => cause instanceof type) ?? []
  return code && hint ? new LogloomError(code, cause.message, {}, { cause, hint }) : cause
}
