// Failures that striping tolerates at equal throughput (Delos: "double the failure threshold"), with and without a
// network bandwidth limit.

import { type NodeOptions, startCluster } from '../brokers.ts'
import { resolveBaseline } from '../compare/baseline.ts'
import { alternate, type BenchContext } from '../context.ts'
import {
  estimateSeconds,
  type LinkParams,
  type LinkResult,
  linkParams,
  runOnLinks,
} from '../links/link-run.ts'
import { checksText } from '../links/text.ts'
import { blocks, number, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { type Spread, spreadOf } from '../stats.ts'
import { paperTable } from './paper-table.ts'
import { throughputWith } from './switched-load.ts'

interface Params extends LinkParams {
  /** The number of rounds in the measurement without a limit. */
  readonly rounds: number
  readonly seconds: number
}

interface Result {
  readonly limited: LinkResult
  /** MB/s of each stage. */
  readonly unlimited: readonly Spread[]
}

const nodes = 5
const inFlight = 48
const stages = [
  { spec: 'native,replicas=3', replicas: 3 },
  { spec: 'native,replicas=5', replicas: 5 },
  { spec: 'striped:5,servers=shared:native,replicas=5', replicas: 5 },
] as const

export const striping = scenario<Params, Result>({
  name: 'paper-striping',
  group: 'paper',
  title: 'Striping',
  needsRoot: true,
  params: {
    tiny: { ...linkParams.tiny, rounds: 1, seconds: 0.3 },
    short: { ...linkParams.short, link: 2, rounds: 5, seconds: 1.2 },
    full: { ...linkParams.full, link: 2, rounds: 15, seconds: 10 },
  },
  seconds: p =>
    estimateSeconds(p, nodes, stages.length) + 7 + p.rounds * stages.length * (p.seconds + 1.1),
  run: async (p, context) => ({
    limited: await runOnLinks({ ...p, nodes, stages }, context),
    unlimited: await measureUnlimited(p, context),
  }),
  section,
  printout: (result, p) => section(result, p).body,
})

async function measureUnlimited(p: Params, context: BenchContext): Promise<readonly Spread[]> {
  const logServers = Array.from(
    { length: nodes - 1 },
    (): NodeOptions => ({ roles: ['logserver'] }),
  )
  const checkout = resolveBaseline(p.checkout, context)
  const { urls } = await startCluster(context, 'native', [{}, ...logServers], checkout)
  const rounds = await alternate(context, p.rounds, stages, ({ spec }) =>
    throughputWith({ url: urls[0] as string, spec, inFlight }, p.seconds),
  )
  return rounds.map(spreadOf)
}

function section({ limited, unlimited }: Result, p: Params): Section {
  const [three = 0, five = 0, striped = 0] = limited.stages.map(each => each.megabytesPerSecond)
  const [freeThree = 0, , freeStriped = 0] = unlimited.map(each => each.median)
  return {
    body: blocks(
      `In Delos, striping doubles the number of tolerated failures without a loss of throughput. That matters where the
      sequencer's network is the bottleneck. So the kernel limits the links of ${nodes} nodes to ${p.link} MB/s, with the load and the method of
      [\`scale-nodes\`](scale.md#more-nodes-scale-nodes). Without that limit, the bottleneck is this machine's cores and
      disk, which all nodes share, so stripes only add work. In that run, one broker has ${inFlight} batches in flight.`,
      paperTable([
        [
          'throughput at twice the failures tolerated, striped',
          'no loss',
          `${number(striped / three)}× (limited links)`,
        ],
        ['the same with unlimited links', '–', `${number(freeStriped / freeThree)}×`],
        [
          'the same without striping, on five replicas',
          '–',
          `${number(five / three)}× (limited links)`,
        ],
      ]),
      table(
        ['loglet', 'failures tolerated', 'MB/s, limited links', 'MB/s, unlimited'],
        limited.stages.map(({ spec, replicas, megabytesPerSecond }, i) => [
          `\`${spec}\``,
          (replicas - 1) / 2,
          number(megabytesPerSecond),
          spread(unlimited[i] as Spread),
        ]),
      ),
      checksText([limited], p),
    ),
  }
}
