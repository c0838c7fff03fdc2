// A node's view of its cluster's membership, and the operator's changes to it. The members are fixed peers, or brokers
// that discover each other in a bucket. A running node switches to discovery when its cluster moves to a bucket.

import type { Segment } from '../../../loglets/chain.ts'
import { backendOf, leafSpecOf } from '../../../loglets/durability.ts'
import { BackendMetaStore } from '../../../loglets/metastore/backend-metastore.ts'
import {
  type ClusterMetaStore,
  countedMembers,
  nodeOf,
} from '../../../loglets/metastore/cluster-metastore.ts'
import { FileMetaStore } from '../../../loglets/metastore/file.ts'
import { ForwardingMetaStore } from '../../../loglets/metastore/forwarding-metastore.ts'
import { MetaStoreUnavailableError } from '../../../loglets/metastore/metastore.ts'
import { type NodeTopology, pickTopology } from '../../../loglets/native/topology.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { ClusterNodeStatus, DrainStatus, SegmentLoss } from '../../../wire/responses/log.ts'
import type { BrokerCore } from '../../core/api.ts'
import { logUnexpected, unavailableCodes } from '../../core/host/background-proposals.ts'
import type { DataDirectory } from '../../core/host/data-directory.ts'
import type { BrokerLogger } from '../../core/host/logger.ts'
import { featureLevel } from '../../core/state/feature-level.ts'
import type { Availability } from '../availability.ts'
import { findOtherLog } from '../await-log.ts'
import { explainNotMember } from '../cluster-health.ts'
import type { ClusterConfig } from '../cluster-settings.ts'
import type { Decommission } from '../decommission/decommission.ts'
import { RemovalListener } from '../decommission/removal-notice.ts'
import { Discovery, type DiscoveryOptions } from '../discovery.ts'
import { MemberReconciler } from '../member-reconciler.ts'
import { addNode, type Membership } from '../membership.ts'
import type { MetaStoreKind } from '../metastore-kind.ts'
import type { PeerNetwork } from '../node-ports.ts'
import type { ReplicaDirsOptions } from '../node-replicas.ts'
import type { Recovery } from '../restore/node-recovery.ts'
import type { NodeDescription, Roster } from '../roster.ts'
import type { PeerList } from '../rpc/peer-list.ts'
import {
  type MembershipView,
  type UnderReplicatedSegment,
  underReplicatedSegments,
} from '../segment-replicas.ts'

export interface MembershipOptions extends ReplicaDirsOptions {
  readonly config: ClusterConfig
  readonly metaStoreKind: MetaStoreKind
  /** Opens the metastore of a bucket that the cluster has moved to. */
  readonly openStorage: (storage: string) => BackendMetaStore
  /** What the node does when another one moves the log to a bucket. The default is `follow`. */
  readonly onLogMoved?: 'follow' | 'fail' | undefined
  /** See the same option of `DiscoveryOptions`. */
  readonly previousIncarnation?: string | undefined
  readonly directory: Pick<DataDirectory, 'store' | 'level' | 'raiseLevel'>
  readonly logger: BrokerLogger
}

interface LocalNode extends Pick<NodeMembership, 'peers' | 'members' | 'topologyOf' | 'recovery'> {
  readonly notifyChain: (version: number) => Promise<void>
  readonly net: PeerNetwork
  readonly incarnation: string
}

/** A learner that must wait longer for its vote serves meanwhile, and health says why. */
const promotionWaitMs = 5000
const promotionPollMs = 20

