// Keeps the open segment fully replicated (architecture.md 4.2). After a node came up, came back with a new disk, was
// removed or lost, has started to drain, or has a faulty disk or another rack or label, the log continues in a loglet
// with a new placement. Sealed segments are the task of repair/.
//
// Only the first live broker by name acts, and only on a persistent problem: two nodes that each "improve" the
// placement would keep taking the log from each other. For the same reason, only the healthiest brokers count.
// It never acts on a loss that the loglet tolerates while no better placement is available.

import type { Segment } from '../../loglets/chain.ts'
import { decodePlacement } from '../../loglets/native/placement.ts'
import type { Clock } from '../../loglets/ports/ports.ts'
import type { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { sleepUnless } from '../../wire/async/abortable.ts'
import { pluralize } from '../../wire/text/plural.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { faultyDisk } from './disks/faulty-disk.ts'
import { chooseLeader } from './leader.ts'
import { unhealthyNode } from './links/unhealthy-node.ts'
import {
  addedPenalizedServers,
  isIsolated,
  lostLabel,
  overlappingStripes,
  type PlacementView,
  possibleLiveServers,
  possibleServers,
  shortStripeUnits,
  unevenRacks,
} from './placement-rules.ts'
import type { NodeDescription } from './roster.ts'
import {
  findShortLeaf,
  hasFewerReplicas,
  leafReplicas,
  type MembershipView,
  possibleAt,
} from './segment-replicas.ts'

export interface PlacementMonitorOptions extends MembershipView, Omit<PlacementView, 'members'> {
  readonly log: VirtualLog
  readonly clock: Clock
  readonly self: string
  readonly logger: BrokerLogger
  /** The nodes that are up, but have lost the files of their replica, or were restored from a backup. */
  readonly unusableOn: (segment: Segment) => readonly string[]
}

/** A problem that another placement would fix. */
interface PlacementProblem {
  readonly segment: Segment
  readonly reason: string
  /** Replaces `checksNeeded`. */
  readonly checksMin?: number
}

const checkIntervalMs = 500
/** Consecutive checks that must find the same problem before the node acts. */
const checksNeeded = 4
/** A node has confirmed the fault of its disk before it reports it. */
const diskChecksNeeded = 2
/** A server with a penalty may soon fail again, so it must stay up for a minute before replicas are spread to it. */
const penalizedChecksNeeded = 120

/** Runs until the signal is aborted. Never rejects. */
export async function monitorPlacement(
  options: PlacementMonitorOptions,
  signal: AbortSignal,
): Promise<void> {
  const { log, clock, logger } = options
  let seen = ''
  let checks = 0
  while (!signal.aborted) {
    await sleepUnless(clock, checkIntervalMs, signal)
    const problem = findProblem(options)
    checks = problem === undefined || problem.reason !== seen ? 1 : checks + 1
    seen = problem?.reason ?? ''
    if (problem === undefined || checks < (problem.checksMin ?? checksNeeded) || signal.aborted)
      continue
    checks = 0
    const { segment, reason } = problem
    try {
      await log.reconfigure(segment.index, segment.spec, `placement: ${reason}`, {
        isRecovery: true,
      })
    } catch (error) {
      logger.warn(
        { segment: segment.index, reason, error: (error as Error).message },
        'a segment could not be relocated',
      )
    }
  }
}

/** Whether this node is the one that changes placements. */
export function isPlacementLeader(members: readonly NodeDescription[], self: string): boolean {
  return chooseLeader(members.filter(({ url }) => url !== undefined)) === self
}

/** The first problem of the open segment; undefined if there is none, or if another node must act. */
function findProblem(options: PlacementMonitorOptions): PlacementProblem | undefined {
  const { log, self, members } = options
  if (!isPlacementLeader(members(), self)) return undefined
  const last = log.chain.segments.at(-1)
  if (last === undefined) return undefined
  const diskFault = faultyDisk(options, last)
  if (diskFault !== undefined)
    return { segment: last, reason: diskFault, checksMin: diskChecksNeeded }
  const reason =
    unhealthyNode(options, last) ??
    missingServers(options, last) ??
    lostReplicas(options, last) ??
    changedWidth(options, last) ??
    drainingNodes(options, last) ??
    lostLabel(options, last) ??
    unusableReplicas(options, last) ??
    shortStripeUnits(options, last)
  return reason === undefined ? poorSpread(options, last) : { segment: last, reason }
}

/** Reports a segment that has fewer live log servers than it could have, or a smaller replica set. */
function missingServers(options: PlacementMonitorOptions, segment: Segment): string | undefined {
  const short = findShortLeaf(leafReplicas(options, segment), possibleLiveServers(options, segment))
  if (short === undefined) return tooFewReplicas(segment, possibleServers(options.place, segment))
  return (
    `${short.up.length} of ${short.servers.length} log servers of segment ${segment.index} are up, ` +
    `and it could have ${short.possible}`
  )
}

/** Reports replicas that could be spread better. */
function poorSpread(
  options: PlacementMonitorOptions,
  segment: Segment,
): PlacementProblem | undefined {
  const reason = unevenRacks(options, segment) ?? overlappingStripes(options, segment)
  if (reason === undefined) return undefined
  const penalized = addedPenalizedServers(options, segment)
  if (penalized.some(isIsolated)) return undefined
  return { segment, reason, ...(penalized.length > 0 && { checksMin: penalizedChecksNeeded }) }
}

/** Reports a draining sequencer or log server that a new placement would avoid. */
function drainingNodes(
  { log, place }: PlacementMonitorOptions,
  segment: Segment,
): string | undefined {
  const { draining = [] } = log.chain
  if (draining.length === 0 || possibleServers(place, segment).length === 0) return undefined
  const uses = (placement: readonly string[] | undefined, name: string): boolean =>
    (placement ?? [])
      .map(decodePlacement)
      .some(({ sequencer, servers }) => [sequencer, ...servers].some(({ node }) => node === name))
  const next = place(segment.spec)
  const node = draining.find(name => uses(segment.placement, name) && !uses(next, name))
  return node && `${node} of segment ${segment.index} is draining`
}

function unusableReplicas(options: PlacementMonitorOptions, segment: Segment): string | undefined {
  const [node] = options.unusableOn(segment)
  return node && `${node} has lost files of segment ${segment.index}, or was restored`
}

/** Reports a `striped:auto` segment that does not have one stripe per live log server. */
function changedWidth(options: PlacementMonitorOptions, segment: Segment): string | undefined {
  const stripes = leafReplicas(options, segment).length
  const possible = possibleServers(options.place, segment).length
  if (stripes === 0 || possible === 0 || possible === stripes) return undefined
  return `segment ${segment.index} has ${pluralize(stripes, 'stripe')}, and should have ${possible}`
}

/** Reports a permanently lost replica: its node was removed, or is up with a different disk. */
function lostReplicas(options: PlacementMonitorOptions, segment: Segment): string | undefined {
  const possible = possibleServers(options.place, segment)
  for (const [leaf, { gone }] of leafReplicas(options, segment).entries()) {
    if (gone.length === 0 || possibleAt(possible, leaf) === 0) continue
    const servers = gone.map(({ node, store }) => `${node}@${store}`)
    return `${servers.join(', ')} of segment ${segment.index} will not come back`
  }
  return undefined
}

/** Reports a segment that was created on fewer log servers than are `possible` now. */
function tooFewReplicas(segment: Segment, possible: readonly number[]): string | undefined {
  return hasFewerReplicas(segment, possible)
    ? `segment ${segment.index} has fewer replicas than it could have`
    : undefined
}
