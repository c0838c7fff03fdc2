// Estimates the recent traffic of the nodes, which tells a full link from a slow one (link-monitor.ts). It does no I/O.
//
// A sender counts bytes when the kernel takes them. On a full link, the kernel can take none for many seconds while it
// empties its buffers, so the busiest node would seem idle. Its receivers therefore report what arrives from it.

import type { NodeId } from '../../../loglets/ports/net.ts'
import type { PeerStatus } from '../rpc/peer-net.ts'
import { samplesMax } from './link-meter.ts'
import type { Traffic } from './link-report.ts'

interface Totals {
  readonly at: number
  readonly sent: number
  readonly received: number
  readonly receivedFrom: ReadonlyMap<NodeId, number>
}

/** Traffic is remembered for longer than the pings that it has delayed. */
const totalsMax = samplesMax + 5

export class TrafficMeter {
  traffic: Traffic = { bytesPerSecond: 0, bytesPerSecondFrom: {} }
  private history: readonly Totals[] = []

  /** `fetchedBytes` is the total that this node has sent to consumers. */
  onRound(
    peers: readonly Pick<PeerStatus, 'node' | 'sentBytes' | 'receivedBytes'>[],
    fetchedBytes: number,
    at: number,
  ): void {
    const latest = {
      at,
      sent: peers.reduce((sum, { sentBytes }) => sum + sentBytes, fetchedBytes),
      received: peers.reduce((sum, { receivedBytes }) => sum + receivedBytes, 0),
      receivedFrom: new Map(peers.map(({ node, receivedBytes }) => [node, receivedBytes])),
    }
    this.history = [...this.history, latest].slice(-totalsMax)
    const rates = this.history.map((to, i) => {
      const from = this.history[i - 1] ?? to
      return perSecond(Math.max(to.sent - from.sent, to.received - from.received), to.at - from.at)
    })
    const [oldest = latest] = this.history
    const incoming = peers.map(({ node, receivedBytes }) => {
      const bytes = receivedBytes - (oldest.receivedFrom.get(node) ?? 0)
      return [node, perSecond(bytes, at - oldest.at)] as const
    })
    this.traffic = {
      bytesPerSecond: Math.max(...rates),
      bytesPerSecondFrom: Object.fromEntries(incoming),
    }
  }

  /** The bytes per second of another node, in its busier direction. `reports` are those of the other nodes. */
  estimate(node: NodeId, reports: ReadonlyMap<NodeId, Traffic>): number {
    let delivered = 0
    for (const { bytesPerSecondFrom: rates } of [this.traffic, ...reports.values()]) {
      if (Object.hasOwn(rates, node)) delivered += rates[node] as number
    }
    return Math.max(delivered, reports.get(node)?.bytesPerSecond ?? 0)
  }
}

function perSecond(bytes: number, ms: number): number {
  return Math.max(0, Math.round((1000 * bytes) / Math.max(1, ms)))
}
