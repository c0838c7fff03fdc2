// Places, creates, opens and removes native loglets (architecture.md 4.4).
//
// A loglet is created on every log server of its placement. Creation succeeds once a quorum has it durably and its
// sequencer is running. After that the chain records that it exists, and each operation finds out which servers
// respond.

import type { DiskCondition } from '../../wire/responses/links.ts'
import type { CachePool } from '../cache/cache-pool.ts'
import {
  type Loglet,
  LogletError,
  LogletExistsError,
  LogletLostError,
  type LogletParams,
  type LogletProperties,
  type LogletProvider,
  LogletSpecError,
  LogletUnavailableError,
  type PlaceRequest,
} from '../contract.ts'
import { syncIntervalOf, syncOption } from '../file/sync-interval.ts'
import { majority } from '../majority.ts'
import type { Message, MessageValue, Net, NodeId } from '../ports/net.ts'
import { RemoteError } from '../ports/net.ts'
import type { Clock, Random } from '../ports/ports.ts'
import { diskRank, preferHealthyDisks, withoutFaultyDisks } from './faulty-disks.ts'
import { isUnknownLoglet, parseState, verbs } from './messages.ts'
import { NativeLoglet } from './native-loglet.ts'
import {
  decodePlacement,
  defaultReplicasMin,
  encodePlacement,
  type LogServerId,
  type NativePlacement,
  replicasMax,
} from './placement.ts'
import {
  callQuorum,
  callServer,
  type LogletContext,
  type RestoreChecks,
  type SequencerState,
  sealQuorum,
} from './quorum.ts'
import { interleaveRacks, rotate } from './racks.ts'
import { ReadOrder, SuspectedNodes } from './read-order.ts'
import { type Candidate, chooseReplicas, disjointCandidates } from './replica-sets.ts'
import type { Sequencers } from './sequencers.ts'
import {
  describeLabel,
  matchesLabel,
  type NodeTopology,
  topologyNamePattern,
  topologyNameRule,
} from './topology.ts'

/** A cluster node that the membership view reports as up. */
export interface ClusterMember extends NodeTopology {
  readonly incarnation: string
  /** The id of its log server's data directory; undefined if it runs no log server. */
  readonly store?: string
  /** Placement prefers the nodes with the lowest penalty. It is absent if the node and its links are healthy. */
  readonly penalty?: number
  /** Absent if its disks are healthy; see faulty-disks.ts. */
  readonly disk?: DiskCondition
}

export interface NativeProviderOptions extends RestoreChecks {
  readonly net: Net
  readonly clock: Clock
  readonly random: Random
  readonly sequencers: Sequencers
  /** The pool for the cached heads. */
  readonly caches?: CachePool | undefined
  /** The nodes that are up now, including this one. */
  readonly members: () => readonly ClusterMember[]
  /** Whether a node is up, if `members` omits some that are, such as draining ones. */
  readonly isUp?: (node: NodeId) => boolean
  /** The log servers that are down, but are expected to return. `serversTotal` must count them. */
  readonly absentServers?: () => readonly Candidate[]
  /**
   * Number of log servers in the cluster, up or not; with a label, of those that have it. A new loglet without a label
   * needs a majority of them, so that a minority cannot continue on its own.
   */
  readonly serversTotal: (label: string | undefined) => number
  /** Replaces that number for the majority, if that leaves out a server. */
  readonly serversCounted?: () => number
  /** Why the log's open segment cannot be sealed now, if so. A loglet created to replace it would only be discarded. */
  readonly sealProblem?: () => string | undefined
  /** Whether all nodes that will open the segment with this index know stripe units. Default true. */
  readonly allowsStripeUnits?: (index: number) => boolean
  /** See `LogletContext`. */
  readonly sequencerState?: (id: string, node: NodeId) => SequencerState
}

/** The default for rotating servers, at any cluster size: more replicas would cancel what more servers gain. */
const rotatingReplicas = defaultReplicasMin
/** A longer unit has fewer conflicts of small appends at its end, and more padding for each large entry. */
const stripeUnitPositions = 16
const createTimeoutMs = 3000
const removeTimeoutMs = 2000
const removeGraceMs = 500
const openTimeoutMs = 1000
const optionNames: readonly string[] = ['replicas', 'on', 'segment.bytes', syncOption]

