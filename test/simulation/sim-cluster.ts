// The nodes of a simulated cluster and their faults: disks, processes, the network, log servers, sequencers, the
// metastore and one VirtualLog each. A scenario defines what each node does with its log.

import type { LogletProvider } from '../../loglets/contract.ts'
import { FileLogletProvider } from '../../loglets/file/file-provider.ts'
import { majority } from '../../loglets/majority.ts'
import { MemoryMetaStore } from '../../loglets/metastore/memory.ts'
import { type MetaStore, MetaStoreUnavailableError } from '../../loglets/metastore/metastore.ts'
import { Acceptor } from '../../loglets/metastore/paxos/acceptor.ts'
import { PaxosMetaStore } from '../../loglets/metastore/paxos/paxos-metastore.ts'
import { LogServer } from '../../loglets/native/log-server.ts'
import { type ClusterMember, NativeLogletProvider } from '../../loglets/native/native-provider.ts'
import { decodePlacement, type LogServerId } from '../../loglets/native/placement.ts'
import { sealQuorum } from '../../loglets/native/quorum.ts'
import { Sequencers } from '../../loglets/native/sequencers.ts'
import type { Net, NodeId } from '../../loglets/ports/net.ts'
import type { Disk } from '../../loglets/ports/ports.ts'
import { LogletRegistry } from '../../loglets/registry.ts'
import { VirtualLog, type VirtualLogEvent } from '../../loglets/virtual-log/virtual-log.ts'
import { crashDisk } from './crash.ts'
import { chainChangeErrors } from './expected-errors.ts'
import { DiskError, SimDisk } from './sim-disk.ts'
import { type NetFaults, SimNet } from './sim-net.ts'
import { sortedBy } from './sim-sorter.ts'
import { Strict } from './strict.ts'
import { Process, type World } from './world.ts'

const faultKinds = [
  'crash',
  'crash',
  'pause',
  'cut',
  'cut one way',
  'flap',
  'majority',
  'all',
  'new disk',
  'fsync',
  'full disk',
  'slow disk',
  'clock jump',
] as const

/** One node: a disk that outlives its processes, and the current process. */
export interface SimNode {
  readonly id: NodeId
  disk: SimDisk
  /** Maximum disk latency, ms. */
  diskMs: number
  process: Process
  incarnation: number
  /** The machine's boot id; changes after each power failure. */
  boot: number
  /** The disk's id; changes when the disk is replaced. */
  store: number
  /** Added to the wall clock, ms. */
  wallMs: number
  log: VirtualLog | undefined
}

/** One running incarnation of a node. */
export interface Started {
  readonly node: SimNode
  readonly process: Process
  readonly log: VirtualLog
  readonly net: Net
  readonly disk: Disk
  /** Reports an error that stops the node: expected if its disk has failed, otherwise a bug. */
  readonly fail: (error: unknown) => void
}

/** What a failure detector would eventually report; it may be wrong about partitions and pauses. */
export type Members = () => readonly ClusterMember[]

export interface SimClusterOptions {
  readonly world: World
  readonly driver: Process
  /** The specs that the log is switched between; a new log uses the first. Chosen by the seed if absent. */
  readonly specs?: readonly string[]
  /** The number of nodes. Chosen by the seed if absent. */
  readonly size?: number
  /** The metastore of a log that exists. */
  readonly metaStore?: MetaStore
  /** Additional loglet providers for one process. */
  readonly providers?: (process: Process, net: Net, members: Members) => readonly LogletProvider[]
  /** The specs and the metastore need no disks, so all disks may be lost at once. */
  readonly isDiskless?: boolean
  /** Called when the faults end. */
  readonly onHeal?: () => void
  readonly reached: (state: string) => void
  readonly onEvent?: (event: VirtualLogEvent) => void
  /** Called when the log is open on a node; a rejection fails the run. */
  readonly onStarted: (started: Started) => Promise<void>
  readonly onCrash?: (node: SimNode) => void
  /** The node has a new, empty disk. */
  readonly onWiped?: (node: SimNode) => void
}

/** Simulated disks fail a sync only by injection; the node may see the error after the fault has ended. */
function isFailedSync(error: unknown): boolean {
  if (error instanceof DiskError) return error.code === 'EIO'
  return error instanceof Error && isFailedSync(error.cause)
}

