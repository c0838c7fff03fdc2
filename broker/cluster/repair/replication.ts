// A broker's part in keeping native loglets replicated (docs/internals/design/log.md). Each broker polls the log
// servers' inventories for its health and metrics. The broker that monitors the placement also runs the repairs.

import { setMaxListeners } from 'node:events'
import { type Chain, lastSegment, type Segment } from '../../../loglets/chain.ts'
import type { RepairStats } from '../../../loglets/native/backfill/repair-messages.ts'
import type { Net, NodeId } from '../../../loglets/ports/net.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { sleepUnless, withTimeout } from '../../../wire/async/abortable.ts'
import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { LaggingReplicas } from '../../../wire/responses/log.ts'
import type { VerifyResult } from '../../core/engine/verify-log.ts'
import type { Finding } from '../../core/host/health.ts'
import type { PeerPoller } from '../../core/load/peer-poller.ts'
import type { ReplicaSummary } from '../../service/context.ts'
import {
  isPlacementLeader,
  monitorPlacement,
  type PlacementMonitorOptions,
} from '../placement-monitor.ts'
import { possibleServers } from '../placement-rules.ts'
import { summarizeReplicas } from '../replica-summary.ts'
import { excludedNodes } from '../restore/recovery-plan.ts'
import {
  hasFewerReplicas,
  type IsLagging,
  type MembershipView,
  possibleAt,
  type ReplicaCount,
  replicaCounts,
} from '../segment-replicas.ts'
import { describeExcludedEntries, findExcludedEntries } from './excluded-entries.ts'
import {
  Inventories,
  isCallError,
  type LeafSurvey,
  type Reports,
  surveyLeaf,
} from './inventories.ts'
import { type Leaf, nativeLeaves } from './leaves.ts'
import { RepairCalls } from './repair-calls.ts'
import {
  type LaggingReplica,
  type RepairProgress,
  repairFindings,
  summarizePlans,
} from './repair-findings.ts'
import { type LeafPlan, planLeaf } from './repair-plan.ts'
import { type Observation, Repairer, type RepairerOptions } from './repairer.ts'
import { ReplicaTracker } from './replica-tracker.ts'
import { verifyReplicas } from './verify-replicas.ts'

export interface ReplicationOptions extends MembershipView, Omit<RepairerOptions, 'log' | 'calls'> {
  readonly net: Net
  readonly polls: PeerPoller
  readonly topologyOf: PlacementMonitorOptions['topologyOf']
  /** The nodes that have joined and run a log server, up or not. */
  readonly logServers: () => readonly NodeId[]
  readonly signal: AbortSignal
}

const pollMs = 1000
/** Each poll renews the summary. This applies while polls hang, when replicas drop out with time alone. */
const summaryTtlMs = pollMs
/** After a change, until the replicas are in sync again or `pollMs` is reached by doubling. */
const pollMsMin = 20
/** Brokers without clients append fewer entries than this. */
const busyEntriesPerSecond = 8

export class Replication {
  private readonly options: ReplicationOptions
  private readonly inventories: Inventories
  private readonly calls: RepairCalls
  private readonly tracker = new ReplicaTracker()
  private readonly polls = new SerialQueue()
  private log: VirtualLog | undefined
  readonly place: PlacementMonitorOptions['place'] = spec =>
    this.log?.registry.placeAt(spec, undefined, lastSegment(this.log.chain).index + 1)
  private last: Observation | undefined
  private cached: { readonly summary: ReplicaSummary; readonly until: number } | undefined
  private refreshing: Promise<boolean> | undefined
  private wakeUp = new AbortController()
  /** Aborts when the routine poll must not wait for the next heartbeat any longer. */
  private expedite = new AbortController()
  private load = { at: 0, tail: Number.POSITIVE_INFINITY, isBusy: true }

  constructor(options: ReplicationOptions) {
    this.options = options
    this.inventories = new Inventories(options.polls)
    this.calls = new RepairCalls(options.net, options.signal, node =>
      options.members().some(member => member.node === node && member.disk === 'failed'),
    )
  }

  /** Whether a server cannot fetch the entries that it should, typically for lack of space. */
  get isRejected(): boolean {
    const { plans = [] } = this.last ?? {}
    return plans.some(({ backfills, blocker }) => backfills.length > 0 && blocker !== undefined)
  }