export class NativeLogletProvider implements LogletProvider {
  readonly kind = 'native'
  readonly scope = 'cluster'
  readonly volatile = false
  private readonly options: NativeProviderOptions
  private readonly suspected: SuspectedNodes

  constructor(options: NativeProviderOptions) {
    this.options = options
    this.suspected = new SuspectedNodes(options.clock, options.members)
  }

  validate(params: LogletParams): void {
    validateNativeParams(params)
  }

  properties({ options, placement }: LogletParams): LogletProperties {
    const ms = syncIntervalOf({ options })
    const replicas = placement === undefined ? undefined : decodePlacement(placement).servers.length
    const durability =
      ms === undefined
        ? 'acked records are on the disks of a majority of their log servers'
        : `acked records are in the memory of a majority of their log servers and on disk within ${ms} ms: ` +
          'a power failure on one node loses none, ' +
          `a simultaneous power failure on a majority loses up to the last ${ms} ms`
    return { durability, replicas, unsyncedMs: ms }
  }

  width(params: LogletParams): number {
    const servers = this.eligibleMembers(params).filter(isServer)
    return preferHealthy(withoutFaultyDisks(servers, parseReplicas(params) ?? rotatingReplicas))
      .length
  }

  /**
   * With shared servers, all leaves use the same servers and sequencers are assigned round-robin. With disjoint
   * servers, each leaf has its own group, which includes its sequencer. With rotating servers, leaf `i` has
   * its sequencer on server `i` and its replicas on the servers from there on, which balances the load.
   *
   * Only the nodes with the lowest penalty get sequencers. Replicas go to the live servers in the order of their
   * penalties, and then to absent ones (replica-sets.ts). With `on=LABEL`, the nodes without that label are ignored.
   * So are the servers with faulty disks, if others can replace them.
   */
  place(params: LogletParams, request: PlaceRequest): string {
    const { leaf, leaves, servers, sequencer: first, stripeOf } = request
    const hasUnits = stripeOf !== undefined && (this.options.allowsStripeUnits?.(stripeOf) ?? true)
    const stripeUnit = hasUnits ? stripeUnitPositions : 1
    const { on: label } = params.options
    const live = this.eligibleMembers(params, first)
    const hosts = live.filter(isServer).sort((a, b) => (a.penalty ?? 0) - (b.penalty ?? 0))
    const total = this.options.serversTotal(label)
    const replicas = replicationFactor(params, servers, total)
    // Most nodes with a label may be in one rack, whose loss must not prevent a failover.
    const counted = this.options.serversCounted?.() ?? total
    const needed = majority(label === undefined ? counted : Math.min(total, replicas))
    const logServers = `log servers${describeLabel(label)}`
    if (hosts.length < needed)
      throw new LogletUnavailableError(
        `${hosts.length} of ${total} ${logServers} are up, a new native loglet needs ${needed}`,
      )
    const problem = this.options.sealProblem?.()
    if (problem !== undefined) throw new LogletUnavailableError(problem)
    const absent = this.options.absentServers?.().filter(each => matchesLabel(each, label)) ?? []
    const policy = { replicas, acksEarly: syncIntervalOf(params) !== undefined }
    const groups = servers === 'disjoint' ? leaves : 1
    const usable = withoutFaultyDisks(hosts, groups * replicas)
    if (servers === 'rotating') {
      const ordered = rotateByPenalty(usable, leaf)
      const candidates = { live: ordered, absent: rotate(absent, leaf) }
      return placementOf(
        ordered[0] as ClusterMember,
        chooseReplicas(candidates, policy),
        stripeUnit,
      )
    }
    if (hosts.length < groups)
      throw new LogletUnavailableError(
        `${leaves} stripes on disjoint servers need ${leaves} ${logServers}, ${hosts.length} are up`,
      )
    const ranked = usable.toSorted(
      (a, b) => (a.penalty ?? 0) - (b.penalty ?? 0) || diskRank(a) - diskRank(b),
    )
    const group = disjointCandidates({ live: ranked, absent }, leaf % groups, groups, policy)
    const chosen = chooseReplicas(group, policy)
    const chosenHosts = chosen.flatMap(({ node }) => hosts.find(host => host.node === node) ?? [])
    const sequencers = preferHealthyDisks(preferHealthy(groups > 1 ? chosenHosts : live))
    const sequencer = sequencers[Math.floor(leaf / groups) % sequencers.length] as ClusterMember
    return placementOf(sequencer, chosen, stripeUnit)
  }

