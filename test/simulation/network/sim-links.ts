// The packet layer between simulated machines. Rules degrade it, as tc and nftables do on Linux. All rules that match a
// packet apply to it. See sim-socket.ts for what they do to a TCP connection.

import type { NodeId } from '../../../loglets/ports/net.ts'
import type { World } from '../world.ts'

export type Filter =
  | 'drop all'
  /** A path MTU black hole. */
  | 'drop large packets'
  /** A stateless firewall before the receiver's listener. Connections that the receiver dialed keep working. */
  | 'drop to port'
  /** A stateful firewall. Established connections keep working. */
  | 'drop SYN'
  | 'reject SYN'

export interface Impairment {
  readonly filter?: Filter
  readonly delayMs?: number
  /** The probability that a packet is lost. */
  readonly loss?: number
  /** All connections that match the rule share it. */
  readonly bandwidth?: Bandwidth
}

export interface Bandwidth {
  readonly bytesPerMs: number
  /** How long a packet waits if the queue is full. */
  readonly queueMs: number
}

/** The combined rules for one direction between two machines. */
export interface Path {
  readonly filters: readonly Filter[]
  readonly delayMs: number
  readonly loss: number
  readonly queues: readonly LinkQueue[]
}

interface Rule extends Impairment {
  readonly from: readonly NodeId[]
  readonly to: readonly NodeId[]
  readonly queue: LinkQueue | undefined
}

export const packetBytesMax = 1448
/** Each sender may add a packet to a full queue, until it is this much longer than its limit. */
const overflowMsMax = 1000

export class SimLinks {
  readonly world: World
  /** The mean of the exponential delay that each packet has without any rule. */
  readonly jitterMs: number
  private readonly rules = new Set<Rule>()
  private readonly paths = new Map<string, Path>()

  constructor(world: World, jitterMs: number) {
    this.world = world
    this.jitterMs = jitterMs
  }

  /** Impairs the packets from any node in `from` to any in `to`, until the result is called. */
  impair(from: readonly NodeId[], to: readonly NodeId[], impairment: Impairment): () => void {
    const queue = impairment.bandwidth && new LinkQueue(impairment.bandwidth)
    const rule = { ...impairment, from, to, queue }
    this.rules.add(rule)
    this.paths.clear()
    return () => {
      this.rules.delete(rule)
      this.paths.clear()
    }
  }

  /** Like {@link impair}, for both directions. Each has its own bandwidth. */
  impairBoth(node: NodeId, peers: readonly NodeId[], impairment: Impairment): () => void {
    const restoreOutbound = this.impair([node], peers, impairment)
    const restoreInbound = this.impair(peers, [node], impairment)
    return () => {
      restoreOutbound()
      restoreInbound()
    }
  }

  path(from: NodeId, to: NodeId): Path {
    const key = `${from}>${to}`
    const cached = this.paths.get(key)
    if (cached !== undefined) return cached
    const rules = [...this.rules].filter(rule => rule.from.includes(from) && rule.to.includes(to))
    const path = {
      filters: rules.flatMap(({ filter }) => filter ?? []),
      delayMs: rules.reduce((sum, { delayMs = 0 }) => sum + delayMs, 0),
      loss: 1 - rules.reduce((passed, { loss = 0 }) => passed * (1 - loss), 1),
      queues: rules.flatMap(({ queue }) => queue ?? []),
    }
    this.paths.set(key, path)
    return path
  }

  /** Whether no TCP connection between the two can work, on any port. */
  isCut(a: NodeId, b: NodeId): boolean {
    return [this.path(a, b), this.path(b, a)].some(({ filters }) => filters.includes('drop all'))
  }
}

/** The FIFO queue of a link. In place of congestion control, each busy sender gets an equal share. */
export class LinkQueue {
  private readonly bandwidth: Bandwidth
  /** When the last packet of each sender leaves the queue. */
  private readonly senders = new Map<object, number>()
  private emptyAt = 0

  constructor(bandwidth: Bandwidth) {
    this.bandwidth = bandwidth
  }

  /** The bytes that a sender with nothing in the queue may add. It is at least one packet. */
  window(now: number): number {
    const { bytesPerMs, queueMs } = this.bandwidth
    for (const [sender, leavesAt] of this.senders) if (leavesAt <= now) this.senders.delete(sender)
    const freeMs = queueMs - Math.max(0, this.emptyAt - now)
    const shareMs = Math.min(freeMs, queueMs / (this.senders.size + 1))
    return Math.max(packetBytesMax, Math.floor(shareMs * bytesPerMs))
  }

  /** Without tail drops, small packets would build a backlog that outlasts the fault. */
  isDropping(now: number): boolean {
    return this.emptyAt - now > this.bandwidth.queueMs + overflowMsMax
  }

  /** @returns when the bytes have left the queue */
  add(sender: object, bytes: number, now: number): number {
    this.emptyAt = Math.max(this.emptyAt, now) + bytes / this.bandwidth.bytesPerMs
    if (bytes >= packetBytesMax) this.senders.set(sender, this.emptyAt)
    return this.emptyAt
  }
}
