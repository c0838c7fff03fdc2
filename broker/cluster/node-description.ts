// How a node describes itself in its heartbeats.

import { type NodeTopology, pickTopology } from '../../loglets/native/topology.ts'
import {
  type Message,
  type MessageValue,
  type NodeId,
  nodeIdPattern,
} from '../../loglets/ports/net.ts'
import type { DiskCondition } from '../../wire/responses/links.ts'
import type { LogDirStatus } from '../../wire/responses/log.ts'
import { parseLogDirs } from '../core/host/log-dir-status.ts'
import { isPeerUrl } from './cluster-settings.ts'

export interface NodeDescription extends NodeTopology {
  readonly incarnation: string
  /** The id of the data directory, as in the metastore. */
  readonly directory?: string
  /** The id of its log server's store; absent if it runs no log server. */
  readonly store?: string
  /** True while its log server accepts no entries, because its disk is full. */
  readonly full?: boolean
  /** True while its broker rejects producers, because the log's bucket is at its quota. */
  readonly isBucketFull?: boolean
  /** The ids of its replicas in log directories that are offline or lost. */
  readonly lostReplicas?: readonly string[]
  /** Ids of the loglets whose replica on its log server has a corrupt entry. */
  readonly corruptReplicas?: readonly string[]
  /** True while it has a standalone log to import into the cluster. */
  readonly brings?: boolean
  /** Present until a node that was restored from a backup counts again; `id` is that of `NodeRecovery`. */
  readonly restored?: { readonly id: string; readonly hasVote: boolean }
  /** True while it starts with a flag that accepts the loss of the log's end. */
  readonly acceptsLoss?: boolean
  /** The index of the open segment, while it forces a recovery; see restore/node-recovery.ts. */
  readonly forcedIndex?: number
  /** True once its broker has replayed the log. */
  readonly hasReplayed?: boolean
  /** False when it runs no broker. */
  readonly broker?: boolean
  /** Where clients reach its broker; absent when it runs none, not yet, or has withdrawn. */
  readonly url?: string
  /** The `HOST:PORT` for the clients of its Kafka port, if it has its own. */
  readonly kafkaAddress?: string
  /** Absent while its broker serves; see availability.ts. */
  readonly availability?: 'stalled' | 'withdrawn'
  /** Its balanced clients. Changes do not count as changes of the membership. */
  readonly clients?: number
  /** The size of the state at which its broker rejects new items. */
  readonly stateBytesMax?: number
  /** Identifies the admin token without revealing it; absent if each node has its own. */
  readonly adminToken?: string
  /** True if the node generated that token at its last start, because it had no token file. */
  readonly madeToken?: boolean
  readonly version: string
  /** The highest feature level that it supports. */
  readonly level: number
  /** The finalized feature level, as its data directory records it. */
  readonly finalized: number
  /** How far its clock is ahead of the observer's, ms; absent while they agree. */
  readonly clockAheadMs?: number
  /** The index of its condition in `nodeConditions`, as the observer sees it; absent while it is healthy. */
  readonly penalty?: number
  /** The condition of its disks; absent while they are healthy. */
  readonly disk?: DiskCondition
  /** See `DiskReport`. Absent if there are none. */
  readonly misplacedReplicas?: readonly string[]
  /** Changes do not count as changes of the membership. */
  readonly logDirs?: readonly LogDirStatus[]
  /** The nodes that it knows, with the URLs of their listeners. */
  readonly peers?: Readonly<Record<NodeId, string>>
}

/** Whether the node runs a broker that accepts clients and makes progress. */
export function isServing({ url, availability }: NodeDescription): boolean {
  return url !== undefined && availability === undefined
}

/** Undefined if the message is invalid. */
export function parseDescription(message: Message): NodeDescription | undefined {
  const { node, incarnation, directory, store, full, brings, broker, url, version, peers } = message
  const { adminToken, madeToken, level, finalized, lostReplicas, corruptReplicas } = message
  if (typeof node !== 'string' || typeof incarnation !== 'string') return undefined
  if (typeof level !== 'number' || typeof finalized !== 'number') return undefined
  const rack = typeof message.rack === 'string' ? message.rack : ''
  const labels = Array.isArray(message.labels) ? message.labels.map(String) : []
  const { id: restoreId, hasVote } = (message.restored ?? {}) as Message
  return {
    incarnation,
    ...pickTopology({ node, rack, labels }),
    ...(typeof directory === 'string' ? { directory } : {}),
    ...(typeof store === 'string' ? { store } : {}),
    ...(full === true ? { full } : {}),
    ...(message.isBucketFull === true ? { isBucketFull: true } : {}),
    ...(Array.isArray(lostReplicas)
      ? { lostReplicas: lostReplicas.filter(id => typeof id === 'string') }
      : {}),
    ...(Array.isArray(corruptReplicas) ? { corruptReplicas: corruptReplicas.map(String) } : {}),
    ...(brings === true ? { brings } : {}),
    ...(typeof restoreId === 'string' && {
      restored: { id: restoreId, hasVote: hasVote === true },
    }),
    ...(message.acceptsLoss === true && { acceptsLoss: true }),
    ...(typeof message.forcedIndex === 'number' && { forcedIndex: message.forcedIndex }),
    ...(message.hasReplayed === true && { hasReplayed: true }),
    ...(typeof broker === 'boolean' ? { broker } : {}),
    ...(typeof url === 'string' ? { url } : {}),
    ...(typeof message.kafkaAddress === 'string' ? { kafkaAddress: message.kafkaAddress } : {}),
    ...(message.availability === 'stalled' || message.availability === 'withdrawn'
      ? { availability: message.availability }
      : {}),
    ...(typeof message.clients === 'number' ? { clients: message.clients } : {}),
    ...(typeof message.stateBytesMax === 'number' ? { stateBytesMax: message.stateBytesMax } : {}),
    ...(typeof adminToken === 'string' ? { adminToken } : {}),
    ...(madeToken === true ? { madeToken } : {}),
    level,
    finalized,
    ...(Array.isArray(message.logDirs) ? { logDirs: parseLogDirs(message.logDirs) } : {}),
    version: typeof version === 'string' ? version : 'unknown',
    peers: parsePeers(peers),
  }
}

function parsePeers(value: MessageValue | undefined): Readonly<Record<NodeId, string>> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return {}
  return Object.fromEntries(
    Object.entries(value).filter(
      (pair): pair is [NodeId, string] =>
        nodeIdPattern.test(pair[0]) && typeof pair[1] === 'string' && isPeerUrl(pair[1]),
    ),
  )
}