export class SimCluster {
  readonly nodes: readonly SimNode[]
  readonly specs: readonly string[]
  readonly net: SimNet
  private readonly options: SimClusterOptions
  private readonly faults: NetFaults
  /** Undefined if the nodes run the Paxos metastore. */
  private readonly metaStore: MetaStore | undefined
  /** At most one replica of each loglet may be permanently lost, and none in half of the runs. */
  private wiped: boolean
  private isStopped = false

  constructor(options: SimClusterOptions) {
    this.options = options
    const { world } = options
    const { rng } = world
    this.faults = {
      drop: rng.pick([0, 0, 0.02, 0.1, 0.3]),
      duplicate: rng.pick([0, 0, 0.05, 0.3]),
      delayMs: rng.pick([0.2, 1, 5]),
    }
    this.net = new SimNet(world, this.faults)
    const diskMs = rng.pick([0.5, 2, 10])
    this.wiped = rng.chance(0.5)
    const count = options.size ?? rng.pick([3, 3, 3, 5])
    this.nodes = Array.from({ length: count }, (_, i) => ({
      id: `n${i + 1}`,
      disk: new SimDisk(),
      diskMs,
      process: new Process(world),
      incarnation: 0,
      boot: 0,
      store: 0,
      wallMs: 0,
      log: undefined,
    }))
    this.metaStore =
      options.metaStore ??
      (options.isDiskless === true || rng.chance(0.3) ? new MemoryMetaStore() : undefined)
    const chosen =
      count === 3
        ? [
            'native',
            'native,segment.bytes=4096',
            'striped:2,servers=shared:native',
            'striped:auto:native',
          ]
        : [
            'native',
            'native,replicas=5,segment.bytes=4096',
            'striped:3,servers=shared:native',
            'striped:auto:native',
            // A single replica is used only in runs that lose no disk.
            ...(this.wiped ? ['striped:2,servers=disjoint:native,replicas=1'] : []),
          ]
    this.specs = options.specs ?? chosen
  }

  async startAll(): Promise<void> {
    for (const { disk } of this.nodes) await disk.mkdir('loglets')
    for (const node of this.nodes) this.start(node)
  }

  /** Injects one fault, and ends it some time later. */
  async injectFault(): Promise<void> {
    const { world, driver, reached } = this.options
    const { rng } = world
    const node = rng.pick(this.nodes)
    const kind =
      this.options.isDiskless === true && rng.chance(0.4) ? 'all disks' : rng.pick(faultKinds)
    reached(`fault: ${kind}`)
    const forMs = rng.pick([5, 50, 500, 3000]) * rng.next()
    switch (kind) {
      case 'pause':
        node.process.pause()
        await driver.sleep(forMs)
        node.process.resume()
        return
      case 'cut':
      case 'cut one way':
      case 'flap':
        return this.cutOff(node, kind, forMs)
      case 'new disk':
        return this.replaceDisk(node, forMs)
      case 'all disks':
        return this.wipe(this.nodes, forMs)
      case 'fsync':
        return this.failSync(node, forMs)
      case 'full disk':
        node.disk.faults.spaceLeft = rng.int(3000)
        await driver.sleep(forMs)
        delete node.disk.faults.spaceLeft
        return
      case 'slow disk': {
        const { diskMs } = node
        node.diskMs = diskMs * rng.pick([5, 50])
        await driver.sleep(forMs)
        node.diskMs = diskMs
        return
      }
      case 'clock jump':
        node.wallMs += rng.pick([-1, 1]) * rng.pick([50, 5000, 3_600_000]) * rng.next()
        return
      case 'crash':
      case 'majority':
      case 'all': {
        const count =
          kind === 'crash' ? 1 : kind === 'all' ? this.nodes.length : majority(this.nodes.length)
        const victims = [...this.nodes].sort(() => rng.next() - 0.5).slice(0, count)
        for (const victim of victims) this.crash(victim)
        await driver.sleep(forMs)
        for (const victim of victims) this.start(victim)
      }
    }
  }

  /** All nodes lose power and their unsynced writes at once, which single faults rarely achieve. */
  cutPower(): void {
    this.options.reached('fault: power failure')
    for (const node of this.nodes) {
      this.crash(node)
      node.disk.crash(() => 'none')
      node.boot++
    }
    for (const node of this.nodes) this.start(node)
  }

  /** Crashes a node and starts it again. */
  restart(node: SimNode): void {
    this.crash(node)
    this.start(node)
  }

  /** Crashes these nodes, and starts all others that are down. */
  keepDown(dead: readonly SimNode[]): void {
    for (const node of dead) if (node.process.alive) this.crash(node)
    for (const node of this.nodes) if (!node.process.alive && !dead.includes(node)) this.start(node)
  }

