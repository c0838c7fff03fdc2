// Throughput gained by separate log servers on bandwidth-limited disks (Delos: 15K puts/s converged, 150K
// disaggregated).

import { type NodeOptions, startCluster } from '../brokers.ts'
import { alternate } from '../context.ts'
import { blocks, number, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { ratioOf, type Spread, spreadOf } from '../stats.ts'
import { throughputWith, throughputWithConsumer } from './switched-load.ts'

interface Params {
  readonly rounds: number
  readonly seconds: number
  /** MB/s of each node's disk. */
  readonly disk: number
  /** The producer has as many bytes in flight as the disks write in this time. */
  readonly inFlightMs: number
  /** Stripes of each disaggregated side. */
  readonly stripes: readonly number[]
}

interface Side {
  readonly name: string
  readonly spec: string
  /** MB/s that the disks allow. */
  readonly diskLimit: number
  /** MB/s. */
  readonly throughput: Spread
  readonly withConsumer: Spread
  /** Relative to the first side. */
  readonly gain: Spread
}

interface Result {
  readonly sides: readonly Side[]
}

/** Bytes that the database writes to the shared disk per byte of log. */
const databaseShare = 1
const replicas = 3

const specOf = (stripes: number): string =>
  `${stripes === 1 ? '' : `striped:${stripes},servers=disjoint:`}native,replicas=${replicas}`

export const disaggregated = scenario<Params, Result>({
  name: 'paper-disaggr',
  group: 'paper',
  title: 'Separate log servers',
  params: {
    tiny: { rounds: 1, seconds: 0.2, disk: 10, inFlightMs: 250, stripes: [2] },
    short: { rounds: 5, seconds: 1.5, disk: 12, inFlightMs: 250, stripes: [1, 2, 3, 6] },
    full: { rounds: 15, seconds: 10, disk: 12, inFlightMs: 250, stripes: [1, 2, 3, 6] },
  },
  seconds: p => 12 + p.rounds * (1 + p.stripes.length) * (2 * p.seconds + 1.4),
  run: async (p, context) => {
    const disk = { BENCH_DISK_MB: String(p.disk) }
    const shared: NodeOptions = { env: { ...disk, BENCH_DISK_FACTOR: String(1 + databaseShare) } }
    const logServer: NodeOptions = { roles: ['logserver'], env: disk }
    const converged = await startCluster(context, specOf(1), [shared, shared, shared])
    const separate = await startCluster(context, specOf(1), [
      { roles: ['broker'] },
      ...Array.from({ length: replicas * Math.max(...p.stripes) }, () => logServer),
    ])
    const sides = [
      {
        name: `converged, ${replicas} nodes`,
        spec: specOf(1),
        diskLimit: p.disk / (1 + databaseShare),
        cluster: converged,
      },
      ...p.stripes.map(stripes => ({
        name: `disaggregated, ${replicas * stripes} log servers`,
        spec: specOf(stripes),
        diskLimit: p.disk * stripes,
        cluster: separate,
      })),
    ]
    const results = await alternate(context, p.rounds, sides, async side => {
      const inFlight = Math.ceil((side.diskLimit * 1000 * p.inFlightMs) / 65_536)
      const load = { url: side.cluster.urls[0] as string, spec: side.spec, inFlight }
      const alone = await throughputWith(load, p.seconds)
      return { alone, withConsumer: await throughputWithConsumer(load, p.seconds) }
    })
    const figures = (side: number, which: 'alone' | 'withConsumer'): readonly number[] =>
      (results[side] ?? []).map(round => round[which])
    return {
      sides: sides.map(({ name, spec, diskLimit }, i) => ({
        name,
        spec,
        diskLimit,
        throughput: spreadOf(figures(i, 'alone')),
        withConsumer: spreadOf(figures(i, 'withConsumer')),
        gain: ratioOf(figures(i, 'alone'), figures(0, 'alone')),
      })),
    }
  },
  section,
})

function section({ sides }: Result, p: Params): Section {
  return {
    body: blocks(
      `\`native\` with ${replicas} replicas and default settings, on emulated ${p.disk} MB/s disks. One producer keeps
      ${p.inFlightMs} ms of the disk limit in flight, in 64 KiB batches. A *converged* node shares its disk equally with
      an emulated database; *disaggregated* log servers have their own, and each ${replicas} of them form a stripe. The
      setup therefore determines the possible gain. Delos reports up to 10×.`,
      table(
        ['setup', 'disk limit', 'MB/s', 'of the limit', 'gain', 'MB/s with a consumer'],
        sides.map(({ name, diskLimit, throughput, gain, withConsumer }) => [
          name,
          number(diskLimit),
          spread(throughput),
          `${Math.round((100 * throughput.median) / diskLimit)}%`,
          `${number(gain.median)}×`,
          spread(withConsumer),
        ]),
      ),
    ),
  }
}
