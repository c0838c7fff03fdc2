// Timeouts that grow with a node's response time. With fixed ones, a cluster with slow fsyncs or starved CPUs abandons
// each reconfiguration and starts another, which adds to the load.
//
// Only responses count, including those that arrive after their timeout. A node that is down or partitioned sends none,
// so its failure is detected as quickly as with a fixed timeout.

import { majority } from './majority.ts'
import { type CallOptions, type Message, NetError, type NodeId, type RpcNet } from './ports/net.ts'
import type { Clock } from './ports/ports.ts'
import { runAfter } from './ports/timers.ts'

/** A timeout is at least this multiple of the node's slowest recent response. */
const factor = 3
const timeoutMsMax = 120_000
/** Faster responses affect no timeout. */
const slowMs = 300
/** A slow response is remembered for this long, plus the time of a whole reconfiguration at that speed. */
const memoryMs = 60_000
const memoryFactor = 10

export class AdaptiveTimeouts {
  private readonly clock: Clock
  /** By node, oldest first. Each is faster than those before it. */
  private readonly slow = new Map<
    NodeId,
    readonly { readonly ms: number; readonly until: number }[]
  >()

  constructor(clock: Clock) {
    this.clock = clock
  }

  /** Records a response to a request that was sent at `sentAt`. */
  observe(node: NodeId, sentAt: number): void {
    const at = this.clock.now()
    const ms = Math.floor((at - sentAt) / slowMs) * slowMs
    if (ms === 0) return
    const slower = this.slow.get(node)?.filter(old => old.ms > ms && old.until > at) ?? []
    this.slow.set(node, [...slower, { ms, until: at + memoryMs + memoryFactor * ms }])
  }

  /** The timeout for a request to the node; `baseMs` unless it has been slow. */
  forNode(node: NodeId, baseMs: number): number {
    const slowest = this.slow.get(node)?.find(({ until }) => until > this.clock.now())
    return Math.max(baseMs, Math.min(timeoutMsMax, factor * (slowest?.ms ?? 0)))
  }

  /** The timeout for something that needs a majority of the servers. */
  forQuorum(servers: readonly { readonly node: NodeId }[], baseMs: number): number {
    if (this.slow.size === 0) return baseMs
    const sorted = servers.map(({ node }) => this.forNode(node, baseMs)).sort((a, b) => a - b)
    return sorted[majority(servers.length) - 1] ?? baseMs
  }

  /** Like `net.call`, where `timeoutMs` is the least timeout. Not for long polls. */
  call(
    net: RpcNet,
    node: NodeId,
    verb: string,
    request: Message,
    options: CallOptions,
  ): Promise<Message> {
    const { clock } = this
    const sentAt = clock.now()
    const timeoutMs = this.forNode(node, options.timeoutMs)
    return new Promise((resolve, reject) => {
      const expire = (): void =>
        reject(new NetError('TIMEOUT', `${node} did not respond to ${verb} within ${timeoutMs} ms`))
      const cancel = runAfter(clock, timeoutMs, expire, { unref: true })
      net.call(node, verb, request, { ...options, timeoutMs: timeoutMsMax }).then(
        reply => {
          cancel()
          this.observe(node, sentAt)
          resolve(reply)
        },
        (error: Error) => {
          cancel()
          reject(error)
        },
      )
    })
  }
}
