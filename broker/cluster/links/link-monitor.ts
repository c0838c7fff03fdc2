// Measures this node's links, and decides which of them are slow (docs/internals/design/network.md).
//
// Latency alone cannot decide that. The busiest node has the longest queues, and moving its work only moves them. So:
//
//   1 A ping waits behind data, and the delays of both event loops are subtracted. A busy CPU is not a slow link,
//     unless only the other node keeps pausing.
//   2 A link is delayed if it is much slower than the reference: the slowest link that this node needs for a quorum.
//     If all links are slow, none is delayed.
//   3 A delayed link is slow if the reference link could carry the other node's traffic in much less time. A probe
//     measures that. A full link that is as good as the others is not slow.

import { majority } from '../../../loglets/majority.ts'
import { type Message, NetError, type NodeId, RemoteError } from '../../../loglets/ports/net.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import type { LinkStatus } from '../../../wire/responses/links.ts'
import type { PeerReport } from '../../core/load/bottleneck/usage.ts'
import type { PeerNetwork } from '../node-ports.ts'
import { LinkMeter, type Ping } from './link-meter.ts'
import type { LinkReport, Traffic } from './link-report.ts'
import { TrafficMeter } from './traffic-meter.ts'

export type MonitoredNet = Pick<
  PeerNetwork,
  'self' | 'call' | 'handle' | 'peers' | 'eventLoopDelayMs'
>

export interface LinkMonitorOptions {
  readonly net: MonitoredNet
  readonly clock: Clock
  /** The nodes that form the quorums, up or not: the log servers that have joined, or all nodes if there is none. */
  readonly servers: () => readonly NodeId[]
  /** The total of the bytes that this node has sent to consumers. They share its link with the peers. */
  readonly fetchedBytes: () => number
}

interface MeasuredLink {
  readonly node: NodeId
  readonly meter: LinkMeter
  /** The higher of the two nodes' measurements, since each direction has its own queue. */
  readonly latencyMs: number
  /** The other node's traffic. */
  readonly bytesPerSecond: number
}

export const pingVerb = 'cluster.ping'
const pingTimeoutMs = 5000
/** A link is much slower than another if it takes this many times as long, plus the margin. */
const slowFactor = 3
const slowMarginMs = 80
/** The margin for a node whose link to a third node exceeds the full one. */
export const confirmedMarginMs = 20
/** A request can wait for two iterations of each event loop: one to be read, and one to be written. */
const iterationsPerNode = 2
/** Work alone delays an event loop by less. A node whose delay is far above that and this node's is starved of CPU. */
const busyDelayMsMax = 150
/** A probe has the size of the other node's traffic in this period. */
const burstMs = 500
/** A node with more traffic than a probe can have is only slow if the reference node has much more. */
const probeBytesMax = 8 << 20
/** A larger probe follows a small one, so that a full link is spared most of it. */
const smallProbeBytesMax = 128 << 10

export class LinkMonitor {
  readonly close: () => void
  /** Whether a ping of the last rounds has waited for long. Its link may turn out to be slow. */
  hasDelayedLink = false
  private readonly options: LinkMonitorOptions
  private readonly meters = new Map<NodeId, LinkMeter>()
  private readonly trafficMeter = new TrafficMeter()
  private isChecking = false

  constructor(options: LinkMonitorOptions) {
    const { net } = options
    this.options = options
    this.close = net.handle(pingVerb, async () => ({ delayMs: Math.round(net.eventLoopDelayMs()) }))
  }

  get traffic(): Traffic {
    return this.trafficMeter.traffic
  }

  links(): readonly LinkStatus[] {
    const { clock, net } = this.options
    return net.peers().map(peer => this.meterOf(peer.node).describe(peer, clock.now()))
  }

  peerUsage(): readonly PeerReport[] {
    const { clock, net } = this.options
    return net
      .peers()
      .map(({ node, receivedBytes }) => [
        node,
        receivedBytes,
        this.meterOf(node).queueMs(clock.now()),
      ])
  }

  onConnectionChange(): void {
    const peers = this.options.net.peers()
    for (const peer of peers) this.meterOf(peer.node).onConnections(peer)
    for (const node of this.meters.keys()) {
      if (!peers.some(peer => peer.node === node)) this.meters.delete(node)
    }
  }

  onHeartbeat(node: NodeId, roundTripMs: number): void {
    this.meters.get(node)?.onHeartbeat(roundTripMs)
  }

