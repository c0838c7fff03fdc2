// The log in the data directory of a broker that ran standalone, before it is imported into a cluster (import-log.ts).
// Nothing here involves other nodes, and after each step the broker can still run standalone.

import { type Chain, decodeChain, LogElsewhereError, lastSegment } from '../../loglets/chain.ts'
import { backendOf } from '../../loglets/durability.ts'
import { FileMetaStore } from '../../loglets/metastore/file.ts'
import type { MetaStore } from '../../loglets/metastore/metastore.ts'
import { adoptChain } from '../../loglets/native/adopt.ts'
import type { ReplicaDirs } from '../../loglets/native/replica-dirs.ts'
import type { Disk } from '../../loglets/ports/ports.ts'
import { leafKindOf } from '../../loglets/spec.ts'
import type { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { LogloomError } from '../../wire/errors.ts'
import { pluralize } from '../../wire/text/plural.ts'
import type { DataDirectory } from '../core/host/data-directory.ts'
import type { ClusterConfig } from './cluster-settings.ts'

export interface StandaloneLog {
  /** The metastore in the data directory. */
  readonly from: MetaStore
  /** Whether part of the log is on this node's disks, or was in its memory. */
  readonly isLocal: boolean
  /** Makes this node's log server the holder of the local segments. Returns the chain for the cluster. */
  readonly adopt: (log: VirtualLog, dirs: ReplicaDirs) => Promise<Chain>
  /** Durably marks the directory as belonging to the cluster. Idempotent. */
  readonly enter: () => void
}

const adoptableKinds: readonly string[] = ['file', 'memory']

/** The log with the chain `imported`, which a node imports into its cluster. */
export function createStandaloneLog(
  directory: DataDirectory,
  disk: Disk,
  config: ClusterConfig,
  imported: Chain,
): StandaloneLog {
  const membership = { clusterId: config.clusterId, nodeId: config.self }
  const from = new FileMetaStore({ disk, dir: 'metastore' })
  return {
    from,
    isLocal: imported.segments.some(({ spec }) => isLocal(spec)),
    adopt: async (log, dirs) => {
      await settle(log)
      const server = { node: config.self, store: directory.store }
      return adoptChain(log.chain, { dirs, server, lost: log.lostSegments() })
    },
    enter: () => directory.joinCluster(membership),
  }
}

/** The chain, while it is still in this metastore. */
export async function ownChainOf(metaStore: MetaStore): Promise<Chain | undefined> {
  const { value } = await metaStore.read()
  try {
    return value === undefined ? undefined : decodeChain(value)
  } catch (error) {
    if (error instanceof LogElsewhereError) return undefined
    throw error
  }
}

/**
 * Finishes what only a standalone broker can do. Ending the open segment records in the chain what a power failure has
 * destroyed, and makes the loglets of interrupted switches collectable.
 */
async function settle(log: VirtualLog): Promise<void> {
  const { index, spec } = lastSegment(log.chain)
  const isVolatile = log.isVolatile(spec)
  await log.reconfigure(index, isVolatile ? 'file' : spec, 'about to be imported into a cluster', {
    isRecovery: true,
  })
  // This process created the volatile segment, so it is empty rather than lost.
  if (isVolatile) await log.modify(index, 'file')
  if ((await log.pendingSpecs()).some(isLocal)) await log.collectOrphans()
}

/** @throws DATA_DIR_FOREIGN if this node cannot import the log */
export function requireImportable(path: string, { segments }: Chain, config: ClusterConfig): void {
  const foreign = (problem: string, hint: string, details = {}): LogloomError =>
    new LogloomError(
      'DATA_DIR_FOREIGN',
      `${path} belongs to a standalone broker, ${problem}. Nothing was changed`,
      { path, ...details },
      { hint },
    )
  if (config.join)
    throw foreign(
      'whose log cannot be merged into an existing cluster',
      'to make it the first node of a cluster, start it without --join; otherwise give this node an empty directory',
    )
  const canAdopt = (spec: string): boolean =>
    config.roles.has('logserver') && adoptableKinds.includes(leafKindOf(spec))
  const stranded = segments.filter(({ spec }) => isLocal(spec) && !canAdopt(spec))
  if (stranded.length === 0) return
  const specs = [...new Set(stranded.map(({ spec }) => spec))].join(', ')
  const indexes = stranded.map(({ index }) => index)
  throw foreign(
    `and other nodes cannot reach its log: ${pluralize(stranded.length, 'segment')} ` +
      `(${indexes.slice(0, 10).join(', ')}${stranded.length > 10 ? ', …' : ''}) on ${specs}`,
    'a node with the logserver role can import file segments; or start it without --node, ' +
      'run `logloom log switch SPEC` and `logloom log move all SPEC` ' +
      'with a storage backend that all nodes can reach, and start it again',
    { segments: indexes.slice(0, 100) },
  )
}

const isLocal = (spec: string): boolean => backendOf(spec) === undefined
