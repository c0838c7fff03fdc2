// The recent load of the whole cluster, second by second. It is the one source for `log try`, the console and the
// metrics of switches. It lives in memory, and starts when the broker does; switch-tracker.ts stores the verdicts.

import { type Chain, lastSegment, type Segment } from '../../../../loglets/chain.ts'
import type { Net, NodeId } from '../../../../loglets/ports/net.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import { sleepUnref } from '../../../../loglets/ports/timers.ts'
import type { Bottleneck } from '../../../../wire/bottleneck.ts'
import type {
  LoadDescription,
  LoadPoint,
  NodeLoad,
  SwitchComparison,
} from '../../../../wire/load-history.ts'
import { sumBy } from '../../../../wire/statistics.ts'
import { areProducersWaiting } from '../bottleneck/diagnose.ts'
import { type BottleneckMonitor, windowSeconds } from '../bottleneck/monitor.ts'
import type { PeerPoller } from '../peer-poller.ts'
import { LoadEvents } from './events.ts'
import type { Pressure } from './judge.ts'
import { quantileMs } from './latencies.ts'
import { PeerSamples, type SampleReport, serveSamples } from './peer-samples.ts'
import { isSaturated, type LoadMeter, mergeSamples, type Sample } from './sample.ts'
import { type SwitchStore, SwitchTracker } from './switch-tracker.ts'

export const secondsKept = 900
/** How long a second is withheld while a reachable broker has not reported it. */
const reportWaitSeconds = 3
/** Gives the other brokers time to end the same second. */
const pollDelayMs = 100

export interface HistorySources {
  readonly chain: Chain
  readonly store: SwitchStore
  readonly monitor?: BottleneckMonitor
  readonly cluster?:
    | { readonly net: Net; readonly polls: PeerPoller; otherBrokers(): readonly NodeId[] }
    | undefined
}

interface Second {
  readonly second: number
  readonly own: Sample
  sample: Sample
  readonly missing: Set<NodeId>
  bottleneck?: Bottleneck
  pressure?: Pressure
}

export class LoadHistory {
  readonly monitor: BottleneckMonitor | undefined
  readonly switches: SwitchTracker
  readonly events = new LoadEvents()
  private readonly meter: LoadMeter
  private readonly cluster: HistorySources['cluster']
  private readonly clock: Clock
  /** Close to Unix time, so that the brokers' seconds line up, but it never jumps. */
  private readonly now: () => number
  /** Consecutive, and ending before `current`. */
  private readonly seconds: Second[] = []
  private readonly peers = new Map<NodeId, PeerSamples>()
  /** The second that the meter is counting, and the segment that was open at its start. */
  private current: number
  private firstIndex: number
  private open: Segment

  constructor(meter: LoadMeter, { chain, store, cluster, monitor }: HistorySources, clock: Clock) {
    this.switches = new SwitchTracker(store, chain)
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
    for (const segment of chain.segments) this.events.onSegment(segment, true)
  }

  /** Takes a sample each second and exchanges it with the other brokers, until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const pause = (ms: number): Promise<void> => sleepUnref(this.clock, ms)
    signal.addEventListener('abort', this.serve(), { once: true })
    while (!signal.aborted) {
      // A timer may fire early. If the second then ended before the next timer is set, it would last for two.
      const endMs = (this.current + 1) * 1000
      while (this.now() < endMs) await pause(Math.ceil(endMs - this.now()))
      this.advance()
      if (!signal.aborted) void this.assess()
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

  /** Notes the switches and events in a new chain. */
  onChain({ segments }: Chain): void {
    this.advance()
    for (const segment of segments.filter(({ index }) => index > this.open.index)) {
      this.switches.onSegment(this.open, segment, this.clock.wall())
      this.events.onSegment(segment)
      this.open = segment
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
    return this.switches.list(this.reported())
  }

  /** The comparisons of the switches in the last `ms`. */
  comparisonsWithin(ms: number): readonly SwitchComparison[] {
    return this.comparisons().filter(({ at }) => this.clock.wall() - at <= ms)
  }

  /** Ends the seconds that have passed. */
  advance(): void {
    const now = Math.floor(this.now() / 1000)
    if (now <= this.current) return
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
    const { polls } = this.cluster
    const nodes = this.cluster.otherBrokers()
    for (const node of this.peers.keys()) if (!nodes.includes(node)) this.peers.delete(node)
    await Promise.all(
      nodes.map(async node => {
        const peer =
          this.peers.get(node) ?? new PeerSamples(polls, node, this.now, this.current - 1)
        this.peers.set(node, peer)
        await peer.fetch((second, sample) => {
          const known = this.seconds[this.seconds.length - (this.current - second)]
          if (known?.missing.delete(node)) known.sample = mergeSamples(known.sample, sample)
        })
        this.noteReachability(node, peer)
      }),
    )
  }

  /** Notes the bottleneck as of the second that has just ended, and judges the switches whose windows are complete. */
  async assess(): Promise<void> {
    const latest = this.seconds.at(-1)
    if (this.monitor !== undefined && latest !== undefined) {
      await this.monitor.collect(this.reported().slice(-windowSeconds))
      const { bottleneck, isWarmingUp, observation } = this.monitor.assess()
      if (!isWarmingUp) latest.bottleneck = bottleneck
      if (observation !== undefined)
        latest.pressure = {
          areProducersWaiting: areProducersWaiting(observation),
          isShedding: observation.nodes.some(node => node.isShedding),
          usedCores: sumBy(observation.nodes, node => node.usedCores),
        }
    }
    this.switches.update(this.reported())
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