  /** Runs until the signal is aborted. Never rejects. */
  async run(log: VirtualLog): Promise<void> {
    const { options } = this
    this.log = log
    const monitored = {
      ...options,
      log,
      place: this.place,
      self: options.net.self,
      unusableOn: (segment: Segment) => this.unusableOn(segment),
    }
    options.signal.addEventListener('abort', () => this.expedite.abort(), { once: true })
    const unsubscribe = log.onChain(() => this.wake())
    await Promise.all([
      this.runPolls(),
      this.runRepairs(log),
      monitorPlacement(monitored, options.signal),
    ])
    unsubscribe()
  }

  /** Polls soon. Call it when the membership has changed. */
  wake(): void {
    this.cached = undefined
    this.wakeUp.abort()
    this.expedite.abort()
  }

  /** Asks the log servers which positions they hold intact; by default, of all segments. */
  async survey(segments?: readonly Segment[]): Promise<readonly LeafSurvey[]> {
    const { reports, leaves } = await this.poll()
    return segments === undefined ? leaves : this.surveyLeaves(segments, reports)
  }

  /** What is left to repair as of the last poll; with a `node`, only in the leaves that are placed on it. */
  progress(node?: NodeId): RepairProgress {
    const lagging = new Set(this.lagging().map(({ leaf }) => leaf.id))
    const isListed = ({ leaf, isMisplaced }: LeafPlan): boolean =>
      (isMisplaced || lagging.has(leaf.id)) &&
      (node === undefined || leaf.servers.some(server => server.node === node))
    return summarizePlans(this.current()?.plans.filter(isListed) ?? [])
  }

  findings(): readonly Finding[] {
    // A rollback that a node has witnessed has its own finding, which is a note once that node serves again.
    const witnessed = (this.last?.chain.recoveries ?? []).filter(({ isWitness }) => isWitness)
    const excluded = (this.last?.excluded ?? []).filter(({ index }) =>
      witnessed.every(each => each.index !== index),
    )
    const worst = excluded.findLast(({ isCommitted }) => isCommitted) ?? excluded.at(-1)
    const findings = repairFindings(this.lagging(), this.progress())
    return worst === undefined ? findings : [...findings, describeExcludedEntries(worst)]
  }

  /** The segments with replicas that are not in sync although their servers are up. */
  laggingSegments(): readonly LaggingReplicas[] {
    const nodes = new Map<number, Set<NodeId>>()
    for (const { leaf, server } of this.lagging())
      nodes.set(
        leaf.segment.index,
        (nodes.get(leaf.segment.index) ?? new Set<NodeId>()).add(server.node),
      )
    return [...nodes].map(([index, names]) => ({ index, nodes: [...names].sort() }))
  }

  /** How many replicas the log's segments have, and how many of them are in sync. */
  counts(): readonly ReplicaCount[] {
    return replicaCounts(this.options, this.log?.chain.segments ?? [], this.lagTest())
  }

  /** Undefined until the log is open. Clients ask often, so it is kept briefly, unless the membership changes. */
  summary(): ReplicaSummary | undefined {
    const { log, options } = this
    if (log === undefined) return undefined
    const now = options.clock.now()
    if (this.cached !== undefined && now < this.cached.until) return this.cached.summary
    const { chain } = log
    const logServers = options
      .logServers()
      .filter(node => chain.draining?.includes(node) !== true)
      .map(options.topologyOf)
    const found = summarizeReplicas({ view: options, chain, logServers, isLagging: this.lagTest() })
    const factor = found.factor ?? log.registry.properties(lastSegment(chain).spec).replicas
    this.cached = { summary: { ...found, factor }, until: now + summaryTtlMs }
    return this.cached.summary
  }

  /** The totals of each log server that responds. */
  stats(): readonly { readonly node: NodeId; readonly stats: RepairStats }[] {
    return [...(this.last?.reports.values() ?? [])]
  }

  /** Reads all replicas. */
  async verify(): Promise<VerifyResult['damaged']> {
    const isInSync = (leaf: Leaf, node: NodeId): boolean =>
      this.tracker.isInSync(
        leaf,
        node,
        this.last?.reports.get(node)?.incarnation ?? '',
        this.options.clock.now(),
      )
    return verifyReplicas({ calls: this.calls, survey: () => this.survey(), isInSync })
  }

