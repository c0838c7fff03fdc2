// Exchanges heartbeats with the other nodes: their descriptions, and their reports for the view of the links
// (architecture.md 4.3, "members"). They also carry the periodic requests of other parts (heartbeat-polls.ts).
//
// It is only a hint: a node that appears dead may be alive. It is used to place new loglets and to advertise brokers to
// clients, where a mistake costs a retry.

import { setMaxListeners } from 'node:events'
import type { Message, MessageValue, NodeId } from '../../loglets/ports/net.ts'
import { type CancelTimer, runAfter } from '../../loglets/ports/timers.ts'
import { sleepUnless } from '../../wire/async/abortable.ts'
import { nodeConditions } from '../../wire/responses/links.ts'
import type {
  ClockReading,
  MemberClocks,
  PeerClock,
  PeerClockSource,
} from '../core/engine/time/peer-clock.ts'
import type { PeerReport } from '../core/load/bottleneck/usage.ts'
import type { DiskMonitor } from './disks/disk-monitor.ts'
import type { DiskReport } from './disks/disk-report.ts'
import type { HeartbeatPolls } from './heartbeat-polls.ts'
import { LinkMonitor, type LinkMonitorOptions, type MonitoredNet } from './links/link-monitor.ts'
import { type LinkReport, parseLinkReport } from './links/link-report.ts'
import { LinkView } from './links/link-view.ts'
import { type NodeDescription, parseDescription } from './node-description.ts'
import type { PeerNetwork } from './node-ports.ts'
import { PeerClocks } from './peer-clocks.ts'

export type { NodeDescription }

export const describeVerb = 'cluster.describe'

export interface RosterOptions extends Omit<LinkMonitorOptions, 'servers'> {
  readonly net: MonitoredNet & Pick<PeerNetwork, 'onConnectionChange'>
  readonly polls: HeartbeatPolls
  readonly nodes: () => readonly NodeId[]
  readonly isJoining: (node: NodeId) => boolean
  readonly absentNonVoter?: () => NodeId | undefined
  readonly self: () => NodeDescription
  /** See `LinkReport`. */
  readonly sequencing: () => readonly string[]
  /** Whether the nodes register in a bucket, which still lists those that were killed before this one started. */
  readonly isDiscovered?: () => boolean
  readonly disks?: Pick<DiskMonitor, 'report' | 'runRound'>
  readonly clockReading?: () => ClockReading | undefined
  readonly onChange: () => void
}

/** Below `keepAliveShare` of the peer timeout, so that heartbeats and pings leave no silence for keepalives to fill. */
const heartbeatMs = 600
/** While a link is delayed, so that its samples accumulate sooner. */
const urgentHeartbeatMs = 500
/** A round exchanges descriptions. It spans one heartbeat for each this many nodes, because descriptions grow too. */
const nodesPerHeartbeat = 6
const refreshMsPerNode = 1
const broadcastTimeoutMs = 1000
/** Nothing waits for a periodic heartbeat, so it can measure a slow link. */
const heartbeatTimeoutMs = 5000
/** Clocks that differ by less count as equal; larger differences are reported in steps of this size. */
const clockStepMs = 5000

export class Roster implements PeerClockSource {
  readonly view: LinkView
  /** See `LinkReport`. */
  isStopping = false
  private readonly options: RosterOptions
  private readonly known = new Map<NodeId, NodeDescription>()
  /** A report ends with its node's last connection, so that a node that returns acts on nothing outdated. */
  private readonly reports = new Map<NodeId, LinkReport>()
  private readonly monitor: LinkMonitor
  private readonly clocks: PeerClocks
  /** The nodes with a heartbeat in flight, and whether another must follow it. */
  private readonly sending = new Map<NodeId, boolean>()
  private readonly closing = new AbortController()
  private readonly unregisters: readonly (() => void)[]
  private readonly loop: Promise<void>
  private cancelRefresh: CancelTimer | undefined
  private last = ''

