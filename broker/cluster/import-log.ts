// Turns a standalone broker into the first node of a cluster and imports its log: the metastore in its data directory
// hands the chain over to the cluster's metastore (loglets/metastore/handover.ts). No record is copied: this node's log
// server adopts the local segments (standalone-log.ts), and repair/ adds their other replicas later.
//
// A log is owned by the process that may change its chain. Three processes could become a second owner, and none does:
//
// 1. The old broker, restarted on this directory. The directory is locked while a node uses it. Afterwards its
//    metastore says that the log has moved, which every version rejects, and cluster.json marks it as a cluster node.
// 2. A cluster node with an empty directory, which would create its own log. The cluster's metastore is reserved for
//    this log before the directory releases it, so that node waits.
// 3. The old broker on a copy of this directory. Its local segments are its own, and the cluster first seals the open
//    one. A standalone broker never continues a remote segment that another process has sealed
//    (loglets/virtual-log/foreign-seal.ts), so the copy stops before it writes anything.
//
// A crash at any point leaves the log in one of the two metastores, or in transit with a notice in both. The next start
// of this node resumes from there.

import { type Chain, lastSegment } from '../../loglets/chain.ts'
import { LogletUnavailableError } from '../../loglets/contract.ts'
import { majority } from '../../loglets/majority.ts'
import type { ClusterMetaStore } from '../../loglets/metastore/cluster-metastore.ts'
import {
  forgetChain,
  HandoverRejectedError,
  handOver,
  pendingChainOf,
} from '../../loglets/metastore/handover.ts'
import type { ReplicaDirs } from '../../loglets/native/replica-dirs.ts'
import { nodeClock } from '../../loglets/ports/node-clock.ts'
import type { Disk } from '../../loglets/ports/ports.ts'
import type { LogletRegistry } from '../../loglets/registry.ts'
import type { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { retry } from '../../wire/async/backoff.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { BrokerCore } from '../core/api.ts'
import { asUnavailable } from '../core/engine/unavailable.ts'
import { LogThrottle } from '../core/host/log-throttle.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import type { ClusterConfig } from './cluster-settings.ts'
import { forgetCluster } from './metastore-kind.ts'
import type { Roster } from './roster.ts'
import type { PeerList } from './rpc/peer-list.ts'
import { ownChainOf, type StandaloneLog } from './standalone-log.ts'

export interface LogImportOptions {
  readonly standaloneLog: StandaloneLog
  readonly metaStore: ClusterMetaStore
  readonly config: ClusterConfig
  readonly roster: Pick<Roster, 'broadcast' | 'members' | 'logServersTotal'>
  /** The data directory, and its id. */
  readonly disk: Disk
  readonly store: string
  readonly dirs: ReplicaDirs
  readonly logger: BrokerLogger
  /** Throws to abort a wait. */
  readonly check: () => void
}

const backoff = { baseMs: 25, maxMs: 250 }

/** The steps of an import, in the order in which a starting node runs them. */
export class LogImport {
  private readonly options: LogImportOptions
  private isRejected = false

  constructor(options: LogImportOptions) {
    this.options = options
  }

  /**
   * Moves the chain, retrying while the cluster is unavailable. `openStandalone` opens the log as a standalone broker.
   * @throws DATA_DIR_FOREIGN, UNSUPPORTED_VERSION
   */
  async handOver(
    registry: LogletRegistry,
    openStandalone: () => Promise<VirtualLog>,
  ): Promise<void> {
    const { standaloneLog, metaStore, config, store, dirs } = this.options
    const { self: node, metastore: name } = config
    const { from, isLocal, enter: onLeft } = standaloneLog
    const prepare = async (chain: Chain): Promise<Chain> => {
      registry.requireProviders(chain)
      if (!isLocal) return chain
      const log = await openStandalone()
      try {
        return await standaloneLog.adopt(log, dirs)
      } finally {
        await log.close()
      }
    }
    try {
      await this.retryWhileUnavailable(async () => {
        if (isLocal && (await ownChainOf(from)) !== undefined) await this.checkNodes()
        await handOver({ from, to: metaStore, name, node, store, prepare, onLeft })
      })
    } catch (cause) {
      const error = cause instanceof HandoverRejectedError ? handoverError(cause) : cause
      this.isRejected = error instanceof LogloomError && rejectionCodes.includes(error.code)
      throw error
    }
  }

  /** Continues the log in a new segment, which fences the old broker and its copies. */
  async fence(log: VirtualLog): Promise<void> {
    const imported = await pendingChainOf(this.options.standaloneLog.from)
    if (imported === undefined) return
    const { id, index, spec } = lastSegment(imported)
    await this.retryWhileUnavailable(async () => {
      if (lastSegment(log.chain).id === id)
        await log.reconfigure(index, spec, 'imported into a cluster', { isRecovery: true })
    })
  }

  /** Call it once this node's broker is open: until then, a restart must find the import unfinished. */
  async finish(broker: Pick<BrokerCore, 'endSessions'>, peers: PeerList): Promise<void> {
    const { standaloneLog, config, logger } = this.options
    // The standalone broker had another node id, and would remain maintenance leader and coordinator until its timeout.
    await broker.endSessions(node => !peers.all.has(node))
    await forgetChain(standaloneLog.from)
    logger.info({ register: config.metastore }, 'the log was imported into the cluster')
  }

  /**
   * Call it once the node has stopped. A directory that is still standalone must not remember a cluster that rejected
   * it, or it could never be imported into another.
   */
  async close(): Promise<void> {
    const { standaloneLog, disk } = this.options
    if (this.isRejected && (await ownChainOf(standaloneLog.from)) !== undefined)
      await forgetCluster(disk)
  }

  /** Checks that the cluster can continue a log on its log servers, while the broker can still go back. */
  private async checkNodes(): Promise<void> {
    const { roster } = this.options
    await roster.broadcast()
    const members = roster.members()
    const up = members.filter(({ store }) => store !== undefined).length
    const total = roster.logServersTotal()
    if (up < majority(total))
      throw new LogletUnavailableError(
        `${up} of ${total} log servers are up, and ${majority(total)} are needed: start the other nodes`,
      )
  }

  /** Retries while the metastore, the log servers or the storage backend are unavailable. */
  private retryWhileUnavailable(work: () => Promise<void>): Promise<void> {
    const { logger, check } = this.options
    const reminder = new LogThrottle(nodeClock)
    return retry(work, {
      backoff,
      sleep: ms => nodeClock.sleep(ms),
      shouldRetry: error => {
        const unavailable = asUnavailable(error)
        if (unavailable === undefined) return false
        check()
        if (reminder.isDue)
          logger.warn({ error: unavailable.message }, 'waiting to import the log into the cluster')
        return true
      },
    })
  }
}

const rejectionCodes: readonly string[] = ['DATA_DIR_FOREIGN', 'UNSUPPORTED_VERSION']
const restartOthers = 'start the other nodes with empty directories and --join'

function handoverError(error: HandoverRejectedError): LogloomError {
  return new LogloomError(
    'DATA_DIR_FOREIGN',
    error.message,
    {},
    {
      cause: error,
      hint:
        `if the cluster was just created by mistake, stop it, ${restartOthers} ` +
        '(and another path in --metastore, if it is external); otherwise give this node an empty directory',
    },
  )
}
