// The costs of more nodes on one log: each node's traffic, latency at light load, and the apply work that every broker
// repeats.

import { largeClusterSpec } from '../../wire/text/striping-advice.ts'
import type { BenchContext } from '../context.ts'
import { batchesPerRequest, smallBatchFill } from '../scale/small-batches.ts'
import { scenario } from '../scenario.ts'
import { sum } from '../stats.ts'
import { Load, type LoadStats, type Producers, shapes } from './load.ts'
import { type MeteredCluster, type NodeUsage, withCluster } from './metered-cluster.ts'
import {
  type FollowerRow,
  type LatencyRow,
  type Params,
  type PerNode,
  type Result,
  stripedSpec,
  type TrafficRow,
} from './result.ts'
import { section } from './section.ts'

const short: Params = {
  parts: ['traffic', 'latency', 'follower'],
  seconds: 3,
  warmSeconds: 1,
  trafficNodes: 6,
  trafficRate: 6,
  keyedRate: 2000,
  latencyNodes: 9,
  lightRates: [20, 100],
  followerBatches: 400_000,
}

export const nodeCosts = scenario<Params, Result>({
  name: 'scale-node-costs',
  group: 'scale',
  title: 'The costs of more nodes',
  params: {
    tiny: {
      ...short,
      parts: ['latency'],
      seconds: 0.3,
      warmSeconds: 0.1,
      latencyNodes: 3,
      lightRates: [100],
    },
    short,
    full: { ...short, seconds: 30, warmSeconds: 5 },
  },
  seconds: p => 50 + (12 + 3 * p.lightRates.length) * (p.seconds + p.warmSeconds),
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
    const latency = has('latency') ? await this.latency() : []
    const follower = has('follower') ? await this.follower() : undefined
    return { traffic, latency, follower, errors: this.errors }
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

  private latency(): Promise<readonly LatencyRow[]> {
    const nodes = this.p.latencyNodes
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

  private async measure(cluster: MeteredCluster, load: Load): Promise<Measurement> {
    await load.run(this.p.warmSeconds)
    const usage = await cluster.track()
    await load.run(0)
    const stats = await load.run(this.p.seconds)
    const nodes = await usage()
    if (stats.firstError !== undefined) this.context.tick(`a send failed: ${stats.firstError}`)
    return { ...stats, nodes }
  }
}

function perNode(values: readonly number[]): PerNode {
  return { busiest: Math.max(...values), average: sum(values) / values.length }
}
