// One cluster node without its broker: the peer connections, the log server, the sequencers, the metastore and the
// membership view. start-broker.ts adds a VirtualLog and a broker, unless the node has only the `logserver` role.

import { type Chain, decodeChain, encodeChain } from '../../loglets/chain.ts'
import { backendOf, leafSpecOf } from '../../loglets/durability.ts'
import { majority } from '../../loglets/majority.ts'
import { BackendMetaStore } from '../../loglets/metastore/backend-metastore.ts'
import type { ClusterMetaStore } from '../../loglets/metastore/cluster-metastore.ts'
import { FileMetaStore } from '../../loglets/metastore/file.ts'
import { ForwardingMetaStore } from '../../loglets/metastore/forwarding-metastore.ts'
import { adoptedLossEnd } from '../../loglets/native/adopt.ts'
import type { LogServer } from '../../loglets/native/log-server.ts'
import { NativeLogletProvider } from '../../loglets/native/native-provider.ts'
import type { ReplicaDirs } from '../../loglets/native/replica-dirs.ts'
import { Sequencers } from '../../loglets/native/sequencers.ts'
import type { NodeId } from '../../loglets/ports/net.ts'
import type { LogletRegistry } from '../../loglets/registry.ts'
import type { VirtualLog, VirtualLogEvent } from '../../loglets/virtual-log/virtual-log.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { ClusterNodeStatus, DrainStatus, SegmentLoss } from '../../wire/responses/log.ts'
import type { BrokerCore } from '../core/api.ts'
import type { ClockReading, PeerClockSource } from '../engine/time/peer-clock.ts'
import type { Gateway } from '../gateway/gateway.ts'
import { logUnexpected, unavailableCodes } from '../host/background-proposals.ts'
import type { DataDirectory } from '../host/data-directory.ts'
import { type Finding, noted } from '../host/health.ts'
import { describeLogDirs } from '../host/log-dir-status.ts'
import type { SpaceSource } from '../host/log-space.ts'
import type { BrokerLogger } from '../host/logger.ts'
import { Certificate } from '../security/certificate.ts'
import { baseLevel, featureLevel, type NodeLevel, scaleOutLevel } from '../state/feature-level.ts'
import { Availability } from './availability.ts'
import { awaitLog } from './await-log.ts'
import { BrokerDirectory } from './broker-directory.ts'
import { CheckpointExchange } from './checkpoint-exchange.ts'
import { clusterFindings, explainNotMember } from './cluster-health.ts'
import type { ClusterConfig } from './cluster-settings.ts'
import { clusterSpace } from './cluster-space.ts'
import { Decommission } from './decommission/decommission.ts'
import { RemovalListener } from './decommission/removal-notice.ts'
import { Discovery, type DiscoveryOptions } from './discovery.ts'
import type { Fence } from './fence.ts'
import { LogImport } from './import-log.ts'
import { joinStorage } from './join-storage.ts'
import { addNode, type Membership, reconcileMembers } from './membership.ts'
import type { MetaStoreKind } from './metastore-kind.ts'
import type { NodePorts, PeerNetwork } from './node-ports.ts'
import { createLogServer, openReplicaDirs, type ReplicaDirsOptions } from './node-replicas.ts'
import { possibleServers } from './placement-monitor.ts'
import { Replication } from './repair/replication.ts'
import { type NodeDescription, Roster } from './roster.ts'
import { loadPeers, PeerList } from './rpc/peer-list.ts'
import { TlsProbe } from './rpc/tls-probe.ts'
import {
  describeMissingQuorum,
  type MembershipView,
  type UnderReplicatedSegment,
  underReplicatedSegments,
} from './segment-replicas.ts'
import type { StandaloneLog } from './standalone-log.ts'
import { votesOf } from './votes.ts'

