// The recent load of the whole cluster, second by second, and the comparison for each switch of the log. It is the one
// source for `log try`, the console and the metrics. It lives in memory, and starts when the broker does.

import { type Chain, lastSegment, type Segment } from '../../../../loglets/chain.ts'
import type { Net, NodeId } from '../../../../loglets/ports/net.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import { sleepUnref } from '../../../../loglets/ports/timers.ts'
import type { Bottleneck } from '../../../../wire/bottleneck.ts'
import {
  type LoadDescription,
  type LoadPoint,
  type NodeLoad,
  type SwitchComparison,
  windowSecondsMax,
} from '../../../../wire/load-history.ts'
import { type BottleneckMonitor, windowSeconds } from '../bottleneck/monitor.ts'
import { type Comparison, compare } from './compare.ts'
import { LoadEvents } from './events.ts'
import { quantileMs } from './latencies.ts'
import { PeerSamples, type SampleReport, serveSamples } from './peer-samples.ts'
import { isSaturated, type LoadMeter, mergeSamples, type Sample } from './sample.ts'

export const secondsKept = 900
export const switchesKept = 20
/** How long a second is withheld while a reachable broker has not reported it. */
const reportWaitSeconds = 3
/** The age at which a comparison is stored: after late reports, and before its first second is dropped. */
const finalAfterSeconds = secondsKept - windowSecondsMax - 60
/** Gives the other brokers time to end the same second. */
const pollDelayMs = 100

export interface HistorySources {
  readonly chain: Chain
  readonly monitor?: BottleneckMonitor
  readonly cluster?: { readonly net: Net; otherBrokers(): readonly NodeId[] } | undefined
}

interface Second {
  readonly second: number
  readonly own: Sample
  sample: Sample
  readonly missing: Set<NodeId>
  bottleneck?: Bottleneck
}

interface Switch extends Omit<SwitchComparison, keyof Comparison> {
  readonly second: number
  /** Index of the previous switch. */
  readonly previous: number
  final?: Comparison
}

export class LoadHistory {
  readonly monitor: BottleneckMonitor | undefined
  private readonly meter: LoadMeter
  private readonly cluster: HistorySources['cluster']
  private readonly clock: Clock
  /** Close to Unix time, so that the brokers' seconds line up, but it never jumps. */
  private readonly now: () => number
  /** Consecutive, and ending before `current`. */
  private readonly seconds: Second[] = []
  private readonly switches: Switch[] = []
  private readonly events = new LoadEvents()
  private readonly peers = new Map<NodeId, PeerSamples>()
  /** The second that the meter is counting, and the segment that was open at its start. */
  private current: number
  private firstIndex: number
  private open: Segment

  constructor(meter: LoadMeter, { chain, cluster, monitor }: HistorySources, clock: Clock) {
    this.monitor = monitor
    this.meter = meter
    this.cluster = cluster
    this.clock = clock
    const origin = clock.wall() - clock.now()
    this.now = () => origin + clock.now()
    this.current = Math.floor(this.now() / 1000)
    this.open = lastSegment(chain)
    this.firstIndex = this.open.index
    // A console that stayed open shows the failover that this broker's own crash has caused.
    for (const segment of chain.segments) this.events.onSegment(segment)
  }

  /** Takes a sample each second and exchanges it with the other brokers, until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const pause = (ms: number): Promise<void> => sleepUnref(this.clock, ms)
    signal.addEventListener('abort', this.serve(), { once: true })
    while (!signal.aborted) {
      await pause(1001 - (this.now() % 1000))
      this.advance()
      if (!signal.aborted) void this.findBottleneck()
      if (this.cluster === undefined) continue
      await pause(pollDelayMs)
      if (!signal.aborted) void this.poll()
    }
  }

  /** Serves this broker's samples to the others. Returns a function that stops serving them. */
  serve(): () => void {
    if (this.cluster === undefined) return () => {}
    return serveSamples(this.cluster.net, count => this.report(count))
  }

  /** Notes the switches and events in a new chain. Seals, failovers and tiering keep the spec, and are not switches. */
  onChain({ segments }: Chain): void {
    this.advance()
    for (const segment of segments.filter(({ index }) => index > this.open.index)) {
      const { index, spec: to, reason, createdAt: at = this.clock.wall() } = segment
      const { spec: from } = this.open
      this.open = segment
      this.events.onSegment(segment)
      if (to === from && reason !== 'operator') continue
      const previous = this.switches.at(-1)?.index ?? 0
      this.switches.push({ index, at, from, to, previous, second: this.current })
      if (this.switches.length > switchesKept) this.switches.shift()
    }
  }

  /** With `since`, Unix time in ms, only the later points are returned. */
  describe(since = 0): LoadDescription {
    const clockJumpSeconds = this.clockJumpSeconds()
    const atOf = ({ second }: Second): number => (second + clockJumpSeconds) * 1000
    return {
      points: this.reported()
        .filter(each => atOf(each) > since)
        .map(each => pointOf(atOf(each), each.sample)),
      ...(this.cluster && { nodes: this.nodeLoads(this.cluster.net.self) }),
      ...(this.monitor && { bottleneck: this.monitor.assess().bottleneck }),
      switches: this.comparisons(),
      events: this.events.list(),
      missing: [...this.peers].flatMap(([node, { problem: reason }]) =>
        reason === undefined ? [] : [{ node, reason }],
      ),
    }
  }

