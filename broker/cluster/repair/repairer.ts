// Carries out repair plans, like BookKeeper's replication worker: the entries are copied first, and the chain changes
// afterwards. It keeps no durable state, so another broker can take over at any point, and two may run at once.
//
//   backfill ──► confirm for chain version v ──► compare-and-set v to v + 1 ──► delete the replaced replica
//
// A deletion cannot remove a replica that is about to be installed: the server durably records v when it confirms, and
// deletes the replica only for a later chain. By then the compare-and-set has either succeeded or become impossible.

import { type Chain, segmentByIndex } from '../../../loglets/chain.ts'
import { Knob } from '../../../loglets/knob.ts'
import type { ReplicaStatus } from '../../../loglets/native/backfill/repair-messages.ts'
import { encodePlacement, type LogServerId } from '../../../loglets/native/placement.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { segmentIdOf, segmentIndexOf } from '../../../loglets/registry.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { withTimeout } from '../../../wire/async/abortable.ts'
import { forEachConcurrent } from '../../../wire/async/map-concurrent.ts'
import type { BrokerLogger } from '../../core/host/logger.ts'
import type { ExcludedEntries } from './excluded-entries.ts'
import { isCallError, type LeafSurvey, type Reports, type ServerInventory } from './inventories.ts'
import type { RepairCalls } from './repair-calls.ts'
import { type Backfill, isComplete, type LeafPlan } from './repair-plan.ts'

export interface RepairerOptions {
  readonly log: VirtualLog
  readonly calls: RepairCalls
  readonly clock: Clock
  readonly logger: BrokerLogger
  /** Resolves once the other brokers have read the chain, or have failed to. */
  readonly notifyChain: (version: number) => Promise<void>
}

/** A chain, with the inventories that were requested after it was read. */
export interface Observation {
  readonly chain: Chain
  readonly reports: Reports
  readonly leaves: readonly LeafSurvey[]
  readonly plans: readonly LeafPlan[]
  readonly excluded: readonly ExcludedEntries[]
}

/** How long a placement must be wrong before it is changed, since the membership view can lag. */
const misplacedMs = 2000
/** No more requests are started after this time, so that the plans stay current. */
const passMs = 1000
/** A pass waits this long for one server, so that a hung or slow disk does not delay the repairs on the others. */
const serverWaitMs = 5000
const retryMs = 3000
/** Requests at a time to one server. Their entries are still copied one chunk at a time. */
const concurrency = 4
/** Leaves per change of the chain. Each broker reopens their segments before it adopts a later chain. */
const changesMax = new Knob('repair.changes', 32)

export class Repairer {
  private readonly options: RepairerOptions
  private misplacedSince = new Map<string, number>()
  /** The time of the last failure, by loglet id and node. */
  private readonly failures = new Map<string, number>()
  /** The nodes that still work on the requests of an earlier pass. */
  private readonly busy = new Set<NodeId>()
  /** The misplaced leaves whose remaining replicas were read in full. */
  private verified = new Set<string>()

  constructor(options: RepairerOptions) {
    this.options = options
  }

  /** Works for a few seconds. Returns whether it made progress. */
  async run(observation: Observation): Promise<boolean> {
    const { chain, reports } = observation
    const now = this.options.clock.now()
    const misplaced = observation.plans.flatMap(({ leaf, isMisplaced }) =>
      isMisplaced ? [leaf.id] : [],
    )
    this.misplacedSince = new Map(misplaced.map(id => [id, this.misplacedSince.get(id) ?? now]))
    this.verified = new Set(misplaced.filter(id => this.verified.has(id)))
    for (const [key, at] of this.failures) if (now - at > 10 * retryMs) this.failures.delete(key)
    const latest = this.options.log.chain
    const plans = observation.plans
      .filter(({ leaf: { segment } }) => segmentByIndex(latest, segment.index)?.id === segment.id)
      .filter(
        ({ leaf }) => (this.misplacedSince.get(leaf.id) ?? now - misplacedMs) <= now - misplacedMs,
      )
      .sort((a, b) => urgency(a) - urgency(b) || a.bytes - b.bytes)
    if (await this.install(chain, plans)) return true
    const results = await Promise.all(
      [...reports.values()]
        .filter(({ node }) => this.isAvailable(node))
        .map(server => {
          this.busy.add(server.node)
          const serving = this.serve(server, observation, plans).finally(() =>
            this.busy.delete(server.node),
          )
          // `attempt` logs the failure of a late request.
          return withTimeout(this.options.clock, serverWaitMs, serving, () => false)
        }),
    )
    return results.includes(true)
  }

  private isAvailable(node: NodeId): boolean {
    return !this.busy.has(node) && !this.options.calls.hasFailedDisk(node)
  }

  /** Runs one server's deletions and backfills. */
  private async serve(
    server: ServerInventory,
    observation: Observation,
    plans: readonly LeafPlan[],
  ): Promise<boolean> {
    const { calls, clock } = this.options
    const { version } = observation.chain
    const deletions = findGarbage(server, observation).map(
      id => () => this.attempt(id, server, () => calls.collect(server, id, version).then(() => '')),
    )
    const backfills = plans.flatMap(({ leaf, backfills }) =>
      backfills
        .filter(backfill => backfill.server.node === server.node)
        .map(backfill => async () => (await this.backfill(leaf, backfill, version)) !== undefined),
    )
    const deadline = clock.now() + passMs
    let hasProgressed = false
    await forEachConcurrent([...deletions, ...backfills], concurrency, async task => {
      if (clock.now() < deadline && (await task())) hasProgressed = true
    })
    return hasProgressed
  }

