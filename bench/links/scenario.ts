// What a switch to a stripe per node gains on links that the kernel limits, and how long it takes under full load.

import { stripedSpec } from '../nodes/result.ts'
import { goalsText } from '../report/goals.ts'
import { blocks, number, percent, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { sum } from '../stats.ts'
import {
  estimateSeconds,
  type LinkParams,
  type LinkResult,
  linkParams,
  runOnLinks,
  type StageResult,
} from './link-run.ts'
import { copiesTolerance, deviationMax } from './samples.ts'
import { checksText, secondsText } from './text.ts'

interface Params extends LinkParams {
  readonly nodes: readonly number[]
}

interface Result {
  readonly runs: readonly LinkResult[]
}

interface Summary {
  readonly native: StageResult
  readonly striped: StageResult
  /** The MB/s that the links allow on stripes, and the share of it that was reached. */
  readonly limit: number
  readonly share: number
  readonly gain: number
}

const replicas = 3
const nativeSpec = `native,replicas=${replicas}`
const stages = [nativeSpec, stripedSpec, nativeSpec].map(spec => ({ spec, replicas }))

export const nodeScaling = scenario<Params, Result>({
  name: 'scale-nodes',
  group: 'scale',
  title: 'More nodes',
  needsRoot: true,
  params: {
    tiny: { ...linkParams.tiny, nodes: [3] },
    short: { ...linkParams.short, nodes: [3, 6, 9] },
    full: { ...linkParams.full, nodes: [3, 6, 9] },
  },
  seconds: p => sum(p.nodes.map(nodes => estimateSeconds(p, nodes, stages.length))),
  run: async (p, context) => {
    const runs: LinkResult[] = []
    for (const nodes of p.nodes) runs.push(await runOnLinks({ ...p, nodes, stages }, context))
    return { runs }
  },
  section,
  printout: ({ runs }, p) =>
    blocks(throughputTable(runs, p), switchTable(runs), checksText(runs, p), goalsTable(runs, p)),
})

function summarize(run: LinkResult, { link }: Params): Summary {
  const [before, striped, after] = run.stages as readonly [StageResult, StageResult, StageResult]
  const native = before.megabytesPerSecond > after.megabytesPerSecond ? before : after
  const limit = (link * run.nodes) / replicas
  const rate = striped.megabytesPerSecond
  return { native, striped, limit, share: rate / limit, gain: rate / native.megabytesPerSecond }
}

function section({ runs }: Result, p: Params): Section {
  const cases = runs.map(run => ({ name: `${run.nodes} nodes`, value: summarize(run, p).gain }))
  return {
    body: blocks(
      `The log is switched under full load from \`${nativeSpec}\` to \`${stripedSpec}\`, which also has three
      replicas, and back. Each node runs in a network namespace, with TLS, authentication, and its data in memory. The
      kernel (\`tc tbf\`) limits its link to ${p.link} MB/s in each direction, which clients and peers share. The rate is
      low to save CPU time.
      Each node has an SDK producer with default settings, which keeps
      ${p.inFlightKb} kB of 16 kB records unacknowledged. The scenario needs root on Linux, iproute2 and OpenSSL.`,
      `Throughput comes from the brokers' Prometheus metrics, which are scraped over a separate link. Each figure is a
      single measurement of a stage's last ${p.stageSeconds} s. A stage runs for up to ${p.stageSecondsMax} s, until health is
      \`ok\` and the replicas keep up: they sync three bytes per byte acknowledged, within ${percent(copiesTolerance)}.
      The run fails if a node's bytes by its metrics differ from its interface's TCP payload by more than
      ${percent(deviationMax)}.`,
      `**Throughput** in MB/s. The sequencer of \`native\` sends each byte to the two other replicas, except to one
      whose broker it came from. So its limit is between half a link and a whole one. Each of N
      striped nodes receives 3/N of the bytes, so their limit is N/3 links, of which packet headers take over 4%. The
      cores are those in use on the whole machine, on stripes: close to their total, the CPU is the limit and not the
      links. The figure for \`native\` is the better of its two stages.`,
      throughputTable(runs, p),
      `**The switch**, in seconds. The time of \`logloom log switch\` includes starting its process and connecting over
      the first node's link. The gaps between acks are the longest from the command's start until ${p.warmSeconds} s
      after its end. The gap without a switch is the longest in the rest of the stages before and after it. Health
      counts from the command's end until all nodes stay \`ok\`, and is checked every 2 s.`,
      switchTable(runs),
      checksText(runs, p),
    ),
    comparisons: [{ label: `Gain from a stripe per node, on ${p.link} MB/s links`, cases }],
  }
}

function throughputTable(runs: readonly LinkResult[], p: Params): string {
  return table(
    [
      'nodes',
      `\`${nativeSpec}\``,
      'striped',
      'limit',
      'share of the limit',
      'gain',
      'cores',
      'unrequested segments',
    ],
    runs.map(run => {
      const { native, striped, limit, share, gain } = summarize(run, p)
      const rates = [native.megabytesPerSecond, striped.megabytesPerSecond, limit].map(number)
      return [
        run.nodes,
        ...rates,
        percent(share),
        `${number(gain)}×`,
        number(striped.cores),
        run.unrequested.length,
      ]
    }),
  )
}

function switchTable(runs: readonly LinkResult[]): string {
  return table(
    [
      'nodes',
      'switch to',
      'command',
      'when idle',
      'gap, all producers',
      'without a switch',
      'gap, one producer',
      'health `ok`',
    ],
    runs.flatMap(run =>
      run.stages
        .slice(1)
        .map(({ spec, switch: command, gapMs, producerGapMs, healthyAfterMs }, i) => [
          run.nodes,
          `\`${spec}\``,
          ...[
            command?.commandMs,
            command?.idleCommandMs,
            gapMs,
            steadyGapMs(run, i),
            producerGapMs,
            healthyAfterMs,
          ].map(secondsText),
        ]),
    ),
  )
}

/** Of the stages before and after a switch, which are counted from 0. */
function steadyGapMs({ stages }: LinkResult, index: number): number {
  return Math.max(...stages.slice(index, index + 2).map(stage => stage.steadyGapMs))
}

function goalsTable(runs: readonly LinkResult[], p: Params): string {
  const switched = runs.flatMap(run => run.stages.slice(1))
  const nine = runs.find(run => run.nodes === 9)
  return goalsText([
    ...runs.map(run => ({
      label: `share of the limit, ${run.nodes} nodes`,
      value: summarize(run, p).share,
      min: run.nodes < 9 ? 0.88 : 0.85,
    })),
    { label: 'gain, 9 nodes', value: nine && summarize(nine, p).gain, min: 4 },
    {
      label: 'command, ms',
      value: Math.max(...switched.map(stage => stage.switch?.commandMs ?? 0)),
      max: 2000,
    },
    {
      label: 'what a switch adds to the gap between acks, ms',
      value: Math.max(
        ...runs.flatMap(run =>
          run.stages.slice(1).map(({ gapMs }, i) => gapMs - steadyGapMs(run, i)),
        ),
      ),
      max: 100,
    },
  ])
}
