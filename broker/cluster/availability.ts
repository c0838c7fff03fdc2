// Decides whether this broker should keep its clients and roles (docs/reference/replication.md, "Client failover").
//
//   serving ── writes make no progress ──► stalled ── another broker may be serving ──► withdrawn
//      └────── shutdown or removal ───────────────────────────────────────────────────────┘
//
// A stalled broker keeps its clients, because an outage of the whole log looks the same from here. It withdraws on
// evidence: a connected broker has applied new entries. In a minority it has no such evidence, and withdraws unless
// probes show that the other brokers do not serve either. If it lacks links to only some running brokers, it withdraws
// once a probe shows that one of them serves. In both cases, it asks the SDK clients to look for themselves.
//
// A broker that is cut off from a sequencer withdraws without a stall. A slow one keeps serving, and only asks its
// clients to move. All of this is only a hint: safety never depends on it.

import type { NodeId } from '../../loglets/ports/net.ts'
import type { Clock } from '../../loglets/ports/ports.ts'
import { sleepUnless } from '../../wire/async/abortable.ts'
import type { BrokerCore } from '../core/api.ts'
import { type Finding, finding } from '../core/host/health.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import type { Handover } from '../gateway/handover.ts'
import type { OwnLinks } from './links/own-links.ts'

export type AvailabilityState = 'serving' | 'stalled' | 'withdrawn'

export interface AvailabilityOptions {
  readonly clock: Clock
  readonly logger: BrokerLogger
  readonly broker: Pick<BrokerCore, 'applied' | 'backlogBytes' | 'stalledMs' | 'setWithdrawal'> &
    Partial<Pick<BrokerCore, 'isBlockedByMirror'>>
  /** Whether a broker that this node has no link to may be serving clients. */
  readonly hasPartialView: () => boolean
  readonly links: () => OwnLinks
  /** Whether the open segment's sequencers are reachable, and report that they can commit. */
  readonly isLogWorking: () => boolean
  readonly hasQuorum: () => boolean
  /** Whether the other nodes say that this one is not a member. */
  readonly isRejected: () => boolean
  /** The applied positions of the connected brokers that are not stalled. */
  readonly positions: () => Promise<ReadonlyMap<NodeId, number | undefined>>
  /** Whether a broker that is not connected may be serving clients. */
  readonly probe: (stalledAt: number) => Promise<boolean>
  /** Tells the other nodes that the state has changed. */
  readonly broadcast: () => Promise<void>
  readonly clients: Pick<Handover, 'suggest' | 'shed' | 'evict' | 'drain' | 'resume'>
}

const checkIntervalMs = 250
/** Longer than the failover from a hung sequencer takes. */
const stallMs = 3000
const queuedMsMax = 20_000
/** No failover can help without a quorum. */
const noQuorumStallMs = 1000
/** The evidence must last this long, since brokers notice the start and the end of an outage at different times. */
const confirmMs = { min: 1000, max: 6000 }
/** A broker serves again if its announced removal has not happened by then. */
const removalTimeoutMs = 15_000
const removalReason = 'the node is being removed from the cluster'

/** A period without progress. */
interface Stall {
  readonly since: number
  /** The first position that each other broker reported in this period. */
  readonly positions: Map<NodeId, number>
  /** Since when another broker seems to serve. */
  othersSince: number | undefined
  isChecking: boolean
  /** The last check found no broker that serves, and would have found one. */
  isOutage?: boolean
}

export class Availability {
  state: AvailabilityState = 'serving'
  private readonly options: AvailabilityOptions
  private stall: Stall | undefined
  private isStopping = false
  /** When the applied position last advanced. */
  private progress = { applied: 0, at: 0 }
  private linksUsableAt: number
  /** Since when writes have been pending without a quorum. */
  private blockedSince: number | undefined
  private removalDeadline = Number.NEGATIVE_INFINITY

  constructor(options: AvailabilityOptions) {
    this.options = options
    this.linksUsableAt = options.clock.now()
  }

  /** Whether no broker seems able to write. */
  get isOutage(): boolean {
    return this.state === 'stalled' && this.stall?.isOutage === true
  }

  /** Runs until the signal is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      if (!this.isStopping) this.check()
      await sleepUnless(this.options.clock, checkIntervalMs, signal)
    }
  }

  /** Resolves once the other brokers no longer advertise this one, so that its clients are not sent back. */
  withdrawForShutdown(): Promise<void> {
    this.isStopping = true
    return this.withdraw()
  }

  /** Moves the clients while their requests can still complete. */
  async withdrawForRemoval(): Promise<void> {
    this.removalDeadline = this.options.clock.now() + removalTimeoutMs
    await this.withdraw()
    await this.options.clients.drain(removalReason)
  }

  cancelRemoval(): void {
    this.removalDeadline = Number.NEGATIVE_INFINITY
  }