export interface ClusterNodeOptions extends ReplicaDirsOptions {
  readonly config: ClusterConfig
  readonly metaStoreKind: MetaStoreKind
  /** Opens the metastore of a bucket that the cluster has moved to. */
  readonly openStorage: (storage: string) => BackendMetaStore
  /** This node runs only to move the log to a bucket, so it does not follow if another node is first. */
  readonly isMoving?: boolean | undefined
  /** See the same option of `DiscoveryOptions`. */
  readonly previousIncarnation?: string | undefined
  readonly directory: Pick<DataDirectory, 'store' | 'level' | 'raiseLevel'>
  /** The log of a standalone broker, to be imported into the cluster. */
  readonly standaloneLog?: StandaloneLog | undefined
  /** The admin token, if all nodes should have the same one. */
  readonly adminToken?: { readonly id: string; readonly created: boolean } | undefined
  readonly version: string
  readonly logger: BrokerLogger
  /** Called when a sequencer on this node has replicated an entry to a quorum, with the time it took, ms. */
  readonly onReplicated?: (ms: number) => void
}

/** Directory of the state checkpoints, relative to the data directory. */
export const checkpointsDir = 'state/checkpoints'
const chainVerb = 'chain.changed'
const notifyTimeoutMs = 1000

export class ClusterNode {
  /** Identifies this run of the node. */
  readonly incarnation: string
  readonly ports: NodePorts
  readonly net: PeerNetwork
  readonly metaStore: ClusterMetaStore
  readonly provider: NativeLogletProvider
  readonly roster: Roster
  readonly space: SpaceSource
  readonly replication: Replication
  readonly brokers: BrokerDirectory
  readonly checkpoints: CheckpointExchange
  /** The certificate for peer connections; undefined without TLS. */
  readonly certificate: Certificate | undefined
  /** @throws DATA_DIR_FOREIGN when a majority of the nodes says that the data directory belongs to another cluster */
  readonly checkDirectory: () => void
  /** Resolves when an operator has removed this node. It should stop then. */
  readonly removed: Promise<void>
  private readonly tlsProbe: TlsProbe | undefined
  private readonly config: ClusterConfig
  private readonly removal: RemovalListener
  private readonly peers: PeerList
  /** Undefined while the cluster has fixed peers. */
  private discovery: Discovery | undefined
  private readonly sequencers: Sequencers
  private readonly logServer: LogServer | undefined
  private url: string | undefined
  /** Set once the broker accepts clients. */
  private availability: Availability | undefined
  private clockReading = (): ClockReading | undefined => undefined
  private isBucketFull = (): boolean => false
  private decommission: Decommission | undefined
  /** Set until this node's standalone log has been imported. */
  private pendingImport: LogImport | undefined
  /** The feature level that a member is assumed to have while it is down. */
  private readonly absentLevel: number
  private log: VirtualLog | undefined
  private place: (spec: string) => readonly string[] | undefined = () => undefined
  /** Set while the other nodes say that this node is not in their cluster. */
  private notMemberError: LogloomError | undefined
  /** Whether a metastore on a storage backend lists this node as a member. */
  private isMember = true
  private membersChanged: () => void = () => {}
  private readonly logger: BrokerLogger
  private readonly stopping = new AbortController()
  private readonly leavingFixedPeers = new AbortController()
  private watching: Promise<void> = Promise.resolve()
  private readonly reconcilingMembers: Promise<void>
  private closing: Promise<void> | undefined

