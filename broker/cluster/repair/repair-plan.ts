// Decides what a leaf needs to be fully replicated. Pure, so that all brokers report the same progress.
//
//   a server of its placement lacks entries           that server fetches them
//   a server is gone or draining, or one is missing   another server fetches all entries, then the placement changes
//   a server lacks the label, or a rack has too many  the same
//
// A server that is only down keeps its replicas. The placement of the open segment is the placement monitor's task.

import type { Segment } from '../../../loglets/chain.ts'
import type { ReplicaStatus } from '../../../loglets/native/backfill/repair-messages.ts'
import { defaultReplicasMin, type LogServerId } from '../../../loglets/native/placement.ts'
import { chooseAcrossRacks, rackExcess } from '../../../loglets/native/racks.ts'
import {
  describeLabel,
  matchesLabel,
  type NodeTopology,
  pickTopology,
} from '../../../loglets/native/topology.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import {
  countPositions,
  covers,
  intersect,
  type Ranges,
  span,
  subtract,
  union,
} from '../../../loglets/ranges.ts'
import type { DiskCondition } from '../../../wire/responses/links.ts'
import {
  isSurveyed,
  type LeafSurvey,
  type ReplicaSurvey,
  type Reports,
  statusOn,
} from './inventories.ts'

export interface PlanInput {
  readonly reports: Reports
  /** The nodes that have joined and run a log server, up or not. */
  readonly logServers: readonly NodeId[]
  readonly draining: readonly NodeId[]
  /** The nodes whose disks are not healthy. */
  readonly disks?: ReadonlyMap<NodeId, DiskCondition>
  /** The rack and the labels of a node, up or not. */
  readonly topologyOf: (node: NodeId) => NodeTopology
  /** How many replicas a leaf should get if its segment was created with too few; otherwise 0. */
  readonly growTo: (segment: Segment, leaf: number) => number
}

export interface Backfill {
  readonly server: LogServerId
  readonly wanted: Ranges
}

export interface PlacementChange {
  readonly servers: readonly LogServerId[]
  /** Those of them that must have all `available` positions first. */
  readonly awaited: readonly LogServerId[]
  /** They have reported that they do. */
  readonly isReady: boolean
  /** It drops an intact replica without a replacement. */
  readonly isShrinking: boolean
}

export interface LeafPlan {
  readonly leaf: LeafSurvey
  /** The required positions that some replica has. */
  readonly available: Ranges
  readonly backfills: readonly Backfill[]
  /** Whether the placement is wrong. There is no `change` yet if that is blocked. */
  readonly isMisplaced: boolean
  readonly change: PlacementChange | undefined
  /** An estimate of what is left to copy. */
  readonly bytes: number
  /** Why it cannot be completed now, starting with the remedy. */
  readonly blocker: string | undefined
}

type Reported = { readonly server: LogServerId; readonly status: ReplicaStatus }

/** Undefined if there is nothing to do. */
export function planLeaf(leaf: LeafSurvey, input: PlanInput): LeafPlan | undefined {
  const { replicas, required } = leaf
  const isSealed = leaf.end !== undefined
  const present = replicas.filter(({ server }) => !isGone(server, input))
  const usable = present.filter(replica => !isSealed || !shouldLeave(leaf, replica, input))
  const count = isSealed ? replicasWanted(leaf, input) : usable.length
  const needsServers = isSealed && (usable.length < replicas.length || usable.length < count)
  const isBehind = usable
    .filter(isReported)
    .some(({ status }) => needsBackfill(leaf, status, required))
  // Missing replicas and entries come first: a move to another rack may wait for space for a long time.
  const spread = isSealed && !needsServers && !isBehind ? spreadOverRacks(leaf, input) : undefined
  const isMisplaced = needsServers || spread !== undefined
  if (!isMisplaced && !isBehind) return undefined

  const kept = spread?.kept ?? usable
  const added = spread?.added ?? (needsServers ? chooseServers(leaf, kept, count, input) : [])
  const available = intersect(
    required,
    union([...replicas, ...added].map(({ status }) => status?.held ?? [])),
  )
  const isAvailable = covers(available, required)
  const behind = [...kept.filter(isReported), ...added].filter(
    // What is left of a lost replica may be the only copy of some entries.
    ({ status }) =>
      needsBackfill(leaf, status, available) && (isAvailable || status.condition !== 'lost'),
  )
  // While entries have no source, a server is dropped only if it reports that it cannot provide them either.
  const dropped = replicas.filter(replica => !kept.includes(replica))
  const mayChange =
    isAvailable || (dropped.length === 0 ? available.length > 0 : dropped.every(isSurveyed))
  const change =
    isMisplaced && mayChange
      ? planChange(leaf, { present, kept, added, count, available })
      : undefined
  const unplaced = Math.max(0, count - kept.length - added.length)
  const missing = behind.map(({ status }) =>
    countPositions(subtract(wantedOn(leaf, status, required), status.held)),
  )
  const copies =
    unplaced + missing.reduce((sum, n) => sum + n, 0) / Math.max(1, countPositions(required))
  return {
    leaf,
    available,
    backfills: behind.map(({ server, status }) => ({
      server,
      wanted: wantedOn(leaf, status, available),
    })),
    isMisplaced,
    change,
    bytes: Math.ceil(copies * replicaBytes(leaf)),
    blocker:
      describeNoSource(leaf, present, subtract(required, available)) ??
      behind.map(({ status }) => status.problem).find(problem => problem !== '') ??
      (isMisplaced ? describeNoTarget(leaf, change, unplaced) : undefined),
  }
}

