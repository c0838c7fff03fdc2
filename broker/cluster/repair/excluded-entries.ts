// Finds the segments that end below the tail of a replica, after an accepted loss or a seal by half of their servers
// (docs/internals/design/membership.md). The later entries were never acknowledged, unless a disk was rolled back.
// Pure.

import type { NodeId } from '../../../loglets/ports/net.ts'
import { type Finding, finding } from '../../core/host/health.ts'
import type { Reports } from './inventories.ts'
import type { Leaf } from './leaves.ts'

export interface ExcludedEntries {
  readonly segmentId: string
  readonly index: number
  /** The LSN of the first one. */
  readonly from: number
  /** They need not be in the placement any more. */
  readonly nodes: readonly NodeId[]
  /** False if that is unknown. */
  readonly isCommitted: boolean
}

export function findExcludedEntries(
  leaves: readonly Leaf[],
  reports: Reports,
): readonly ExcludedEntries[] {
  return leaves.flatMap(({ id, segment, toLsn, ...leaf }) => {
    const { discarded } = segment
    const end = discarded === undefined ? leaf.end : leaf.to
    // No entry of another stripe was acknowledged before the first one after the end.
    if (end === undefined || toLsn(end) !== (discarded?.from ?? segment.end)) return []
    const longer = [...reports.values()].flatMap(({ node, replicas }) => {
      const status = replicas.get(id)
      return status !== undefined && status.tail > end ? [{ node, ...status }] : []
    })
    const nodes = longer.map(({ node }) => node).sort()
    const found = { segmentId: segment.id, index: segment.index, from: toLsn(end), nodes }
    // The operator has accepted the loss, and offsets have jumped.
    if (discarded !== undefined) return nodes.length > 0 ? [{ ...found, isCommitted: false }] : []
    // A later tail check may have copied the entries to the half that has ended the segment.
    const isHalf = longer.some(
      ({ servers }) => servers > 0 && servers % 2 === 0 && longer.length >= servers / 2,
    )
    const isCommitted = longer.some(({ knownTail }) => knownTail > end)
    return isCommitted || isHalf ? [{ ...found, isCommitted }] : []
  })
}

export function describeExcludedEntries(excluded: ExcludedEntries): Finding {
  const { index, from, isCommitted } = excluded
  const nodes = excluded.nodes.join(', ')
  const backUp = `back up the directories of ${nodes}`
  const ended = `segment ${index} ends at position ${from}, but its replicas have later entries`
  return isCommitted
    ? finding(
        'SEGMENT_LOST',
        `${backUp}, and rebuild the state of the nodes that were absent: ${ended} that were committed, ` +
          'so a disk was rolled back, and acknowledged records are lost',
      )
    : finding(
        'SEGMENT_TRUNCATED',
        `${ended}: if a disk was rolled back, those may be acknowledged records, so ${backUp}`,
      )
}