  private constructor(
    options: ClusterNodeOptions,
    net: PeerNetwork,
    peers: PeerList,
    incarnation: string,
    checkDirectory: () => void,
    certificate: Certificate | undefined,
    dirs: ReplicaDirs,
  ) {
    this.incarnation = incarnation
    this.checkDirectory = checkDirectory
    this.certificate = certificate
    this.tlsProbe =
      certificate && new TlsProbe(certificate, () => net.peers(), this.stopping.signal)
    const { adminToken, config, disk, directory, version, onFatal } = options
    const { store } = directory
    this.peers = peers
    this.ports = options.ports
    const { clock, random } = options.ports
    this.net = net
    this.config = config
    this.space = clusterSpace(
      () => this.members(),
      options.logDirs,
      () => this.replication.isRejected,
    )
    this.logger = options.logger
    const servesLog = config.roles.has('logserver')
    this.logServer = servesLog
      ? createLogServer({ ...options, net, dirs, incarnation, sequencers: () => this.sequencers })
      : undefined
    this.sequencers = new Sequencers(net, clock, incarnation, {
      localServer: this.logServer,
      onReplicated: options.onReplicated,
    })
    const origin = options.metaStoreKind.open({
      net,
      disk,
      clock,
      random,
      store,
      incarnation,
      initialMembers: config.isDiscovered ? [] : [...config.peers.keys()].sort(),
      notes: new FileMetaStore({ disk, dir: 'metastore' }).notes,
    })
    const { standaloneLog, previousIncarnation, logger } = options
    const peerUrl = config.listen && peers.all.get(config.self)
    const self = {
      node: config.self,
      incarnation,
      level: featureLevel,
      uniqueName: config.uniqueName,
      ...(peerUrl && { peerUrl }),
    }
    const discovering = { self, previousIncarnation, net, clock, logger }
    if (config.isDiscovered && origin instanceof BackendMetaStore) {
      this.metaStore = origin
      this.discovery = new Discovery({ ...discovering, metaStore: origin, peers })
    } else
      this.metaStore = new ForwardingMetaStore({
        origin,
        node: config.self,
        open: options.openStorage,
        nextTo: spec => (backendOf(spec) === 's3' ? leafSpecOf(spec) : undefined),
        mayFollow: () => this.log !== undefined && options.isMoving !== true,
        onFollow: metaStore => this.followToStorage({ ...discovering, metaStore }, onFatal),
      })
    const { metaStore } = this
    // An adopted log is finalized without waiting for absent nodes, which keeps older releases out.
    this.absentLevel = standaloneLog?.isLocal === true ? scaleOutLevel : 0
    this.replication = new Replication({
      ...this.membershipView(),
      net,
      clock,
      logger,
      signal: this.stopping.signal,
      logServers: () =>
        this.roster
          .logServerNodes()
          .filter(
            node => !peers.joining.has(node) || this.members().some(member => member.node === node),
          ),
      notifyChain: changed => this.notifyChain(changed),
    })
    this.brokers = new BrokerDirectory(() => this.members(), peers, options.ports)
    this.roster = new Roster({
      net,
      clock,
      links: {
        connected: () =>
          new Map(net.peers().flatMap(p => (p.connected ? [[p.node, p.incarnation]] : []))),
        onChange: listener => net.onPeer(listener),
      },
      nodes: () => [...peers.all.keys()],
      clockReading: () => this.clockReading(),
      self: () => ({
        node: config.self,
        incarnation,
        version,
        level: featureLevel,
        finalized: directory.level(),
        peers: Object.fromEntries(peers.all),
        directory: store,
        logDirs: describeLogDirs(options.logDirs),
        broker: config.roles.has('broker'),
        ...(servesLog ? { store } : {}),
        ...(this.logServer?.isFull === true ? { full: true } : {}),
        lostReplicas: dirs.lost(),
        ...(servesLog ? { corruptReplicas: this.logServer?.corruptReplicas ?? [] } : {}),
        ...(standaloneLog !== undefined && this.url === undefined ? { brings: true } : {}),
        ...this.describeBroker(),
        ...(adminToken === undefined ? {} : { adminToken: adminToken.id }),
        ...(adminToken?.created === true ? { madeToken: true } : {}),
      }),
      onChange: () => {
        if (!config.roles.has('broker')) this.followLevel(directory, onFatal)
        this.brokers.update()
        this.membersChanged()
        this.replication.wake()
      },
    })
    const importer = { metaStore, config, roster: this.roster, disk, store, dirs, logger }
    this.pendingImport =
      standaloneLog && new LogImport({ ...importer, standaloneLog, check: checkDirectory })
    this.provider = new NativeLogletProvider({
      net,
      clock,
      random,
      sequencers: this.sequencers,
      members: () => this.roster.hosts().filter(({ node }) => !this.isDraining(node)),
      serversTotal: () =>
        this.roster.logServerNodes().filter(node => !this.isDraining(node)).length,
      sealProblem: () => this.missingQuorum(),
    })
    const onMembership = (isMember: boolean): void => {
      if (!isMember) this.removal.onNotMember()
      // Paxos voters reject a removed node's connections. A storage backend does not, so check the member list.
      if (metaStore.isVoted || this.log === undefined || isMember === this.isMember) return
      this.isMember = isMember
      void this.updateMembershipError(isMember ? [] : ['the metastore'])
    }
    const signal = AbortSignal.any([this.stopping.signal, this.leavingFixedPeers.signal])
    this.reconcilingMembers = config.isDiscovered
      ? Promise.resolve()
      : reconcileMembers(this.membership(), clock, onMembership, signal)
    this.checkpoints = new CheckpointExchange({
      net,
      disk,
      dir: checkpointsDir,
      others: () => this.members().flatMap(({ node }) => (node === config.self ? [] : [node])),
      replicasNeeded: () => majority(this.roster.brokersTotal()),
      logger: this.logger,
    })
    this.removal = new RemovalListener(net, incarnation, () => this.availability)
    this.removed = this.removal.removed.then(() =>
      logger.info({}, 'this node was removed from the cluster, and stops'),
    )
    net.handle(chainVerb, async (_, { version: changed, chain }) => {
      const { log } = this
      if (log === undefined || typeof changed !== 'number' || changed <= log.chain.version)
        return {}
      // Appends wait for the new segment, and a read of the metastore would wait for this node's disk.
      if (chain instanceof Uint8Array) await log.adopt(decodeChain(chain))
      await log.refresh()
      return {}
    })
  }