  constructor(options: RosterOptions) {
    const { clock, net } = options
    // One listener per heartbeat.
    setMaxListeners(0, this.closing.signal)
    this.options = options
    this.view = new LinkView(net.self)
    this.monitor = new LinkMonitor({ ...options, servers: () => this.servers() })
    this.clocks = new PeerClocks(clock)
    this.unregisters = [
      net.handle(describeVerb, async (from, request) => {
        this.receive(from, request)
        const polled = await options.polls.respond(request)
        if (request.isBrief === true) return polled
        return { ...this.heartbeat(), ...this.clocks.fields(options.clockReading?.()), ...polled }
      }),
      net.onConnectionChange(() => this.onConnectionChange()),
      this.monitor.close,
    ]
    this.updateView()
    this.loop = this.run()
  }

  /** This node, and those that it can send requests to. */
  members(): readonly NodeDescription[] {
    const reachable = this.reachable()
    const others = [...this.known.values()].filter(
      ({ node, incarnation }) => reachable.get(node) === incarnation && this.reports.has(node),
    )
    const { reports } = this.view
    return [this.options.self(), ...others].map(described => {
      const member = withDisk(described, reports.get(described.node)?.disk)
      const penalty = nodeConditions.indexOf(this.view.condition(member.node))
      return penalty > 0 ? { penalty, ...member } : member
    })
  }

  refreshClocks(): Promise<void> {
    return this.broadcast(
      this.options.net.peers().flatMap(({ node, connected }) => (connected ? node : [])),
    )
  }

  peerUsage(): readonly PeerReport[] {
    return this.monitor.peerUsage()
  }

  /** The other nodes that some node has a connection with, except those that are joining. */
  runningPeers(): readonly NodeId[] {
    const { view, options } = this
    return options
      .nodes()
      .filter(
        node => node !== view.self && !options.isJoining(node) && view.condition(node) !== 'down',
      )
  }

  peerClocks(): readonly PeerClock[] {
    return this.clocks.brokers(this.reachable()).map(broker => ({ broker }))
  }

  memberClocks(): MemberClocks {
    const { clock, isDiscovered, isJoining, net, nodes } = this.options
    const isListed = (node: NodeId): boolean =>
      node === net.self || isDiscovered?.() !== true || this.known.has(node)
    const members = [...new Set([net.self, ...nodes()])].filter(
      node => !isJoining(node) && isListed(node),
    )
    const reachable = this.reachable()
    const clocks = members.flatMap(node =>
      node === net.self ? clock.wall() : (this.clocks.system(node, reachable.get(node)) ?? []),
    )
    return { total: members.length, clocks }
  }

  /** The last description of another node, up or not; undefined if it has sent none to this process. */
  lastSeen(node: NodeId): NodeDescription | undefined {
    return this.known.get(node)
  }

  /** The description of a node that has a connection with this one, in either direction. */
  connected(node: NodeId): NodeDescription | undefined {
    if (node === this.view.self) return this.options.self()
    return this.reports.has(node) ? this.known.get(node) : undefined
  }

  /** Number of nodes with a log server: all except those that reported having none. */
  logServersTotal(): number {
    return this.logServerNodes().length
  }

  /** The nodes that {@link logServersTotal} counts. */
  logServerNodes(): readonly NodeId[] {
    return this.nodesWith(({ store }) => store !== undefined)
  }

  /**
   * Those of the nodes, up or not, whose majority the log needs to continue. A non-voting member that is down is left
   * out, so that a fourth node costs no availability. Two nodes need each other, or records would have one replica.
   */
  counted(nodes = this.options.nodes()): readonly NodeId[] {
    const { absentNonVoter, isJoining } = this.options
    const members = nodes.filter(node => !isJoining(node))
    const absent = members.length >= 4 ? absentNonVoter?.() : undefined
    return members.filter(node => node !== absent)
  }

  /** How many members run a broker. */
  brokersTotal(): number {
    return this.brokerNodes().filter(node => !this.options.isJoining(node)).length
  }

  /** The nodes with a broker: all except those that reported having none. */
  brokerNodes(): readonly NodeId[] {
    return this.nodesWith(({ broker }) => broker !== false)
  }

