// A consumer with `client.rack` on a cluster in three racks, while the brokers of its rack fail, return and become
// unreachable. Proxies on all links count the bytes that cross racks. `kafka-topics` must notice the missing replicas.

import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../../../client/index.ts'
import { freePorts } from '../../harness/free-port.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { run } from './process.ts'

export interface RackPrograms {
  /** The command of one of the rack readers in tools/. */
  readonly reader: readonly string[]
  /** False for librdkafka before 2.1, which waits five minutes for a broker that is up but unreachable. */
  readonly leavesUnreachable: boolean
  /** The command of `kafka-topics`. */
  readonly topics: readonly string[]
}

const topic = 'orders'
const partitions = 12
const valueBytes = 500
const recordsPerPhase = 40_000
const phaseBytes = recordsPerPhase * valueBytes
const crossingMax = 0.1
const phaseMs = 180_000
const rackOf = (node: number): string => `r${node % 3}`
const ownRack = rackOf(2)

/** @returns a summary @throws if a check fails */
export function racks(programs: RackPrograms, nodes: number): Promise<string> {
  return withDirectory(async directory => {
    const ports = await freePorts(nodes)
    const proxies = await Promise.all(ports.map(port => TcpProxy.start(port)))
    const cluster = await ClusterOfProcesses.start(directory, nodes, {
      // Three replicas on six nodes, so that a broker reads half of the log from another node.
      args: [
        '--loglet',
        nodes > 3 ? 'striped:auto:native' : 'native',
        '--tail-cache-bytes',
        '1MiB',
      ],
      nodeArgs: i => [
        `--rack=${rackOf(i)}`,
        `--kafka-port=${ports[i]}`,
        `--kafka-advertised-address=${addressOf(proxies[i] as TcpProxy)}`,
      ],
    })
    const client = await connect(cluster.urls.slice(0, 2), { connectTimeoutMs: phaseMs })
    const scenario = new Scenario(programs, cluster, proxies, client)
    try {
      return await scenario.run()
    } finally {
      scenario.stopReader()
      await client.close()
      await Promise.all(proxies.map(proxy => proxy.close()))
      await cluster.close()
    }
  })
}

const addressOf = ({ url }: TcpProxy): string => new URL(url).host

class Scenario {
  stopReader = (): void => {}
  private readonly programs: RackPrograms
  private readonly cluster: ClusterOfProcesses
  private readonly proxies: readonly TcpProxy[]
  private readonly client: Client
  private readonly bootstrap: string
  /** The next offset of each partition. */
  private readonly positions = Array.from({ length: partitions }, () => 0)
  private sent = 0
  private failure: string | undefined

  constructor(
    programs: RackPrograms,
    cluster: ClusterOfProcesses,
    proxies: readonly TcpProxy[],
    client: Client,
  ) {
    this.programs = programs
    this.cluster = cluster
    this.proxies = proxies
    this.client = client
    this.bootstrap = proxies.slice(0, 2).map(addressOf).join()
  }

  async run(): Promise<string> {
    const { cluster, proxies } = this
    const own = proxies.flatMap((_, i) => (rackOf(i) === ownRack ? i : []))
    await this.untilHealthy()
    await this.topics('--create', '--topic', topic, '--partitions', `${partitions}`, ...production)
    await this.produce()
    await this.expectListed(0, 'under-replicated', 'under-min-isr', 'at-min-isr', 'unavailable')
    const { total, net } = await this.measureReplay()
    if (net > crossingMax) throw new Error(`${net} bytes crossed racks for each byte consumed`)

    const failed: string[] = []
    for (const node of own) {
      await cluster.kill(node)
      failed.push(node === own.at(-1) ? (await this.stream()).toFixed(3) : await this.untilInRack())
    }
    await this.expectListed(partitions, 'under-replicated', 'at-min-isr')
    await this.expectListed(0, 'unavailable', ...(own.length === 1 ? ['under-min-isr'] : []))

    for (const node of own) await cluster.startNode(node)
    await this.untilHealthy()
    await this.expectListed(0, 'under-replicated')
    const returned = await this.untilInRack()

    const unreachable = this.programs.leavesUnreachable ? await this.readUnreachable(own) : ''
    return (
      `${this.sent} records in order; bytes across racks per byte: ${total.toFixed(3)} in a replay ` +
      `(${net.toFixed(3)} without the idle traffic), ` +
      `${failed.join(' and ')} after a broker of the rack failed, ${returned} after its return${unreachable}`
    )
  }