  /** Binds the peer listener, without contacting other nodes yet. @throws INVALID_CONFIG, PORT_IN_USE */
  static async start(options: ClusterNodeOptions): Promise<ClusterNode> {
    const { config, version, logger, disk, ports } = options
    for (const warning of config.warnings) logger.warn({}, warning)
    const incarnation = ports.random.hex(8)
    const dirs = await openReplicaDirs(options)
    const { self, clusterId, clusterSecret, listen } = config
    // The addresses in the current settings take precedence; nodes that were added at runtime are only in the file.
    const stored = config.isDiscovered ? undefined : await loadPeers(disk)
    const peers = new Map([...Object.entries(stored?.peers ?? {}), ...config.peers])
    const { birth: storedBirth } = await options.metaStoreKind.stored(disk)
    const certificate = openPeerCertificate(config, logger)
    let node: ClusterNode | undefined
    let foreign: LogloomError | undefined
    const listening = ports.listen({
      self,
      birth: () => node?.metaStore.birth ?? storedBirth,
      // With discovery, only the metastore decides who is a member.
      ...(config.isDiscovered
        ? { isRegistered: peer => node?.discovery?.admits(peer) === true }
        : {
            onForeign: error => {
              foreign = error
              if (node?.log !== undefined || !config.roles.has('broker')) options.onFatal(error)
            },
            onUnknown: by => void node?.updateMembershipError(by),
          }),
      clusterId,
      clusterSecret,
      otherClusterSecret: config.otherClusterSecret,
      incarnation,
      ...listen,
      peers,
      logger,
      clock: ports.clock,
      version,
      ...(certificate === undefined ? {} : { certificate }),
    })
    const net = await listening.catch((error: unknown) => {
      certificate?.close()
      throw error
    })
    if (listen?.port === 0) peers.set(self, `${peers.get(self)}`.replace(/:0$/, `:${net.port}`))
    const list = new PeerList(self, peers, stored?.joining ?? [], net, disk)
    const checkDirectory = (): void => {
      if (foreign !== undefined) throw foreign
    }
    node = new ClusterNode(options, net, list, incarnation, checkDirectory, certificate, dirs)
    return node
  }

  get self(): NodeId {
    return this.config.self
  }

  /** Undefined if the cluster has fixed peers. */
  get fence(): Fence | undefined {
    return this.discovery?.fence
  }

  /** The feature level that all discovered brokers support; 0 if the cluster has fixed peers. */
  get registeredLevel(): number {
    return this.discovery?.metaStore.registry?.level ?? 0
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
    if (this.closing !== undefined) return discovery.close()
    this.leavingFixedPeers.abort()
    this.discovery = discovery
    discovery.markStarted()
    this.notMemberError = undefined
    const { signal } = discovery.fence
    signal.addEventListener('abort', () => onFatal(signal.reason as Error))
    this.logger.info({ storage: options.metaStore.name }, 'the cluster has moved to a bucket')
  }

  /** Nodes of the cluster that are up, this one first. */
  members(): readonly NodeDescription[] {
    return this.roster.members()
  }