  comparisons(): readonly SwitchComparison[] {
    const seconds = this.reported()
    return this.switches.map((each, i) => {
      const { index, at, from, to } = each
      const comparison = each.final ?? this.compare(i, seconds)
      if (comparison.complete && comparison.missing.length === 0) each.final = comparison
      return { index, at, from, to, ...comparison }
    })
  }

  /** The comparisons of the switches in the last `ms`. */
  comparisonsWithin(ms: number): readonly SwitchComparison[] {
    const first = this.switches.findIndex(({ second }) => this.current - second <= ms / 1000)
    return first < 0 ? [] : this.comparisons().slice(first)
  }

  /** Ends the seconds that have passed. */
  advance(): void {
    const now = Math.floor(this.now() / 1000)
    if (now <= this.current) return
    for (const [i, each] of this.switches.entries())
      if (now - each.second > finalAfterSeconds)
        each.final ??= { ...this.compare(i, this.seconds), complete: true }
    const others = this.cluster?.otherBrokers() ?? []
    for (let second = Math.max(this.current, now - secondsKept); second < now; second++) {
      const own = this.meter.take(this.firstIndex, this.open.index)
      this.firstIndex = this.open.index
      this.seconds.push({ second, own, sample: own, missing: new Set(others) })
    }
    this.seconds.splice(0, this.seconds.length - secondsKept)
    this.current = now
  }

  /** Adds the other brokers' new samples. */
  async poll(): Promise<void> {
    if (this.cluster === undefined) return
    const { net } = this.cluster
    const nodes = this.cluster.otherBrokers()
    for (const node of this.peers.keys()) if (!nodes.includes(node)) this.peers.delete(node)
    await Promise.all(
      nodes.map(async node => {
        const peer = this.peers.get(node) ?? new PeerSamples(net, node, this.now, this.current - 1)
        this.peers.set(node, peer)
        await peer.fetch((second, sample) => {
          const known = this.seconds[this.seconds.length - (this.current - second)]
          if (known?.missing.delete(node)) known.sample = mergeSamples(known.sample, sample)
        })
        this.noteReachability(node, peer)
      }),
    )
  }

  /** Notes the bottleneck as of the second that has just ended. */
  async findBottleneck(): Promise<void> {
    const latest = this.seconds.at(-1)
    if (this.monitor === undefined || latest === undefined) return
    await this.monitor.collect(this.reported().slice(-windowSeconds))
    const { bottleneck, isWarmingUp } = this.monitor.assess()
    if (!isWarmingUp) latest.bottleneck = bottleneck
  }

  private clockJumpSeconds(): number {
    return Math.round((this.clock.wall() - this.now()) / 1000)
  }

  private noteReachability(node: NodeId, { hasResponded, problem, end }: PeerSamples): void {
    // Otherwise each start of a cluster would look like an outage.
    if (!hasResponded) return
    // An outage begins with the first second that was not reported, however late the request failed.
    const at = problem === undefined ? this.clock.wall() : (end + this.clockJumpSeconds()) * 1000
    this.events.setReachable(node, problem === undefined, Math.round(at))
  }

  private nodeLoads(self: NodeId): readonly NodeLoad[] {
    const own = [self, { latest: this.seconds.at(-1)?.own }] as const
    return [own, ...this.peers].flatMap(([node, { latest }]) => {
      if (latest === undefined) return []
      const { records, bytes, fetchRecords, p99Ms } = pointOf(0, latest)
      return [{ node, records, bytes, fetchRecords, p99Ms }]
    })
  }

  private report(count: number): SampleReport {
    this.advance()
    const samples = this.seconds.slice(-Math.max(1, count)).map(({ own }) => own)
    return { nowMs: this.now(), end: this.current, samples }
  }

  /** The seconds without the latest ones, for which reports are still expected. */
  private reported(): readonly Second[] {
    const isAwaited = ({ second, missing }: Second): boolean =>
      second >= this.current - reportWaitSeconds &&
      [...missing].some(node => {
        const peer = this.peers.get(node)
        return peer === undefined || (peer.problem === undefined && peer.end <= second + 1)
      })
    const awaited = this.seconds.findIndex(isAwaited)
    return awaited < 0 ? this.seconds : this.seconds.slice(0, awaited)
  }

  private compare(i: number, seconds: readonly Second[]): Comparison {
    const { previous, index } = this.switches[i] as Switch
    const next = this.switches[i + 1]?.index ?? Number.POSITIVE_INFINITY
    return compare(seconds, { previous, index, next })
  }
}

function pointOf(at: number, sample: Sample): LoadPoint {
  const { records, bytes, fetchRecords, failed, backlogBytes, latencies } = sample
  return {
    at,
    records,
    bytes,
    fetchRecords,
    failed,
    p50Ms: quantileMs(latencies, 0.5),
    p99Ms: quantileMs(latencies, 0.99),
    appendP99Ms: quantileMs(sample.appendLatencies, 0.99),
    backlogBytes,
    saturated: isSaturated(sample),
  }
}
