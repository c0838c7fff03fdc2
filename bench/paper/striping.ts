// Failures that striping tolerates at equal throughput (Delos: "double the failure threshold"), with and without a
// network bandwidth limit.

import { type NodeOptions, startCluster } from '../brokers.ts'
import { alternate } from '../context.ts'
import { blocks, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { ratioOf, type Spread, spreadOf } from '../stats.ts'
import { throughputWith } from './switched-load.ts'

interface Params {
  readonly rounds: number
  readonly seconds: number
  /** MB/s that each node sends. */
  readonly network: number
}

interface Row {
  readonly spec: string
  /** Node failures that the loglet tolerates. */
  readonly bears: number
  readonly limited: Spread
  readonly free: Spread
  /** Relative to the first row. */
  readonly limitedRatio: Spread
  readonly freeRatio: Spread
}

interface Result {
  readonly rows: readonly Row[]
}

const nodes = 5
const inFlight = 48
const sides = [
  { spec: 'native,replicas=3', bears: 1 },
  { spec: 'native,replicas=5', bears: 2 },
  { spec: 'striped:5,servers=shared:native,replicas=5', bears: 2 },
] as const

export const striping = scenario<Params, Result>({
  name: 'paper-striping',
  group: 'paper',
  title: 'Striping',
  params: {
    tiny: { rounds: 1, seconds: 0.3, network: 24 },
    short: { rounds: 5, seconds: 1.2, network: 24 },
    full: { rounds: 15, seconds: 10, network: 24 },
  },
  seconds: p => 13 + p.rounds * 6 * (p.seconds + 1.1),
  run: async (p, context) => {
    const clusterOf = (
      env: Readonly<Record<string, string>>,
    ): Promise<{ urls: readonly string[] }> => {
      // One broker only: more would each read the whole log over the network and distort the comparison.
      const rest: NodeOptions = { roles: ['logserver'], env }
      return startCluster(context, 'native', [
        { env },
        ...Array.from({ length: nodes - 1 }, () => rest),
      ])
    }
    const limited = await clusterOf({ BENCH_NIC_MB: String(p.network) })
    const free = await clusterOf({})
    const both = [limited, free].flatMap(({ urls: [url = ''] }) =>
      sides.map(({ spec }) => ({ url, spec, inFlight })),
    )
    const results = await alternate(context, p.rounds, both, load =>
      throughputWith(load, p.seconds),
    )
    const at = (i: number): readonly number[] => results[i] ?? []
    return {
      rows: sides.map(({ spec, bears }, i) => ({
        spec,
        bears,
        limited: spreadOf(at(i)),
        free: spreadOf(at(sides.length + i)),
        limitedRatio: ratioOf(at(i), at(0)),
        freeRatio: ratioOf(at(sides.length + i), at(sides.length)),
      })),
    }
  },
  section,
})

function section({ rows }: Result, p: Params): Section {
  return {
    body: blocks(
      `${nodes} nodes, ${inFlight} batches in flight. When the sequencer's network is the bottleneck (emulated:
      ${p.network} MB/s per node), striping tolerates twice the failures at the same throughput, as in Delos.`,
      table(
        ['loglet', 'failures tolerated', 'MB/s, limited network', 'MB/s, unlimited'],
        rows.map(row => [`\`${row.spec}\``, row.bears, spread(row.limited), spread(row.free)]),
      ),
    ),
  }
}
