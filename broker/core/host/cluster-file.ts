// `cluster.json` records which node and cluster own a data directory (architecture.md 4.4). It is written on the first
// start and checked on every later one, so another node's directory is rejected before anything in it changes. A
// standalone broker has no cluster id. A directory that has data but no such file is rejected too, because its owner is
// unknown.

import { randomBytes } from 'node:crypto'
import { type NodeId, nodeIdPattern } from '../../../loglets/ports/net.ts'
import { LogloomError } from '../../../wire/errors.ts'

export const namePattern = /^[\x21-\x7e]{1,64}$/

/** Whether a cluster id, incarnation or version is valid in peer messages: 1 to 64 visible ASCII characters. */
export function isName(text: string): boolean {
  return namePattern.test(text)
}

export interface ClusterFile {
  readonly nodeId: NodeId
  /** Undefined for a standalone broker. */
  readonly clusterId: string | undefined
  /** A random id of this directory. It changes if a node loses its disk, so peers can tell that the data is gone. */
  readonly store: string
  /** The bucket that has the log, if the directory is only a cache. */
  readonly storage?: string | undefined
}

/** The node and cluster for which a directory is opened. */
export interface Membership {
  /** Undefined for a standalone broker. */
  readonly clusterId: string | undefined
  /** If undefined, the stored id is used; a new directory gets a random id. */
  readonly nodeId: NodeId | undefined
  /** See {@link ClusterFile.storage}. */
  readonly storage?: string | undefined
}

/** Opens only directories that belong to no cluster. */
export const noCluster: Membership = { clusterId: undefined, nodeId: undefined }

/** The owner of a read-only broker's directory, which holds a fork of the log's state. */
export const readOnlyOwner: Membership = { clusterId: '(read-only)', nodeId: 'read-only' }

/** Creates the contents for a new directory. @throws INVALID_CONFIG */
export function newClusterFile(membership: Membership): ClusterFile {
  const { clusterId, storage, nodeId = `n-${randomBytes(4).toString('hex')}` } = membership
  if (!nodeIdPattern.test(nodeId)) throw invalid('nodeId', nodeId, nodeIdPattern.source)
  if (clusterId !== undefined && !isName(clusterId))
    throw invalid('clusterId', clusterId, '1 to 64 visible ASCII characters')
  return { clusterId, nodeId, store: `s-${randomBytes(6).toString('hex')}`, storage }
}

export function formatClusterFile({ clusterId, nodeId, store, storage }: ClusterFile): string {
  return `${JSON.stringify({ clusterId, nodeId, store, storage })}\n`
}

/** Parses the `cluster.json` of directory `path`. @throws DATA_DIR_FOREIGN if it does not identify the owner */
export function parseClusterFile(path: string, text: string): ClusterFile {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch {
    // Reported below.
  }
  const { nodeId, clusterId, store = nodeId, storage } = (value ?? {}) as Record<string, unknown>
  const isValid =
    typeof nodeId === 'string' &&
    nodeIdPattern.test(nodeId) &&
    typeof store === 'string' &&
    isName(store) &&
    (clusterId === undefined || (typeof clusterId === 'string' && isName(clusterId)))
  if (isValid) return { nodeId, clusterId, store, ...(typeof storage === 'string' && { storage }) }
  throw new LogloomError(
    'DATA_DIR_FOREIGN',
    `${path}: cluster.json does not identify the node that owns the directory`,
    { path },
    { hint: 'restore cluster.json from a backup' },
  )
}

/** @throws DATA_DIR_FOREIGN, naming both identities, if the directory belongs to another node or cluster */
export function checkMembership(path: string, found: ClusterFile, membership: Membership): void {
  if (found.storage !== undefined)
    throw new LogloomError(
      'DATA_DIR_FOREIGN',
      `${path} is a cache of the log in ${found.storage}; nothing in it was changed`,
      { path },
      { hint: `pass --storage '${found.storage}', or choose another --data` },
    )
  const isOurs =
    found.clusterId === membership.clusterId &&
    (membership.nodeId === undefined || found.nodeId === membership.nodeId)
  if (isOurs) return
  const expected = nameOf(membership)
  const actual = nameOf(found)
  throw new LogloomError(
    'DATA_DIR_FOREIGN',
    `${path} belongs to ${actual}, but this is ${expected}; nothing in it was changed`,
    { path, expected, actual },
  )
}

function nameOf({ clusterId, nodeId }: Membership): string {
  const node = nodeId === undefined ? 'a node' : `node ${nodeId}`
  return clusterId === undefined ? `${node} without a cluster` : `${node} of cluster ${clusterId}`
}

function invalid(key: string, value: string, expected: string): LogloomError {
  return new LogloomError('INVALID_CONFIG', `${key} ${value} is not allowed: ${expected}`, { key })
}