  /** The feature levels of the other members. One that is down has level 0; one that has not joined yet is left out. */
  memberLevels(): readonly NodeLevel[] {
    if (this.discovery !== undefined) return this.discovery.levels()
    const up = new Map(this.members().map(({ node, level = baseLevel }) => [node, level]))
    return [...this.peers.all.keys()]
      .filter(node => node !== this.self && (up.has(node) || !this.peers.joining.has(node)))
      .map(node => ({ node, level: up.get(node) ?? this.absentLevel }))
  }

  get clockSource(): PeerClockSource {
    return this.roster
  }

  /** Whether nothing shows that the node's broker is serving. */
  isGone(node: NodeId): boolean {
    const member = this.members().find(each => each.node === node)
    if (member !== undefined) return member.availability === 'withdrawn'
    return this.discovery?.isPartitioned(node) !== true
  }

  /** A node without a broker does not apply the log, so it learns the finalized level from the others. */
  private followLevel(
    directory: ClusterNodeOptions['directory'],
    onFatal: (error: Error) => void,
  ): void {
    try {
      directory.raiseLevel(Math.max(...this.members().map(({ finalized = 0 }) => finalized)))
    } catch (error) {
      onFatal(error as Error)
    }
  }

  /** Whether enough nodes are up to write: a quorum of metastore voters, and of the open segment's log servers. */
  canWrite(): boolean {
    if (this.fence?.signal.aborted === true) return false
    const { isVoted, members } = this.metaStore
    const votes = votesOf(members, this.members())
    if (isVoted && votes.up.length < votes.needed) return false
    return this.missingQuorum() === undefined
  }

  private missingQuorum(): string | undefined {
    const open = this.log?.chain.segments.at(-1)
    return open && describeMissingQuorum(this.membershipView(), open)
  }

  /** Resolves when this node may open the cluster's log. Imports its standalone log first, if it has one. */
  async awaitLog(
    registry: LogletRegistry,
    checkStore: () => Promise<unknown>,
    openStandalone: () => Promise<VirtualLog>,
  ): Promise<void> {
    const { discovery, logger } = this
    if (discovery !== undefined) {
      await joinStorage({ discovery, registry, checkStore, clock: this.ports.clock, logger })
      void this.roster.broadcast()
      return
    }
    await this.pendingImport?.handOver(openStandalone)
    await awaitLog(this.membership(), this.ports.clock)
  }

  /**
   * The position that a broker's state must have reached before it replays the log. Only the importing node knows what
   * it had applied of a range that was lost before the import, so the others start from its checkpoint.
   */
  get replayStart(): number {
    return this.log === undefined || this.pendingImport !== undefined
      ? 0
      : adoptedLossEnd(this.log.chain)
  }

  /** Completes an import, if there is one. Call it once the broker is open. */
  async finishImport(broker: Pick<BrokerCore, 'endSessions'>): Promise<void> {
    if (this.pendingImport === undefined) return
    // The standalone broker had another node id, and would remain maintenance leader and coordinator until its timeout.
    await broker.endSessions(node => !this.peers.all.has(node))
    await this.pendingImport.finish()
    this.pendingImport = undefined
  }

  /**
   * Ends the sessions of discovered brokers that are not running, which would delay tasks and groups. Never rejects.
   */
  async endDeadSessions(broker: Pick<BrokerCore, 'endSessions'>): Promise<void> {
    const { discovery } = this
    if (discovery === undefined) return
    // If this fails, the sessions time out instead.
    await Promise.all([this.roster.broadcast(), this.metaStore.read()])
      .then(() => broker.endSessions(node => discovery.isDead(node)))
      .catch(logUnexpected(this.logger, 'end the sessions of stopped brokers', unavailableCodes))
  }

  /** The other members that run a broker, up or not. */
  otherBrokers(): readonly NodeId[] {
    const { joining } = this.peers
    return this.roster.brokerNodes().filter(node => node !== this.self && !joining.has(node))
  }

  /** The log position that each other broker has applied; undefined if it does not respond. */
  async appliedPositions(
    nodes = this.otherBrokers(),
  ): Promise<ReadonlyMap<NodeId, number | undefined>> {
    const rows = nodes.map(async node => {
      const progress = await this.checkpoints.progressOf(node).catch(() => undefined)
      return [node, progress?.applied] as const
    })
    return new Map(await Promise.all(rows))
  }

