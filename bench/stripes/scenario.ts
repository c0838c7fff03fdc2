// What stripes cost a write, beside `native`: the real loglets on many nodes, in virtual time.

import type {
  AppendCase,
  AppendCosts,
  LinkCase,
  StageCosts,
} from '../../test/harness/append-costs.ts'
import { scriptOf, startProcess } from '../../test/harness/processes.ts'
import { largeClusterSpec } from '../../wire/text/striping-advice.ts'
import { secondsText } from '../links/text.ts'
import { stripedSpec } from '../nodes/result.ts'
import { goalsText } from '../report/goals.ts'
import { blocks, count, number, percent, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { sum } from '../stats.ts'

interface Params {
  readonly nodes: readonly number[]
  readonly records: number
  readonly stageSeconds: number
}

type Row = AppendCase & AppendCosts

interface Result {
  readonly rows: readonly Row[]
  readonly links: readonly { readonly nodes: number; readonly stages: readonly StageCosts[] }[]
}

const usualRate = 500
const highRate = 2000
const replicas = 3
const linkSpecs = [`native,replicas=${replicas}`, stripedSpec, `native,replicas=${replicas}`]

export const stripeCosts = scenario<Params, Result>({
  name: 'scale-stripes',
  group: 'scale',
  title: 'The cost of stripes',
  params: {
    tiny: { nodes: [3], records: 20, stageSeconds: 0.5 },
    short: { nodes: [3, 6, 9], records: 1000, stageSeconds: 14 },
    full: { nodes: [3, 6, 9], records: 5000, stageSeconds: 40 },
  },
  seconds: p =>
    casesOf(p).length * (1 + p.records / 500) + (sum(p.nodes) * (5 + p.stageSeconds)) / 3,
  run: async (p, context) => {
    const measure = async <T>(input: AppendCase | LinkCase): Promise<T> => {
      const script = scriptOf('test/simulation/costs/print-costs.js')
      const child = startProcess(script, [JSON.stringify(input)])
      context.defer(() => child.stop())
      const costs = JSON.parse(await child.line()) as T
      context.tick(`measured ${input.nodes} nodes`)
      return costs
    }
    const rows: Row[] = []
    for (const each of casesOf(p)) rows.push({ ...each, ...(await measure<AppendCosts>(each)) })
    const links: Result['links'][number][] = []
    const { stageSeconds } = p
    for (const nodes of p.nodes)
      links.push({ nodes, stages: await measure({ nodes, specs: linkSpecs, stageSeconds }) })
    return { rows, links }
  },
  section,
  printout: result => blocks(costsTable(result), linksTable(result), goalsTable(result)),
})

/** Each cluster size at the usual rate, and the largest one with other loads too. */
function casesOf({ nodes, records }: Params): readonly AppendCase[] {
  const usual = { rate: usualRate, largeShare: 0, records }
  const largest = { ...usual, nodes: Math.max(...nodes) }
  const loads = [{ rate: 20 }, { rate: highRate }, { largeShare: 0.1 }, { largeShare: 1 }]
  const onBoth = (load: Omit<AppendCase, 'spec'>): readonly AppendCase[] =>
    ['native', stripedSpec].map(spec => ({ ...load, spec }))
  return [
    ...nodes.flatMap(size => onBoth({ ...usual, nodes: size })),
    { ...largest, spec: largeClusterSpec },
    ...loads.flatMap(load => onBoth({ ...largest, ...load })),
  ]
}

function section(result: Result, p: Params): Section {
  const cases = result.rows
    .filter(row => row.spec === stripedSpec)
    .map(row => ({ name: describe(row), value: row.p50Ms / nativeOf(result, row).p50Ms }))
  return {
    body: blocks(
      `The real loglets run **in virtual time**, where each hop and each sync takes 1 ms, and neither the CPU nor the
      bandwidth is a limit. Each node has a writer that appends at random times, and follows the log. A record is one
      entry of 200 B, or of 17 KiB if it is large. Its latency lasts until its own node has read it, and the counts are
      per record, of ${count(p.records)} in each row. Fillers include the padding before large entries, which has no
      message or sync of its own. \`native\` has five replicas from five nodes on, and \`${stripedSpec}\` has three.`,
      costsTable(result),
      `**On full links**, whole nodes run the load and the switches of \`scale-nodes\` in virtual time, on a model of TCP
      without packet headers or losses. So this is what the protocols allow if the CPU is no limit. Each stage lasts
      ${p.stageSeconds} s after its warm-up. The times are in seconds, and the switch has no process to start.`,
      linksTable(result),
    ),
    comparisons: [{ label: 'Simulated p50, stripes ÷ native', cases, isLowerBetter: true }],
  }
}

function describe({ nodes, rate, largeShare }: AppendCase): string {
  const large = largeShare > 0 ? `, ${percent(largeShare)} large` : ''
  return `${nodes} nodes, ${count(rate)}/s${large}`
}

function nativeOf({ rows }: Result, row: Row): Row {
  return rows.find(each => each.spec === 'native' && describe(each) === describe(row)) as Row
}

function costsTable({ rows }: Result): string {
  return table(
    ['load', 'loglet', 'messages', 'syncs', 'fillers', 'p50 ms', 'p99 ms'],
    rows.map(row => [
      describe(row),
      `\`${row.spec}\``,
      ...[row.messages, row.syncs, row.fillers, row.p50Ms, row.p99Ms].map(number),
    ]),
  )
}

function linksTable({ links }: Result): string {
  return table(
    ['nodes', 'switch to', 'MB/s', 'share of the limit', 'switch', 'gap', 'without a switch'],
    links.flatMap(({ nodes, stages }) =>
      stages
        .slice(1)
        .map(({ spec, megabytesPerSecond: rate, switchMs, gapMs, steadyGapMs }, i) => [
          nodes,
          `\`${spec}\``,
          number(rate),
          spec === stripedSpec ? percent((rate * replicas) / nodes) : '–',
          ...[switchMs, gapMs, Math.max(steadyGapMs, stages[i]?.steadyGapMs ?? 0)].map(secondsText),
        ]),
    ),
  )
}

function goalsTable(result: Result): string {
  const [usual, high] = [usualRate, highRate].map(rate =>
    result.rows.find(
      row =>
        row.nodes === 9 && row.spec === stripedSpec && row.rate === rate && row.largeShare === 0,
    ),
  )
  return goalsText([
    {
      label: 'p50 against native',
      value: usual && usual.p50Ms / nativeOf(result, usual).p50Ms,
      max: 1.2,
    },
    { label: 'messages per record', value: usual?.messages, max: 20 },
    { label: 'fillers per record', value: usual?.fillers, max: 0.05 },
    { label: `p99 ms at ${count(highRate)} records/s`, value: high?.p99Ms, max: 21 },
  ])
}
