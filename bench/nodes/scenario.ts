// What more nodes add to one log: each node's traffic, throughput on limited links, and the costs: latency at light
// load, and the apply work that every broker repeats.

import { largeClusterNodes, largeClusterSpec } from '../../wire/text/striping-advice.ts'
import type { BenchContext } from '../context.ts'
import { batchesPerRequest, smallBatchFill } from '../scale/small-batches.ts'
import { scenario } from '../scenario.ts'
import { Load, type LoadStats, type Producers, shapes } from './load.ts'
import { type MeteredCluster, type NodeUsage, withCluster } from './metered-cluster.ts'
import {
  type FollowerRow,
  type LatencyRow,
  linkLimits,
  type Params,
  type PerNode,
  type Rates,
  type Result,
  stripedSpec,
  type ThroughputRow,
  type TrafficRow,
} from './result.ts'
import { section } from './section.ts'

const short: Params = {
  parts: ['traffic', 'throughput', 'latency', 'follower'],
  seconds: 3,
  warmSeconds: 1,
  trafficNodes: 6,
  trafficRate: 6,
  keyedRate: 2000,
  nodes: [3, 6, 9],
  link: 2,
  inFlightMs: 800,
  lightRates: [20, 100],
  followerBatches: 400_000,
}

export const nodeScaling = scenario<Params, Result>({
  name: 'scale-nodes',
  group: 'scale',
  title: 'More nodes',
  params: {
    tiny: {
      ...short,
      parts: ['throughput'],
      seconds: 0.3,
      warmSeconds: 0.1,
      nodes: [3],
      link: 8,
      inFlightMs: 50,
    },
    short,
    full: { ...short, seconds: 30, warmSeconds: 5 },
  },
  seconds: p =>
    80 + (12 + 6 * p.nodes.length + 3 * p.lightRates.length) * (p.seconds + p.warmSeconds),
  run: (p, context) => new Run(p, context).all(),
  section,
})

/** A multiple of the cluster sizes, so that consumers divide evenly. */
const wide = { topic: 'wide', partitions: 18 } as const
const keyed = { topic: 'keyed', partitions: 100 } as const
const largeBytes = shapes.large.records * shapes.large.recordBytes
const disjointSpec = 'striped:2,servers=disjoint:native,replicas=3'

interface Measurement extends LoadStats {
  readonly nodes: readonly NodeUsage[]
}

class Run {
  private readonly p: Params
  private readonly context: BenchContext
  private errors = 0

  constructor(p: Params, context: BenchContext) {
    this.p = p
    this.context = context
  }

  async all(): Promise<Result> {
    const has = (part: string): boolean => this.p.parts.includes(part)
    const traffic = has('traffic') ? await this.traffic() : []
    const throughput: ThroughputRow[] = []
    if (has('throughput')) for (const n of this.p.nodes) throughput.push(await this.throughput(n))
    const latency = has('latency') ? await this.latency() : []
    const follower = has('follower') ? await this.follower() : undefined
    return { traffic, throughput, latency, follower, errors: this.errors }
  }

  private traffic(): Promise<readonly TrafficRow[]> {
    const { trafficNodes: nodes, trafficRate, keyedRate } = this.p
    return withCluster(this.context, { nodes, spec: 'native' }, async cluster => {
      const { urls, admin } = cluster
      const rows: TrafficRow[] = []
      for (const spec of ['native', disjointSpec, stripedSpec]) {
        await admin.switchLog(spec)
        const addRow = async (name: string, load: Load): Promise<void> => {
          const { nodes: usages, produced } = await this.measure(cluster, load)
          const perMb = (figureOf: (usage: NodeUsage) => number): PerNode =>
            perNode(usages.map(usage => figureOf(usage) / produced))
          const received = perMb(usage => usage.receivedBytes / 1e6)
          const sent = perMb(usage => usage.sentBytes / 1e6)
          rows.push({ spec, load: name, received, sent, cpuMs: perMb(usage => usage.cpuMs) })
        }
        const pace = { perSecond: (trafficRate * 1e6) / largeBytes }
        await this.withLoad(cluster, { ...wide, shape: shapes.large, pace }, async load => {
          await addRow('large', load)
          await load.consumeFrom(urls.slice(-1))
          await addRow('large, one consumer', load)
          if (spec !== stripedSpec) return
          await load.consumeFrom(urls)
          await addRow('large, a group', load)
        })
        const keyedPace = { perSecond: keyedRate / shapes.keyed.records }
        await this.withLoad(cluster, { ...keyed, shape: shapes.keyed, pace: keyedPace }, load =>
          addRow('keyed', load),
        )
      }
      return rows
    })
  }

