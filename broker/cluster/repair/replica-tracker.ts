// Decides which replicas are in sync: known to have each entry that was acknowledged more than `replicaLagMsMax` ago.
//
// As with Kafka's `replica.lag.time.max.ms`, it keeps the last time at which each replica was caught up. An entry that
// was acknowledged before a poll began is below the highest tail that a quorum reports in that poll. Once a replica has
// everything below that tail, it is caught up as of that time. The time stands still while reports are missing, so an
// unknown replica drops out by itself. The lag is allowed only for entries that may be in flight: a replica that was
// down, has refused or skipped an entry, or has lost one, drops out at once.

import { majority } from '../../../loglets/majority.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import { covers, intersect, span } from '../../../loglets/ranges.ts'
import type { LeafSurvey, ReplicaSurvey, Reports } from './inventories.ts'
import type { Leaf } from './leaves.ts'

export const replicaLagMsMax = 10_000

/** All entries that were acknowledged before the time `at` are below `position`. */
interface Mark {
  readonly at: number
  readonly position: number
}

interface Progress {
  readonly incarnation: string
  readonly reached: Mark
  /** The oldest mark that it has not reached. */
  readonly pending?: Mark | undefined
}

export interface Poll {
  /** When it began. */
  readonly at: number
  /** The index of the last segment then. */
  readonly lastIndex: number
  /** The nodes that were up then, with their incarnations. */
  readonly up: ReadonlyMap<NodeId, string>
  readonly reports: Reports
}

const never: Mark = { at: Number.NEGATIVE_INFINITY, position: 0 }

export class ReplicaTracker {
  private progress = new Map<string, Progress>()
  /** The segment `index` was still open at the time `at`, so later ones have no older entries. */
  private open = { index: Number.POSITIVE_INFINITY, at: never.at }
  /** The nodes that have been up since then. */
  private up: Poll['up'] = new Map()

  /** `leaves` are those of the chain at the start of the poll. */
  observe(leaves: readonly LeafSurvey[], { lastIndex, reports, up, at }: Poll): void {
    const isOpen = leaves.every(leaf => leaf.end !== undefined || hasOpenQuorum(leaf))
    const progress = new Map<string, Progress>()
    for (const leaf of leaves) {
      // If the last segment is sealed, there may be entries in a segment that this broker does not know.
      const mark =
        leaf.end !== undefined || isOpen ? { at, position: leaf.required[0]?.[1] ?? 0 } : undefined
      for (const replica of leaf.replicas) {
        const { node } = replica.server
        const incarnation = replica.status && reports.get(node)?.incarnation
        const next =
          incarnation === undefined
            ? this.progress.get(keyOf(leaf, node))
            : advance(this.progressOf(leaf, node, incarnation), leaf, replica, mark)
        if (next !== undefined && up.has(node)) progress.set(keyOf(leaf, node), next)
      }
    }
    this.progress = progress
    this.up = isOpen ? up : new Map([...up].filter(([node, id]) => this.up.get(node) === id))
    if (isOpen) this.open = { index: lastIndex, at }
  }

  /** `incarnation` is that of the node's running process. */
  isInSync(leaf: Leaf, node: NodeId, incarnation: string, now: number): boolean {
    return now - this.progressOf(leaf, node, incarnation).reached.at < replicaLagMsMax
  }

  private progressOf(leaf: Leaf, node: NodeId, incarnation: string): Progress {
    const known = this.progress.get(keyOf(leaf, node))
    if (known?.incarnation === incarnation) return known
    const isNew =
      known === undefined &&
      leaf.segment.index > this.open.index &&
      this.up.get(node) === incarnation
    return { incarnation, reached: isNew ? { at: this.open.at, position: 0 } : never }
  }
}

function advance(
  { incarnation, reached, pending }: Progress,
  { trimmed, required, to = Number.POSITIVE_INFINITY }: LeafSurvey,
  { status, held = [] }: ReplicaSurvey,
  mark: Mark | undefined,
): Progress {
  const has = ({ position }: Mark): boolean => covers(held, span(trimmed, Math.min(position, to)))
  const hasMissed = !covers(held, intersect(required, span(0, status?.missed ?? 0)))
  if (hasMissed || status?.condition === 'lost' || status?.condition === 'failed' || !has(reached))
    return { incarnation, reached: never }
  if (mark !== undefined && has(mark)) return { incarnation, reached: mark }
  if (pending !== undefined && has(pending)) return { incarnation, reached: pending, pending: mark }
  return { incarnation, reached, pending: pending ?? mark }
}

/** Whether the leaf was not sealed when the poll began. */
function hasOpenQuorum({ replicas }: LeafSurvey): boolean {
  const open = replicas.filter(({ status }) => status?.condition === 'ready' && !status.sealed)
  return open.length >= majority(replicas.length)
}

const keyOf = ({ id }: Leaf, node: NodeId): string => `${id} ${node}`
