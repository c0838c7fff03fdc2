// The data directory of a standalone broker or a cluster node that is started with `storage` (move-to-storage.ts): what
// it holds, how it was run, and what the operator must keep before it becomes a cache.

import { join, relative, resolve } from 'node:path'
import { logletsRoot } from '../../loglets/file/log-dir.ts'
import type { BackendMetaStore } from '../../loglets/metastore/backend-metastore.ts'
import { FileMetaStore } from '../../loglets/metastore/file.ts'
import { nodeDisk } from '../../loglets/ports/node-disk.ts'
import { LogloomError } from '../../wire/errors.ts'
import { resolveSettings, settingsTable } from '../applications/settings.ts'
import { adoptMetaStore, storedBirth } from '../cluster/metastore-kind.ts'
import { invalidConfig } from '../config/setting-value.ts'
import { flagName, type Settings } from '../config/settings.ts'
import { readOnlyOwner } from '../host/cluster-file.ts'
import type { DataDirectory } from '../host/data-directory.ts'
import { readOptional } from '../host/small-files.ts'
import { hasState } from './open-core.ts'

export interface OldDeployment {
  readonly isStandalone: boolean
  /** Identifies the log, and becomes the `birth` of the bucket's metastore. */
  readonly logId: string
  readonly kafkaClusterId: string
}

/**
 * Undefined for a directory that is a cache already, or has never held a log.
 * @throws DATA_DIR_FOREIGN if it has data, but no metastore that says which log that is
 */
export async function findOldDeployment(
  directory: DataDirectory,
): Promise<OldDeployment | undefined> {
  const { path, clusterId, nodeId, store, storage } = directory
  if (storage !== undefined) return undefined
  if (clusterId === readOnlyOwner.clusterId)
    throw foreign(path, 'belongs to a read-only broker', 'delete it, or choose another --data')
  const disk = nodeDisk(path)
  if (clusterId === undefined) {
    const { version } = await new FileMetaStore({ disk, dir: 'metastore' }).read()
    if (version > 0) return { isStandalone: true, logId: store, kafkaClusterId: nodeId }
  } else {
    const logId = await storedBirth(disk)
    if (logId !== undefined) return { isStandalone: false, logId, kafkaClusterId: clusterId }
  }
  const hasLoglets = (await disk.exists(logletsRoot)) && (await disk.list(logletsRoot)).length > 0
  if (hasLoglets || hasState(directory))
    throw foreign(
      path,
      'holds a log, but not its metastore',
      'restore its metastore directory from a backup, or choose another --data',
    )
  return undefined
}

/** The settings that open the log where it is now. @throws INVALID_CONFIG */
export function oldSettings(
  settings: Settings,
  { isStandalone }: OldDeployment,
  { nodeId, path }: DataDirectory,
): Settings {
  // Tiering would compete for the segments.
  const common = { ...settings, storage: '', peerUrl: '', tierTo: '' }
  if (isStandalone) return { ...common, node: '', loglet: 'file', metastore: 'file' }
  if (settings.peers.length === 0)
    throw invalidConfig(
      `${path} belongs to node ${nodeId} of a cluster that has not moved to the bucket yet; nothing was changed`,
      'peers',
      "keep the node's --peers, --metastore and cluster secret until it has started with --storage",
    )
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

/** @throws INVALID_CONFIG if deleting the directory would lose a secret, or the cluster would get another name */
export function checkIdentity(settings: Settings, { path, clusterId }: DataDirectory): void {
  if (clusterId !== undefined && clusterId !== settings.clusterId)
    throw invalidConfig(
      `${path} belongs to cluster ${clusterId}, but clusterId is ${settings.clusterId}; nothing was changed`,
      'clusterId',
      `pass --cluster-id ${clusterId}`,
    )
  const tokenSecrets = [
    ['adminTokenFile', 'admin.token', 'the admin token'],
    ['tokenKeyFile', 'token.key', 'the key of the tokens that were minted so far'],
  ] as const
  const proofKey = ['proofKeyFile', 'proof.key', 'the signing key of verifiable topics'] as const
  const secrets = [...(settings.authentication === 'required' ? tokenSecrets : []), proofKey]
  for (const [name, file, what] of secrets) {
    const old = join(path, file)
    const text = readOptional(old)?.trim()
    const supplied = settings[name]
    const isInside = supplied !== '' && !relative(path, resolve(supplied)).startsWith('..')
    const isSame = supplied !== '' && readOptional(supplied)?.trim() === text
    if (isInside || (text !== undefined && !isSame))
      throw invalidConfig(
        `${isInside ? supplied : old} is ${what}, but with storage the directory is only a cache; nothing was changed`,
        name,
        `copy it out of the directory and pass --${flagName(name)} COPY, or delete it to give it up`,
      )
  }
}

/** Makes the directory a cache of the log in `metaStore`. After a crash it is still found as an old deployment. */
export async function convertToCache(
  directory: DataDirectory,
  metaStore: BackendMetaStore,
  { clusterId, storage }: Settings,
): Promise<void> {
  const disk = nodeDisk(directory.path)
  await adoptMetaStore(disk, metaStore)
  // No broker could delete these loglets any more.
  const { notes } = new FileMetaStore({ disk, dir: 'metastore' })
  for (const { id, spec } of await notes.list()) if (!spec.includes('://')) await notes.delete(id)
  directory.joinCluster({ clusterId, nodeId: undefined, storage })
}

function foreign(path: string, problem: string, hint: string): LogloomError {
  const message = `${path} ${problem}; nothing in it was changed`
  return new LogloomError('DATA_DIR_FOREIGN', message, { path }, { hint })
}