  /** The live nodes that the spec may use. All nodes choose the same order apart from its start. */
  private eligibleMembers(
    { options }: LogletParams,
    first = this.options.net.self,
  ): readonly ClusterMember[] {
    const live = this.options.members().filter(member => matchesLabel(member, options.on))
    const others = live.filter(member => !isServer(member))
    return rotateTo(interleaveRacks<ClusterMember>(live.filter(isServer), others), first)
  }

  async create(id: string, params: LogletParams): Promise<Loglet> {
    const context = this.contextOf(id, params)
    const { replicas: _, on: _on, ...options } = params.options
    const fields = { options, placement: params.placement }
    try {
      const responses = await callQuorum(context, verbs.create, fields, parseState, {
        timeoutMs: createTimeoutMs,
      })
      if (responses.some(({ value }) => value.tail > 0 || value.sealed))
        throw new LogletExistsError(`loglet ${id} exists`, 'refused')
      await this.startSequencer(context, params.placement as string, options)
    } catch (error) {
      throw error instanceof LogletError ? error : unavailableFrom(id, error)
    }
    return this.handle(id, params)
  }

  /** @throws {LogletLostError} if every server reports that it has no such loglet; an unreachable server may have it */
  async open(id: string, params: LogletParams): Promise<Loglet> {
    // See adopt.ts.
    if (params.placement === undefined)
      throw new LogletLostError(`loglet ${id} is on no log server`, 'unknown')
    const context = this.contextOf(id, params)
    // The first server that may have it decides, so that a slow or absent one adds no wait.
    const mayExist = await Promise.any(
      context.placement.servers.map(server =>
        callServer(context, server, verbs.tail, {}, { timeoutMs: openTimeoutMs }).catch(error => {
          if (isUnknownLoglet(error)) throw error
        }),
      ),
    ).then(
      () => true,
      () => false,
    )
    if (!mayExist)
      throw new LogletLostError(`no log server has loglet ${id} (${params.placement})`, 'unknown')
    return this.handle(id, params)
  }

  private handle(id: string, params: LogletParams): Loglet {
    const { sequencers, net, clock, random, findApplier, acceptLoss } = this.options
    const placement = decodePlacement(params.placement)
    const isLocal = ({ node, store }: LogServerId): boolean =>
      node === net.self && sequencers.localServer?.findReplica(id, store) !== undefined
    return new NativeLoglet({
      id,
      placement,
      net,
      clock,
      random,
      readOrder: new ReadOrder(placement, net.self, this.suspected, isLocal),
      timeouts: sequencers.timeouts,
      caches: this.options.caches,
      isUp: node => this.isUp(node),
      findApplier,
      acceptLoss,
      sequencer: isLocalSequencer(placement, sequencers) ? sequencers.find(id) : undefined,
      localServer: sequencers.localServer,
      sequencerState: () =>
        this.options.sequencerState?.(id, placement.sequencer.node) ?? 'unknown',
      client: `${net.self}.${random.hex(6)}`,
      acksEarly: syncIntervalOf(params) !== undefined,
    })
  }

  async remove(id: string, params: LogletParams): Promise<void> {
    if (params.placement === undefined) return
    const context = this.contextOf(id, params)
    this.options.sequencers.stop(id)
    const { servers } = context.placement
    const isHealthy = servers.every(({ node }) => this.suspected.penalty(node) === 0)
    // An unreachable server keeps its replica until the request is repeated; the id is never reused.
    await callQuorum(context, verbs.remove, {}, () => true, {
      timeoutMs: removeTimeoutMs,
      fallbackResponses: sealQuorum(servers.length),
      ...(isHealthy && { graceMs: removeGraceMs }),
    })
  }

  private isUp(node: NodeId): boolean {
    const { isUp, members } = this.options
    return isUp?.(node) ?? members().some(member => member.node === node)
  }