  /** Changes the placements that are ready. The compare-and-set also ensures that no new server is draining. */
  private async install(chain: Chain, plans: readonly LeafPlan[]): Promise<boolean> {
    const { log, logger, notifyChain } = this.options
    const ready = plans.filter(
      ({ leaf, change }) =>
        change?.isReady &&
        change.awaited.every(
          server => this.isAvailable(server.node) && !this.isBackingOff(leaf.id, server),
        ),
    )
    const placements = new Map<string, readonly string[]>()
    const batch = ready.slice(0, changesMax.clamp(ready.length))
    await forEachConcurrent(batch, concurrency, async plan => {
      const { segment, leaf } = plan.leaf
      if (log.chain.version !== chain.version || !(await this.confirm(plan, chain.version))) return
      const placement = encodePlacement({ ...plan.leaf, servers: plan.change?.servers ?? [] })
      placements.set(
        segment.id,
        (placements.get(segment.id) ?? segment.placement ?? []).with(leaf, placement),
      )
    })
    if (placements.size === 0) return false
    const isInstalled = await log.replacePlacements(chain.version, placements)
    await notifyChain(log.chain.version)
    if (isInstalled) {
      for (const [loglet, placement] of placements)
        logger.info({ loglet, placement }, 'a sealed segment was relocated')
    }
    return true
  }

  /** Whether the awaited replicas are complete now. The others learn the end too: their tails no longer decide it. */
  private async confirm({ leaf, change, available }: LeafPlan, version: number): Promise<boolean> {
    const { calls } = this.options
    const { servers = [], awaited = [], isShrinking = false } = change ?? {}
    // A new replica was verified as it was copied. Without one, the dropped replica may have the last intact entry.
    if (isShrinking && !this.verified.has(leaf.id)) {
      const reads = awaited.map(server =>
        this.attempt(leaf.id, server, () => calls.verify(leaf, server).then(() => '')),
      )
      if ((await Promise.all(reads)).includes(false)) return false
      this.verified.add(leaf.id)
    }
    const uninformed = leaf.replicas
      .filter(
        ({ server, status }) =>
          servers.includes(server) && status?.condition === 'ready' && status.version === 0,
      )
      .map(({ server }) => server)
      .filter(({ node }) => this.isAvailable(node))
    const confirmations = [...new Set([...awaited, ...uninformed])].map(async server => {
      const status = await this.backfill(leaf, { server, wanted: [] }, version)
      return !awaited.includes(server) || isComplete(status, available)
    })
    return !(await Promise.all(confirmations)).includes(false)
  }

  /** Undefined after a failure. */
  private async backfill(
    leaf: LeafSurvey,
    { server, wanted }: Backfill,
    version: number,
  ): Promise<ReplicaStatus | undefined> {
    let status: ReplicaStatus | undefined
    const isDone = await this.attempt(leaf.id, server, async () => {
      status = await this.options.calls.backfill(leaf, server, { wanted, version })
      return status.problem
    })
    return isDone ? status : undefined
  }

  /** Makes a request unless one has just failed, and logs a new failure. `request` returns the problem, if any. */
  private async attempt(
    id: string,
    server: LogServerId,
    request: () => Promise<string>,
  ): Promise<boolean> {
    const { clock, logger } = this.options
    if (this.isBackingOff(id, server)) return false
    const problem = await request().catch((error: unknown) => {
      if (isCallError(error)) return error.message
      throw error
    })
    if (problem === '') return true
    const key = `${id} ${server.node}`
    if (!this.failures.has(key))
      logger.warn(
        { loglet: id, node: server.node, error: problem },
        'a replica could not be repaired; retrying',
      )
    this.failures.set(key, clock.now())
    return false
  }

  private isBackingOff(id: string, { node }: LogServerId): boolean {
    const failedAt = this.failures.get(`${id} ${node}`)
    return failedAt !== undefined && this.options.clock.now() - failedAt < retryMs
  }
}

/** Leaves with fewer complete replicas are repaired first. */
function urgency({ leaf }: LeafPlan): number {
  return leaf.replicas.filter(({ status }) => isComplete(status, leaf.required)).length
}

/** The ids of the server's replicas that were replaced, were copied in vain, or whose segment has left the chain. */
function findGarbage(
  server: ServerInventory,
  { chain, leaves, plans, excluded }: Observation,
): readonly string[] {
  const byId = new Map(leaves.map(leaf => [leaf.id, leaf]))
  const planned = new Set(plans.map(({ leaf }) => leaf.id))
  const isGarbage = ({ id, condition, version, servers, tail }: ReplicaStatus): boolean => {
    if (condition === 'absent' || version >= chain.version) return false
    const leaf = byId.get(id)
    if (leaf !== undefined) {
      if (leaf.end === undefined || planned.has(id)) return false
      // It may have the only copy of acknowledged entries. Until it has been checked, its tail is unknown.
      if (condition === 'checking' || (servers > 0 && servers % 2 === 0 && tail > leaf.end))
        return false
      if (excluded.some(({ index }) => index === leaf.segment.index)) return false
      return leaf.replicas.every(
        each => each.server.node !== server.node && isComplete(each.status, leaf.required),
      )
    }
    const index = segmentIndexOf(id)
    if (index < (chain.segments[0]?.index ?? 0)) return true
    // Any other loglet may be about to enter the chain, unless a backfill shows that it has been there.
    return version > 0 && segmentByIndex(chain, index)?.id !== segmentIdOf(id)
  }
  return [...server.replicas.values()].filter(isGarbage).map(({ id }) => id)
}