  /** Moves a node's replicas of a sealed segment out of a log directory. @throws LOG_UNAVAILABLE with the remedy */
  async moveOut(segmentId: string, node: NodeId, dir: string): Promise<void> {
    const fail = (cause: string): LogloomError =>
      new LogloomError('LOG_UNAVAILABLE', `a replica on node ${node} cannot be moved: ${cause}`, {
        node,
      })
    for (let isDone = false; !isDone; ) {
      const { chain, leaves } = await this.poll()
      isDone = true
      for (const leaf of leaves.filter(
        ({ segment, end }) => segment.id === segmentId && end !== undefined,
      )) {
        const { server, status } = leaf.replicas.find(each => each.server.node === node) ?? {}
        if (server === undefined) continue
        if (status === undefined) throw fail('the node does not respond')
        if (status.dir !== dir) continue
        if (status.condition === 'lost')
          throw fail('it is lost; wait until `logloom health` shows its repair')
        isDone = false
        const request = { wanted: leaf.required, version: chain.version, leave: dir }
        const { problem } = await this.calls
          .backfill(leaf, server, request)
          .catch((error: unknown) => {
            throw isCallError(error) ? fail(error.message) : error
          })
        if (problem !== '') throw fail(problem)
      }
    }
  }

  private async runPolls(): Promise<void> {
    const { clock, signal } = this.options
    for (let delayMs = pollMsMin; !signal.aborted; ) {
      const isRoutine =
        this.last !== undefined && !this.wakeUp.signal.aborted && this.lagging().length === 0
      this.wakeUp = new AbortController()
      await this.poll(isRoutine).catch(this.logFailure('the replicas could not be checked'))
      await sleepUnless(
        clock,
        this.lagging().length > 0 ? delayMs : pollMs,
        signal,
        this.wakeUp.signal,
      )
      delayMs = this.wakeUp.signal.aborted ? pollMsMin : Math.min(pollMs, delayMs * 2)
    }
  }

  private async runRepairs(log: VirtualLog): Promise<void> {
    const { clock, signal, members, net } = this.options
    const repairer = new Repairer({ ...this.options, log, calls: this.calls })
    let handled: Observation | undefined
    while (!signal.aborted) {
      const { last } = this
      // A node that imports its log may have adopted loglets that are not in this chain.
      const isDue =
        last !== undefined && last !== handled && !members().some(({ brings }) => brings)
      handled = last
      if (isDue && isPlacementLeader(members(), net.self)) {
        const step = repairer
          .run(last)
          .then(async hasProgressed => hasProgressed && (await this.poll()))
        if (await step.catch(this.logFailure('replicas could not be repaired'))) {
          await sleepUnless(clock, pollMsMin, signal)
          continue
        }
      }
      await sleepUnless(clock, pollMs / 4, signal)
    }
  }

  /** A routine poll waits for the next heartbeat, unless another poll or a change follows it. */
  private poll(isRoutine = false): Promise<Observation> {
    const { clock, members, signal } = this.options
    this.expedite.abort()
    if (isRoutine) this.expedite = new AbortController()
    const expedite = this.expedite.signal
    // One listener per log server.
    setMaxListeners(0, expedite)
    return this.polls.run(async () => {
      const log = this.log as VirtualLog
      const { chain } = log
      const at = clock.now()
      const up = new Map(members().map(({ node, incarnation }) => [node, incarnation]))
      const servers = members().flatMap(({ node, store }) =>
        store === undefined ? [] : [{ node, store }],
      )
      const firstIndex = chain.segments[0]?.index ?? 0
      const reports = await this.inventories.poll(
        servers,
        { version: chain.version, isBusy: this.load.isBusy, firstIndex },
        { signal, expedite },
      )
      const observation = this.observe(chain, reports)
      const { leaves } = observation
      // A replica may be missing only because a later chain no longer uses it.
      const isMissing = leaves.some(({ replicas }) =>
        replicas.some(({ status }) => status?.held.length === 0 && status.condition !== 'ready'),
      )
      const isOutdated = [...reports.values()].some(({ version }) => version > log.chain.version)
      const isRefreshed = (isMissing || isOutdated) && (await this.refreshChain(log))
      if (isRefreshed || !isOutdated)
        this.tracker.observe(leaves, { lastIndex: lastSegment(chain).index, reports, up, at })
      this.measureLoad(observation, at)
      this.reportExcluded(observation)
      this.last = observation
      this.cached = undefined
      return observation
    })
  }

  /** False if the metastore does not respond in time, which has a finding of its own. */
  private refreshChain(log: VirtualLog): Promise<boolean> {
    this.refreshing ??= Promise.allSettled([log.refresh()]).then(([{ status }]) => {
      this.refreshing = undefined
      return status === 'fulfilled'
    })
    return withTimeout(this.options.clock, pollMs, this.refreshing, () => false)
  }

