// Finds out whether a broker has applied an entry of the open segment, which proves that the entry was committed. Half
// of a replica set may end the segment only if no such entry follows its tail (docs/internals/design/membership.md).

import { decodeChain, lastSegment, type Segment } from '../../loglets/chain.ts'
import { LogletUnavailableError } from '../../loglets/contract.ts'
import { majority } from '../../loglets/majority.ts'
import { type ClusterMetaStore, countedMembers } from '../../loglets/metastore/cluster-metastore.ts'
import { MetaStoreUnavailableError } from '../../loglets/metastore/metastore.ts'
import type { NodeId } from '../../loglets/ports/net.ts'
import { segmentIdOf, segmentIndexOf } from '../../loglets/registry.ts'
import { nativeLeaves } from './repair/leaves.ts'

export interface AppliedSources {
  /** From the cached chain; undefined while the log is being opened. */
  readonly openSegment: Segment | undefined
  readonly metaStore: Pick<ClusterMetaStore, 'read' | 'isVoted' | 'members'>
  /** The LSN that the state of each responding node has reached, including this one. */
  readonly positions: () => Promise<ReadonlyMap<NodeId, number>>
}

/**
 * A node that has applied `position` of the native loglet `id`; undefined if the chain has ended that loglet.
 * @throws {LogletUnavailableError} if too few nodes respond
 */
export async function findApplier(
  { openSegment, metaStore, positions }: AppliedSources,
  id: string,
  position: number,
): Promise<NodeId | undefined> {
  if (segmentIndexOf(id) < (openSegment?.index ?? 0)) return undefined
  const applied = await positions()
  // The reconfiguration needs that many nodes anyway.
  const needed = metaStore.isVoted ? majority(countedMembers(metaStore.members).length) : 1
  if (applied.size < needed) {
    throw new LogletUnavailableError(
      `the end of loglet ${id} needs the applied positions of ${needed} nodes, but has ${applied.size}`,
    )
  }
  const findIn = (segment: Segment): NodeId | undefined => {
    const leaf = nativeLeaves(segment).find(each => each.id === id)
    const [node] = [...applied].find(([, lsn]) => leaf && lsn > leaf.toLsn(position)) ?? []
    return node
  }
  if (openSegment?.id === segmentIdOf(id) && findIn(openSegment) === undefined) return undefined
  // The positions may be in a later segment, which only a chain that is read after them rules out.
  const { value } = await metaStore.read().catch((error: unknown) => {
    if (!(error instanceof MetaStoreUnavailableError)) throw error
    throw new LogletUnavailableError(`the end of loglet ${id} is unknown: ${error.message}`, error)
  })
  return value && findIn(lastSegment(decodeChain(value)))
}
