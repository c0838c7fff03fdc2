// The start of a standalone broker with `fromStorage`: the log's chain moves from a bucket to the data directory
// (loglets/metastore/handover.ts). No record is copied.
//
//   1 promote, if it is a mirror   2 hand the chain over   3 fence the bucket's brokers   4 continue on local disks
//
// The chain keeps its `location` until step 4 (continue-locally.ts) is complete, so a start resumes after a crash.

import { decodeChain, LogElsewhereError } from '../../loglets/chain.ts'
import type { BackendMetaStore } from '../../loglets/metastore/backend-metastore.ts'
import { FileMetaStore } from '../../loglets/metastore/file.ts'
import {
  contentOf,
  forgetChain,
  HandoverRejectedError,
  handOver,
} from '../../loglets/metastore/handover.ts'
import { nodeClock } from '../../loglets/ports/node-clock.ts'
import { nodeDisk } from '../../loglets/ports/node-disk.ts'
import { LogloomError } from '../../wire/errors.ts'
import { backendRegistry, type OpenBackends } from '../backends/open-backends.ts'
import { openDetachedMetaStore } from '../cluster/metastore-kind.ts'
import { ownChainOf } from '../cluster/standalone-log.ts'
import { rejectCopy } from '../cluster/storage-copy.ts'
import { invalidConfig } from '../config/setting-value.ts'
import { checkStore } from '../engine/check-store.ts'
import { featureLevel } from '../state/feature-level.ts'
import { type PrepareStorageOptions, withBackends } from './move-to-storage.ts'
import { checkPromotion, promoteIfMirror } from './promote.ts'

/** Steps 1 to 3. @throws DATA_DIR_FOREIGN, INVALID_CONFIG, UNSUPPORTED_VERSION, LOG_UNAVAILABLE, LOG_LOST */
export async function leaveStorage(options: PrepareStorageOptions): Promise<void> {
  const { directory, settings, logger } = options
  const local = new FileMetaStore({ disk: nodeDisk(directory.path), dir: 'metastore' })
  const own = await ownChainOf(local)
  if (own !== undefined && own.location === undefined) {
    logger.warn({}, `${directory.path} has its own log, so --from-storage has no effect`)
    return
  }
  await withBackends(options, async backends => {
    const from = openDetachedMetaStore(settings.fromStorage, backends)
    await checkSource(from, options, backends)
    directory.raiseLevel(featureLevel)
    const { nodeId: node, store } = directory
    const to = { read: local.read.bind(local), write: local.writeAs.bind(local), birth: store }
    const name = `in the data directory of node ${node}`
    await handOver({ from, to, name, node, store }).catch((cause: Error) => {
      if (!(cause instanceof HandoverRejectedError)) throw cause
      const hint = 'start the broker that has the log now'
      throw new LogloomError('DATA_DIR_FOREIGN', cause.message, {}, { cause, hint })
    })
    await from.changeRegistry(registry => registry && { ...registry, brokers: [] })
    await forgetChain(from)
  })
}

async function checkSource(
  from: BackendMetaStore,
  { directory, settings, logger }: PrepareStorageOptions,
  backends: OpenBackends,
): Promise<void> {
  const { name } = from
  const { chain: value, notice } = await contentOf(from)
  if (notice?.notice === 'left' && notice.birth === directory.store) return
  if (notice !== undefined) throw new LogElsewhereError(notice)
  const { level = 0 } = from.registry ?? {}
  if (value === undefined || decodeChain(value).location === undefined)
    throw invalidConfig(
      `${name} holds no log of brokers with --storage; nothing was changed`,
      'fromStorage',
      'use the address that they were started with',
    )
  if (level > featureLevel)
    throw new LogloomError(
      'UNSUPPORTED_VERSION',
      `${name} has feature level ${level}, but this version supports up to ${featureLevel}`,
      { limit: featureLevel, actual: level },
      { hint: 'upgrade logloom' },
    )
  rejectCopy(name, decodeChain(value))
  await checkPromotion(from, settings)
  await promoteIfMirror(from, backends, settings, logger)
  await checkStore({
    readChain: async () => decodeChain((await from.read()).value ?? value),
    registry: backendRegistry(backends.createLogletProviders(undefined)),
    clock: nodeClock,
    applied: 0,
    isAlone: false,
    acceptLoss: settings.acceptLoss,
  })
}
