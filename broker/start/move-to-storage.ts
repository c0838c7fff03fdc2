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
import { withAnnotation } from '../../loglets/chain-annotation.ts'
import { backendOf } from '../../loglets/durability.ts'
import type { BackendMetaStore } from '../../loglets/metastore/backend-metastore.ts'
import { FileMetaStore } from '../../loglets/metastore/file.ts'
import { contentOf, handOver } from '../../loglets/metastore/handover.ts'
import type { MetaStore } from '../../loglets/metastore/metastore.ts'
import { nodeClock } from '../../loglets/ports/node-clock.ts'
import { nodeDisk } from '../../loglets/ports/node-disk.ts'
import { locationOf } from '../../loglets/s3/s3-address.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { ClusterNode } from '../cluster/cluster-node.ts'
import { clusterConfigOf } from '../cluster/cluster-settings.ts'
import { openDetachedMetaStore, rejectCopyWithMetaStore } from '../cluster/metastore-kind.ts'
import { ownChainOf } from '../cluster/standalone-log.ts'
import { awaitBackend, isOutage } from '../core/backends/await-backend.ts'
import { type OpenBackends, openBackends } from '../core/backends/open-backends.ts'
import type { Settings } from '../core/config/settings.ts'
import { annotations } from '../core/host/chain-annotations.ts'
import { type BucketStepOptions, withMetaStore } from './bucket-step.ts'
import { nodeSteps, standaloneSteps } from './core-steps.ts'
import { moveSegments, requireMovedSegments, withoutLocalSegments } from './move-segments.ts'
import { convertToCache, type OldDeployment, oldSettings } from './old-deployment.ts'
import { type Core, type CoreSteps, openCore } from './open-core.ts'
import { ResourceStack } from './resource-stack.ts'

const followTimeoutMs = 10_000

/** @throws DATA_DIR_FOREIGN, INVALID_CONFIG, UNSUPPORTED_VERSION, LOG_UNAVAILABLE, LOG_LOST */
export function moveToStorage(options: BucketStepOptions, old: OldDeployment): Promise<void> {
  return withMetaStore(options, (_, backends) => new Move(options, old, backends).run())
}

class Move {
  private readonly options: BucketStepOptions
  private readonly old: OldDeployment
  private readonly backends: OpenBackends
  private readonly storage: string

  constructor(options: BucketStepOptions, old: OldDeployment, backends: OpenBackends) {
    this.options = options
    this.old = old
    this.backends = backends
    this.storage = options.settings.storage
  }

  async run(): Promise<void> {
    const { directory, logger } = this.options
    await (this.old.kind === 'standalone' ? this.moveStandalone() : this.moveCluster())
    const metaStore = this.openBucket()
    await metaStore.read()
    await convertToCache(directory, metaStore)
    logger.info({ storage: this.storage }, 'the log is in the bucket, and the directory is a cache')
  }

  private async moveStandalone(): Promise<void> {
    const { directory } = this.options
    const from = new FileMetaStore({ disk: nodeDisk(directory.path), dir: 'metastore' })
    const chain = await ownChainOf(from)
    // The old metastore is closed already.
    if (chain === undefined) return this.handOver(from)
    const loglets = [...logletsOf(chain), ...(chain.notes ?? []), ...(await from.notes.list())]
    const specs = loglets.map(({ spec }) => spec)
    // A copy that shares nothing with its original may write to the bucket.
    if (directory.origin.isCopy && specs.every(spec => backendOf(spec) === undefined))
      directory.origin.claim(false)
    await this.withCore(core => this.handOver(from, core))
  }

  private async moveCluster(): Promise<void> {
    if (await this.hasArrived()) return
    try {
      await this.withCore(async core => {
        const { cluster } = core
        if (cluster === undefined) throw new LogloomError('INTERNAL', 'the node has no cluster')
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
        if (old.kind === 'standalone') await moveSegments(core, this.options)
        await core.broker.storeCheckpoint()
        isOpen = false
        core.cluster?.release()
        await core.broker.close()
      }
      const { value = new Uint8Array() } = await from.read()
      const chain =
        old.kind === 'standalone' ? withoutLocalSegments(decodeChain(value)) : decodeChain(value)
      // An operator may have switched the log through another node.
      requireMovedSegments(chain, storage)
      return withAnnotation(
        { ...chain, location: locationOf(storage) },
        annotations.kafkaClusterId,
        old.kafkaClusterId,
      )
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
    const { directory, logger, onFatal, onFlagChecked } = this.options
    const settings = oldSettings(this.options.settings, this.old, directory)
    const steps = this.old.kind === 'standalone' ? standaloneSteps : this.oldNodeSteps(settings)
    logger.info({ storage: this.storage }, 'moving the log to the bucket')
    // A node no longer serves its replicas, so a log that needs them might never open.
    const beforeLog = async (cluster: ClusterNode | undefined): Promise<void> => {
      if (cluster === undefined) return
      const { value = new Uint8Array() } = await this.retry(() => cluster.metaStore.read())
      requireMovedSegments(decodeChain(value), this.storage)
    }
    const resources = new ResourceStack(logger)
    try {
      const backends = resources.use(openBackends({ ...this.options, settings }))
      await work(
        await openCore(steps, {
          settings,
          directory,
          backends,
          resources,
          beforeLog,
          logger,
          onFatal,
          onFlagChecked,
        }),
      )
    } finally {
      await resources.close()
    }
  }

  private oldNodeSteps(settings: Settings): CoreSteps {
    rejectCopyWithMetaStore(this.options.directory.origin, settings)
    return {
      ...nodeSteps(clusterConfigOf(settings)),
      imported: this.old.imported,
      onLogMoved: 'fail',
    }
  }

  /** A new handle each time: an empty broker that lost a race may have given the metastore another identity first. */
  private openBucket(): BackendMetaStore {
    return openDetachedMetaStore(this.storage, this.backends, this.old.logId)
  }

  private async hasArrived(): Promise<boolean> {
    const metaStore = this.openBucket()
    const { chain } = await contentOf(metaStore)
    return chain !== undefined && metaStore.birth === this.old.logId
  }
}