  /** Every node of the cluster, up or not. */
  nodes(): readonly ClusterNodeStatus[] {
    const up = new Map(this.members().map(member => [member.node, member]))
    return [...this.peers.all].map(([node, peerUrl]) => {
      const member = up.get(node)
      const { url, version, logDirs } = member ?? {}
      return {
        node,
        up: member !== undefined,
        self: node === this.self,
        joining: this.peers.joining.has(node),
        ...(this.isDraining(node) && { draining: true }),
        peerUrl,
        ...(url === undefined ? {} : { url }),
        ...(version === undefined ? {} : { version }),
        ...(member === undefined ? {} : { featureLevel: member.level ?? baseLevel }),
        ...(member === undefined ? {} : { logServer: member.store !== undefined }),
        ...(logDirs === undefined ? {} : { logDirs }),
      }
    })
  }

  /** The cluster findings for `health`. */
  findings(): readonly Finding[] {
    const segments = this.log?.chain.segments ?? []
    // A log has few specs, but may have thousands of segments.
    const bySpec = new Map(segments.map(segment => [segment.spec, segment]))
    const possible = new Map([...bySpec].map(([spec, s]) => [spec, possibleServers(this.place, s)]))
    const found = clusterFindings({
      self: this.self,
      // Discovery reports the brokers that are not connected.
      nodes: this.nodes().filter(({ up }) => up || this.discovery === undefined),
      members: this.members(),
      segments,
      possible: ({ spec }) => possible.get(spec) ?? [],
      lagging: this.replication.canRepair ? this.replication.laggingSegments() : undefined,
      isReplayable: this.isReplayable,
      voters: this.metaStore.isVoted ? this.metaStore.members : undefined,
      metaStoreError: this.metaStore.trouble,
      rejections: this.net.rejections(),
      notMemberError: this.notMemberError,
    })
    return [
      ...found,
      ...this.replication.findings(),
      ...(this.availability?.findings() ?? []),
      ...(this.decommission?.findings() ?? []),
      ...(this.discovery?.findings() ?? []),
      ...(this.movedTo === undefined
        ? []
        : [
            noted(
              `restart this node with --storage '${this.movedTo}': the cluster has moved there`,
            ),
          ]),
      ...(this.certificate?.findings(Date.now()) ?? []),
      ...(this.tlsProbe?.findings() ?? []),
    ]
  }

  /** Sealed segments with fewer replicas than they were created with. */
  degradedSegments(): readonly UnderReplicatedSegment[] {
    return underReplicatedSegments(
      this.membershipView(),
      this.log?.chain.segments.slice(0, -1) ?? [],
    )
  }

  private get isReplayable(): boolean {
    return this.config.isDiscovered || ((this.log?.trimPoint ?? 0) === 0 && this.replayStart === 0)
  }

  private membershipView(): MembershipView {
    return { members: () => this.members(), nodes: () => new Set(this.peers.all.keys()) }
  }