  /** Crashes all nodes for good. */
  stop(): void {
    this.isStopped = true
    for (const node of this.nodes) this.crash(node)
  }

  /** Ends all faults. */
  heal(): void {
    this.net.heal()
    this.options.onHeal?.()
  }

  private async cutOff(node: SimNode, kind: string, forMs: number): Promise<void> {
    const { world, driver } = this.options
    const { rng } = world
    const others = this.nodes.filter(other => other !== node)
    const cut = others.length === 0 || rng.chance(0.5) ? others : [rng.pick(others)]
    const times = kind === 'flap' ? 2 + rng.int(8) : 1
    for (let i = 0; i < times; i++) {
      for (const other of cut) {
        this.net.cut(node.id, other.id)
        if (kind !== 'cut one way') this.net.cut(other.id, node.id)
      }
      await driver.sleep(forMs / times)
      for (const other of cut) {
        this.net.mend(node.id, other.id)
        this.net.mend(other.id, node.id)
      }
      if (times > 1) await driver.sleep((forMs / times) * rng.next())
    }
  }

  private async replaceDisk(node: SimNode, forMs: number): Promise<void> {
    if (this.wiped || !(await this.isReplicated())) return
    this.wiped = true
    await this.wipe([node], forMs)
  }

  private async wipe(nodes: readonly SimNode[], forMs: number): Promise<void> {
    for (const node of nodes) this.crash(node)
    for (const node of nodes) {
      node.disk = new SimDisk()
      node.store++
      await node.disk.mkdir('loglets')
      this.options.onWiped?.(node)
    }
    await this.options.driver.sleep(forMs)
    for (const node of nodes) this.start(node)
  }

  /** Fails syncs for a while, like a dying disk. A node that stops because of it is restarted. */
  private async failSync(node: SimNode, forMs: number): Promise<void> {
    const { world, driver } = this.options
    const share = world.rng.pick([0.1, 1])
    node.disk.faults.failSync = () => world.rng.chance(share)
    await driver.sleep(forMs)
    delete node.disk.faults.failSync
    if (!node.process.alive) this.start(node)
  }

  /** Whether every leaf of every segment is on three disks, so that one may be lost. */
  private async isReplicated(): Promise<boolean> {
    const log = this.newestLog()
    for (const { id, placement = [] } of log?.chain.segments ?? [])
      for (const [leaf, text] of placement.entries()) {
        const servers = serversOf(text)
        const path = `loglets/${placement.length > 1 ? `${id}.${leaf}` : id}/replica.json`
        const copies = servers.map(async server => {
          const node = this.nodes.find(other => storeOf(other) === server.store)
          return node !== undefined && (await node.disk.exists(path))
        })
        if (servers.length < 3 || (await Promise.all(copies)).includes(false)) return false
      }
    return log !== undefined
  }

  private crash(node: SimNode): void {
    const { world, reached, onCrash } = this.options
    node.process.kill()
    node.log = undefined
    onCrash?.(node)
    const mode = crashDisk(node.disk, world.rng)
    if (mode !== 'process only') node.boot++
    reached(`crash: ${mode}`)
  }

  /** Starts a process on the node, which opens the log as soon as enough of the cluster responds. */
  private start(node: SimNode): void {
    const { world, reached, onStarted, onCrash } = this.options
    if (this.isStopped) return
    const process = new Process(world, () => node.wallMs)
    node.process = process
    node.incarnation++
    const net = this.net.endpoint(node.id, process)
    const disk = process.disk(node.disk, () => node.diskMs)
    const fail = (error: unknown): void => {
      if (!process.alive) return
      const behind = (error as { code?: string }).code === 'STATE_BEHIND'
      if (!isFailedSync(error) && !behind) {
        world.fail(error)
        return
      }
      reached(behind ? 'node ended: state behind' : 'node ended by its disk')
      process.kill()
      node.log = undefined
      onCrash?.(node)
      // Restart it as a supervisor would. With a failing disk, `failSync` restarts the node instead.
      if (node.disk.faults.failSync === undefined) this.start(node)
    }
    const log = this.logOf(node, process, net, disk, fail)
    log.then(opened => onStarted({ node, process, log: opened, net, disk, fail })).catch(fail)
  }