  /** Saturates `native`, switches under that load, and saturates the striped log, alone and with consumers. */
  private throughput(nodes: number): Promise<ThroughputRow> {
    const { link, inFlightMs, warmSeconds } = this.p
    const limits = linkLimits(nodes, link)
    const hasFive = nodes >= largeClusterNodes
    const saturating = (limit: number): Omit<Producers, 'urls'> => {
      const inFlight = Math.ceil((limit * 1000 * inFlightMs) / nodes / largeBytes)
      return { ...wide, shape: shapes.large, pace: { inFlight } }
    }
    return withCluster(this.context, { nodes, spec: 'native', link }, async cluster => {
      const { urls, admin } = cluster
      const segmentsBefore = (await admin.describeLog()).segments.length
      const native = await this.withLoad(cluster, saturating(limits.native), async load => {
        const before = await this.measure(cluster, load)
        await admin.switchLog(hasFive ? largeClusterSpec : stripedSpec)
        await load.run(2 * warmSeconds)
        return before
      })
      const measureFive = async (load: Load): Promise<number> => {
        await load.run(warmSeconds)
        const { produced } = ratesOf(await this.measure(cluster, load, 2 * this.p.seconds))
        await admin.switchLog(stripedSpec)
        return produced
      }
      const five = hasFive && {
        stripedFive: await this.withLoad(cluster, saturating(limits.stripedFive), measureFive),
      }
      return this.withLoad(cluster, saturating(limits.striped), async load => {
        await load.run(warmSeconds)
        const striped = await this.measure(cluster, load, 2 * this.p.seconds)
        await load.consumeFrom(urls)
        const withGroup = ratesOf(await this.measure(cluster, load))
        await load.consumeFrom(urls.slice(-1))
        const withConsumer = ratesOf(await this.measure(cluster, load))
        const added = (await admin.describeLog()).segments.slice(segmentsBefore)
        const failovers = added.filter(({ reason }) => reason !== 'operator')
        for (const { reason } of failovers) this.context.tick(`reconfigured: ${reason}`)
        return {
          nodes,
          native: ratesOf(native).produced,
          striped: ratesOf(striped).produced,
          ...five,
          cores: sum(striped.nodes.map(usage => usage.cpuMs)) / 1000 / striped.seconds,
          withConsumer,
          withGroup,
          failovers: failovers.length,
        }
      })
    })
  }

  private latency(): Promise<readonly LatencyRow[]> {
    const nodes = this.p.nodes.at(-1) as number
    return withCluster(this.context, { nodes, spec: 'native' }, async cluster => {
      const { admin } = cluster
      const rows: LatencyRow[] = []
      for (const rate of this.p.lightRates) {
        const options = { ...wide, shape: shapes.single, pace: { perSecond: rate } }
        await this.withLoad(cluster, options, async load => {
          for (const spec of ['native', stripedSpec, largeClusterSpec]) {
            await admin.switchLog(spec)
            await load.run(this.p.warmSeconds)
            const { tail } = await admin.describeLog()
            const { p50, p99, records } = await load.run(this.p.seconds)
            const positions = ((await admin.describeLog()).tail - tail) / records
            rows.push({ spec, rate, p50, p99, positions })
          }
        })
      }
      return rows
    })
  }

  private follower(): Promise<FollowerRow> {
    const options = { nodes: 4, spec: stripedSpec, hasFollower: true }
    return withCluster(this.context, options, async ({ admin, track, urls }) => {
      const [url, follower] = [urls[0] as string, urls.at(-1) as string]
      const batches = this.p.followerBatches
      const fill = smallBatchFill(keyed.topic, keyed.partitions)
      await admin.createTopic(keyed)
      // Long enough for compiled code, and for commits of the state.
      await fill(url, batches)
      const [{ tail }, usage] = await Promise.all([admin.describeLog(), track()])
      const start = performance.now()
      await fill(url, batches)
      // The response to a write through the follower means that it has applied all of them.
      await fill(follower, batchesPerRequest)
      const seconds = (performance.now() - start) / 1000
      const [after, nodes] = await Promise.all([admin.describeLog(), usage()])
      return {
        batchesPerSecond: batches / seconds,
        batchesPerPosition: batches / (after.tail - tail),
        batchUs: ((nodes.at(-1) as NodeUsage).mainMs * 1000) / batches,
      }
    })
  }

  private async withLoad<T>(
    { urls, admin }: MeteredCluster,
    options: Omit<Producers, 'urls'>,
    work: (load: Load) => Promise<T>,
  ): Promise<T> {
    const { topic, partitions } = options
    await admin.createTopic({ topic, partitions }, { ifNotExists: true })
    return Load.during({ ...options, urls }, async load => {
      const result = await work(load)
      this.errors += load.errors
      this.context.tick(`measured a load on ${urls.length} brokers`)
      return result
    })
  }

  private async measure(
    cluster: MeteredCluster,
    load: Load,
    seconds = this.p.seconds,
  ): Promise<Measurement> {
    await load.run(this.p.warmSeconds)
    const [usage] = await Promise.all([cluster.track(), load.run(0)])
    const stats = await load.run(seconds)
    const nodes = await usage()
    if (stats.firstError !== undefined) this.context.tick(`a send failed: ${stats.firstError}`)
    return { ...stats, nodes }
  }
}

const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0)

function perNode(values: readonly number[]): PerNode {
  return { busiest: Math.max(...values), average: sum(values) / values.length }
}

function ratesOf({ produced, consumed, seconds }: LoadStats): Rates {
  return { produced: produced / seconds, consumed: consumed / seconds }
}
