// Collects the nodes' usage reports while there is load, and assesses the last seconds of the open segment. The load
// history calls it once per second. An idle cluster exchanges no reports.

import { lastSegment } from '../../../../loglets/chain.ts'
import type { NodeId } from '../../../../loglets/ports/net.ts'
import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { sumBy } from '../../../../wire/statistics.ts'
import type { ClusterSecond } from '../history/compare.ts'
import { mergeLatencies, quantileMs } from '../history/latencies.ts'
import { describePollError } from '../history/peer-samples.ts'
import { countWrites, isRateConstant, isSaturated, type Sample } from '../history/sample.ts'
import type { PeerPoller } from '../peer-poller.ts'
import type { Assessment } from './advise.ts'
import { chooseSequencer } from './choose-sequencer.ts'
import { diagnose } from './diagnose.ts'
import { describeLayout, type Layout } from './observation.ts'
import { summarizeUsage, type UsageReport } from './usage.ts'
import { usageVerb } from './usage-meter.ts'

export interface MonitorOptions {
  readonly self: NodeId
  readonly log: Pick<VirtualLog, 'chain' | 'registry' | 'place'>
  readonly report: () => UsageReport
  /** `others` are the other nodes that are not down, with or without a broker. */
  readonly cluster?: { readonly polls: PeerPoller; others(): readonly NodeId[] } | undefined
}

interface NodeReports {
  reports: readonly { readonly round: number; readonly report: UsageReport }[]
  /** Why the last request failed. */
  problem?: string | undefined
}

export const windowSeconds = 10
/** Two rounds, less their jitter. */
const windowMsMin = 1500
/** After this many seconds without a write the log is idle, and a node without a report is missing. */
const silentSecondsMax = 3

export class BottleneckMonitor {
  private readonly options: MonitorOptions
  private readonly nodes = new Map<NodeId, NodeReports>()
  private samples: readonly Sample[] = []
  private round = 0
  private segmentIndex: number
  private isIdle = true

  constructor(options: MonitorOptions) {
    this.options = options
    this.segmentIndex = lastSegment(options.log.chain).index
  }

  /** `seconds` are the cluster's latest, oldest first. Never rejects. */
  async collect(seconds: readonly ClusterSecond[]): Promise<void> {
    const { self, log, cluster } = this.options
    const { index } = lastSegment(log.chain)
    const names = [self, ...(cluster?.others() ?? [])]
    const isSwitched = index !== this.segmentIndex
    this.round++
    this.segmentIndex = index
    this.samples = seconds.flatMap(({ sample }) =>
      sample.isActive && sample.firstIndex === index ? sample : [],
    )
    this.isIdle = seconds
      .slice(-silentSecondsMax)
      .every(({ sample, missing }) => !sample.isActive && !names.some(node => missing.has(node)))
    for (const node of this.nodes.keys()) {
      if (this.isIdle || isSwitched || !names.includes(node)) this.nodes.delete(node)
    }
    if (!this.isIdle && !isSwitched) await Promise.all(names.map(node => this.fetch(node)))
  }

  assess(): Assessment {
    const { self, log } = this.options
    const open = lastSegment(log.chain)
    const { spec } = open
    const unknown = (reason: string): Assessment => ({
      spec,
      bottleneck: { resource: 'unknown', reason },
    })
    if (this.isIdle)
      return {
        spec,
        bottleneck: { resource: 'producers', reason: 'no writes arrive' },
        isWarmingUp: true,
      }
    if (open.index !== this.segmentIndex || !this.hasWindow(self))
      return { ...unknown('the load or the segment is only a few seconds old'), isWarmingUp: true }
    // In the same order on all brokers, so that they break ties alike.
    const nodes = [...this.nodes].sort(([a], [b]) => (a < b ? -1 : 1))
    for (const [node, { problem = 'its reports have not arrived yet' }] of nodes) {
      if (!this.hasWindow(node))
        return unknown(`the resource usage of ${node} is missing: ${problem}`)
    }
    const { samples } = this
    const observation = {
      layout: describeLayout(open, log.registry.properties(spec, open.placement), self),
      nodes: nodes.map(([node, { reports }]) =>
        summarizeUsage(
          node,
          reports.map(({ report }) => report),
        ),
      ),
      isSaturated: samples.filter(isSaturated).length > samples.length / 2,
      isRateConstant: isRateConstant(samples),
      isUnbatched: sumBy(samples, each => each.records) < 1.1 * sumBy(samples, countWrites),
      appendMs: quantileMs(mergeLatencies(samples.map(each => each.appendLatencies)), 0.5) ?? 0,
      isMirrored: log.chain.mirror?.acks === 'both',
    }
    return { spec, bottleneck: diagnose(observation), observation }
  }

  /** The layout that a switch through this broker would create now. @throws as `VirtualLog.place` does */
  plan(spec: string): Layout {
    return this.place(spec, this.chooseSequencer(spec))
  }

  /** The sequencer for a switch to `spec`, if this node is a bad choice. @throws as `VirtualLog.place` does */
  chooseSequencer(spec: string): NodeId | undefined {
    return chooseSequencer(this.assess(), sequencer => this.place(spec, sequencer))
  }

  /** Only the call without a sequencer checks the spec's scope, and `chooseSequencer` makes that one first. */
  private place(spec: string, sequencer: NodeId | undefined): Layout {
    const { log, self } = this.options
    const placement =
      sequencer === undefined ? log.place(spec) : log.registry.placeAt(spec, sequencer)
    return describeLayout(
      { spec, ...(placement && { placement }) },
      log.registry.properties(spec, placement),
      self,
    )
  }

  private hasWindow(node: NodeId): boolean {
    const { reports = [] } = this.nodes.get(node) ?? {}
    const [first, last] = [reports[0], reports.at(-1)]
    if (first === undefined || last === undefined) return false
    return (
      last.report.atMs - first.report.atMs >= windowMsMin &&
      this.round - last.round <= silentSecondsMax
    )
  }

  private async fetch(node: NodeId): Promise<void> {
    const { round, options } = this
    const known = this.nodes.getOrInsertComputed(node, (): NodeReports => ({ reports: [] }))
    const timeoutMs = 1000 * silentSecondsMax
    try {
      const report =
        node === options.self
          ? options.report()
          : ((await options.cluster?.polls.poll(node, usageVerb, () => ({}), {
              timeoutMs,
            })) as UsageReport)
      const kept = known.reports.filter(
        each => each.report.run === report.run && each.round >= round - windowSeconds,
      )
      known.reports = [...kept, { round, report }]
      known.problem = undefined
    } catch (error) {
      known.problem = describePollError(error)
    }
  }
}
