// Finds out how much of the log the reachable nodes can keep when a loss is accepted
// (docs/internals/design/membership.md). A broker's state can be ahead of all replicas, and a replica can lack entries
// before its tail.

import type { Chain, Segment } from '../../../loglets/chain.ts'
import { LogletUnavailableError } from '../../../loglets/contract.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import { span, subtract, union } from '../../../loglets/ranges.ts'
import type { ClusterNode } from '../cluster-node.ts'
import { Inventories, surveyLeaf } from '../repair/inventories.ts'
import { nativeLeaves } from '../repair/leaves.ts'

export interface LossSurvey {
  /** The position of the newest state. It is on a disk, unless a replay can rebuild it. */
  readonly stateAt: number
  /** The ranges after it that only absent log servers can have. */
  readonly gaps: readonly Gap[]
}

/** The LSNs `[from, to)`; in a striped segment, those of one stripe. */
interface Gap {
  readonly segment: Segment
  readonly from: number
  readonly to: number
  /** A log server that is up and may still find these entries. */
  readonly unchecked?: NodeId | undefined
}

type Cluster = Pick<ClusterNode, 'checkpoints' | 'links' | 'members' | 'polls' | 'self'>

/**
 * Call it once the open segment is sealed at the LSN `tail`.
 * @throws {LogletUnavailableError} while a node that is up may have more than it has reported
 */
export async function surveyLoss(
  cluster: Cluster,
  chain: Chain,
  tail: number,
): Promise<LossSurvey> {
  const [node, stateAt] = await findNewestState(cluster)
  const all = await findGaps(cluster, chain, tail)
  // A replay can also start from a checkpoint on a storage backend.
  const start = Math.max(stateAt, chain.checkpoints?.at(-1)?.applied ?? 0)
  const gaps = all.flatMap(gap =>
    gap.to > start ? { ...gap, from: Math.max(gap.from, start) } : [],
  )
  const { unchecked, segment } = gaps.find(gap => gap.unchecked !== undefined) ?? {}
  if (unchecked !== undefined) {
    throw new LogletUnavailableError(
      `the loss is not known until node ${unchecked} has checked its replica of segment ${segment?.index}`,
    )
  }
  const isReplayable = stateAt <= tail && all.every(({ from }) => from >= stateAt)
  if (isReplayable || node === cluster.self) return { stateAt, gaps }
  return { stateAt: await persistState(cluster, node, stateAt), gaps }
}

/** Prefers this node. One with a failed disk is ignored, because it cannot send a checkpoint. */
async function findNewestState(cluster: Cluster): Promise<readonly [NodeId, number]> {
  const { checkpoints, links, self } = cluster
  const positions = await checkpoints.reachedPositions()
  const isCandidate = (node: NodeId): boolean => node === self || links.disk(node) !== 'failed'
  const states = cluster
    .members()
    .filter(({ node, broker }) => broker !== false && isCandidate(node))
    .map(({ node }) => {
      const position = positions.get(node)
      if (position !== undefined) return [node, position] as const
      throw new LogletUnavailableError(
        `the loss is not known until node ${node} reports the position of its state`,
      )
    })
  return states.reduce((newest, state) => (state[1] > newest[1] ? state : newest))
}

/** Without an absent server, a read does not wait: it reports a gap as lost. */
async function findGaps(cluster: Cluster, chain: Chain, tail: number): Promise<readonly Gap[]> {
  const members = cluster.members()
  const stores = new Map(members.map(({ node, store }) => [node, store]))
  const reports = await new Inventories(cluster.polls).poll(
    members.flatMap(({ node, store }) => (store === undefined ? [] : { node, store })),
    { version: chain.version, isBusy: false },
    { expedite: AbortSignal.abort() },
  )
  return chain.segments
    .flatMap(nativeLeaves)
    .filter(({ servers }) => servers.some(({ node }) => !stores.has(node)))
    .flatMap(leaf => {
      const { replicas, trimmed } = surveyLeaf(leaf, reports, 0)
      const held = union(replicas.map(replica => replica.held ?? []))
      const unchecked = replicas.find(
        ({ server: { node, store }, status }) =>
          stores.get(node) === store && (status === undefined || status.condition === 'checking'),
      )?.server.node
      return subtract(span(trimmed, leaf.to ?? leaf.toPosition(tail)), held).map(([from, to]) => ({
        segment: leaf.segment,
        from: leaf.toLsn(from),
        to: leaf.toLsn(to - 1) + 1,
        unchecked,
      }))
    })
}

/**
 * A running broker may have its state only in memory. If it crashed then, no broker could reach that position.
 * @returns the stored position, which is past `at` if the broker has applied more since
 */
async function persistState({ checkpoints }: Cluster, node: NodeId, at: number): Promise<number> {
  const isRunning = (await checkpoints.appliedPositions([node])).get(node) !== undefined
  const stored = isRunning ? await checkpoints.ahead(at) : at
  if (stored !== undefined) return stored
  throw new LogletUnavailableError(
    `free up space on node ${node}, or stop it: it has the newest state, but cannot write a checkpoint`,
  )
}
