// One running cluster switches from converged to disaggregated log servers and back, on bandwidth-limited disks (Delos:
// 15K puts/s converged, 150K disaggregated). All figures come from the broker's Prometheus metrics.

import { setTimeout as sleep } from 'node:timers/promises'
import { type NodeOptions, startCluster } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { framesLoad } from '../load/common-loads.ts'
import { startGenerator } from '../load/generator.ts'
import { scrapeMetrics } from '../metrics.ts'
import { blocks, number, spread, table } from '../report/text.ts'
import { timelineSvg } from '../report/timeline.ts'
import { type Section, scenario } from '../scenario.ts'
import { type Spread, spreadOf } from '../stats.ts'
import { paperTable } from './paper-table.ts'
import { switchTo } from './switched-load.ts'

interface Params {
  /** MB/s of each node's disk. */
  readonly disk: number
  /** Stripes of each stage; 0 is the converged one, which must come first. */
  readonly stripes: readonly number[]
  /** Batches of 64 KiB that the producer keeps in flight, in all stages. */
  readonly inFlight: number
  readonly scrapeMs: number
  /** Scrapes after a switch that only the timeline shows, because each process compiles its own code. */
  readonly warmScrapes: number
  readonly scrapes: number
}

/** What changed between two scrapes. */
interface Interval {
  /** MB/s. */
  readonly throughput: number
  /** The mean, without the wait in the socket; absent if no request was completed. */
  readonly latencyMs?: number
}

interface Stage {
  readonly stripes: number
  /** The switch, and any failover that this broker ran. */
  readonly reconfigurations: number
  /** Their total duration. */
  readonly switchMs: number
  readonly intervals: readonly Interval[]
}

interface Result {
  readonly stages: readonly Stage[]
}

/** Bytes that the database writes to the shared disk per byte of log. */
const databaseShare = 1
const replicas = 3
const frames = { topic: 'bench', recordBytes: 1024, batchBytes: 65_536 } as const

const short: Params = {
  disk: 2,
  stripes: [0, 3, 6, 0],
  inFlight: 32,
  scrapeMs: 2000,
  warmScrapes: 4,
  scrapes: 8,
}

export const disaggregated = scenario<Params, Result>({
  name: 'paper-disaggr',
  group: 'paper',
  title: 'Switching to separate log servers',
  params: {
    tiny: { disk: 12, stripes: [0, 2], inFlight: 4, scrapeMs: 500, warmScrapes: 1, scrapes: 2 },
    short,
    full: { ...short, warmScrapes: 10, scrapes: 30 },
  },
  seconds: p => 30 + (p.stripes.length * (p.warmScrapes + p.scrapes) * p.scrapeMs) / 1000,
  run: measure,
  section,
})

function specOf(stripes: number): string {
  if (stripes === 0) return 'native,on=db'
  return `striped:${stripes},servers=disjoint:native,replicas=${replicas},on=log`
}

function nodesOf({ disk, stripes }: Params): readonly NodeOptions[] {
  const env = { BENCH_DISK_MB: String(disk) }
  const converged: NodeOptions = {
    env: { ...env, BENCH_DISK_FACTOR: String(1 + databaseShare) },
    args: ['--label', 'db'],
  }
  const logServer: NodeOptions = { roles: ['logserver'], env, args: ['--label', 'log'] }
  return [
    ...Array.from({ length: replicas }, () => converged),
    ...Array.from({ length: replicas * Math.max(...stripes) }, () => logServer),
  ]
}

async function measure(p: Params, context: BenchContext): Promise<Result> {
  const cluster = await startCluster(context, specOf(0), nodesOf(p))
  const url = cluster.urls[0] as string
  const generator = await startGenerator([{ driver: 'frames', url }])
  context.defer(() => generator.stop())
  // The first scrape loads the metrics code.
  await readCounters(url)
  await generator.call('start', framesLoad(frames, { kind: 'closed', callers: p.inFlight }))
  const stages: Stage[] = []
  let last = await readCounters(url)
  for (const stripes of p.stripes) {
    const before = last
    const scrapeUntilDone = async (): Promise<readonly Interval[]> => {
      const intervals: Interval[] = []
      while (intervals.length < p.warmScrapes + p.scrapes) {
        await sleep(Math.max(0, last.at + p.scrapeMs - performance.now()))
        const next = await readCounters(url)
        intervals.push(intervalBetween(last, next))
        last = next
        context.tick(specOf(stripes))
      }
      return intervals
    }
    const [intervals] = await Promise.all([scrapeUntilDone(), switchTo(url, specOf(stripes))])
    const reconfigurations = last.reconfigurations - before.reconfigurations
    const switchMs = 1000 * (last.reconfigurationSeconds - before.reconfigurationSeconds)
    stages.push({ stripes, switchMs, reconfigurations, intervals })
  }
  // It rejects if a request has failed.
  await generator.call('finish')
  await cluster.stop('SIGKILL')
  return { stages }
}

