// Membership for brokers with `storage` (architecture.md 4.3): each process registers in the metastore, and connects to
// the others that it finds there.
//
//   register ──► registered ──┬─ graceful stop ───────────────────────────────► deregistered
//                             ├─ another process registers under its name ────► fenced
//                             └─ unreachable, and not renewed for `evictAfterMs` ► fenced
//
// Brokers that are connected write nothing. One that cannot reach another renews its registration, so two live brokers
// never evict each other. A fenced process never registers again.

import type { BackendMetaStore } from '../../loglets/metastore/backend-metastore.ts'
import {
  type BrokerRegistry,
  type Registration,
  withBrokers,
} from '../../loglets/metastore/broker-registry.ts'
import { type NodeId, nodeIdPattern } from '../../loglets/ports/net.ts'
import type { Clock } from '../../loglets/ports/ports.ts'
import { sleepUnless, withTimeout } from '../../wire/async/abortable.ts'
import { LogloomError } from '../../wire/errors.ts'
import { type Finding, finding } from '../core/host/health.ts'
import { LogThrottle } from '../core/host/log-throttle.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { minimumLevel, type NodeLevel } from '../core/state/feature-level.ts'
import { isPeerUrl } from './cluster-settings.ts'
import { Fence, fencedError } from './fence.ts'
import { oldNodesError } from './old-nodes.ts'
import type { Peer } from './rpc/handshake.ts'
import type { PeerList } from './rpc/peer-list.ts'
import type { PeerNet } from './rpc/peer-net.ts'

export interface DiscoveryOptions {
  readonly self: Omit<Registration, 'renewals'>
  /** Set if this is a restart within the process: the incarnation that it had before. */
  readonly previousIncarnation?: string | undefined
  readonly metaStore: BackendMetaStore
  readonly peers: Pick<PeerList, 'track'>
  readonly net: Pick<PeerNet, 'peers' | 'rejections' | 'onPeer'>
  readonly clock: Clock
  readonly logger: BrokerLogger
}

/** The default node name is not this host's. Nothing was changed. */
export class NodeNameTakenError extends Error {
  override readonly name = 'NodeNameTakenError'
  readonly uniqueName: NodeId

  constructor(node: NodeId, uniqueName: NodeId) {
    super(`another host has the default node name ${node} too, so this node is named ${uniqueName}`)
    this.uniqueName = uniqueName
  }
}

/** Another registered broker. */
interface Member {
  registration: Registration
  /** How long it has been unreachable without renewing. */
  silentMs: number
  /** Whether it has renewed since it became unreachable. */
  hasRenewed: boolean
}

const pollMs = 5000
/** Events trigger a poll at most this often. */
const pollMsMin = 100
export const evictAfterMs = 30_000
const deregisterMsMin = 2000
const deregisterMsMax = 10_000
const secretHint = 'give all brokers the same --cluster-secret-file, or run only one'

export class Discovery {
  readonly fence: Fence
  readonly metaStore: BackendMetaStore
  private readonly options: DiscoveryOptions
  private readonly others = new Map<NodeId, Member>()
  private readonly closing = new AbortController()
  private wakeUp = new AbortController()
  private polling: Promise<void> | undefined
  private renewedAt = -Infinity
  private hasStarted = false

  constructor(options: DiscoveryOptions) {
    this.options = options
    this.metaStore = options.metaStore
    this.fence = new Fence(options)
  }

  /**
   * Registers this process, which fences an earlier one with its name. Retry it after an error. Until
   * {@link markStarted}, it claims only the current feature level, so that a failed upgrade can be rolled back.
   * @throws UNSUPPORTED_VERSION, NODE_FENCED, {MetaStoreUnavailableError}, {NodeNameTakenError}
   */
  async register(): Promise<void> {
    const { self, previousIncarnation, metaStore, net, logger } = this.options
    await metaStore.changeRegistry(registry => {
      const { brokers = [], level = 0 } = registry ?? {}
      if (previousIncarnation === undefined) rejectSharedName(self, brokers)
      const { incarnation = self.incarnation } = brokers.find(b => b.node === self.node) ?? {}
      const isOwn = incarnation === self.incarnation || incarnation === previousIncarnation
      // A process that registered during the restart is the successor, and must not be fenced.
      if (previousIncarnation !== undefined && !isOwn) throw fencedError(self.node, 'replaced')
      if (level > self.level)
        throw new LogloomError(
          'UNSUPPORTED_VERSION',
          `${metaStore.name} has feature level ${level}, but this version supports up to ${self.level}; ` +
            'nothing was changed',
          { limit: self.level, actual: level },
          { hint: 'upgrade logloom' },
        )
      const others = brokers.filter(({ node }) => node !== self.node)
      // No broker has run on a new log, a mirror or a copy. Its first session must start a timeline.
      const claimed = level === 0 ? self.level : Math.max(level, minimumLevel)
      const own = { ...self, level: claimed, renewals: 0 }
      return withBrokers(registry, [...others, own])
    })
    this.fence.arm()
    metaStore.onChange(() => this.follow())
    this.follow()
    if (self.peerUrl === undefined && this.others.size > 0)
      logger.warn(
        { nodes: [...this.others.keys()], hint: secretHint },
        'other brokers are registered, but this one has no cluster secret to connect to them',
      )
    // A broker deregisters before it disconnects, and the others disconnect from a fenced one.
    net.onPeer(({ up }) => {
      if (!up) this.wakeUp.abort()
    })
    this.polling = this.poll()
  }

