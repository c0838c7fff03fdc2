// Finds the store ids of log servers that are down, so that a new loglet can include them. Pure.
//
// An outdated id is safe: the server rejects it, and its replica is replaced like any other on a lost disk.

import type { Segment } from '../../loglets/chain.ts'
import type { MetaStoreMember } from '../../loglets/metastore/cluster-metastore.ts'
import type { LogServerId } from '../../loglets/native/placement.ts'
import type { NodeId } from '../../loglets/ports/net.ts'
import { nativeLeaves } from './repair/leaves.ts'

export interface StoreSources {
  /** What a node last announced; undefined if it has not been up since this one started. */
  readonly lastSeen: (node: NodeId) => { readonly store?: string } | undefined
  readonly segments: readonly Segment[]
  readonly voters: readonly MetaStoreMember[]
}

/** Omits the nodes that are not known to run a log server, such as one that has never started. */
export function identifyServers(
  nodes: readonly NodeId[],
  sources: StoreSources,
): readonly LogServerId[] {
  return nodes.flatMap(node => {
    const { store } = sources.lastSeen(node) ?? findRecorded(node, sources) ?? {}
    return store === undefined ? [] : { node, store }
  })
}

/** The voters have the latest id, but nodes without a log server vote too. Only a placement shows the role. */
function findRecorded(node: NodeId, { segments, voters }: StoreSources): LogServerId | undefined {
  const findIn = (segment: Segment): LogServerId | undefined =>
    nativeLeaves(segment)
      .flatMap(({ servers }) => servers)
      .find(server => server.node === node)
  const latest = segments.findLast(findIn)
  if (latest === undefined) return undefined
  const [, store] = voters.find(voter => voter.startsWith(`${node}@`))?.split('@') ?? []
  return store === undefined ? findIn(latest) : { node, store }
}
