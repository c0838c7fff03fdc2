// The checks before a broker with `storage` registers. Registering is its first write to the bucket, and fences its
// predecessor, so a misconfigured broker must fail earlier.

import { decodeChain, LogElsewhereError } from '../../loglets/chain.ts'
import { ForeignMetaStoreError } from '../../loglets/metastore/cluster-metastore.ts'
import {
  MetaStoreCorruptError,
  MetaStoreRolledBackError,
  MetaStoreUnavailableError,
} from '../../loglets/metastore/metastore.ts'
import type { Clock } from '../../loglets/ports/ports.ts'
import type { LogletRegistry } from '../../loglets/registry.ts'
import { findLogAt } from '../../loglets/virtual-log/occupied.ts'
import { type ErrorCode, LogloomError } from '../../wire/errors.ts'
import { awaitBackend, isOutage } from '../backends/await-backend.ts'
import type { BrokerLogger } from '../host/logger.ts'
import type { Discovery } from './discovery.ts'
import { rejectCopy } from './storage-copy.ts'

export interface JoinStorageOptions {
  readonly discovery: Discovery
  readonly registry: LogletRegistry
  /** Rejects an incomplete bucket. */
  readonly checkStore: () => Promise<unknown>
  readonly clock: Clock
  readonly logger: BrokerLogger
}

/**
 * Registers this process. Once the bucket has responded, it waits out any outage.
 * @throws LOG_UNAVAILABLE, LOG_LOST, DATA_DIR_FOREIGN, INVALID_CONFIG, UNSUPPORTED_VERSION, NODE_FENCED
 */
export async function joinStorage(options: JoinStorageOptions): Promise<void> {
  const { discovery, clock, logger } = options
  const { metaStore } = discovery
  let hasResponded = (await metaStore.known()).instance > 0
  const join = async (): Promise<void> => {
    const { value } = await metaStore.read()
    hasResponded = true
    // This also waits for a log that is being moved to the bucket.
    if (value !== undefined) rejectCopy(metaStore.name, decodeChain(value))
    await checkPrefix(options)
    await options.checkStore()
    await discovery.register()
  }
  const shouldWait = (error: unknown): boolean =>
    error instanceof LogElsewhereError
      ? error.notice.notice === 'expected'
      : hasResponded && isOutage(error)
  await awaitBackend(join, { clock, logger, shouldWait }).catch((error: Error) => {
    throw explainStorageError(error)
  })
}

async function checkPrefix({
  discovery: { metaStore },
  registry,
}: JoinStorageOptions): Promise<void> {
  const { name, members } = metaStore
  const { version } = await metaStore.known()
  if (members.length > 0 && metaStore.registry === undefined && version > 0)
    throw new LogloomError(
      'INVALID_CONFIG',
      `${name} is the metastore of a cluster with fixed peers; nothing was changed`,
      { key: 'storage' },
      { hint: 'join that cluster with --node, --peers and --metastore, or choose another prefix' },
    )
  if (version > 0) return
  const loglet = await findLogAt(registry, name)
  // Another broker may have just created this log.
  if (loglet !== undefined && (await metaStore.read()).version === 0)
    throw new LogloomError(
      'DATA_DIR_FOREIGN',
      `${name} holds a log (loglet ${loglet}), but not its metastore; nothing was changed`,
      { loglet },
      {
        hint:
          'restore the object PREFIX/metastore, or use the data directory of the broker that wrote this log; ' +
          'for a new log, choose another prefix',
      },
    )
}

const explanations: readonly (readonly [new (message: string) => Error, ErrorCode, string])[] = [
  [ForeignMetaStoreError, 'DATA_DIR_FOREIGN', 'correct --storage, or use an empty --data'],
  [
    MetaStoreRolledBackError,
    'DATA_DIR_FOREIGN',
    'correct --storage, or restore the object PREFIX/metastore; for a new or restored log, use an empty --data',
  ],
  [MetaStoreCorruptError, 'LOG_LOST', 'check --storage, and the object PREFIX/metastore'],
  [MetaStoreUnavailableError, 'LOG_UNAVAILABLE', 'check --storage and the AWS credentials'],
]

/** Adds the remedy to an error of the bucket's metastore. */
export function explainStorageError(cause: Error): Error {
  const [, code, hint] = explanations.find(([type]) => cause instanceof type) ?? []
  return code && hint ? new LogloomError(code, cause.message, {}, { cause, hint }) : cause
}
