// The first start with `storage` on the directory of a standalone broker or a cluster node. It opens the log as before,
// but without clients, and hands the chain over to the bucket's metastore (loglets/metastore/handover.ts):
//
//   1 reserve the bucket's metastore   2 move the segments (a cluster must have done so)   3 store a checkpoint
//   4 close the old metastore          5 write the chain to the bucket                     6 make the directory a cache
//
// Until step 4 the old deployment can still run, and after a crash the next start resumes. The bucket's metastore
// inherits the log's identity, by which the other nodes of a cluster recognize it. While they run, they follow the
// chain (forwarding-metastore.ts), and when they are restarted, only step 6 is left.

import { type Chain, decodeChain, logletsOf } from '../../loglets/chain.ts'
import { backendOf } from '../../loglets/durability.ts'
import type { BackendMetaStore } from '../../loglets/metastore/backend-metastore.ts'
import { FileMetaStore } from '../../loglets/metastore/file.ts'
import {
  contentOf,
  HandoverRejectedError,
  handOver,
  isReservedFor,
} from '../../loglets/metastore/handover.ts'
import type { MetaStore } from '../../loglets/metastore/metastore.ts'
import { completeCopyOf } from '../../loglets/mirror/mirror-chain.ts'
import { nodeClock } from '../../loglets/ports/node-clock.ts'
import { nodeDisk } from '../../loglets/ports/node-disk.ts'
import { locationOf } from '../../loglets/s3/s3-address.ts'
import { findLogAt } from '../../loglets/virtual-log/occupied.ts'
import { LogloomError } from '../../wire/errors.ts'
import { awaitBackend, isOutage } from '../backends/await-backend.ts'
import {
  backendRegistry,
  type OpenBackends,
  type OpenBackendsOptions,
  openBackends,
} from '../backends/open-backends.ts'
import type { ClusterNode } from '../cluster/cluster-node.ts'
import { clusterConfigOf } from '../cluster/cluster-settings.ts'
import { explainStorageError } from '../cluster/join-storage.ts'
import { openDetachedMetaStore, seenBackendMetaStore } from '../cluster/metastore-kind.ts'
import { ownChainOf } from '../cluster/standalone-log.ts'
import { detachCopy } from '../cluster/storage-copy.ts'
import { invalidConfig } from '../config/setting-value.ts'
import { checkStore } from '../engine/check-store.ts'
import type { DataDirectory } from '../host/data-directory.ts'
import {
  awaitLevel,
  moveSegments,
  requireMovedSegments,
  withoutLocalSegments,
} from './move-segments.ts'
import {
  checkIdentity,
  convertToCache,
  findOldDeployment,
  type OldDeployment,
  oldLogFlags,
  oldSettings,
} from './old-deployment.ts'
import { type Core, openCore } from './open-core.ts'
import { checkPromotion, promoteIfMirror } from './promote.ts'

const followTimeoutMs = 10_000

export interface PrepareStorageOptions extends OpenBackendsOptions {
  readonly directory: DataDirectory
  readonly onFatal: (error: Error) => void
}

/**
 * Runs before each writable start with `storage`. Afterwards the directory is a cache, and the bucket has its log.
 * @throws DATA_DIR_FOREIGN, INVALID_CONFIG, UNSUPPORTED_VERSION, LOG_UNAVAILABLE, LOG_LOST
 */
export function prepareStorage(options: PrepareStorageOptions): Promise<void> {
  return withBackends(options, async backends => {
    const { directory, settings } = options
    const old = await findOldDeployment(directory)
    if (old === undefined) return prepareCache(options, backends)
    if (settings.promote)
      throw invalidConfig(
        `${directory.path} holds a log of its own; nothing was changed`,
        'promote',
        'promote the mirror with an empty --data',
      )
    await new Move(options, old, backends).run()
  })
}

