// Log servers, logs and their repair in simulated time, without brokers. The membership view is always accurate.

import { expect } from 'vitest'
import { nativeLeaves } from '../../../../broker/cluster/repair/leaves.ts'
import { Replication } from '../../../../broker/cluster/repair/replication.ts'
import type { NodeDescription } from '../../../../broker/cluster/roster.ts'
import { Healer, isUnavailable } from '../../../../broker/core/engine/healer.ts'
import { silentLogger } from '../../../../broker/core/host/logger.ts'
import { featureLevel } from '../../../../broker/core/state/feature-level.ts'
import { type Chain, decodeChain, encodeChain, lastSegment } from '../../../../loglets/chain.ts'
import { lsn } from '../../../../loglets/contract.ts'
import { dataDirId, LogDir, logletsRoot } from '../../../../loglets/file/log-dir.ts'
import { LogDirs } from '../../../../loglets/file/log-dirs.ts'
import { LogDirsProvider } from '../../../../loglets/file/log-dirs-provider.ts'
import { MemoryMetaStore } from '../../../../loglets/metastore/memory.ts'
import { Acceptor } from '../../../../loglets/metastore/paxos/acceptor.ts'
import { PaxosMetaStore } from '../../../../loglets/metastore/paxos/paxos-metastore.ts'
import { LogServer } from '../../../../loglets/native/log-server.ts'
import { NativeLogletProvider } from '../../../../loglets/native/native-provider.ts'
import { ReplicaDirs } from '../../../../loglets/native/replica-dirs.ts'
import { Sequencers } from '../../../../loglets/native/sequencers.ts'
import type { Net } from '../../../../loglets/ports/net.ts'
import { LogletRegistry } from '../../../../loglets/registry.ts'
import { AppendError, VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { crashDisk } from '../../../simulation/crash.ts'
import { SimDisk } from '../../../simulation/sim-disk.ts'
import { SimNet } from '../../../simulation/sim-net.ts'
import { Process, World } from '../../../simulation/world.ts'
import { directPolls } from '../../../support/broker/cluster/direct-polls.ts'
import { storedPositions } from '../../../support/loglets/native/stored-positions.ts'

export interface RepairClusterOptions {
  readonly seed?: number
  readonly nodes?: number
  readonly spec?: string
  readonly diskBytes?: number
  /** The ids of each node's log directories besides the data directory. */
  readonly dirs?: readonly string[]
  /** The nodes run the metastore. Their disks must not be wiped then. */
  readonly isPaxos?: boolean
}

interface Running {
  readonly log: VirtualLog
  readonly net: Net
  readonly dirs: LogDirs
  readonly healer: Healer
  readonly replication: Replication
}

export interface RepairNode {
  readonly id: string
  /** By the id of the log directory. */
  readonly disks: Map<string, SimDisk>
  readonly store: string
  incarnation: string
  process: Process
  running?: Running | undefined
}

/** Runs `test` on a new cluster. A condition that is never met fails it with a StalledError. */
export async function withCluster(
  options: RepairClusterOptions,
  test: (cluster: RepairCluster) => Promise<void>,
): Promise<void> {
  const cluster = new RepairCluster(options)
  await cluster.world.run(async () => {
    const ids = Array.from({ length: options.nodes ?? 3 }, (_, i) => `n${i + 1}`)
    for (const id of ids) cluster.install(id)
    await Promise.all(ids.map(id => cluster.start(id)))
    await cluster.untilRepaired()
    await test(cluster)
  }, 1_200_000)
}

export class RepairCluster {
  readonly world: World
  readonly clock: Process
  readonly net: SimNet
  readonly nodes = new Map<string, RepairNode>()
  /** The acknowledged entries, by LSN. */
  readonly acked = new Map<number, { readonly bytes: Uint8Array; readonly at: number }>()
  /** The longest latency of a disk operation. */
  diskMs = 0.2
  /** False places new loglets as releases before 0.18.0 do. */
  placesOnAbsent = true
  private trimmed = 0
  private draining: readonly string[] = []
  private readonly metaStore = new MemoryMetaStore()
  private readonly options: RepairClusterOptions

  constructor(options: RepairClusterOptions) {
    this.options = options
    this.world = new World(options.seed ?? 1)
    this.clock = new Process(this.world)
    this.net = new SimNet(this.world, { drop: 0, duplicate: 0.02, delayMs: 0.2 })
  }

  get running(): readonly Running[] {
    return [...this.nodes.values()].flatMap(({ running }) => running ?? [])
  }

  /** The newest chain that a node knows. */
  get chain(): Chain {
    return this.running
      .map(({ log }) => log.chain)
      .sort((a, b) => b.version - a.version)[0] as Chain
  }

  /** A node that runs; by default the first. */
  on(id?: string): Running {
    return (id === undefined ? this.running[0] : this.nodes.get(id)?.running) as Running
  }

  disk(id: string, dir = dataDirId): SimDisk {
    return this.nodes.get(id)?.disks.get(dir) as SimDisk
  }

  /** The paths of a node's files with entries; with an `index`, only those of that segment. */
  files(id: string, index?: number, dir = dataDirId): readonly string[] {
    const loglet = this.chain.segments.find(segment => segment.index === index)?.id ?? ''
    return this.disk(id, dir)
      .paths()
      .filter(path => /\.(log|backfill)$/.test(path) && path.includes(loglet))
  }

  /** Without preallocated zeros. */
  storedBytes(id: string, dir = dataDirId): number {
    return this.files(id, undefined, dir).reduce(
      (sum, path) =>
        sum +
        this.disk(id, dir)
          .content(path)
          .findLastIndex(byte => byte !== 0) +
        1,
      0,
    )
  }

  /** What the node has fetched since its start. */
  copiedBytes(id: string): number {
    return (
      this.on()
        .replication.stats()
        .find(({ node }) => node === id)?.stats.backfilledBytes ?? Number.NaN
    )
  }

  problems(id?: string): string {
    return this.on(id)
      .replication.findings()
      .map(({ text }) => text)
      .join('\n')
  }

  /** Adds a stopped node with empty disks, or replaces one. */
  install(id: string, diskBytes = this.options.diskBytes): void {
    this.nodes.get(id)?.process.kill()
    const dirs = [dataDirId, ...(this.options.dirs ?? [])]
    const disks = new Map(dirs.map(dir => [dir, new SimDisk(diskBytes)]))
    const process = new Process(this.world)
    process.kill()
    this.nodes.set(id, { id, disks, store: this.world.rng.hex(4), incarnation: '', process })
  }

  crash(id: string): void {
    const node = this.nodes.get(id) as RepairNode
    node.process.kill()
    node.running = undefined
    for (const disk of node.disks.values()) crashDisk(disk, this.world.rng)
  }

  async start(id: string): Promise<void> {
    const node = this.nodes.get(id) as RepairNode
    const { store } = node
    const { rng: random } = this.world
    const clock = new Process(this.world)
    const incarnation = random.hex(4)
    Object.assign(node, { process: clock, incarnation })
    const net = this.net.endpoint(id, clock)
    const dirs = await this.openDirs(node)
    const { disk } = dirs.data
    const replicaDirs = await ReplicaDirs.open(new LogDirsProvider({ dirs, clock }))
    const files = replicaDirs.dataFiles
    const localServer = new LogServer({
      net,
      disk,
      clock,
      store,
      incarnation,
      root: logletsRoot,
      files,
      dirs: replicaDirs,
    })
    const members = (): readonly NodeDescription[] => this.membersOf(id)
    const provider = new NativeLogletProvider({
      net,
      clock,
      random,
      sequencers: new Sequencers(net, clock, incarnation, { localServer }),
      members: () => members().filter(member => !this.draining.includes(member.node)),
      absentServers: () =>
        [...this.nodes.values()]
          .filter(each => this.placesOnAbsent && !this.draining.includes(each.id))
          .filter(each => !members().some(member => member.node === each.id))
          .map(each => ({ node: each.id, store: each.store })),
      serversTotal: () =>
        [...this.nodes.keys()].filter(each => !this.draining.includes(each)).length,
    })
    const registry = new LogletRegistry([provider])
    const acceptor = new Acceptor({
      clock,
      net,
      disk,
      dir: 'metastore',
      store,
      initialMembers: [...this.nodes.keys()],
    })
    const metaStore = this.options.isPaxos
      ? new PaxosMetaStore({ net, clock, random, acceptor, incarnation })
      : this.metaStore
    const initialSpec = this.options.spec ?? 'native'
    const log = await this.retry(() =>
      VirtualLog.open({ metaStore, registry, clock, random, initialSpec, scope: 'cluster' }),
    )
    const replication = new Replication({
      net,
      polls: directPolls(net),
      clock,
      members,
      nodes: () => new Set(this.nodes.keys()),
      topologyOf: name => ({ node: name }),
      logServers: () => [...this.nodes.keys()],
      logger: silentLogger,
      signal: new AbortController().signal,
      // The other nodes must find out by themselves.
      notifyChain: async () => {},
    })
    const healer = new Healer({ log, clock, random, onError: () => {} })
    node.running = { log, net, dirs, healer, replication }
    void replication.run(log)
  }

  /** Appends through one node, and reconfigures the log if necessary, as a broker does. */
  async append(count: number, size = 300, { log, healer } = this.on()): Promise<void> {
    for (let left = count; left > 0; ) {
      const bytes = new Uint8Array(size).fill(this.world.rng.int(256))
      try {
        this.acked.set((await log.append([bytes])).lsn, { bytes, at: this.world.now })
        left--
      } catch (error) {
        if (!(error instanceof AppendError)) throw error
        await healer.heal(error.segmentIndex, error.message)
      }
    }
  }

  async seal(spec = lastSegment(this.chain).spec): Promise<void> {
    await this.retry(() => this.on().log.reconfigure(lastSegment(this.chain).index, spec, 'test'))
  }

  async trim(before: number): Promise<void> {
    this.trimmed = Math.max(this.trimmed, before)
    await this.retry(() => this.on().log.prefixTrim(lsn(before)))
    await this.on().log.truncate()
  }

  async setDraining(draining: readonly string[]): Promise<void> {
    this.draining = draining
    const { value, version } = await this.metaStore.read()
    const chain = { ...decodeChain(value as Uint8Array), version: version + 1, draining }
    expect(await this.metaStore.write(encodeChain(chain), version)).toMatchObject({ ok: true })
    await this.on().log.refresh()
  }

  /** Whether a segment has a replica on the node. */
  isPlaced(id: string): boolean {
    return this.chain.segments
      .flatMap(nativeLeaves)
      .some(({ servers }) => servers.some(({ node }) => node === id))
  }

  async until(condition: () => boolean | Promise<boolean>, stepMs = 100): Promise<void> {
    while (!(await condition())) await this.clock.sleep(stepMs)
  }

  /** Whether the node reports no problem, and counts all replicas as in sync. */
  isHealthy({ replication }: Running): boolean {
    const isInSync = replication.counts().every(({ replicas, inSync }) => inSync === replicas)
    return isInSync && replication.findings().length === 0
  }

  /** Waits until the disks have all replicas and all nodes say so. Then reads the log through each node. */
  async untilRepaired(): Promise<void> {
    await this.until(async () => {
      await Promise.all(this.running.map(({ replication }) => replication.survey()))
      return this.running.every(node => this.isHealthy(node)) && (await this.missing()).length === 0
    }, 500)
    for (const { log } of this.running) await this.expectReadable(log)
  }

  async expectReadable(log: VirtualLog): Promise<void> {
    const kept = [...this.acked].filter(([at]) => at >= this.trimmed)
    const found = new Map<number, Uint8Array>()
    const end = lsn(Math.max(0, ...kept.map(([at]) => at + 1)))
    for (let at = this.trimmed; at < end; ) {
      for (const item of await log.readNext(lsn(at), end, 1 << 20)) {
        if (item.kind === 'entry') found.set(item.lsn, item.bytes)
        at = item.kind === 'entry' ? item.lsn + 1 : item.to
      }
    }
    const slices = await log.readSlices(
      kept.map(([at, { bytes }]) => ({ lsn: lsn(at), start: 0, length: bytes.length })),
    )
    const wrong = kept.filter(([at, { bytes }], i) =>
      [found.get(at), slices[i]].some(
        read => !(read instanceof Uint8Array) || Buffer.compare(read, bytes) !== 0,
      ),
    )
    expect(wrong.map(([at]) => at)).toEqual([])
  }

  /** Reads the disks, and lists the replicas that lack an entry that was acknowledged `ageMs` ago or earlier. */
  async missing(ageMs = 0): Promise<readonly string[]> {
    const due = [...this.acked].filter(
      ([position, { at }]) => position >= this.trimmed && at <= this.world.now - ageMs,
    )
    const missing: string[] = []
    for (const { id, servers, toPosition } of this.chain.segments.flatMap(nativeLeaves)) {
      const own = due.flatMap(([at]) =>
        toPosition(at + 1) > toPosition(at) ? [toPosition(at)] : [],
      )
      for (const { node } of servers) {
        const disks = [...(this.nodes.get(node)?.disks.values() ?? [])]
        const stored = await Promise.all(disks.map(disk => storedPositions(disk, id)))
        if (!stored.some(positions => own.every(at => positions.has(at))))
          missing.push(`${id} on ${node}`)
      }
    }
    return missing
  }

  private async retry<T>(work: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await work()
      } catch (error) {
        if (!isUnavailable(error)) throw error
        await this.clock.sleep(100)
      }
    }
  }

  private async openDirs({ disks, process: clock }: RepairNode): Promise<LogDirs> {
    for (const disk of disks.values()) await disk.mkdir(logletsRoot)
    const [data, ...others] = [...disks].map(
      ([id, disk]) =>
        new LogDir({ id, path: `/${id}`, disk: clock.disk(disk, () => this.diskMs), clock }),
    )
    const dirs = new LogDirs(data as LogDir)
    for (const dir of others) dirs.add(dir)
    await dirs.refresh()
    return dirs
  }

  private membersOf(self: string): readonly NodeDescription[] {
    const levels = { version: '', level: featureLevel, finalized: featureLevel }
    return [...this.nodes.values()]
      .filter(({ id, process }) => process.alive && !this.net.isCut(self, id))
      .map(({ id, incarnation, store, running }) => ({
        node: id,
        incarnation,
        store,
        ...levels,
        ...(running && { url: id }),
      }))
  }
}