  /** The finding ends when the segment is trimmed or moved, which may be before an operator has seen it. */
  private reportExcluded({ excluded }: Observation): void {
    for (const each of excluded) {
      const before = this.last?.excluded.find(({ index }) => index === each.index)
      if (before?.isCommitted === each.isCommitted) continue
      const { code, text } = describeExcludedEntries(each)
      this.options.logger[each.isCommitted ? 'error' : 'warn']({ code }, text)
    }
  }

  private measureLoad({ chain, leaves }: Observation, at: number): void {
    const elapsedMs = at - this.load.at
    if (elapsedMs < pollMs) return
    const open = leaves.filter(({ end }) => end === undefined)
    const tail = open.reduce(
      (sum, leaf) => sum + (leaf.required[0]?.[1] ?? leaf.trimmed),
      lastSegment(chain).start as number,
    )
    // The load on a storage backend is not known here.
    const isBusy =
      open.length === 0 || ((tail - this.load.tail) * 1000) / elapsedMs >= busyEntriesPerSecond
    this.load = { at, tail, isBusy }
  }

  /** The last reports, applied to the current chain. */
  private current(): Observation | undefined {
    const { last, log } = this
    return log === undefined || last?.chain === log.chain
      ? last
      : this.observe(log.chain, last?.reports ?? new Map())
  }

  private observe(chain: Chain, reports: Reports): Observation {
    // A log has few specs, but may have thousands of segments.
    const bySpec = new Map<string, readonly number[]>()
    const growTo = (segment: Segment, leaf: number): number => {
      const possible = bySpec.get(segment.spec) ?? possibleServers(this.place, segment)
      bySpec.set(segment.spec, possible)
      const count = possibleAt(possible, leaf)
      const isShort = (nativeLeaves(segment)[leaf]?.servers.length ?? 0) < count
      return isShort && hasFewerReplicas(segment, possible) ? count : 0
    }
    const input = {
      reports,
      growTo,
      logServers: this.options.logServers(),
      topologyOf: this.options.topologyOf,
      draining: chain.draining ?? [],
      disks: new Map(
        this.options.members().flatMap(({ node, disk }) => (disk ? [[node, disk]] : [])),
      ),
    }
    const leaves = this.surveyLeaves(chain.segments, reports)
    const plans = leaves.flatMap(leaf => planLeaf(leaf, input) ?? [])
    const excluded = findExcludedEntries(leaves, reports)
    return { chain, reports, leaves, plans, excluded }
  }

  private surveyLeaves(segments: readonly Segment[], reports: Reports): readonly LeafSurvey[] {
    const trimPoint = this.log?.trimPoint ?? 0
    return segments.flatMap(nativeLeaves).map(leaf => surveyLeaf(leaf, reports, trimPoint))
  }

  private lagging(): readonly LaggingReplica[] {
    const now = this.options.clock.now()
    const members = new Map(this.options.members().map(member => [member.node, member]))
    return (this.current()?.leaves ?? []).flatMap(leaf =>
      leaf.replicas.flatMap(replica => {
        const { node, store } = replica.server
        const member = members.get(node)
        const isLagging =
          member?.store === store && !this.tracker.isInSync(leaf, node, member.incarnation, now)
        return isLagging ? [{ ...replica, leaf }] : []
      }),
    )
  }

  private lagTest(): IsLagging {
    const lagging = new Set(
      this.lagging().map(({ leaf, server }) => `${leaf.segment.id} ${leaf.leaf} ${server.node}`),
    )
    return ({ id }, leaf, node) => lagging.has(`${id} ${leaf} ${node}`)
  }

  /** The nodes whose replica of the open segment has lost its files or was restored, so that it takes no entries. */
  private unusableOn({ id }: Segment): readonly NodeId[] {
    const up = this.options.members().filter(({ restored }) => restored?.hasVote === true)
    const excluded = excludedNodes({ up, chain: (this.log as VirtualLog).chain })
    const replicas = this.last?.leaves.flatMap(leaf =>
      leaf.segment.id === id ? leaf.replicas : [],
    )
    return (replicas ?? []).flatMap(({ server, status }) =>
      status?.condition === 'lost' || excluded.includes(server.node) ? [server.node] : [],
    )
  }

  private logFailure(message: string): (error: Error) => undefined {
    return error => {
      if (!this.options.signal.aborted) this.options.logger.warn({ error: error.message }, message)
    }
  }
}