  /**
   * Resolves once no broker below the minimum level is registered. One that was killed stays until it is evicted, and
   * one that is running renews its registration, because it cannot connect to this one.
   * @throws UNSUPPORTED_VERSION, NODE_FENCED
   */
  async awaitOldBrokers(): Promise<void> {
    const { clock, logger, net } = this.options
    const reminder = new LogThrottle(clock)
    for (;;) {
      this.fence.signal.throwIfAborted()
      const old = this.unreachable().filter(({ registration }) => registration.level < minimumLevel)
      const nodes = old.map(({ registration }) => registration.node)
      if (nodes.length === 0) return
      const running = nodes.filter(
        node => this.isPartitioned(node) || net.rejections().get(node)?.code === 'PEER_PROTOCOL',
      )
      if (running.length > 0) throw oldNodesError(running)
      if (reminder.isDue)
        logger.warn(
          { nodes },
          `waiting ${evictAfterMs / 1000} s to see whether old brokers are running`,
        )
      await clock.sleep(pollMsMin)
    }
  }

  /** Call it once the broker serves clients. The next poll then registers the feature level that it supports. */
  markStarted(): void {
    this.hasStarted = true
    if (this.isLevelPending) this.wakeUp.abort()
  }

  /** Whether an authenticated peer is registered. If it is not, it may be new, so the metastore is polled. */
  admits({ node, incarnation }: Pick<Peer, 'node' | 'incarnation'>): boolean {
    const isKnown = this.others.get(node)?.registration.incarnation === incarnation
    if (!isKnown) this.wakeUp.abort()
    return isKnown
  }

  /** The registered brokers, up or not. It includes this one while its registration limits the level. */
  levels(): readonly NodeLevel[] {
    const { self, metaStore } = this.options
    return (metaStore.registry?.brokers ?? [])
      .filter(({ node, level }) => node !== self.node || level < self.level)
      .map(({ node, level }) => ({ node, level }))
  }

  /** Whether the node is unreachable from here, but shows that it is alive. */
  isPartitioned(node: NodeId): boolean {
    const member = this.others.get(node)
    return member?.hasRenewed === true && member.silentMs < evictAfterMs / 2
  }

  /** Whether nothing suggests that the node is running. Meaningful once it has been dialed. */
  isDead(node: NodeId): boolean {
    const { self, net } = this.options
    const { registration } = this.others.get(node) ?? {}
    if (registration === undefined) return !net.peers().some(peer => peer.node === node)
    if (self.peerUrl === undefined || registration.peerUrl === undefined) return false
    // Another node may have taken over its address.
    const { code = 'PEER_MISDIRECTED' } = net.rejections().get(node) ?? {}
    return code === 'PEER_MISDIRECTED' && !this.isConnected(node) && !this.isPartitioned(node)
  }

  /** Removes a node's registration, which fences it if it is running. @throws UNKNOWN_NODE, INVALID_REQUEST */
  async remove(node: NodeId): Promise<void> {
    if (node === this.options.self.node) {
      const message = `node ${node} cannot remove itself: stop it instead`
      throw new LogloomError('INVALID_REQUEST', message, { node })
    }
    await this.options.metaStore.read()
    if (!this.others.has(node))
      throw new LogloomError('UNKNOWN_NODE', `node ${node} is not in the cluster`, { node })
    await this.change(brokers => brokers.filter(broker => broker.node !== node))
  }

  /** For `health`. A broker that is down needs no action. */
  findings(): readonly Finding[] {
    const { self, net } = this.options
    return this.unreachable().map(({ registration: { node, peerUrl } }) => {
      if (!this.isPartitioned(node))
        return finding(
          'MEMBERSHIP_CHANGING',
          `node ${node} is down, and is removed after ${evictAfterMs / 1000} s`,
        )
      const rejection = net.rejections().get(node)
      const remedy =
        self.peerUrl === undefined || peerUrl === undefined
          ? secretHint
          : (rejection?.hint ?? `make ${peerUrl} reachable, or set --peer-url on that node`)
      const reason = rejection === undefined ? '' : ` (${rejection.message})`
      return finding(
        'NODE_UNREACHABLE',
        `${remedy}: node ${node} is running, but not connected${reason}`,
      )
    })
  }

  /** Deregisters. Close the log first. */
  async close(): Promise<void> {
    const { self, clock, logger } = this.options
    this.closing.abort()
    this.wakeUp.abort()
    if (this.polling === undefined || this.fence.signal.aborted) return
    this.fence.disarm()
    // All brokers may stop together, on a store that allows one write per second to a key.
    const deregisterTimeoutMs = Math.min(deregisterMsMax, deregisterMsMin + 1500 * this.others.size)
    const deregistered = this.change(brokers =>
      brokers.filter(({ incarnation }) => incarnation !== self.incarnation),
    )
    await withTimeout(clock, deregisterTimeoutMs, deregistered, () => {
      throw new Error(`no response within ${deregisterTimeoutMs} ms`)
    }).catch(({ message }: Error) =>
      logger.warn({ error: message }, 'cannot deregister: other brokers will remove this node'),
    )
  }