export class NodeMembership implements Membership {
  readonly config: ClusterConfig
  readonly metaStore: ClusterMetaStore
  readonly peers: PeerList
  readonly members: Membership['members']
  /** The rack and the labels of a node, up or not. */
  readonly topologyOf: (node: NodeId) => NodeTopology
  readonly logger: BrokerLogger
  readonly view: MembershipView
  readonly recovery: Recovery
  readonly reconciler: MemberReconciler
  readonly onChainChanged: Membership['onChainChanged']
  /** Set once the node has opened the log. */
  log: VirtualLog | undefined
  /** Set once its broker has replayed the log. */
  hasReplayed = false
  isClosing = false
  /** Resolves when an operator has removed this node. It should stop then. */
  readonly removed: Promise<void>
  /** Undefined while the cluster has fixed peers. */
  discovery: Discovery | undefined
  decommission: Decommission | undefined
  /** Set while the other nodes say that this node is not in their cluster. */
  notMemberError: LogloomError | undefined
  /** Whether a metastore on a storage backend lists this node as a member. */
  private isMember = true
  private readonly net: PeerNetwork
  /** The nodes that have rejected this one as unknown. That still holds while they are down. */
  private readonly rejecting = new Set<NodeId>()
  private readonly removal: RemovalListener
  private readonly leavingFixedPeers = new AbortController()

  constructor(
    options: MembershipOptions,
    { net, peers, incarnation, members, topologyOf, recovery, notifyChain }: LocalNode,
    availability: () => Availability | undefined,
  ) {
    const { config, disk, previousIncarnation, logger, onFatal } = options
    const { clock, random } = options.ports
    this.config = config
    this.peers = peers
    this.members = members
    this.topologyOf = topologyOf
    this.logger = logger
    this.net = net
    this.recovery = recovery
    this.onChainChanged = async version => {
      // A broker that misses the change reads it with its next one.
      const isOutdated = version > (this.log?.chain.version ?? version)
      await Promise.allSettled([notifyChain(version), isOutdated && this.log?.refresh()])
    }
    this.reconciler = new MemberReconciler({
      cluster: this,
      clock,
      onMembership: isMember => this.onMembership(isMember),
      isPaused: () => recovery.forcedRecovery !== undefined,
    })
    this.view = { members, nodes: () => new Set(peers.all.keys()) }
    const origin = options.metaStoreKind.open({
      net,
      disk,
      clock,
      random,
      store: options.directory.store,
      incarnation,
      initialMembers: config.peerSource === 'registry' ? [] : [...config.peers.keys()].sort(),
      notes: new FileMetaStore({ disk, dir: 'metastore' }).notes,
      abstains: proposer => recovery.abstains(proposer),
      forcedRecovery: () => recovery.forcedRecovery,
      onDecided: () => this.wake(),
    })
    const peerUrl = config.listen && peers.all.get(config.self)
    const self = {
      node: config.self,
      incarnation,
      level: featureLevel,
      uniqueName: config.uniqueName,
      ...(peerUrl && { peerUrl }),
    }
    const discovering = { self, previousIncarnation, net, clock, logger }
    if (config.peerSource === 'registry' && origin instanceof BackendMetaStore) {
      this.metaStore = origin
      this.discovery = new Discovery({ ...discovering, metaStore: origin, peers })
    } else {
      this.metaStore = new ForwardingMetaStore({
        origin,
        node: config.self,
        open: options.openStorage,
        nextTo: spec => (backendOf(spec) === 's3' ? leafSpecOf(spec) : undefined),
        mayFollow: () => this.log !== undefined && options.onLogMoved !== 'fail',
        onFollow: metaStore => this.followToStorage({ ...discovering, metaStore }, onFatal),
      })
    }
    this.removal = new RemovalListener(net, incarnation, availability)
    this.removed = this.removal.removed.then(() =>
      logger.info({}, 'this node was removed from the cluster, and stops'),
    )
  }

  /** Reconciles the members, and recovers from a restore, until the signal is aborted. Never rejects. */
  async run(stopping: AbortSignal): Promise<void> {
    if (this.config.peerSource === 'registry') return
    const signal = AbortSignal.any([stopping, this.leavingFixedPeers.signal])
    await Promise.all([this.reconciler.run(signal), this.recovery.run(this, signal)])
  }