/** Estimates the size of a complete replica. */
export function replicaBytes({ replicas, required }: LeafSurvey): number {
  const sizes = replicas.filter(isReported).map(({ status }) => status.bytes)
  return required.length === 0 ? 0 : Math.max(0, ...sizes)
}

/** Whether the replica can serve the positions, apart from those that it has trimmed. */
export function isComplete(status: ReplicaStatus | undefined, positions: Ranges): boolean {
  return (
    status?.condition === 'ready' &&
    covers(status.held, subtract(positions, span(0, status.trimmed)))
  )
}

/** Whether the server was removed, or is up with another disk. */
function isGone({ node, store }: LogServerId, { logServers, reports }: PlanInput): boolean {
  return !logServers.includes(node) || (reports.get(node)?.store ?? store) !== store
}

/** A server that fails to restore its replica is chosen again only if no other can take it. */
function shouldLeave(
  leaf: LeafSurvey,
  { server, status }: ReplicaSurvey,
  input: PlanInput,
): boolean {
  const cannotRestore =
    status?.condition !== 'ready' && status?.held.length === 0 && status.problem !== ''
  return cannotRestore || !isEligible(leaf, server.node, input)
}

function isEligible({ label }: LeafSurvey, node: NodeId, input: PlanInput): boolean {
  return !input.draining.includes(node) && matchesLabel(input.topologyOf(node), label)
}

/** A leaf shrinks with the cluster. With its label it shrinks only to three replicas, and then waits for a node. */
function replicasWanted(survey: LeafSurvey, input: PlanInput): number {
  const { segment, leaf, servers } = survey
  const staying = input.logServers.filter(node => !input.draining.includes(node))
  const eligible = staying.filter(node => isEligible(survey, node, input)).length
  const least = Math.min(servers.length, staying.length, defaultReplicasMin)
  const missing = input.growTo(segment, leaf) - servers.length
  // A new placement includes absent servers, but only live ones can fetch a copy.
  const added = missing > 0 ? rankServers(survey, survey.replicas, input).slice(0, missing) : []
  const wanted = servers.length + added.length
  return Math.max(1, least, Math.min(eligible, wanted))
}

/** The sequencer of an open leaf creates missing replicas, and sends what is past their tails. */
function wantedOn({ end }: LeafSurvey, { tail }: ReplicaStatus, positions: Ranges): Ranges {
  return end === undefined ? intersect(positions, span(0, tail)) : positions
}

function needsBackfill(leaf: LeafSurvey, status: ReplicaStatus, positions: Ranges): boolean {
  const isSealed = leaf.end !== undefined
  if (status.condition !== 'ready') return isSealed && status.condition !== 'checking'
  const hasMissedRequest = status.trimmed < leaf.trimmed || (isSealed && !status.sealed)
  return hasMissedRequest || !isComplete(status, wantedOn(leaf, status, positions))
}

/** The servers that bring `kept` to `count`. One that has just failed comes last, even if its rack is the best. */
function chooseServers(
  leaf: LeafSurvey,
  kept: readonly ReplicaSurvey[],
  count: number,
  input: PlanInput,
): readonly Reported[] {
  const candidates = withTopology(rankServers(leaf, kept, input), input)
  const working = candidates.filter(({ status }) => status.problem === '')
  const failing = candidates.filter(({ status }) => status.problem !== '')
  const first = chooseAcrossRacks(working, count, withTopology(kept, input))
  return [...first, ...chooseAcrossRacks(failing, count, [...withTopology(kept, input), ...first])]
}

/** Exchanges the fewest replicas that spread the leaf best. Undefined if no exchange would improve it. */
function spreadOverRacks(
  leaf: LeafSurvey,
  input: PlanInput,
): { readonly kept: readonly ReplicaSurvey[]; readonly added: readonly Reported[] } | undefined {
  const { replicas, required } = leaf
  const excess = rackExcess(replicas.map(({ server }) => input.topologyOf(server.node)))
  if (excess === 0) return undefined
  const complete = replicas.filter(({ status }) => isComplete(status, required))
  if (complete.length === 0) return undefined
  const candidates = rankServers(leaf, replicas, input)
  // Within a rack, the replicas that are down leave first.
  const ordered = new Set<ReplicaSurvey | Reported>([...complete, ...replicas, ...candidates])
  const best = chooseAcrossRacks(withTopology([...ordered], input), replicas.length)
  if (rackExcess(best) >= excess) return undefined
  const isChosen = ({ server }: ReplicaSurvey | Reported): boolean =>
    best.some(({ node }) => node === server.node)
  return { kept: replicas.filter(isChosen), added: candidates.filter(isChosen) }
}

