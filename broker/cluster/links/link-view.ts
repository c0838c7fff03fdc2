// The cluster's shared view of its links (docs/internals/design/network.md). Placement, failover, withdrawal and health
// use it.
//
// Each node sends its report with its heartbeats, and applies the same rules to the reports that it has. Connected
// nodes therefore agree within a heartbeat. It is only a hint: a wrong view costs a reconfiguration, never a record.

import type { NodeId } from '../../../loglets/ports/net.ts'
import type {
  DiskCondition,
  LinkState,
  LinkStatus,
  NodeCondition,
} from '../../../wire/responses/links.ts'
import { type Assessment, assessNodes, type LinkMatrix } from './assess-nodes.ts'
import { isTwoWay, type LinkReport, type Suspicion } from './link-report.ts'
import { Probation } from './probation.ts'

export interface LinkViewInput {
  /** The nodes of the cluster, up or not. */
  readonly nodes: readonly NodeId[]
  /** See `LinkMonitorOptions`. */
  readonly servers: readonly NodeId[]
  /** The latest reports of this node, and of those that it has a connection with. */
  readonly reports: ReadonlyMap<NodeId, LinkReport>
  readonly now: number
}

interface NodeState {
  /** Never `suspect`, which follows from the probations of all nodes. */
  condition: NodeCondition
  /** Since when a node that still counts as healthy has had a bad link. */
  affectedSince: number | undefined
  /** Since when it has been running, but not healthy. */
  unhealthySince: number | undefined
  isStopping: boolean
  readonly probation: Probation
}

/** Nodes notice a failure at different times. Until all have, it looks like the failure of a single link. */
const confirmMs = { broken: 1000, slow: 5000 }

export class LinkView {
  /** See `LinkViewInput`. */
  reports: ReadonlyMap<NodeId, LinkReport> = new Map()
  /** Whether the reports show a majority whose nodes are all connected. This node need not belong to it. */
  hasMajority = false
  readonly self: NodeId
  private readonly states = new Map<NodeId, NodeState>()
  private updatedAt = 0
  private suspects: readonly Suspicion[] = []

  constructor(self: NodeId) {
    this.self = self
  }

  condition(node: NodeId): NodeCondition {
    const { condition = 'down' } = this.states.get(node) ?? {}
    return condition === 'healthy' && this.suspicion(node) !== undefined ? 'suspect' : condition
  }

  /** The longest probation that a node has given this one. */
  suspicion(node: NodeId): Suspicion | undefined {
    return this.suspects.find(each => each.node === node)
  }

  /** How long this node has been a healthy part of a majority. */
  get healthyMs(): number {
    return this.stateOf(this.self).probation.healthyMs(this.updatedAt)
  }

  /** How long the node has been running with bad links. */
  unhealthyMs(node: NodeId): number {
    return this.updatedAt - (this.states.get(node)?.unhealthySince ?? this.updatedAt)
  }

  /** As the node itself reports it; undefined if it is not connected. */
  disk(node: NodeId): DiskCondition | undefined {
    return this.reports.get(node)?.disk?.condition
  }

  /** The node's conditions and links, for `describeCluster`. */
  describe(node: NodeId): {
    readonly condition: NodeCondition
    readonly disk?: DiskCondition
    readonly links?: readonly LinkStatus[]
  } {
    const { links } = this.reports.get(node) ?? {}
    const disk = this.disk(node)
    return {
      condition: this.condition(node),
      ...(disk && { disk }),
      ...(links && { links }),
    }
  }

  /** The link as `from` reports it. */
  link(from: NodeId, to: NodeId): LinkStatus | undefined {
    return this.reports.get(from)?.links.find(link => link.to === to)
  }

  /** Whether this node and that one can both send requests to each other. */
  isLinked(node: NodeId): boolean {
    return node === this.self || isTwoWay(this.link(this.self, node)?.state)
  }

  /** The highest latency between this node and the healthy ones, in either direction. */
  latencyMs(): number {
    const { self } = this
    const links = [...this.reports.keys()]
      .filter(node => this.states.get(node)?.condition === 'healthy')
      .flatMap(node => [this.link(self, node), this.link(node, self)])
    return Math.max(0, ...links.map(link => link?.latencyMs ?? 0))
  }