  /** Call it once the broker has replayed the log. A learner that serves is then normally a member already. */
  async finishJoin(roster: Roster, clock: Clock): Promise<void> {
    this.hasReplayed = true
    const deadline = clock.now() + promotionWaitMs
    const isLearner = (): boolean => this.peers.joining.has(this.config.self)
    if (isLearner()) await roster.broadcast()
    while (isLearner() && clock.now() < deadline) await clock.sleep(promotionPollMs)
  }

  /** Call it when the nodes that are up have changed. */
  wake(): void {
    this.reconciler.wake()
    this.recovery.wake()
  }

  /** See the function of this name. */
  findOtherLog(): string | undefined {
    const { net, rejecting } = this
    for (const [node, { code }] of net.rejections())
      if (code === 'PEER_UNKNOWN') rejecting.add(node)
    for (const { node, connected } of net.peers()) if (connected) rejecting.delete(node)
    const peers = [...rejecting].filter(node => this.peers.all.has(node))
    return findOtherLog(this.reconciler.nodesAhead(), peers)
  }

  private onMembership(isMember: boolean): void {
    if (!isMember) this.removal.onNotMember()
    // Paxos voters reject a removed node's connections. A storage backend does not, so check the member list.
    if (this.metaStore.isVoted || this.log === undefined || isMember === this.isMember) return
    this.isMember = isMember
    void this.updateError(isMember ? [] : ['the metastore'])
  }

  /** The metastore's non-voting member, while it is not connected. */
  get absentNonVoter(): NodeId | undefined {
    const { isVoted, members } = this.metaStore
    if (!isVoted || countedMembers(members).length === members.length) return undefined
    const node = nodeOf(members.at(-1) as string)
    const isUp = this.net.peers().some(peer => peer.node === node && peer.connected)
    return isUp || node === this.config.self ? undefined : node
  }

  get openSegment(): Segment | undefined {
    return this.log?.chain.segments.at(-1)
  }

  /** The bucket that the cluster has moved to since this node was started with fixed peers. */
  get movedTo(): string | undefined {
    return this.metaStore instanceof ForwardingMetaStore ? this.metaStore.movedTo : undefined
  }

  /** Registers in the bucket's metastore, so that the nodes that were restarted with `storage` accept this one. */
  private async followToStorage(
    options: Omit<DiscoveryOptions, 'peers'>,
    onFatal: (error: Error) => void,
  ): Promise<void> {
    // Peers stay listed when they deregister, so that they can reconnect as soon as they have restarted.
    const track = (node: NodeId, url: string | undefined): void => {
      if (url !== undefined) this.peers.track(node, url)
    }
    const discovery = new Discovery({ ...options, peers: { track } })
    await discovery.register()
    if (this.isClosing) return discovery.close()
    this.leavingFixedPeers.abort()
    this.discovery = discovery
    discovery.markStarted()
    this.notMemberError = undefined
    const { signal } = discovery.fence
    signal.addEventListener('abort', () => onFatal(signal.reason as Error))
    this.logger.info({ storage: options.metaStore.name }, 'the cluster has moved to a bucket')
  }

  /** Every node of the cluster, up or not. */
  nodes(): readonly ClusterNodeStatus[] {
    const up = new Map(this.members().map(member => [member.node, member]))
    return [...this.peers.all].map(([node, peerUrl]) => {
      const member = up.get(node)
      const { url, version, logDirs } = member ?? {}
      return {
        ...pickTopology(this.topologyOf(node)),
        up: member !== undefined,
        self: node === this.config.self,
        joining: this.peers.joining.has(node),
        ...(this.isDraining(node) && { draining: true }),
        peerUrl,
        ...(url === undefined ? {} : { url }),
        ...(version === undefined ? {} : { version }),
        ...(member === undefined ? {} : { featureLevel: member.level }),
        ...(member === undefined ? {} : { logServer: member.store !== undefined }),
        ...(logDirs === undefined ? {} : { logDirs }),
      }
    })
  }