  /** See `LinkMonitorOptions`. */
  private servers(): readonly NodeId[] {
    const logServers = this.logServerNodes()
    const hasLogServer = logServers.some(node => node === this.view.self || this.known.has(node))
    return this.counted(hasLogServer ? logServers : undefined)
  }

  /** The disk reports of the other {@link servers}. */
  private serverDisks(): ReadonlyMap<NodeId, DiskReport> {
    return new Map(
      this.servers().flatMap(node => {
        const disk = this.reports.get(node)?.disk
        return disk === undefined ? [] : [[node, disk]]
      }),
    )
  }

  private nodesWith(has: (description: NodeDescription) => boolean): readonly NodeId[] {
    const { net, nodes, self } = this.options
    return nodes().filter(node => {
      const description = node === net.self ? self() : this.known.get(node)
      return description === undefined || has(description)
    })
  }

  /** Exchanges heartbeats with the other nodes now, without waiting for the next round. */
  async broadcast(nodes = this.options.nodes()): Promise<void> {
    const request = this.heartbeat()
    this.updateView()
    await Promise.all(nodes.map(node => this.exchangeWith(node, request, broadcastTimeoutMs)))
  }

  async close(): Promise<void> {
    for (const stop of this.unregisters) stop()
    this.closing.abort()
    this.options.polls.close()
    this.cancelRefresh?.()
    await this.loop
  }

  private async run(): Promise<void> {
    const { clock, disks, nodes, polls } = this.options
    // `onChange` needs the parts of the node that are constructed after this one.
    await Promise.resolve()
    for (let beat = 0; !this.closing.signal.aborted; beat++) {
      const isRound = beat % Math.max(1, Math.floor(nodes().length / nodesPerHeartbeat)) === 0
      if (isRound) {
        this.monitor.runRound(this.reports)
        disks?.runRound(this.serverDisks())
        this.refresh()
        this.sendHeartbeats()
      } else this.sendBriefHeartbeats()
      polls.flush()
      const pauseMs = this.monitor.hasDelayedLink ? urgentHeartbeatMs : heartbeatMs
      await sleepUnless(clock, pauseMs, this.closing.signal)
    }
  }

  private onConnectionChange(): void {
    const connected = this.options.net.peers().filter(peer => peer.connected)
    for (const node of this.reports.keys()) {
      if (!connected.some(peer => peer.node === node)) this.reports.delete(node)
    }
    this.monitor.onConnectionChange()
    this.refresh()
    this.sendHeartbeats()
  }

  /** Each node has one heartbeat in flight, so a slow one neither delays the others nor accumulates a backlog. */
  private sendHeartbeats(nodes = this.options.nodes()): void {
    const request = this.heartbeat()
    for (const node of nodes) {
      const isBusy = this.sending.has(node)
      this.sending.set(node, isBusy)
      if (!isBusy) void this.sendHeartbeat(node, request)
    }
  }

  private sendBriefHeartbeats(): void {
    for (const node of this.options.nodes().filter(each => !this.sending.has(each))) {
      this.sending.set(node, false)
      void this.sendHeartbeat(node, { isBrief: true })
    }
  }

  private async sendHeartbeat(node: NodeId, request: Message): Promise<void> {
    const polls = this.options.polls.take(node)
    polls.settle(await this.exchangeWith(node, { ...request, ...polls.fields }, heartbeatTimeoutMs))
    const isOutdated = this.sending.get(node) === true
    this.sending.delete(node)
    if (isOutdated && !this.closing.signal.aborted) this.sendHeartbeats([node])
  }

  private async exchangeWith(
    node: NodeId,
    request: Message,
    timeoutMs: number,
  ): Promise<Message | undefined> {
    const { net, clock } = this.options
    if (node === net.self) return undefined
    const sentAt = clock.now()
    let response: Message
    try {
      response = await net.call(node, describeVerb, request, {
        timeoutMs,
        signal: this.closing.signal,
      })
    } catch {
      // The node is unreachable or stopping, which its connection shows.
      return undefined
    }
    const roundTripMs = clock.now() - sentAt
    this.monitor.onHeartbeat(node, roundTripMs)
    this.receive(node, response, roundTripMs)
    return response
  }