  /** What this node itself has observed, for its report. Passing on what others say would keep it alive forever. */
  describeProbations(now: number): Pick<LinkReport, 'suspects' | 'returning'> {
    const suspects: Suspicion[] = []
    const returning: NodeId[] = []
    for (const [node, { probation }] of this.states) {
      const remainingMs = Math.ceil(probation.remainingMs(now))
      if (remainingMs > 0) suspects.push({ node, failures: probation.failures, remainingMs })
      if (probation.isReturning(now)) returning.push(node)
    }
    return { suspects, returning }
  }

  update({ nodes, servers, reports, now }: LinkViewInput): void {
    this.reports = reports
    this.updatedAt = now
    for (const node of this.states.keys()) if (!nodes.includes(node)) this.states.delete(node)
    const matrix = buildMatrix(nodes, reports)
    const returning = new Set(this.trustedReports().flatMap(report => report.returning))
    const assessment = assessNodes(matrix, servers, returning)
    this.hasMajority = assessment.viable.length > 0
    for (const node of nodes) {
      this.updateCondition(node, matrix, assessment, now)
      this.updateProbation(node, assessment, now)
    }
    const suspects = this.trustedReports().flatMap(report => report.suspects)
    this.suspects = suspects.sort((a, b) => b.remainingMs - a.remainingMs)
  }

  private trustedReports(): readonly LinkReport[] {
    return [...this.reports].flatMap(([node, report]) =>
      node === this.self || !isImpaired(this.condition(node)) ? [report] : [],
    )
  }

  private updateCondition(
    node: NodeId,
    matrix: LinkMatrix,
    { conditions, viable }: Assessment,
    now: number,
  ): void {
    const state = this.stateOf(node)
    const condition = conditions.get(node) ?? 'down'
    if (state.condition === 'healthy' && condition !== 'healthy' && viable.includes(node)) {
      const isBroken = viable.some(
        other => other !== node && matrix.quality(node, other) === 'broken',
      )
      state.affectedSince ??= now
      if (now - state.affectedSince < (isBroken ? confirmMs.broken : confirmMs.slow)) return
    }
    state.condition = condition
    state.affectedSince = undefined
    state.unhealthySince =
      condition === 'healthy' || condition === 'down' ? undefined : (state.unhealthySince ?? now)
  }

  private updateProbation(node: NodeId, { viable }: Assessment, now: number): void {
    const state = this.stateOf(node)
    const { condition, probation } = state
    state.isStopping = this.reports.get(node)?.isStopping ?? state.isStopping
    // To a node that is cut off, all others seem to have failed.
    if (!viable.includes(this.self)) {
      if (node === this.self) probation.onAway(now)
      return
    }
    // So do those that it has not reached again yet.
    if (condition !== 'healthy' && node !== this.self && this.healthyMs < confirmMs.broken) return
    if (condition === 'healthy') probation.onHealthy(now)
    else if (!state.isStopping) probation.onFailed(now)
    if (!viable.includes(node)) probation.onAway(now)
  }

  private stateOf(node: NodeId): NodeState {
    return this.states.getOrInsertComputed(node, () => ({
      condition: 'down',
      affectedSince: undefined,
      unhealthySince: undefined,
      isStopping: false,
      probation: new Probation(),
    }))
  }
}

/** Whether a node in this condition lacks good links to the sequencers, so that it should have no clients. */
export function isImpaired(condition: NodeCondition): boolean {
  return condition === 'slow' || condition === 'isolated' || condition === 'down'
}

/** A link is as bad as the worse of its two reports. If neither end has sent one, it is assumed to be good. */
function buildMatrix(all: readonly NodeId[], reports: ReadonlyMap<NodeId, LinkReport>): LinkMatrix {
  const rows = new Map<NodeId, ReadonlyMap<NodeId, LinkState>>()
  const running = new Set(reports.keys())
  for (const [node, { links }] of reports) {
    rows.set(node, new Map(links.map(({ to, state }) => [to, state])))
    for (const { to, state } of links) if (state !== 'down') running.add(to)
  }
  const reported = (from: NodeId, to: NodeId): LinkState | undefined =>
    rows.has(from) ? rows.get(from)?.get(to) : 'up'
  return {
    nodes: all.filter(node => running.has(node)).sort(),
    canSend: (from, to) => isTwoWay(reported(from, to)) || reported(from, to) === 'outgoing-only',
    quality: (a, b) => {
      const there = reported(a, b)
      const back = reported(b, a)
      if (!isTwoWay(there) || !isTwoWay(back)) return 'broken'
      return there === 'up' && back === 'up' ? 'good' : 'slow'
    },
  }
}
