// Wires up one cluster node without its broker: the peer connections, the log server, the sequencers, and the parts in
// node/. start-broker.ts adds a VirtualLog and a broker, unless the node has only the `logserver` role.

import { setMaxListeners } from 'node:events'
import type { CachePool } from '../../loglets/cache/cache-pool.ts'
import { majority } from '../../loglets/majority.ts'
import type { ClusterMetaStore } from '../../loglets/metastore/cluster-metastore.ts'
import { adoptedLossEnd } from '../../loglets/native/adopt.ts'
import type { LogServer } from '../../loglets/native/log-server.ts'
import { NativeLogletProvider } from '../../loglets/native/native-provider.ts'
import type { Candidate } from '../../loglets/native/replica-sets.ts'
import { Sequencers } from '../../loglets/native/sequencers.ts'
import { matchesLabel, type NodeTopology, pickTopology } from '../../loglets/native/topology.ts'
import type { NodeId } from '../../loglets/ports/net.ts'
import { type LogletRegistry, segmentIdOf } from '../../loglets/registry.ts'
import type { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import type { BrokerCore } from '../core/api.ts'
import { stateBytesMax } from '../core/engine/space/heap-gate.ts'
import type { Finding } from '../core/host/health.ts'
import { describeLogDirs } from '../core/host/log-dir-status.ts'
import type { SpaceSource } from '../core/host/log-space.ts'
import type { Certificate } from '../core/security/certificate.ts'
import { featureLevel, lowestLevel, stripeUnitsLevel } from '../core/state/feature-level.ts'
import type { Gateway } from '../gateway/gateway.ts'
import { ClientBalancer } from '../service/balance/client-balancer.ts'
import { identifyServers } from './absent-servers.ts'
import { findApplier } from './applied-entries.ts'
import { Availability } from './availability.ts'
import { awaitLog } from './await-log.ts'
import { BrokerDirectory, balanceTargets } from './broker-directory.ts'
import { CheckpointExchange } from './checkpoint-exchange.ts'
import { clusterSpace } from './cluster-space.ts'
import { Decommission } from './decommission/decommission.ts'
import { DiskMonitor } from './disks/disk-monitor.ts'
import type { Fence } from './fence.ts'
import { HeartbeatPolls } from './heartbeat-polls.ts'
import { LogImport } from './import-log.ts'
import { joinStorage } from './join-storage.ts'
import type { LinkView } from './links/link-view.ts'
import { judgeOwnLinks } from './links/own-links.ts'
import { PreVote } from './links/pre-vote.ts'
import { ChainNotifier } from './node/chain-notifier.ts'
import { ClusterTopology } from './node/cluster-topology.ts'
import {
  canWrite,
  catchUpFindings,
  changeFindings,
  membershipFindings,
  networkFindings,
  placementFindings,
  sealProblem,
} from './node/node-health.ts'
import { NodeLevels } from './node/node-levels.ts'
import { type MembershipOptions, NodeMembership } from './node/node-membership.ts'
import { type NodeParts, openNodeParts } from './node/node-parts.ts'
import { isServing } from './node-description.ts'
import type { NodePorts, PeerNetwork } from './node-ports.ts'
import { createLogServer } from './node-replicas.ts'
import { Replication } from './repair/replication.ts'
import type { Divergence } from './restore/diverged.ts'
import { Recovery } from './restore/node-recovery.ts'
import type { RestoreOptions } from './restore/restore-record.ts'
import { checkRollbacks, type RollbackCheck } from './restore/rollback-check.ts'
import { type NodeDescription, Roster } from './roster.ts'
import { TlsProbe } from './rpc/tls-probe.ts'
import type { StandaloneLog } from './standalone-log.ts'

export interface ClusterNodeOptions extends MembershipOptions, RestoreOptions {
  /** The log of a standalone broker, to be imported into the cluster. */
  readonly standaloneLog?: StandaloneLog | undefined
  /** The admin token, if all nodes should have the same one. */
  readonly adminToken?: { readonly id: string; readonly created: boolean } | undefined
  readonly version: string
  /** The broker's pool, for the caches of the native loglet. */
  readonly caches?: CachePool | undefined
  /** Called when a sequencer on this node has replicated an entry to a quorum, with the time it took, ms. */
  readonly onReplicated?: (ms: number) => void
  /** The position of the stored state at this start. */
  readonly storedPosition?: number
}

/** Directory of the state checkpoints, relative to the data directory. */
export const checkpointsDir = 'state/checkpoints'

export class ClusterNode {
  /** Identifies this run of the node. */
  readonly incarnation: string
  readonly self: NodeId
  readonly ports: NodePorts
  readonly net: PeerNetwork
  readonly metaStore: ClusterMetaStore
  readonly provider: NativeLogletProvider
  readonly roster: Roster
  readonly polls: HeartbeatPolls
  readonly preVote: PreVote
  readonly membership: NodeMembership
  readonly levels: NodeLevels
  readonly chainNotifier: ChainNotifier
  readonly space: SpaceSource
  readonly replication: Replication
  readonly brokers: BrokerDirectory
  readonly balancer: ClientBalancer
  readonly checkpoints: CheckpointExchange
  /** The certificate for peer connections; undefined without TLS. */
  readonly certificate: Certificate | undefined
  readonly diverged: Divergence
  private readonly topology: ClusterTopology
  private readonly disks: DiskMonitor
  private readonly tlsProbe: TlsProbe | undefined
  private readonly sequencers: Sequencers
  private readonly logServer: LogServer | undefined
  /** Set once the broker accepts clients. */
  private readonly stateBytesMax = stateBytesMax()
  private announced: { url: string; broker: BrokerCore; gateway: Gateway } | undefined
  private availability: Availability | undefined
  /** Set until this node's standalone log has been imported. */
  private pendingImport: LogImport | undefined
  private readonly isNew: boolean
  private readonly stored: Pick<RollbackCheck, 'storedValue' | 'storedPosition'>
  private readonly stopping = new AbortController()
  private watching: Promise<void> = Promise.resolve()
  private readonly reconcilingMembers: Promise<void>
  private closing: Promise<void> | undefined

  private constructor(options: ClusterNodeOptions, parts: NodeParts) {
    const { net, peers, incarnation, diverged, certificate, dirs, restore } = parts
    const { value: storedValue, version: storedVersion } = parts.stored
    // Each call in flight to a log server listens to it.
    setMaxListeners(0, this.stopping.signal)
    this.incarnation = incarnation
    this.diverged = diverged
    this.certificate = certificate
    this.tlsProbe =
      certificate && new TlsProbe(certificate, () => net.peers(), this.stopping.signal)
    const { adminToken, config, disk, directory, version, standaloneLog, logger } = options
    const { store } = directory
    const members = (): readonly NodeDescription[] => this.members()
    this.ports = options.ports
    const { storedPosition = 0 } = options
    const { clock, random } = options.ports
    this.net = net
    const polls = new HeartbeatPolls(net, clock)
    this.polls = polls
    this.self = config.self
    this.space = clusterSpace(members, options.logDirs, () => this.replication.isRejected)
    this.isNew = storedVersion === 0
    this.stored = { storedValue, storedPosition }
    const recovery = new Recovery({
      assumeLoss: options.assumeLoss,
      acceptLoss: options.acceptLoss,
      record: restore,
      disk,
      clock,
      describe: name => this.roster.connected(name),
      broadcast: () => this.roster.broadcast(),
      findOtherLog: () => this.membership.findOtherLog(),
    })
    const servesLog = config.roles.has('logserver')
    this.logServer = servesLog
      ? createLogServer({
          ...options,
          net,
          dirs,
          incarnation,
          sequencers: () => this.sequencers,
          standingOf: restore && ((id, caller) => recovery.standingOf(id, caller)),
        })
      : undefined
    this.sequencers = new Sequencers(net, clock, incarnation, {
      localServer: this.logServer,
      onReplicated: options.onReplicated,
    })
    const topologyOf = (name: NodeId): NodeTopology => this.topology.of(name)
    const notifyChain = (changed: number): Promise<void> => this.chainNotifier.notify(changed)
    const node = { net, peers, incarnation, members, topologyOf, recovery, notifyChain }
    const membership = new NodeMembership(options, node, () => this.availability)
    const { metaStore } = membership
    this.membership = membership
    this.metaStore = metaStore
    this.levels = new NodeLevels({
      membership,
      net,
      directory,
      broadcast: () => this.roster.broadcast(),
      onFatal: options.onFatal,
    })
    this.chainNotifier = new ChainNotifier(net, membership)
    this.topology = new ClusterTopology({
      membership,
      lastSeen: name => this.roster.lastSeen(name),
      notifyChain,
      clock,
      signal: this.stopping.signal,
    })
    this.replication = new Replication({
      ...membership.view,
      topologyOf,
      net,
      polls,
      clock,
      logger,
      signal: this.stopping.signal,
      logServers: () => this.roster.logServerNodes().filter(node => !peers.joining.has(node)),
      notifyChain,
    })
    this.balancer = new ClientBalancer({
      clock,
      incarnation,
      rack: config.topology.rack,
      targets: () => balanceTargets(membership.placeable()),
      isServing: () => this.availability?.state === 'serving',
    })
    const unsealedIn = this.logServer?.unsealedIn.bind(this.logServer)
    this.disks = new DiskMonitor({ net, clock, logger, dirs: options.logDirs, unsealedIn })
    this.roster = new Roster({
      net,
      polls,
      clock,
      disks: this.disks,
      isJoining: node => peers.joining.has(node),
      absentNonVoter: () => membership.absentNonVoter,
      fetchedBytes: () => this.announced?.gateway.context.stats.fetchedBytes ?? 0,
      sequencing: () => this.sequencers.working(membership.openSegment?.index ?? 0),
      nodes: () => [...peers.all.keys()],
      isDiscovered: () => membership.discovery !== undefined,
      clockReading: () => this.announced?.broker.clockGuard.reading,
      self: () => ({
        incarnation,
        ...config.topology,
        version,
        level: featureLevel,
        finalized: directory.level(),
        peers: Object.fromEntries(peers.all),
        directory: store,
        logDirs: describeLogDirs(options.logDirs),
        broker: config.roles.has('broker'),
        ...(config.roles.has('broker') && { stateBytesMax: this.stateBytesMax }),
        ...(servesLog ? { store } : {}),
        ...(this.logServer?.isFull === true && { full: true }),
        lostReplicas: dirs.lost(),
        ...(servesLog ? { corruptReplicas: this.logServer?.corruptReplicas ?? [] } : {}),
        ...(standaloneLog !== undefined && this.announced === undefined ? { brings: true } : {}),
        ...this.describeBroker(),
        ...recovery.describe(),
        ...(membership.hasReplayed && { hasReplayed: true }),
        ...(adminToken === undefined ? {} : { adminToken: adminToken.id }),
        ...(adminToken?.created === true ? { madeToken: true } : {}),
      }),
      onChange: () => {
        if (!config.roles.has('broker')) this.levels.follow()
        this.brokers.update()
        this.announced?.gateway.announceBrokers()
        this.replication.wake()
        this.checkpoints.onMembersChanged()
        membership.wake()
        this.topology.update()
      },
    })
    this.brokers = new BrokerDirectory(this.roster, peers, options.ports)
    this.preVote = new PreVote({
      self: config.self,
      clock,
      roster: this.roster,
      stalledMs: () => this.announced?.broker.stalledMs ?? 0,
    })
    const importer = { metaStore, config, roster: this.roster, disk, store, dirs, logger }
    this.pendingImport =
      standaloneLog && new LogImport({ ...importer, standaloneLog, check: () => this.checkStart() })
    const staying = (): readonly NodeId[] =>
      this.roster
        .logServerNodes()
        .filter(node => !membership.isDraining(node) && !peers.joining.has(node))
    this.provider = new NativeLogletProvider({
      net,
      clock,
      random,
      sequencers: this.sequencers,
      caches: options.caches,
      members: () => membership.placeable(),
      isUp: name => members().some(member => member.node === name),
      absentServers: () => this.absentServers(),
      serversTotal: label => staying().filter(node => matchesLabel(topologyOf(node), label)).length,
      serversCounted: () => this.roster.counted(staying()).length,
      get acceptLoss() {
        return recovery.acceptLoss
      },
      findApplier: (id, position) => {
        const positions = (): Promise<ReadonlyMap<NodeId, number>> =>
          this.checkpoints.reachedPositions(this.sequencers.timeouts)
        const { openSegment } = membership
        return findApplier({ openSegment, metaStore, positions }, id, position)
      },
      // A new log starts at the level of the nodes that are up.
      allowsStripeUnits: index =>
        (index === 0 ? lowestLevel(members()) : directory.level()) >= stripeUnitsLevel,
      sealProblem: () => sealProblem(membership),
      sequencerState: (id, node) =>
        segmentIdOf(id) === membership.openSegment?.id
          ? this.preVote.sequencerState(id, node)
          : 'unknown',
    })
    this.reconcilingMembers = membership.run(this.stopping.signal)
    this.checkpoints = new CheckpointExchange({
      net,
      disk,
      dir: checkpointsDir,
      storedPosition,
      others: () => this.members().flatMap(({ node }) => (node === config.self ? [] : [node])),
      hasFailedDisk: node => this.links.disk(node) === 'failed',
      replicasNeeded: () => majority(this.roster.brokersTotal()),
      isJoining: node => peers.joining.has(node),
      logger,
    })
  }

  /** Binds the peer listener, without contacting other nodes yet. @throws INVALID_CONFIG, PORT_IN_USE, LOG_DIVERGED */
  static async start(options: ClusterNodeOptions): Promise<ClusterNode> {
    let node: ClusterNode | undefined
    node = new ClusterNode(options, await openNodeParts(options, () => node?.membership))
    return node
  }

  /** Undefined if the cluster has fixed peers. */
  get fence(): Fence | undefined {
    return this.membership.discovery?.fence
  }

  get links(): LinkView {
    return this.roster.view
  }

  /** Nodes of the cluster that are up, this one first. */
  members(): readonly NodeDescription[] {
    return this.roster.members()
  }

  /** The log servers that are down and can be backfilled later, except those that are draining or have not joined. */
  private absentServers(): readonly Candidate[] {
    const { membership, metaStore, roster } = this
    const up = new Set(this.members().map(({ node }) => node))
    const isAbsent = (node: NodeId): boolean =>
      !up.has(node) && !membership.isDraining(node) && !membership.peers.joining.has(node)
    const absent = roster.logServerNodes().filter(isAbsent)
    return identifyServers(absent, {
      lastSeen: node => roster.lastSeen(node),
      segments: membership.log?.chain.segments ?? [],
      voters: metaStore.members,
    }).map(server => ({ ...pickTopology(this.topology.of(server.node)), ...server }))
  }

  /** Resolves when this node may open the cluster's log. Imports its standalone log first, if it has one. */
  async awaitLog(
    registry: LogletRegistry,
    checkStore: () => Promise<unknown>,
    openStandalone: () => Promise<VirtualLog>,
  ): Promise<void> {
    const { discovery, logger } = this.membership
    if (discovery !== undefined) {
      await joinStorage({ discovery, checkStore, clock: this.ports.clock, logger })
      void this.roster.broadcast()
      return
    }
    if (this.pendingImport !== undefined) await this.levels.probeOldNodes()
    await this.pendingImport?.handOver(registry, openStandalone)
    const { membership, isNew } = this
    await awaitLog(membership, {
      clock: this.ports.clock,
      isNew,
      findOtherLog: () => membership.findOtherLog(),
      findOtherBlocker: () => {
        this.checkStart()
        return membership.recovery.blocker
      },
    })
    await this.levels.probeOldNodes()
  }

  /** Call it during each wait of a start. @throws LOG_DIVERGED, UNSUPPORTED_VERSION */
  checkStart(): void {
    this.diverged.check()
    this.levels.rejectOldNodes()
  }

  /**
   * The position that a broker's state must have reached before it replays the log. Only the importing node knows what
   * it had applied of a range that was lost before the import, so the others start from its checkpoint.
   */
  get replayStart(): number {
    const { log } = this.membership
    return log === undefined || this.pendingImport !== undefined ? 0 : adoptedLossEnd(log.chain)
  }

  /** Completes an import, if there is one. Call it once the broker is open. */
  async finishImport(broker: Pick<BrokerCore, 'endSessions'>): Promise<void> {
    if (this.pendingImport === undefined) return
    await this.pendingImport.finish(broker, this.membership.peers)
    this.pendingImport = undefined
  }

  /** The other members that run a broker, up or not. */
  otherBrokers(): readonly NodeId[] {
    return this.brokers.nodes().filter(node => node !== this.self)
  }

  /** The log position that each other broker has applied; undefined if it does not respond. */
  appliedPositions(nodes = this.otherBrokers()): Promise<ReadonlyMap<NodeId, number | undefined>> {
    return this.checkpoints.appliedPositions(nodes)
  }

  /** The cluster findings for `health`. */
  findings(): readonly Finding[] {
    return [
      ...networkFindings(this),
      ...catchUpFindings(this.membership, this.ports.clock.wall()),
      ...membershipFindings(this),
      ...this.replication.findings(),
      ...placementFindings(this),
      ...(this.availability?.findings() ?? []),
      ...changeFindings(this.membership),
      ...(this.certificate?.findings(Date.now()) ?? []),
      ...(this.tlsProbe?.findings() ?? []),
    ]
  }

  /** False if the state cannot be rebuilt from the log alone. */
  get isReplayable(): boolean {
    const { config, log } = this.membership
    return (
      config.peerSource === 'registry' || ((log?.trimPoint ?? 0) === 0 && this.replayStart === 0)
    )
  }

  /** Announces to the other nodes where clients reach this node's broker, for as long as that can serve them. */
  announce(url: string, broker: BrokerCore, gateway: Gateway): void {
    const { brokers, membership, ports, roster } = this
    const { config, metaStore, peers, members, logger, log } = membership
    const serving = (): readonly NodeId[] =>
      this.members().flatMap(member =>
        member.node !== this.self && isServing(member) ? member.node : [],
      )
    this.announced = { url, broker, gateway }
    this.availability = new Availability({
      clock: ports.clock,
      logger,
      broker,
      hasPartialView: () => brokers.hasPartialView,
      links: () => judgeOwnLinks(roster, membership.openSegment),
      isLogWorking: () => this.preVote.isWorking(membership.openSegment),
      isRejected: () => membership.notMemberError !== undefined,
      positions: () => this.appliedPositions(serving()),
      hasQuorum: () => canWrite(membership),
      probe: since => brokers.probe(since),
      broadcast: () => roster.broadcast(),
      clients: gateway.handover,
    })
    membership.decommission = new Decommission({
      config,
      metaStore,
      peers,
      members,
      logger,
      net: this.net,
      log: log as VirtualLog,
      broker,
      roster,
      replication: this.replication,
      onChainChanged: membership.onChainChanged,
      isReplayable: () => this.isReplayable,
    })
    void this.availability.run(this.stopping.signal)
    brokers.update()
    membership.discovery?.markStarted()
    void roster.broadcast()
  }

  get mayOthersWrite(): boolean {
    return this.otherBrokers().length > 0 && this.availability?.isOutage !== true
  }

  /** See {@link Availability.withdrawForShutdown}. */
  async withdraw(): Promise<void> {
    this.roster.isStopping = true
    await (this.availability?.withdrawForShutdown() ?? this.roster.broadcast())
  }

  private describeBroker(): Pick<
    NodeDescription,
    'url' | 'kafkaAddress' | 'clients' | 'availability' | 'isBucketFull'
  > {
    const { url, broker, gateway } = this.announced ?? {}
    const kafkaAddress = gateway?.context.settings.kafkaAdvertisedAddress
    const { state = 'serving' } = this.availability ?? {}
    return {
      ...(url === undefined || state === 'withdrawn' ? {} : { url, clients: this.balancer.count }),
      ...(kafkaAddress && { kafkaAddress }),
      ...(state === 'serving' ? {} : { availability: state }),
      ...(broker?.isBucketFull === true ? { isBucketFull: true } : {}),
    }
  }

  /** Attaches the log: it is refreshed when another node changes the chain, and its placement is monitored. */
  async serve(log: VirtualLog): Promise<void> {
    const { diverged, membership, net } = this
    await checkRollbacks({
      ...this.stored,
      cluster: membership,
      diverged,
      log,
      net,
      applied: () => this.announced?.broker.applied,
    })
    diverged.check()
    membership.log = log
    membership.recovery.onLogOpened(log.chain)
    // A node without a log server runs sequencers too.
    log.onChain(({ segments }) => this.sequencers.releaseBefore(segments[0]?.index ?? 0))
    log.onChain(() => this.topology.update())
    await this.pendingImport?.fence(log)
    this.watching = this.replication.run(log)
  }

  /** Begins stopping the tasks that use the log. Call it before closing the log, which ends a running copy. */
  release(): void {
    this.stopping.abort()
  }

  /** Close the VirtualLog first. Idempotent. */
  close(): Promise<void> {
    this.membership.isClosing = true
    this.closing ??= (async () => {
      await this.diverged.recorded
      this.release()
      await Promise.all([this.watching, this.reconcilingMembers, this.topology.close()])
      await this.membership.discovery?.close()
      await this.roster.close()
      this.disks.close()
      this.checkpoints.close()
      this.metaStore.close()
      this.sequencers.close()
      await this.logServer?.close()
      await this.net.close()
      // No request can follow now, so the acceptor writes nothing after the directory's lock is released.
      await this.metaStore.flush?.()
      await this.pendingImport?.close()
      this.certificate?.close()
    })()
    return this.closing
  }
}