  findings(): readonly Finding[] {
    if (this.isBeingRemoved)
      return [finding('NODE_REMOVED', `use another broker: ${removalReason}`)]
    // A full state store has its own finding.
    if (this.stall === undefined || !Number.isFinite(this.options.broker.stalledMs)) return []
    // So does the mirror, which an operator must be able to pause through a load balancer.
    if (this.options.broker.isBlockedByMirror && this.state !== 'withdrawn') return []
    const action = this.state === 'withdrawn' ? '; clients are sent to the other brokers' : ''
    const { state } = this.options.links()
    const problem =
      state === 'cut-off' || state === 'incomplete'
        ? "repair this node's links: it has no two-way link to a sequencer"
        : "check this node's disks, and its connections to the other nodes and the storage: " +
          'its writes or reads make no progress'
    return [finding('BROKER_STALLED', problem + action)]
  }

  private get isBeingRemoved(): boolean {
    return this.options.clock.now() < this.removalDeadline
  }

  private withdraw(): Promise<void> {
    this.state = 'withdrawn'
    return this.options.broadcast()
  }

  private check(): void {
    const { clients, clock, hasPartialView, isRejected } = this.options
    const links = this.confirmedLinks()
    const isCutOff = links.state === 'cut-off'
    clients.shed(links.state === 'slow' ? links.latencyMs : undefined)
    // On some stripes, it could commit its own heartbeats, and would look like a broker that serves.
    const isStalled = isCutOff || links.state === 'incomplete' || this.isStalled(links)
    if (!isStalled && !isRejected()) {
      this.stall = undefined
      if (!this.isBeingRemoved) this.enter('serving')
      return
    }
    const now = clock.now()
    this.stall ??= { since: now, positions: new Map(), othersSince: undefined, isChecking: false }
    if (!this.stall.isChecking) void this.checkOthers(this.stall)
    const isReplaced =
      isCutOff || isRejected() || this.isBeingRemoved || isConfirmed(this.stall, now)
    this.enter(isReplaced ? 'withdrawn' : 'stalled')
    if (this.state === 'withdrawn') clients.evict('this broker cannot reach the log')
    if (this.state === 'withdrawn' || hasPartialView()) clients.suggest()
  }

  private isStalled({ latencyMs }: OwnLinks): boolean {
    const { broker, clock, isLogWorking } = this.options
    const { applied, stalledMs } = broker
    if (applied !== this.progress.applied) this.progress = { applied, at: clock.now() }
    if (this.lacksQuorum()) return true
    // On full links, an append waits in two queues: to the sequencer, and from there to the replicas.
    const limitMs = stallMs + 2 * latencyMs
    if (stalledMs < limitMs) return false
    // It may also wait in the sequencer, behind the entries of other brokers. Those would serve the clients no sooner.
    const isQueued = clock.now() - this.progress.at < limitMs && isLogWorking()
    return !isQueued || stalledMs >= queuedMsMax
  }

  /** `stalledMs` is not enough, because it excludes the usual latency, which is many seconds after an overload. */
  private lacksQuorum(): boolean {
    const { broker, clock, hasQuorum } = this.options
    const { backlogBytes, stalledMs } = broker
    if ((backlogBytes === 0 && stalledMs === 0) || hasQuorum()) {
      this.blockedSince = undefined
      return false
    }
    this.blockedSince ??= clock.now()
    // The open segment may keep committing while the metastore has no quorum.
    const blockedMs = clock.now() - Math.max(this.blockedSince, this.progress.at)
    return Math.max(stalledMs, blockedMs) >= noQuorumStallMs
  }

  /** A node that starts or returns has incomplete links for a moment. */
  private confirmedLinks(): OwnLinks {
    const links = this.options.links()
    const now = this.options.clock.now()
    if (links.state === 'usable') this.linksUsableAt = now
    return now - this.linksUsableAt >= confirmMs.min ? links : { ...links, state: 'usable' }
  }

  private async checkOthers(stall: Stall): Promise<void> {
    const { clock, hasPartialView, positions, probe } = this.options
    stall.isChecking = true
    let isServed = false
    for (const [node, applied] of await positions()) {
      if (applied === undefined) continue
      const first = stall.positions.get(node)
      if (first === undefined) stall.positions.set(node, applied)
      else isServed ||= applied > first
    }
    isServed ||= hasPartialView() && (await probe(stall.since))
    stall.othersSince = isServed ? (stall.othersSince ?? clock.now()) : undefined
    stall.isOutage =
      !isServed && (stall.positions.size === 0 || clock.now() - stall.since >= confirmMs.max)
    stall.isChecking = false
  }

  private enter(state: AvailabilityState): void {
    const { broadcast, broker, clients, isRejected, logger } = this.options
    const reason = isRejected() ? 'removed' : 'stalled'
    broker.setWithdrawal(state === 'withdrawn' ? reason : undefined)
    if (state === this.state) return
    if (state === 'withdrawn') {
      const message = 'this broker cannot write: its clients are sent to the other brokers'
      logger.warn({ code: 'LOG_UNAVAILABLE' }, message)
    } else if (this.state === 'withdrawn') {
      logger.info({}, 'this broker accepts clients again')
      clients.resume()
    }
    this.state = state
    void broadcast()
  }
}

/** After a long outage, this broker's next retry may be seconds away, so the evidence must last longer. */
function isConfirmed({ since, othersSince }: Stall, now: number): boolean {
  if (othersSince === undefined) return false
  const neededMs = Math.min(confirmMs.max, Math.max(confirmMs.min, (othersSince - since) / 2))
  return now - othersSince >= neededMs
}