/** Runs `work` with backends of its own, and repeats it after transient errors. */
export async function withBackends(
  { settings, logger, custom }: OpenBackendsOptions,
  work: (backends: OpenBackends) => Promise<void>,
): Promise<void> {
  const backends = openBackends({ settings, logger, custom })
  try {
    await awaitBackend(() => work(backends), { clock: nodeClock, logger })
  } catch (error) {
    throw explainStorageError(error as Error)
  } finally {
    await backends.close()
  }
}

async function prepareCache(
  { settings, directory, logger }: PrepareStorageOptions,
  backends: OpenBackends,
): Promise<void> {
  const { storage, clusterId, acceptLoss } = settings
  const flags = oldLogFlags(settings).join(', ')
  if (flags !== '') logger.warn({}, `${flags} no longer has an effect, and can be removed`)
  if ((await seenBackendMetaStore(nodeDisk(directory.path))) !== undefined) return
  const metaStore = openDetachedMetaStore(storage, backends)
  if (flags !== '' && (await contentOf(metaStore)).chain === undefined)
    throw invalidConfig(
      `${flags} cannot be combined with storage for a new log, and ${directory.path} has no log to move`,
      settings.peers.length > 0 ? 'peers' : 'logDirs',
      `to move a log, use its --data; for a new log, remove ${flags}`,
    )
  await checkPromotion(metaStore, settings)
  await detachCopy(metaStore, logger, chain => {
    const registry = backendRegistry(backends.createLogletProviders(undefined))
    const readChain = async (): Promise<Chain> => completeCopyOf(chain)
    return checkStore({
      readChain,
      registry,
      clock: nodeClock,
      applied: 0,
      isAlone: false,
      acceptLoss,
    })
  })
  await promoteIfMirror(metaStore, backends, settings, logger)
  if (directory.storage !== storage)
    directory.joinCluster({ clusterId, nodeId: undefined, storage })
}

class Move {
  private readonly options: PrepareStorageOptions
  private readonly old: OldDeployment
  private readonly backends: OpenBackends
  private readonly storage: string

  constructor(options: PrepareStorageOptions, old: OldDeployment, backends: OpenBackends) {
    this.options = options
    this.old = old
    this.backends = backends
    this.storage = options.settings.storage
  }

  async run(): Promise<void> {
    const { settings, directory, logger } = this.options
    checkIdentity(settings, directory)
    try {
      await (this.old.isStandalone ? this.moveStandalone() : this.moveCluster())
    } catch (cause) {
      if (!(cause instanceof HandoverRejectedError)) throw cause
      const hint = 'correct --storage, or choose an unused prefix'
      throw new LogloomError('DATA_DIR_FOREIGN', cause.message, {}, { cause, hint })
    }
    const metaStore = this.openBucket()
    await metaStore.read()
    await convertToCache(directory, metaStore, settings)
    logger.info({ storage: this.storage }, 'the log is in the bucket, and the directory is a cache')
  }

  private async moveStandalone(): Promise<void> {
    const { directory } = this.options
    const from = new FileMetaStore({ disk: nodeDisk(directory.path), dir: 'metastore' })
    const chain = await ownChainOf(from)
    // The old metastore is closed already.
    if (chain === undefined) return this.handOver(from)
    await this.requireUnusedMetaStore()
    const loglets = [...logletsOf(chain), ...(chain.notes ?? []), ...(await from.notes.list())]
    const specs = loglets.map(({ spec }) => spec)
    if (!specs.some(spec => locationOf(spec) === locationOf(this.storage)))
      await this.requireNoLoglets()
    // A copy that shares nothing with its original may write to the bucket.
    if (directory.origin.isCopy && specs.every(spec => backendOf(spec) === undefined))
      directory.origin.claim(false)
    await this.withCore(core => this.handOver(from, core))
  }