  /** Applies the latest registry to the peer list. */
  private follow(): void {
    const { self, metaStore, peers, logger } = this.options
    if (this.closing.signal.aborted) return
    const brokers = (metaStore.registry?.brokers ?? []).filter(({ node }) => node !== self.node)
    for (const [node, { registration }] of this.others) {
      if (brokers.some(({ incarnation }) => incarnation === registration.incarnation)) continue
      this.others.delete(node)
      peers.track(node, undefined)
      logger.info({ node }, 'a node has left the cluster')
    }
    for (const registration of brokers) {
      const { node, peerUrl = '', renewals } = registration
      const member = this.others.get(node)
      if (member === undefined) {
        this.others.set(node, { registration, silentMs: 0, hasRenewed: false })
        if (self.peerUrl !== undefined && nodeIdPattern.test(node) && isPeerUrl(peerUrl))
          peers.track(node, peerUrl)
      } else if (renewals !== member.registration.renewals)
        this.others.set(node, { registration, silentMs: 0, hasRenewed: !this.isConnected(node) })
    }
  }

  private async poll(): Promise<void> {
    const { metaStore, clock, logger } = this.options
    const logThrottle = new LogThrottle(clock)
    for (let polledAt = clock.now(); ; ) {
      await sleepUnless(clock, pollMsMin, this.closing.signal)
      await sleepUnless(clock, pollMs - pollMsMin, this.wakeUp.signal)
      if (this.closing.signal.aborted || this.fence.signal.aborted) return
      this.wakeUp = new AbortController()
      try {
        await metaStore.read()
        // An outage of the metastore, or a pause of this process, does not count against the others.
        const elapsedMs = Math.min(clock.now() - polledAt, pollMs)
        polledAt = clock.now()
        await this.detectFailures(elapsedMs)
        if (this.isLevelPending) await this.registerLevel()
      } catch (error) {
        if (!this.closing.signal.aborted && !this.fence.signal.aborted && logThrottle.isDue)
          logger.warn({ error: (error as Error).message }, 'cannot update the cluster membership')
      }
    }
  }

  private get isLevelPending(): boolean {
    return this.hasStarted && this.levels().some(({ node }) => node === this.options.self.node)
  }

  private registerLevel(): Promise<void> {
    const { incarnation, level } = this.options.self
    return this.change(brokers =>
      brokers.map(broker => (broker.incarnation === incarnation ? { ...broker, level } : broker)),
    )
  }

  private async detectFailures(elapsedMs: number): Promise<void> {
    const { self, clock } = this.options
    for (const [node, member] of this.others)
      if (this.isConnected(node)) Object.assign(member, { silentMs: 0, hasRenewed: false })
      else member.silentMs += elapsedMs
    // A node that has just registered is still connecting.
    const silent = this.unreachable().filter(m => m.hasRenewed || m.silentMs >= pollMs)
    if (silent.length === 0 || clock.now() - this.renewedAt < pollMs / 2) return
    const dead = silent.filter(({ silentMs }) => silentMs >= evictAfterMs)
    const isDead = ({ incarnation, renewals }: Registration): boolean =>
      dead.some(({ registration: r }) => r.incarnation === incarnation && r.renewals === renewals)
    this.renewedAt = clock.now()
    await this.change(brokers =>
      brokers
        .filter(broker => !isDead(broker))
        .map(broker =>
          broker.incarnation === self.incarnation
            ? { ...broker, renewals: broker.renewals + 1 }
            : broker,
        ),
    )
  }

  /** Has no effect once this process is no longer registered. */
  private change(
    step: (brokers: readonly Registration[]) => readonly Registration[],
  ): Promise<void> {
    const { self, metaStore } = this.options
    return metaStore.changeRegistry((registry: BrokerRegistry | undefined) =>
      registry?.brokers.some(({ incarnation }) => incarnation === self.incarnation) === true
        ? withBrokers(registry, step(registry.brokers))
        : undefined,
    )
  }

  private unreachable(): readonly Member[] {
    return [...this.others].flatMap(([node, member]) => (this.isConnected(node) ? [] : member))
  }

  private isConnected(node: NodeId): boolean {
    return this.options.net.peers().some(peer => peer.node === node && peer.connected)
  }
}

/** A host must fence its own previous process, and no other host's. @throws {NodeNameTakenError} */
function rejectSharedName(
  { node, uniqueName }: DiscoveryOptions['self'],
  brokers: readonly Registration[],
): void {
  if (uniqueName === undefined) return
  const isTaken = (other: Registration): boolean =>
    other.node === uniqueName ||
    (other.node === node && (other.uniqueName ?? uniqueName) !== uniqueName)
  if (brokers.some(isTaken)) throw new NodeNameTakenError(node, uniqueName)
}
