// What an append costs on the real `native` and `striped` loglets, in virtual time: each hop and each sync takes 1 ms,
// and the CPU none. Each node has a writer that appends at random times, and reads the heads of all entries, as a
// broker does.

import { type Lsn, lsn } from '../../../loglets/contract.ts'
import { writeHeadPrefix } from '../../../loglets/entry-head.ts'
import { FileLogletProvider } from '../../../loglets/file/file-provider.ts'
import { MemoryMetaStore } from '../../../loglets/metastore/memory.ts'
import { LogServer } from '../../../loglets/native/log-server.ts'
import { NativeLogletProvider } from '../../../loglets/native/native-provider.ts'
import { Sequencers } from '../../../loglets/native/sequencers.ts'
import { LogletRegistry } from '../../../loglets/registry.ts'
import { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import type { AppendCase, AppendCosts } from '../../harness/append-costs.ts'
import { SimDevice } from '../sim-device.ts'
import { SimDisk } from '../sim-disk.ts'
import { SimNet } from '../sim-net.ts'
import { Process, World } from '../world.ts'

const hopMs = 1
const syncMs = 1
const warmUpRecords = 100
const smallEntry = [new Uint8Array(200).fill(255)]
const largeEntry = [new Uint8Array(200), new Uint8Array((17 << 10) - 200)] as const
writeHeadPrefix(largeEntry[0])

export async function measureAppends(appendCase: AppendCase): Promise<AppendCosts> {
  const world = new World(1)
  const cluster = new TimedCluster(world)
  let costs: AppendCosts | undefined
  await world.run(async () => {
    const readers = (await cluster.start(appendCase)).map(log => new TailReader(log, world))
    const [{ log }] = readers as [TailReader]
    await writeRecords(world, readers, { ...appendCase, records: warmUpRecords })
    const [sent, syncs, tail] = [cluster.net.sent, cluster.syncs, await log.checkTail()]
    const latencies = (await writeRecords(world, readers, appendCase)).toSorted((a, b) => a - b)
    const { records } = appendCase
    costs = {
      messages: (cluster.net.sent - sent) / records,
      syncs: (cluster.syncs - syncs) / records,
      fillers: ((await log.checkTail()) - tail) / records - 1,
      p50Ms: latencies[Math.floor(0.5 * records)] as number,
      p99Ms: latencies[Math.floor(0.99 * records)] as number,
    }
  }, Number.POSITIVE_INFINITY)
  world.release()
  return costs as AppendCosts
}

/** @returns the latency of each record, ms */
async function writeRecords(
  world: World,
  readers: readonly TailReader[],
  { rate, largeShare, records }: AppendCase,
): Promise<number[]> {
  const clock = new Process(world)
  const write = async (reader: TailReader): Promise<number> => {
    const entry = largeShare > 0 && world.rng.chance(largeShare) ? largeEntry : smallEntry
    const startedAt = world.now
    await reader.readPast((await reader.log.append(entry)).lsn)
    return world.now - startedAt
  }
  const writes: Promise<number>[] = []
  while (writes.length < records) {
    await clock.sleep((-1000 / rate) * Math.log(1 - world.rng.next()))
    writes.push(write(world.rng.pick(readers)))
  }
  return Promise.all(writes)
}

class TimedCluster {
  readonly net: SimNet
  private readonly world: World
  private readonly devices: SimDevice[] = []
  private readonly metaStore = new MemoryMetaStore()

  constructor(world: World) {
    this.world = world
    this.net = new SimNet(world, { drop: 0, duplicate: 0, delayMs: 0, hopMs })
  }

  get syncs(): number {
    return this.devices.reduce((sum, { syncs }) => sum + syncs, 0)
  }

  async start({ nodes, spec, hasShortUnits = false }: AppendCase): Promise<readonly VirtualLog[]> {
    const names = Array.from({ length: nodes }, (_, i) => `n${i + 1}`)
    const registries = await Promise.all(
      names.map(name => this.startNode(name, names, hasShortUnits)),
    )
    const { metaStore, world } = this
    const options = { metaStore, clock: new Process(world), random: world.rng, initialSpec: spec }
    const logs: VirtualLog[] = []
    for (const registry of registries) logs.push(await VirtualLog.open({ ...options, registry }))
    return logs
  }

  private async startNode(
    name: string,
    names: readonly string[],
    hasShortUnits: boolean,
  ): Promise<LogletRegistry> {
    const { world } = this
    const clock = new Process(world)
    const net = this.net.endpoint(name, clock, true)
    const device = Object.assign(new SimDevice(world), { syncMs })
    this.devices.push(device)
    const disk = device.limit(
      clock.disk(new SimDisk(), () => 0),
      clock,
    )
    const root = 'loglets'
    await disk.mkdir(root)
    const files = new FileLogletProvider({ disk, root, clock })
    const incarnation = 'first'
    const localServer = new LogServer({ net, disk, clock, store: 'disk', root, files, incarnation })
    const provider = new NativeLogletProvider({
      net,
      clock,
      random: world.rng,
      sequencers: new Sequencers(net, clock, incarnation, { localServer }),
      members: () => names.map(node => ({ node, incarnation, store: 'disk' })),
      serversTotal: () => names.length,
      allowsStripeUnits: () => !hasShortUnits,
    })
    return new LogletRegistry([provider])
  }
}

class TailReader {
  readonly log: VirtualLog
  private next = 0
  private tail = 0
  private isReading = false
  private progress = Promise.withResolvers<void>()

  constructor(log: VirtualLog, world: World) {
    this.log = log
    const fail = (error: unknown): void => world.fail(error)
    const onTail = (tail: Lsn): void => {
      this.tail = Math.max(this.tail, tail)
      if (this.isReading) return
      this.isReading = true
      world.at(0, () => void this.read().catch(fail))
    }
    log.followTail(lsn(0), onTail, new AbortController().signal).catch(fail)
  }

  async readPast(at: Lsn): Promise<void> {
    while (this.next <= at) await this.progress.promise
  }

  private async read(): Promise<void> {
    while (this.next < this.tail) {
      if (this.log.peekHead(lsn(this.next)) !== undefined) this.next++
      else {
        const items = await this.log.readHeads(lsn(this.next), lsn(this.tail), 1 << 20)
        for (const item of items) this.next = item.kind === 'entry' ? item.lsn + 1 : item.to
      }
      this.progress.resolve()
      this.progress = Promise.withResolvers()
    }
    this.isReading = false
  }
}