  private async moveCluster(): Promise<void> {
    if (await this.hasArrived()) return
    try {
      await this.requireUnusedMetaStore()
      await this.withCore(async core => {
        const { cluster } = core
        if (cluster === undefined) throw new LogloomError('INTERNAL', 'the node has no cluster')
        await awaitLevel(core, cluster, this.options.logger)
        await this.handOver(cluster.metaStore, core)
        // The other nodes register in the bucket before this one looks for them there.
        await cluster.chainNotifier.notify(Number.MAX_SAFE_INTEGER, followTimeoutMs)
      })
    } catch (error) {
      // Another node has moved the log in the meantime.
      if (!(await this.hasArrived())) throw error
    }
  }

  /** `core` is absent if the old metastore is closed. Otherwise its broker does steps 2 and 3, and is closed. */
  private async handOver(from: MetaStore, core?: Core): Promise<void> {
    const { storage, old } = this
    const { directory } = this.options
    let isOpen = true
    const prepare = async (): Promise<Chain> => {
      if (core !== undefined && isOpen) {
        if (old.isStandalone) await moveSegments(core, this.options)
        await core.broker.storeCheckpoint()
        isOpen = false
        core.cluster?.release()
        await core.broker.close()
      }
      const { value = new Uint8Array() } = await from.read()
      const chain = old.isStandalone ? withoutLocalSegments(decodeChain(value)) : decodeChain(value)
      // An operator may have switched the log through another node.
      requireMovedSegments(chain, storage)
      return { ...chain, location: locationOf(storage), kafkaClusterId: old.kafkaClusterId }
    }
    const identity = { name: storage, node: directory.nodeId, store: old.logId }
    await this.retry(() => handOver({ ...identity, from, to: this.openBucket(), prepare }))
  }

  /** Waits out an outage of either metastore. */
  private retry<T>(work: () => Promise<T>): Promise<T> {
    const { logger } = this.options
    return awaitBackend(work, { clock: nodeClock, logger, shouldWait: isOutage })
  }

  private async withCore(work: (core: Core) => Promise<void>): Promise<void> {
    const { directory, logger, onFatal, custom } = this.options
    const settings = oldSettings(this.options.settings, this.old, directory)
    const config = this.old.isStandalone ? undefined : clusterConfigOf(settings)
    logger.info({ storage: this.storage }, 'moving the log to the bucket')
    const backends = openBackends({ settings, logger, custom, directory })
    const cleanups = [(): Promise<void> => backends.close()]
    try {
      const common = { settings, config, directory, backends, logger, onFatal }
      // This node no longer serves its replicas, so a log that needs them might never open.
      const onCluster = async ({ metaStore }: ClusterNode): Promise<void> => {
        const { value = new Uint8Array() } = await this.retry(() => metaStore.read())
        requireMovedSegments(decodeChain(value), this.storage)
      }
      await work(await openCore({ ...common, isMoving: true, onCluster }, cleanups))
    } finally {
      for (const close of cleanups.reverse()) await close()
    }
  }

  /** A new handle each time: an empty broker that lost a race may have given the metastore another identity first. */
  private openBucket(): BackendMetaStore {
    return openDetachedMetaStore(this.storage, this.backends, this.old.logId)
  }

  private async hasArrived(): Promise<boolean> {
    const metaStore = this.openBucket()
    const { chain } = await contentOf(metaStore)
    if (chain === undefined || metaStore.birth !== this.old.logId) return false
    if (decodeChain(chain).location !== undefined) return true
    throw new HandoverRejectedError(`${this.storage} is this cluster's --metastore already`)
  }

  private async requireUnusedMetaStore(): Promise<void> {
    const { version, notice } = await contentOf(this.openBucket())
    if (version > 0 && !isReservedFor(notice, this.old.logId)) throw this.occupied('its metastore')
  }

  private async requireNoLoglets(): Promise<void> {
    const registry = backendRegistry(this.backends.createLogletProviders(undefined))
    const id = await findLogAt(registry, this.storage)
    if (id !== undefined) throw this.occupied(`loglet ${id}`)
  }

  private occupied(evidence: string): HandoverRejectedError {
    return new HandoverRejectedError(
      `${this.storage} holds a log (${evidence}), and ${this.options.directory.path} holds another one; ` +
        'nothing was changed',
    )
  }
}
