// Decides when a node must stop because other nodes have another log, or another history of the same log.
//
// One contradiction does not show which side is wrong, and a single node with a mixed-up directory must not stop a
// cluster. So it takes a quorum of this node's own cluster, or as many outsiders as that cluster has nodes.

import { majority } from '../../../loglets/majority.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { divergedFile } from '../restore/diverged.ts'
import { divergedReason, otherMetaStoreReason } from './handshake.ts'

export interface Contradictions {
  readonly self: NodeId
  readonly clusterId: string
  /** The other nodes of this one's cluster, each with the reason why the last connection attempt was rejected. */
  readonly peers: ReadonlyMap<NodeId, LogloomError | undefined>
  /** The nodes that count this one as a member of their cluster, but are unknown here and have another history. */
  readonly outsiders: ReadonlySet<NodeId>
  /**
   * Whether these nodes can change the metastore alone. With non-voting nodes, that takes fewer than a majority.
   */
  readonly isQuorum?: ((nodes: readonly NodeId[]) => boolean) | undefined
}

/** The dialer that a listener has rejected for its history. One that this cluster has fenced is no evidence. */
export function findContradictingNode({ code, details }: LogloomError): NodeId | undefined {
  const { reason, node, isFenced } = details
  const differs = reason === otherMetaStoreReason || reason === divergedReason
  return code === 'PEER_CLUSTER' && differs && isFenced !== true ? (node as NodeId) : undefined
}

/** The error with which this node stops, if it must. */
export function judgeContradictions(found: Contradictions): LogloomError | undefined {
  const { self, clusterId, peers, outsiders, isQuorum } = found
  const needed = majority(peers.size + 1)
  const reporting = (reason: string): readonly NodeId[] =>
    [...peers].flatMap(([node, error]) => (error?.details.reason === reason ? [node] : []))
  const [foreign, diverged] = [reporting(otherMetaStoreReason), reporting(divergedReason)]
  if (foreign.length >= needed) {
    return new LogloomError(
      'DATA_DIR_FOREIGN',
      `this data directory and those of nodes ${foreign.join(', ')} belong to different clusters ` +
        `named ${clusterId}; its log was not changed`,
      { nodes: foreign },
      { cause: peers.get(foreign[0] as NodeId) },
    )
  }
  if (diverged.length >= needed || isQuorum?.(diverged) === true) {
    const cause = peers.get(diverged[0] as NodeId)
    return new LogloomError(
      'LOG_DIVERGED',
      `node ${self} stops, because nodes ${diverged.join(', ')} have continued the log without a part of its ` +
        `history, or the reverse (${cause?.message}); its data was not changed`,
      { nodes: diverged },
      { cause },
    )
  }
  const nodes = [...outsiders].filter(node => !peers.has(node)).sort()
  if (nodes.length <= peers.size) return undefined
  return new LogloomError(
    'LOG_DIVERGED',
    `node ${self} stops, because it runs a second log: it is also a member of the cluster of ${nodes.join(', ')}, ` +
      'which has other records; its data was not changed',
    { nodes, isSecondLog: true },
    {
      hint:
        'decide which log to keep: for theirs, move the directories of this node aside, and start it with empty ones ' +
        `and --join; for this one, stop those nodes, and delete the file ${divergedFile} in the data directory`,
    },
  )
}