function withTopology<T extends { readonly server: LogServerId }>(
  replicas: readonly T[],
  { topologyOf }: PlanInput,
): readonly (T & NodeTopology)[] {
  return replicas.map(each => ({ ...each, ...pickTopology(topologyOf(each.server.node)) }))
}

/** The servers that could take a new replica, the best first, regardless of their racks. */
function rankServers(
  leaf: LeafSurvey,
  kept: readonly ReplicaSurvey[],
  input: PlanInput,
): readonly Reported[] {
  const { reports, logServers, disks } = input
  const isFree = (node: NodeId): boolean =>
    logServers.includes(node) &&
    disks?.get(node) !== 'failed' &&
    isEligible(leaf, node, input) &&
    !kept.some(({ server }) => server.node === node)
  const candidates = [...reports.values()]
    .filter(({ node }) => isFree(node))
    .sort((a, b) => (a.node < b.node ? -1 : 1))
    .map(({ node, store }) => ({
      server: { node, store },
      status: statusOn(reports, { node, store }, leaf.id),
    }))
    .filter(isReported)
  const first = (leaf.segment.index + leaf.leaf) % Math.max(1, candidates.length)
  // Avoid a server that has just failed, finish a copy that has begun, avoid a faulty disk, and give a new disk what
  // the old one had.
  const rank = ({ server, status }: Reported): number => {
    if (status.problem !== '') return 4
    if (status.condition === 'ready' || status.condition === 'checking') return 0
    if (disks?.has(server.node) === true) return 3
    return leaf.servers.some(({ node }) => node === server.node) ? 1 : 2
  }
  return [...candidates.slice(first), ...candidates.slice(0, first)].sort(
    (a, b) => rank(a) - rank(b) || b.status.bytes - a.status.bytes,
  )
}

function planChange(
  { replicas }: LeafSurvey,
  {
    present,
    kept,
    added,
    count,
    available,
  }: {
    readonly present: readonly ReplicaSurvey[]
    readonly kept: readonly ReplicaSurvey[]
    readonly added: readonly Reported[]
    readonly count: number
    readonly available: Ranges
  },
): PlacementChange | undefined {
  const next = [...kept, ...added]
  if (added.length === 0 && next.length < count) return undefined
  // Servers that have no replacement yet stay listed, first those that can serve their replica now.
  const complete = present.filter(({ status }) => isComplete(status, available))
  const staying = [...new Set([...complete, ...present, ...replicas])]
    .filter(({ server }) => !next.some(other => other.server.node === server.node))
    .slice(0, Math.max(0, count - next.length))
  const servers = [...next, ...staying].map(({ server }) => server)
  const awaited = servers.length < replicas.length ? next : added
  return {
    servers,
    awaited: awaited.map(({ server }) => server),
    isReady: awaited.every(({ status }) => isComplete(status, available)),
    isShrinking: servers.length < present.length,
  }
}

function describeNoSource(
  { segment, toLsn }: LeafSurvey,
  present: readonly ReplicaSurvey[],
  missing: Ranges,
): string | undefined {
  const [first] = missing
  if (first === undefined || present.some(({ status }) => status?.condition === 'checking'))
    return undefined
  const end = toLsn((missing.at(-1) ?? first)[1] - 1) + 1
  const positions = `some positions from ${toLsn(first[0])} to ${end} of segment ${segment.index}`
  const down = present.flatMap(({ server, status }) => (status === undefined ? [server.node] : []))
  return down.length > 0
    ? `start ${down.join(', ')}: no reachable replica has ${positions}`
    : `restore the lost disks, or discard the positions with \`logloom log trim ${end} --force\`: ` +
        `no replica has ${positions}`
}

function describeNoTarget(
  { segment, label, replicas }: LeafSurvey,
  change: PlacementChange | undefined,
  unplaced: number,
): string | undefined {
  if (unplaced > 0) {
    const move = label === undefined ? '' : `, or run \`logloom log move ${segment.index} SPEC\``
    return (
      `start or add a node${describeLabel(label)}${move}: ` +
      `no log server can take a new replica of segment ${segment.index}`
    )
  }
  const down = replicas.find(
    ({ server, status }) => status === undefined && change?.awaited.includes(server),
  )
  return (
    down &&
    `start ${down.server.node}: segment ${segment.index} drops a replica only once the others are checked`
  )
}

function isReported<T extends { readonly status: ReplicaStatus | undefined }>(
  replica: T,
): replica is T & { readonly status: ReplicaStatus } {
  return replica.status !== undefined
}
