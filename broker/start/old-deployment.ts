// The data directory of a standalone broker or a cluster node that is started with `storage` (move-to-storage.ts): what
// it holds, and how it was run.

import type { Chain } from '../../loglets/chain.ts'
import type { BackendMetaStore } from '../../loglets/metastore/backend-metastore.ts'
import { FileMetaStore } from '../../loglets/metastore/file.ts'
import { nodeDisk } from '../../loglets/ports/node-disk.ts'
import { resolveSettings, settingsTable } from '../applications/settings.ts'
import { adoptMetaStore } from '../cluster/metastore-kind.ts'
import { flagName, type Settings } from '../core/config/settings.ts'
import type { DataDirectory } from '../core/host/data-directory.ts'
import type { DirectoryFacts } from './plan/facts.ts'

export interface OldDeployment {
  readonly kind: 'standalone' | 'cluster'
  /** The chain of a standalone log whose import into the cluster was interrupted. */
  readonly imported?: Chain | undefined
  /** Identifies the log, and becomes the `birth` of the bucket's metastore. */
  readonly logId: string
  readonly kafkaClusterId: string
}

/** Returns undefined for a directory that is a cache already, or has never reached a metastore. */
export function findOldDeployment({
  owner,
  content,
  birth,
}: DirectoryFacts): OldDeployment | undefined {
  if (owner === undefined || owner.storage !== undefined) return undefined
  const { clusterId, nodeId, store } = owner
  if (clusterId === undefined) {
    return content.kind === 'empty'
      ? undefined
      : { kind: 'standalone', logId: store, kafkaClusterId: nodeId }
  }
  if (birth === undefined) return undefined
  return { kind: 'cluster', logId: birth, kafkaClusterId: clusterId, imported: content.chain }
}

/** The settings that open the log where it is now. */
export function oldSettings(
  settings: Settings,
  { kind }: OldDeployment,
  { nodeId }: DataDirectory,
): Settings {
  // Tiering would compete for the segments.
  const common = { ...settings, storage: '', peerUrl: '', tierTo: '' }
  if (kind === 'standalone') return { ...common, node: '', loglet: 'file', metastore: 'file' }
  return { ...common, node: nodeId }
}

/** The settings that only locate the old log. */
const oldLogSettings = ['peers', 'logDirs', 'lostLogDirs'] as const

export function oldLogFlags(settings: Settings): readonly string[] {
  return oldLogSettings.filter(name => settings[name].length > 0).map(name => `--${flagName(name)}`)
}

/** A node keeps its peer listener, where the nodes that have not moved yet expect it. */
export function withoutOldLog(settings: Settings): Settings {
  const { node, peers, storage } = settings
  const listed = peers.find(peer => peer.startsWith(`${node}=`))?.slice(node.length + 1)
  const peerUrl = settings.peerUrl || (listed ?? settingsTable.peerUrl.default)
  const removed = Object.fromEntries(oldLogSettings.map(name => [name, []]))
  return resolveSettings({ flags: { ...settings, ...removed, metastore: storage, peerUrl } })
}

/** Ties the directory to the log in `metaStore`. Until `claimAsCache`, it is still found as an old deployment. */
export async function convertToCache(
  directory: DataDirectory,
  metaStore: BackendMetaStore,
): Promise<void> {
  const disk = nodeDisk(directory.path)
  await adoptMetaStore(disk, metaStore)
  // No broker could delete these loglets any more.
  const { notes } = new FileMetaStore({ disk, dir: 'metastore' })
  for (const { id, spec } of await notes.list()) if (!spec.includes('://')) await notes.delete(id)
}