  private async logOf(
    node: SimNode,
    process: Process,
    net: Net,
    disk: Disk,
    fail: (error: unknown) => void,
  ): Promise<VirtualLog> {
    const { world, reached, onEvent } = this.options
    const boot = `boot ${node.boot}`
    const files = new FileLogletProvider({
      disk,
      root: 'loglets',
      clock: process,
      boot,
      onFatal: fail,
      ...sortedBy(world, process, disk),
    })
    const incarnation = `${node.id}-${node.incarnation}`
    const server = { net, disk, clock: process, store: storeOf(node), root: 'loglets', files }
    const localServer = new LogServer({ ...server, incarnation })
    const sequencers = new Sequencers(net, process, incarnation, { localServer })
    const members: Members = () =>
      this.nodes
        .filter(
          other => other.process.alive && (other === node || !this.net.isCut(node.id, other.id)),
        )
        .map(other => ({
          node: other.id,
          incarnation: `${other.id}-${other.incarnation}`,
          store: storeOf(other),
        }))
    const provider = new NativeLogletProvider({
      net,
      clock: process,
      random: world.rng,
      sequencers,
      members,
      absentServers: () =>
        this.nodes
          .filter(other => !members().some(member => member.node === other.id))
          .map(other => ({ node: other.id, store: storeOf(other) })),
      serversTotal: () => this.nodes.length,
    })
    const others = this.options.providers?.(process, net, members) ?? []
    const registry = new LogletRegistry([provider, ...others])
    const metaStore = this.register(node, process, net, disk)
    for (;;) {
      try {
        const log = await VirtualLog.open({
          metaStore,
          registry,
          clock: process,
          random: world.rng,
          initialSpec: this.specs[0] as string,
          sealTakeoverMs: 100,
          scope: 'cluster',
          onEvent: event => {
            if (process.alive) onEvent?.(event)
          },
        })
        node.log = log
        return log
      } catch (error) {
        new Strict(world, reached).expect('open', chainChangeErrors, error)
        await process.sleep(20)
      }
    }
  }

  private register(node: SimNode, process: Process, net: Net, disk: Disk): MetaStore {
    if (this.metaStore !== undefined) return this.slow(process, node, this.metaStore)
    const { rng } = this.options.world
    const initialMembers = this.nodes.map(other => `${other.id}@${other.id}-disk0`)
    const acceptor = new Acceptor({
      clock: process,
      net,
      disk,
      dir: 'metastore',
      store: storeOf(node),
      initialMembers,
    })
    const incarnation = `${node.incarnation}`
    return new PaxosMetaStore({ net, clock: process, random: rng, acceptor, incarnation })
  }

  /** An external metastore over the same network; its responses may be lost. */
  private slow(process: Process, { id }: SimNode, metaStore: MetaStore): MetaStore {
    const { faults } = this
    const { world } = this.options
    const through = async <T>(work: () => Promise<T>): Promise<T> => {
      await process.sleep(world.rng.next() * 4 * faults.delayMs)
      if (world.rng.chance(faults.drop / 2))
        throw new MetaStoreUnavailableError(`the register did not answer ${id}`)
      const result = await work()
      await process.sleep(world.rng.next() * 4 * faults.delayMs)
      if (world.rng.chance(faults.drop / 2))
        throw new MetaStoreUnavailableError(`the register did not answer ${id}`)
      return result
    }
    return {
      read: () => through(() => metaStore.read()),
      write: (value, version) => through(() => metaStore.write(value, version)),
    }
  }

  /** The log of the node that knows the latest chain. */
  newestLog(): VirtualLog | undefined {
    const logs = this.nodes.flatMap(({ log }) => (log === undefined ? [] : [log]))
    return logs.sort((a, b) => b.chain.version - a.chain.version)[0]
  }

  /** The last segment has lost too many disks to be sealed, so only an operator can end it. */
  isBeyondAssumption(): boolean {
    const log = this.newestLog()
    const stores = new Set(this.nodes.map(storeOf))
    return (log?.chain.segments.at(-1)?.placement ?? []).some(text => {
      const servers = serversOf(text)
      const left = servers.filter(server => stores.has(server.store)).length
      return servers.length > 0 && left < sealQuorum(servers.length)
    })
  }
}

/** The servers with a replica; empty if the loglet is on a storage backend. */
function serversOf(placement: string): readonly LogServerId[] {
  return placement.includes(';') ? decodePlacement(placement).servers : []
}

export function storeOf({ id, store }: Pick<SimNode, 'id' | 'store'>): string {
  return `${id}-disk${store}`
}
