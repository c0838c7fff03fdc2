// Throughput gained by separate log servers on bandwidth-limited disks (Delos: 15K puts/s converged, 150K
// disaggregated).

import { type NodeOptions, startCluster } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { blocks, number, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { type Spread, spreadOf } from '../stats.ts'
import { switchTo, throughputOf, throughputWithConsumer } from './switched-load.ts'

interface Params {
  readonly rounds: number
  readonly seconds: number
  /** Per stripe, because each process compiles its own code. */
  readonly warmSeconds: number
  /** MB/s of each node's disk. */
  readonly disk: number
  /** Stripes of each setup; 0 is the converged one. */
  readonly stripes: readonly number[]
  /** The same with slower disks, which leave more CPU for many log servers. */
  readonly slowDisk: number
  readonly slowStripes: readonly number[]
  /** The producer has as many bytes in flight as the disks write in this time. */
  readonly inFlightMs: number
}

interface Setup {
  readonly disk: number
  readonly stripes: number
}

interface Side extends Setup {
  /** MB/s. */
  readonly throughput: Spread
  readonly withConsumer: Spread
}

interface Result {
  readonly sides: readonly Side[]
}

/** Bytes that the database writes to the shared disk per byte of log. */
const databaseShare = 1
const replicas = 3

const short: Params = {
  rounds: 5,
  seconds: 2,
  warmSeconds: 4,
  disk: 12,
  stripes: [0, 3, 6],
  slowDisk: 2,
  slowStripes: [0, 6],
  inFlightMs: 400,
}

export const disaggregated = scenario<Params, Result>({
  name: 'paper-disaggr',
  group: 'paper',
  title: 'Separate log servers',
  params: {
    tiny: { ...short, rounds: 1, seconds: 0.2, warmSeconds: 0.1, stripes: [0, 2], slowStripes: [] },
    short,
    full: { ...short, rounds: 15, seconds: 10, stripes: [0, 2, 3, 6] },
  },
  seconds: p => setupsOf(p).length * (6 + 3 * p.warmSeconds + p.rounds * 2 * (p.seconds + 0.6)),
  run: async (p, context) => {
    const sides: Side[] = []
    // One cluster at a time, because idle nodes use CPU too.
    for (const setup of setupsOf(p)) sides.push(await measure(setup, p, context))
    return { sides }
  },
  section,
})

function setupsOf(p: Params): readonly Setup[] {
  return [
    ...p.stripes.map(stripes => ({ disk: p.disk, stripes })),
    ...p.slowStripes.map(stripes => ({ disk: p.slowDisk, stripes })),
  ]
}

/** MB/s that the disks allow. */
function diskLimit({ disk, stripes }: Setup): number {
  return stripes === 0 ? disk / (1 + databaseShare) : disk * stripes
}

function nodesOf({ disk, stripes }: Setup): readonly NodeOptions[] {
  const env = { BENCH_DISK_MB: String(disk) }
  const converged = { env: { ...env, BENCH_DISK_FACTOR: String(1 + databaseShare) } }
  if (stripes === 0) return Array.from({ length: replicas }, () => converged)
  const logServer: NodeOptions = { roles: ['logserver'], env }
  return [{ roles: ['broker'] }, ...Array.from({ length: replicas * stripes }, () => logServer)]
}

async function measure(setup: Setup, p: Params, context: BenchContext): Promise<Side> {
  const native = `native,replicas=${replicas}`
  const cluster = await startCluster(context, native, nodesOf(setup))
  const url = cluster.urls[0] as string
  if (setup.stripes > 1) await switchTo(url, `striped:${setup.stripes},servers=disjoint:${native}`)
  const load = { url, inFlight: Math.ceil((diskLimit(setup) * 1000 * p.inFlightMs) / 65_536) }
  await throughputOf(load, p.warmSeconds * Math.max(1, setup.stripes))
  const alone: number[] = []
  const withConsumer: number[] = []
  for (let round = 1; round <= p.rounds; round++) {
    withConsumer.push(await throughputWithConsumer(load, p.seconds))
    alone.push(await throughputOf(load, p.seconds))
    context.tick(`${nameOf(setup)}, round ${round} of ${p.rounds}`)
  }
  await cluster.stop('SIGKILL')
  return { ...setup, throughput: spreadOf(alone), withConsumer: spreadOf(withConsumer) }
}

function nameOf({ stripes }: Setup): string {
  return stripes === 0
    ? `converged, ${replicas} nodes`
    : `disaggregated, ${replicas * stripes} log servers`
}

function section({ sides }: Result, p: Params): Section {
  const convergedOf = ({ disk }: Setup): number =>
    sides.find(side => side.disk === disk && side.stripes === 0)?.throughput.median ?? Number.NaN
  return {
    body: blocks(
      `\`native\` with ${replicas} replicas and default settings, on emulated disks. One producer keeps
      ${p.inFlightMs} ms of the disk limit in flight, in 64 KiB batches. A *converged* node shares its disk equally with
      an emulated database; *disaggregated* log servers have their own, and each ${replicas} of them form a stripe. The
      setup therefore determines the possible gain. Delos reports up to 10×. The setups run one after another. All
      nodes share this machine's cores, so the largest setup is repeated with slower disks.`,
      table(
        ['setup', 'MB/s per disk', 'limit', 'MB/s', 'of the limit', 'gain', 'with a consumer'],
        sides.map(side => [
          nameOf(side),
          side.disk,
          number(diskLimit(side)),
          spread(side.throughput),
          `${Math.round((100 * side.throughput.median) / diskLimit(side))}%`,
          `${number(side.throughput.median / convergedOf(side))}×`,
          spread(side.withConsumer),
        ]),
      ),
    ),
  }
}