  private receive(from: NodeId, message: Message, roundTripMs = Number.POSITIVE_INFINITY): void {
    const { clock } = this.options
    const description = parseDescription(message)
    if (description?.node !== from) return
    const before = this.known.get(from)
    let clockAheadMs = before?.clockAheadMs ?? 0
    // Only a prompt response tells the time.
    if (roundTripMs <= broadcastTimeoutMs) {
      this.clocks.record(description, message)
      clockAheadMs = stepsAhead(message.time, clock.wall() - roundTripMs / 2)
    }
    const after = { ...description, ...(clockAheadMs !== 0 && { clockAheadMs }) }
    const [lastReport, report] = [this.reports.get(from), parseLinkReport(message)]
    this.known.set(from, after)
    this.reports.set(from, report)
    if (!before || !lastReport || fingerprint(before, lastReport) !== fingerprint(after, report))
      this.refresh()
    else if (linkFingerprint(lastReport) !== linkFingerprint(report)) this.refreshSoon()
  }

  private heartbeat(): Message {
    const { peers, ...fields } = this.options.self()
    // Without `admitsLearners`, release 0.24.0 would give a learner its vote before it has caught up.
    return { peers: { ...peers }, network: this.ownReport(), admitsLearners: true, ...fields }
  }

  private ownReport(): LinkReport {
    const { isStopping, monitor, options, view } = this
    return {
      links: monitor.links(),
      ...monitor.traffic,
      ...view.describeProbations(options.clock.now()),
      sequencing: options.sequencing(),
      ...(options.disks && { disk: options.disks.report }),
      ...(isStopping && { isStopping }),
    }
  }

  /** The incarnations of the nodes that this one has an outgoing connection to. */
  private reachable(): ReadonlyMap<NodeId, string | undefined> {
    const peers = this.options.net.peers().filter(({ hasOutgoing }) => hasOutgoing)
    return new Map(peers.map(({ node, incarnation }) => [node, incarnation]))
  }

  private updateView(): void {
    const { clock, net, nodes } = this.options
    const reports = new Map([[net.self, this.ownReport()], ...this.reports])
    this.view.update({
      nodes: [...new Set([net.self, ...nodes()])],
      servers: this.servers(),
      reports,
      now: clock.now(),
    })
  }

  /** One failure changes the reports of all nodes, and each update takes longer in a larger cluster. */
  private refreshSoon(): void {
    const { clock, nodes } = this.options
    this.cancelRefresh ??= runAfter(clock, refreshMsPerNode * nodes().length, () => this.refresh())
  }

  private refresh(): void {
    this.cancelRefresh?.()
    this.cancelRefresh = undefined
    this.updateView()
    const now = this.members()
      .map(member => fingerprint(member))
      .join()
    if (now === this.last) return
    this.last = now
    this.options.onChange()
  }
}

function withDisk(member: NodeDescription, report: DiskReport | undefined): NodeDescription {
  const { condition: disk = 'healthy', misplacedReplicas = [] } = report ?? {}
  if (disk !== 'healthy') return { disk, ...member }
  return misplacedReplicas.length > 0 ? { misplacedReplicas, ...member } : member
}

/** The fields whose changes take effect immediately. */
function fingerprint(member: NodeDescription, report?: LinkReport): string {
  return JSON.stringify([
    { ...member, logDirs: undefined, clients: undefined },
    report?.sequencing,
    report?.isStopping,
    report?.disk?.condition,
  ])
}

/** The fields that affect the nodes' conditions. Measurements can wait for the next round. */
function linkFingerprint({ links, returning, suspects }: LinkReport): string {
  return JSON.stringify([
    links.map(({ to, state }) => [to, state]),
    returning,
    suspects.map(({ node }) => node),
  ])
}

/** How far a clock is ahead, in whole steps. */
function stepsAhead(theirs: MessageValue | undefined, ours: number): number {
  if (typeof theirs !== 'number') return 0
  return Math.trunc((theirs - ours) / clockStepMs) * clockStepMs
}