  /** Compares the links, and sends the next pings. Call it with each round of heartbeats. */
  runRound(reports: ReadonlyMap<NodeId, LinkReport>): void {
    const { clock, net } = this.options
    const servers = this.options.servers()
    const peers = net.peers()
    this.trafficMeter.onRound(peers, this.options.fetchedBytes(), clock.now())
    const links = peers
      .flatMap(({ node }) => this.measureLink(node, reports) ?? [])
      .sort((a, b) => a.latencyMs - b.latencyMs)
    this.hasDelayedLink = peers.some(
      ({ node }) => this.meterOf(node).worstDelayMs(clock.now()) > confirmedMarginMs,
    )
    const needed = majority(servers.length) - Number(servers.includes(net.self))
    const reference = links.filter(({ node }) => servers.includes(node))[needed - 1]
    const delayed = reference === undefined ? [] : findDelayed(links, reference, reports)
    for (const { node, hasOutgoing } of peers) {
      const link = delayed.find(each => each.node === node)
      const isDue = this.meterOf(node).onRound(link !== undefined, clock.now())
      if (isDue && link && reference && !this.isChecking) void this.check(link, reference)
      if (hasOutgoing && reports.has(node)) void this.ping(node)
    }
  }

  private meterOf(node: NodeId): LinkMeter {
    return this.meters.getOrInsertComputed(node, () => new LinkMeter())
  }

  private measureLink(
    node: NodeId,
    reports: ReadonlyMap<NodeId, LinkReport>,
  ): MeasuredLink | undefined {
    const report = reports.get(node)
    const { clock, net } = this.options
    const meter = this.meterOf(node)
    const ownMs = meter.latencyMs(clock.now())
    if (ownMs === undefined || report === undefined) return undefined
    return {
      node,
      meter,
      latencyMs: Math.max(ownMs, reportedLatencyMs(report, net.self)),
      bytesPerSecond: this.trafficMeter.estimate(node, reports),
    }
  }

  private async ping(node: NodeId): Promise<void> {
    const { clock, net } = this.options
    const ping: Ping = { sentAt: clock.now() }
    this.meterOf(node).onPing(ping)
    const { delayMs } = (await this.send(node, {})) ?? {}
    if (typeof delayMs !== 'number') return
    const ownDelayMs = net.eventLoopDelayMs()
    const usualDelayMs = Math.min(delayMs, slowFactor * ownDelayMs + busyDelayMsMax)
    const busyMs = iterationsPerNode * (usualDelayMs + ownDelayMs)
    ping.roundTripMs = clock.now() - ping.sentAt
    ping.latencyMs = Math.max(0, ping.roundTripMs - busyMs)
  }

  private async check(link: MeasuredLink, reference: MeasuredLink): Promise<void> {
    const bytes = (link.bytesPerSecond * burstMs) / 1000
    const withinMs = Math.min(link.latencyMs, burstMs) / slowFactor
    this.isChecking = true
    const isSlow = await this.canCarry(reference, bytes, withinMs)
    this.isChecking = false
    link.meter.onChecked(isSlow, this.options.clock.now())
  }

  /** Whether the link transfers the bytes in this time, not counting its round trip. */
  private async canCarry(link: MeasuredLink, bytes: number, withinMs: number): Promise<boolean> {
    if (link.latencyMs > withinMs + (link.meter.roundTripMs ?? 0)) return false
    if (bytes > probeBytesMax) return (link.bytesPerSecond * withinMs) / 1000 >= bytes
    if (bytes > smallProbeBytesMax && !(await this.probe(link, bytes / 8, withinMs / 4)))
      return false
    return this.probe(link, bytes, withinMs)
  }

  private async probe(
    { node, meter }: MeasuredLink,
    bytes: number,
    withinMs: number,
  ): Promise<boolean> {
    const { clock } = this.options
    const deadline = clock.now() + withinMs + (meter.roundTripMs ?? 0)
    const response = await this.send(node, { padding: new Uint8Array(Math.ceil(bytes)) })
    return response !== undefined && clock.now() <= deadline
  }

  /** Undefined if the node does not respond, or is stopping. */
  private async send(node: NodeId, request: Message): Promise<Message | undefined> {
    try {
      return await this.options.net.call(node, pingVerb, request, { timeoutMs: pingTimeoutMs })
    } catch (error) {
      if (error instanceof NetError || error instanceof RemoteError) return undefined
      throw error
    }
  }
}

/**
 * The links of a slow node differ. If only the slowest exceeded the limit, the view would blame both of its ends, and
 * the node would keep its clients. So once one exceeds it, a smaller margin applies to the others.
 */
export function findDelayed<Link extends Pick<MeasuredLink, 'node' | 'latencyMs'>>(
  links: readonly Link[],
  reference: Link,
  reports: ReadonlyMap<NodeId, LinkReport>,
): readonly Link[] {
  const baseMs = slowFactor * reference.latencyMs
  const fast = links.filter(({ latencyMs }) => latencyMs <= baseMs + confirmedMarginMs)
  return links.filter(link => {
    if (fast.includes(link)) return false
    const reported = fast.flatMap(({ node }) => [
      reportedLatencyMs(reports.get(node), link.node),
      reportedLatencyMs(reports.get(link.node), node),
    ])
    return Math.max(link.latencyMs, ...reported) > baseMs + slowMarginMs
  })
}

function reportedLatencyMs(report: LinkReport | undefined, to: NodeId): number {
  return report?.links.find(link => link.to === to)?.latencyMs ?? 0
}