  /** The nodes that can get new replicas and sequencers: those that are up, have their vote, and are not draining. */
  placeable(): readonly NodeDescription[] {
    const isForced = this.recovery.forcedRecovery !== undefined
    return this.members().filter(
      ({ node, restored }) =>
        !this.isDraining(node) &&
        !this.peers.joining.has(node) &&
        (restored?.hasVote !== false || isForced),
    )
  }

  /** Whether nothing shows that the node's broker is serving. */
  isGone(node: NodeId, roster: Roster): boolean {
    const member = roster.connected(node)
    if (member !== undefined) return member.availability === 'withdrawn'
    return this.discovery?.isPartitioned(node) !== true
  }

  /**
   * Ends the sessions of discovered brokers that are not running, which would delay tasks and groups. Never rejects.
   */
  async endDeadSessions(broker: Pick<BrokerCore, 'endSessions'>, roster: Roster): Promise<void> {
    const { discovery } = this
    if (discovery === undefined) return
    // If this fails, the sessions time out instead.
    await Promise.all([roster.broadcast(), this.metaStore.read()])
      .then(() => broker.endSessions(node => discovery.isDead(node)))
      .catch(logUnexpected(this.logger, 'end the sessions of stopped brokers', unavailableCodes))
  }

  /** Sealed segments with fewer replicas than they were created with. */
  degradedSegments(): readonly UnderReplicatedSegment[] {
    return underReplicatedSegments(this.view, this.log?.chain.segments.slice(0, -1) ?? [])
  }

  addNode(node: NodeId, url: string): Promise<void> {
    return addNode(this, node, url, () => this.requireDecommission().forget(node))
  }

  /** Brokers with `storage` have no replicas to move. */
  async drain(node: NodeId, action: 'drain' | 'cancel' | 'describe'): Promise<DrainStatus> {
    if (this.discovery === undefined) return this.requireDecommission()[action](node)
    if (this.peers.all.has(node)) return { node, state: 'active', segments: 0, bytes: 0 }
    throw new LogloomError('UNKNOWN_NODE', `node ${node} is not in the cluster`, { node })
  }

  async removeNode(node: NodeId, force: boolean): Promise<readonly SegmentLoss[]> {
    if (this.discovery === undefined) return this.requireDecommission().remove(node, force)
    await this.discovery.remove(node)
    return []
  }

  private requireDecommission(): Decommission {
    if (this.decommission !== undefined) return this.decommission
    throw new LogloomError('LOG_UNAVAILABLE', 'the broker is still starting')
  }

  isDraining(node: NodeId): boolean {
    return this.discovery === undefined && this.log?.chain.draining?.includes(node) === true
  }

  /** Logs once, and shows in `health`, that the nodes in `by` do not recognize this node. Empty clears the error. */
  async updateError(by: readonly NodeId[]): Promise<void> {
    // The others may have moved to a bucket, which a read finds out. If it fails, the error below stands.
    if (by.length > 0) {
      await this.log?.refresh().catch((cause: Error) => {
        if (cause instanceof MetaStoreUnavailableError) return
        this.logger.warn({ error: cause.message }, 'cannot read the chain')
      })
    }
    if (this.movedTo !== undefined) return
    if (by.length === 0) {
      if (this.notMemberError !== undefined)
        this.logger.info({}, 'the other nodes recognize this node again')
      this.notMemberError = undefined
      return
    }
    this.removal.onNotMember()
    // Only a former member knows a Paxos metastore's chain, but any node can read one on a storage backend.
    const { isVoted } = this.metaStore
    const wasMember = isVoted ? (await this.metaStore.known()).version > 0 : this.log !== undefined
    const error = explainNotMember(this.config.self, by, wasMember)
    const isNew = this.notMemberError?.code !== error.code
    this.notMemberError = error
    if (isNew) this.logger.error({ code: error.code, hint: error.hint }, error.message)
  }
}