  private contextOf(id: string, params: LogletParams): LogletContext {
    const { net, clock, random } = this.options
    const placement = decodePlacement(params.placement)
    const { signal: closing } = new AbortController()
    const undecided = { since: undefined }
    const readOrder = new ReadOrder(placement, net.self, this.suspected)
    const { timeouts } = this.options.sequencers
    return {
      id,
      placement,
      net,
      clock,
      random,
      readOrder,
      timeouts,
      isUp: node => this.isUp(node),
      knownTail: () => 0,
      closing,
      undecided,
    }
  }

  private async startSequencer(
    { id, placement }: LogletContext,
    text: string,
    options: Message & MessageValue,
  ): Promise<void> {
    const { sequencers, net } = this.options
    if (isLocalSequencer(placement, sequencers)) sequencers.start(id, text, options)
    else
      await sequencers.timeouts.call(
        net,
        placement.sequencer.node,
        verbs.sequence,
        { id, placement: text, options },
        { timeoutMs: createTimeoutMs },
      )
  }
}

function placementOf(
  { node, incarnation }: ClusterMember,
  servers: readonly LogServerId[],
  stripeUnit: number,
): string {
  return encodePlacement({ sequencer: { node, incarnation }, servers, stripeUnit })
}

/** The replicas of a leaf with these options, if the cluster has enough log servers. */
export function replicationFactor(
  params: Pick<LogletParams, 'options'>,
  servers: PlaceRequest['servers'],
  serversTotal: number,
): number {
  return (
    parseReplicas(params) ??
    (servers === 'rotating' ? rotatingReplicas : defaultReplicas(serversTotal))
  )
}

/** Three replicas survive the loss of one node and five the loss of two, as expected of clusters of these sizes. */
function defaultReplicas(serversTotal: number): number {
  return serversTotal < 5 ? defaultReplicasMin : 5
}

/** The replication factor in the spec; undefined means that it depends on the cluster size. */
function parseReplicas({ options }: Pick<LogletParams, 'options'>): number | undefined {
  const { replicas: text } = options
  if (text === undefined) return undefined
  const value = Number(text)
  if (!Number.isSafeInteger(value) || value < 1 || value > replicasMax || value % 2 === 0)
    throw new LogletSpecError(`replicas=${text}: use an odd number from 1 to ${replicasMax}`)
  return value
}

/** The same cyclic order, starting with `first` if that is one of the members. */
function rotateTo<T extends ClusterMember>(members: readonly T[], first: NodeId): readonly T[] {
  const at = Math.max(
    0,
    members.findIndex(member => member.node === first),
  )
  return rotate(members, at)
}

/** Rotates the members of each penalty separately, so that the nodes of a slow rack share its replicas too. */
function rotateByPenalty<T extends ClusterMember>(
  members: readonly T[],
  steps: number,
): readonly T[] {
  if (members.length === 0) return []
  const preferred = preferHealthy(members)
  const others = members.filter(member => !preferred.includes(member))
  return [...rotate(preferred, steps), ...rotateByPenalty(others, steps)]
}

/** The members with the lowest penalty. */
export function preferHealthy<T extends ClusterMember>(members: readonly T[]): readonly T[] {
  const lowest = Math.min(...members.map(({ penalty = 0 }) => penalty))
  return members.filter(({ penalty = 0 }) => penalty === lowest)
}

function isServer(member: ClusterMember): member is ClusterMember & LogServerId {
  return member.store !== undefined
}

function isLocalSequencer({ sequencer }: NativePlacement, { self }: Sequencers): boolean {
  return sequencer.node === self.node && sequencer.incarnation === self.incarnation
}

function unavailableFrom(id: string, error: unknown): LogletUnavailableError {
  const source = error instanceof RemoteError ? `${error.from}: ` : ''
  return new LogletUnavailableError(
    `loglet ${id} cannot be created: ${source}${(error as Error).message}`,
    error,
  )
}

/** @throws {LogletSpecError} */
export function validateNativeParams(params: LogletParams): void {
  parseReplicas(params)
  syncIntervalOf(params)
  const { on } = params.options
  if (on !== undefined && !topologyNamePattern.test(on))
    throw new LogletSpecError(`on=${on} is not a valid label: ${topologyNameRule}`)
  for (const key of Object.keys(params.options))
    if (!optionNames.includes(key))
      throw new LogletSpecError(`native has no option ${key}: use ${optionNames.join(', ')}`)
}