  private async readUnreachable(own: readonly number[]): Promise<string> {
    const { proxies } = this
    for (const node of own) proxies[node]?.cut()
    const startedAt = performance.now()
    await this.produce()
    // As in Kafka, a client cannot read the partitions whose leader it cannot reach.
    const ends = (await this.client.admin().describeTopic(topic)).partitions
    const isRead = ({ endOffset }: { endOffset: number }, i: number) =>
      this.positions[i] === endOffset
    await this.waitFor(() => ends.filter(isRead).length === (partitions * 2) / 3)
    const seconds = ((performance.now() - startedAt) / 1000).toFixed(0)
    for (const node of own) proxies[node]?.restore()
    await this.untilConsumed()
    return `; ${seconds} s to read from the other racks while its own was unreachable`
  }

  /** Bytes across racks on all links for each byte of the values. `net` leaves out what an idle cluster sends. */
  private async measureReplay(): Promise<{ readonly total: number; readonly net: number }> {
    const during = async (phase: () => Promise<unknown>) => {
      const crossing = (): number =>
        this.clientBytes() + this.cluster.linkBytes((from, to) => rackOf(from) !== rackOf(to))
      const [before, startedAt] = [crossing(), performance.now()]
      await phase()
      return { ratio: (crossing() - before) / phaseBytes, ms: performance.now() - startedAt }
    }
    const idle = await during(() => sleep(5000))
    const { ratio, ms } = await during(() => this.consume())
    return { total: ratio, net: Math.max(0, ratio - (idle.ratio * ms) / idle.ms) }
  }

  /** Produces and consumes. @returns the reader's bytes across racks for each byte of the values */
  private async stream(): Promise<number> {
    const before = this.clientBytes()
    await this.produce()
    await this.untilConsumed()
    return (this.clientBytes() - before) / phaseBytes
  }

  /** A client must first learn of a broker, which may take more than one redirect. @returns the ratio of each phase */
  private async untilInRack(): Promise<string> {
    const ratios: number[] = []
    await this.waitFor(async () => {
      ratios.push(await this.stream())
      return (ratios.at(-1) as number) <= crossingMax
    })
    return ratios.map(ratio => ratio.toFixed(3)).join(' then ')
  }

  private clientBytes(): number {
    return this.proxies.reduce((sum, { bytes }, i) => sum + (rackOf(i) === ownRack ? 0 : bytes), 0)
  }

  private async produce(): Promise<void> {
    const producer = this.client.producer()
    const send = () =>
      producer.send(topic, { key: `${this.sent++}`, value: randomBytes(valueBytes) })
    for (let i = 0; i < 4; i++) await Promise.all(Array.from({ length: recordsPerPhase / 4 }, send))
    await producer.close()
  }

  private consume(): Promise<unknown> {
    const [program = '', ...args] = this.programs.reader
    const reader = spawn(program, [...args, this.bootstrap, topic, ownRack])
    this.stopReader = () => void reader.kill('SIGKILL')
    let log = ''
    reader.stderr.on(
      'data',
      (piece: Buffer) => void (log = `${log}${piece.toString()}`.slice(-2000)),
    )
    reader.once('close', code => void (this.failure ??= `the reader exited with ${code}: ${log}`))
    createInterface(reader.stdout).on('line', line => {
      if (!/^\d+ \d+$/.test(line)) return
      const [partition = 0, offset = 0] = line.split(' ').map(Number)
      const expected = this.positions[partition] as number
      if (offset !== expected) this.failure ??= `got ${line} instead of offset ${expected}`
      this.positions[partition] = offset + 1
    })
    return this.untilConsumed()
  }

  private untilConsumed(): Promise<unknown> {
    return this.waitFor(() => this.positions.reduce((sum, next) => sum + next) === this.sent)
  }

  private untilHealthy(): Promise<unknown> {
    return this.waitFor(() => this.cluster.isHealthy())
  }

  private waitFor<T>(probe: () => T | false | Promise<T | false>): Promise<T> {
    return until(async () => {
      if (this.failure !== undefined) throw new Error(this.failure)
      await sleep(50)
      return probe()
    }, phaseMs).catch((cause: Error) => {
      throw new Error(`${cause.message}: ${String(probe)}, at ${this.positions.join()}`, { cause })
    })
  }

  private async expectListed(count: number, ...filters: readonly string[]): Promise<void> {
    for (const filter of filters) {
      const out = await this.topics('--describe', '--topic', topic, `--${filter}-partitions`)
      const listed = out.match(/\tPartition: /g)?.length ?? 0
      if (listed !== count)
        throw new Error(`${listed} partitions are ${filter}, not ${count}:\n${out}`)
    }
  }

  private async topics(...args: readonly string[]): Promise<string> {
    const command = [...this.programs.topics, '--bootstrap-server', this.bootstrap, ...args]
    const { code, out, err } = await run(command)
    if (code !== 0) throw new Error(`kafka-topics exited with ${code}: ${out}${err}`)
    return out
  }
}

const production = ['--replication-factor', '3', '--config', 'min.insync.replicas=2']