  addNode(node: NodeId, url: string): Promise<void> {
    return addNode(this.membership(), node, url, () => this.requireDecommission().forget(node))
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

  private isDraining(node: NodeId): boolean {
    return this.discovery === undefined && this.log?.chain.draining?.includes(node) === true
  }

  private membership(): Membership {
    const { config, metaStore, peers, logger } = this
    return { config, metaStore, peers, logger, members: () => this.members() }
  }

  /** Logs once, and shows in `health`, that the nodes in `by` do not recognize this node. Empty clears the error. */
  private async updateMembershipError(by: readonly NodeId[]): Promise<void> {
    // The others may have moved to a bucket, which a read finds out. If it fails, the error below stands.
    if (by.length > 0) await this.log?.refresh().catch(() => {})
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
    const error = explainNotMember(this.self, by, wasMember)
    const isNew = this.notMemberError?.code !== error.code
    this.notMemberError = error
    if (isNew) this.logger.error({ code: error.code, hint: error.hint }, error.message)
  }

  /** Announces to the other nodes where clients reach this node's broker, for as long as that can serve them. */
  announce(url: string, broker: BrokerCore, gateway: Gateway): void {
    const { brokers, logger, ports, roster } = this
    const serving = (): readonly NodeId[] =>
      this.members().flatMap(({ node, url, availability }) =>
        node === this.self || url === undefined || availability !== undefined ? [] : [node],
      )
    this.url = url
    this.clockReading = () => broker.clockGuard.reading
    this.isBucketFull = () => broker.isBucketFull
    this.membersChanged = () => gateway.announceBrokers()
    this.availability = new Availability({
      clock: ports.clock,
      logger,
      broker,
      isInMinority: () => brokers.isInMinority,
      isRejected: () => this.notMemberError !== undefined,
      positions: () => this.appliedPositions(serving()),
      hasQuorum: () => this.canWrite(),
      probe: since => brokers.probe(since),
      broadcast: () => roster.broadcast(),
      clients: gateway.handover,
    })
    this.decommission = new Decommission({
      ...this.membership(),
      net: this.net,
      log: this.log as VirtualLog,
      broker,
      roster,
      replication: this.replication,
      notifyChain: version => this.notifyChain(version),
      isReplayable: () => this.isReplayable,
    })
    void this.availability.run(this.stopping.signal)
    brokers.update()
    this.discovery?.markStarted()
    void roster.broadcast()
  }

  get mayOthersWrite(): boolean {
    return this.otherBrokers().length > 0 && this.availability?.isOutage !== true
  }

  /** See {@link Availability.withdrawForShutdown}. */
  async withdraw(): Promise<void> {
    await this.availability?.withdrawForShutdown()
  }

  private describeBroker(): Pick<NodeDescription, 'url' | 'availability' | 'isBucketFull'> {
    const { url } = this
    const { state = 'serving' } = this.availability ?? {}
    return {
      ...(url === undefined || state === 'withdrawn' ? {} : { url }),
      ...(state === 'serving' ? {} : { availability: state }),
      ...(this.isBucketFull() ? { isBucketFull: true } : {}),
    }
  }

  /** Attaches the log: it is refreshed when another node changes the chain, and its placement is monitored. */
  async serve(
    log: VirtualLog,
    place: (spec: string) => readonly string[] | undefined,
  ): Promise<void> {
    this.log = log
    // A node without a log server runs sequencers too.
    log.onChain(({ segments }) => this.sequencers.releaseBefore(segments[0]?.index ?? 0))
    this.place = place
    await this.pendingImport?.fence(log)
    this.watching = this.replication.run(log, place)
  }

  /** Begins stopping the tasks that use the log. Call it before closing the log, which ends a running copy. */
  release(): void {
    this.stopping.abort()
  }

  /** Notifies the other nodes of a chain change, so that they need not learn of it from a refused append. */
  onLogEvent(event: VirtualLogEvent, chain: Chain): void {
    const { version } = chain
    if (event.type === 'reconfigured' && event.outcome === 'installed')
      void this.notifyChain(version, notifyTimeoutMs, encodeChain(chain))
    const moved =
      event.type === 'modified' || event.type === 'checkpoints' || event.type === 'truncated'
    if (moved) void this.notifyChain(version)
  }

  /** Resolves once the other nodes have read the chain, or have failed to. */
  async notifyChain(
    version: number,
    timeoutMs = notifyTimeoutMs,
    chain?: Uint8Array,
  ): Promise<void> {
    const others = this.members().filter(({ node }) => node !== this.self)
    await Promise.allSettled(
      others.map(({ node }) => this.net.call(node, chainVerb, { version, chain }, { timeoutMs })),
    )
  }

  /** Close the VirtualLog first. Idempotent. */
  close(): Promise<void> {
    this.closing ??= (async () => {
      this.release()
      await Promise.all([this.watching, this.reconcilingMembers])
      await this.discovery?.close()
      await this.roster.close()
      this.checkpoints.close()
      await this.metaStore.flush?.()
      this.metaStore.close()
      this.sequencers.close()
      await this.logServer?.close()
      await this.net.close()
      await this.pendingImport?.close()
      this.certificate?.close()
    })()
    return this.closing
  }
}

/** @throws INVALID_CONFIG */
function openPeerCertificate(
  { self: name, tls }: ClusterConfig,
  logger: BrokerLogger,
): Certificate | undefined {
  if (tls === undefined) return undefined
  const { reloadMs, ...files } = tls
  const named = { certSetting: 'peerTlsCertFile', name, ...files }
  return Certificate.open('nodes', named, reloadMs, logger)
}