type Counters = Awaited<ReturnType<typeof readCounters>>

async function readCounters(url: string) {
  const sum = await scrapeMetrics(url)
  return {
    at: performance.now(),
    records: sum('logloom_produce_records_total'),
    requests: sum('logloom_request_duration_seconds_count', 'api="produce"'),
    requestSeconds: sum('logloom_request_duration_seconds_sum', 'api="produce"'),
    reconfigurations: sum('logloom_reconfiguration_duration_seconds_count'),
    reconfigurationSeconds: sum('logloom_reconfiguration_duration_seconds_sum'),
  }
}

function intervalBetween(from: Counters, to: Counters): Interval {
  const requests = to.requests - from.requests
  return {
    throughput: ((to.records - from.records) * frames.recordBytes) / 1000 / (to.at - from.at),
    ...(requests > 0 && {
      latencyMs: (1000 * (to.requestSeconds - from.requestSeconds)) / requests,
    }),
  }
}

function nameOf({ stripes }: Stage): string {
  return stripes === 0 ? 'converged' : `${replicas * stripes} log servers`
}

function section({ stages }: Result, p: Params): Section {
  const steady = ({ intervals }: Stage): readonly Interval[] => intervals.slice(p.warmScrapes)
  const throughputOf = (stage: Stage): Spread =>
    spreadOf(steady(stage).map(each => each.throughput))
  const baseline = throughputOf(stages[0] as Stage).median
  const best = Math.max(
    ...stages.filter(each => each.stripes > 0).map(each => throughputOf(each).median),
  )
  const step = p.scrapeMs / 1000
  const intervals = stages.flatMap(stage => stage.intervals)
  const panelOf = (title: string, name: keyof Interval) => ({
    title,
    series: [{ name, values: intervals.map(interval => interval[name]) }],
  })
  return {
    body: blocks(
      `One cluster of ${nodesOf(p).length} nodes switches from \`${specOf(0)}\` to
      \`${specOf(Math.max(...p.stripes))}\` in steps, and back, while one producer keeps ${p.inFlight} batches of 64 KiB in flight. No
      request fails. The figures are from the broker's \`/metrics\`, scraped every ${step} s; the table leaves out the
      first ${step * p.warmScrapes} s of each stage. The latency leaves out the time before the broker reads a request.`,
      `**The disks and the database are emulated.** All nodes share this machine's cores and its one disk, and each is
      throttled to ${p.disk} MB/s. The ${replicas} *converged* nodes run the brokers, and lose half of that to an
      emulated database. The other nodes are only log servers, and each ${replicas} of them form a stripe. The setup
      therefore determines the possible gain.`,
      `In Delos, the converged log shares its SSDs with the database, and latency rises from about 15,000 puts/s. With
      the log on other machines, it reaches 150,000. On dedicated NVMe drives, the rates are 139,000 and 190,000.`,
      paperTable([
        [
          'throughput, disaggregated divided by converged',
          '10× (shared SSDs), 1.4× (NVMe)',
          `${number(best / baseline)}× (emulated)`,
        ],
      ]),
      table(
        [
          'stage',
          'reconfigurations',
          'switch ms',
          'disk limit, MB/s',
          'MB/s',
          'gain',
          'mean ms in the broker',
        ],
        stages.map(stage => [
          nameOf(stage),
          stage.reconfigurations,
          stage.reconfigurations === 0 ? '' : number(stage.switchMs),
          number(stage.stripes === 0 ? p.disk / (1 + databaseShare) : p.disk * stage.stripes),
          spread(throughputOf(stage)),
          `${number(throughputOf(stage).median / baseline)}×`,
          spread(spreadOf(steady(stage).flatMap(({ latencyMs }) => latencyMs ?? []))),
        ]),
      ),
      '{plot:timeline}',
    ),
    plots: [
      {
        name: 'timeline',
        alt: 'Timeline of the switches',
        svg: timelineSvg({
          title: 'From converged to disaggregated under load (emulated disks)',
          step,
          events: stages.map((stage, i) => ({
            second: i * stage.intervals.length * step,
            label: nameOf(stage),
          })),
          panels: [
            panelOf('MB/s acked', 'throughput'),
            panelOf('mean produce latency in the broker, ms', 'latencyMs'),
          ],
        }),
      },
    ],
  }
}
