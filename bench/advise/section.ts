// Presents the results of `advise`.

import { goalsText } from '../report/goals.ts'
import { blocks, number, percent, table } from '../report/text.ts'
import type { Section } from '../scenario.ts'
import {
  isInRange,
  namesTruth,
  type Outcome,
  type Params,
  type Result,
  score,
  worthwhileGain,
} from './result.ts'

export function section({ outcomes }: Result, p: Params): Section {
  const { named, recommended, inRange, losing, missed, halfWidth } = score(outcomes)
  return {
    body: blocks(
      `Each setup limits one resource, and runs \`logloom log advise\` after ${p.warmSeconds + p.beforeSeconds} s of
      load. Its rates, sizes and nodes are drawn from seed ${p.seed}. The log starts on \`file\` or
      \`native,replicas=3\`, unless noted. The kernel limits the links, as in
      [\`scale-nodes\`](scale.md#more-nodes-scale-nodes). **Disks and sync times are emulated** on files in memory, and
      S3 is MinIO behind a proxy. The scenario needs root on Linux; \`--set seed=N\` and \`--set setups=NAME\` vary it.`,
      p.checkout === '' ? '' : `**These figures are of \`${p.checkout}\`.**`,
      ...tables(outcomes),
      `An answer is right if it names the limited resource, in a cluster a node that has the limit, and on a standalone
      broker the limited directory. Without a recommendation, the log is switched to the spec that an operator would
      try. Each gain is a single measurement from the brokers' metrics: ${p.afterSeconds} s after the switch against
      ${p.beforeSeconds} s before it.`,
    ),
    headlines: [
      { label: 'Bottlenecks named correctly', value: `${named} of ${outcomes.length}` },
      {
        label: 'Gains in their range',
        value: `${inRange} of ${recommended}; the widest range is ±${percent(halfWidth)}`,
      },
      { label: 'Recommended switches that lost throughput', value: String(losing) },
      {
        label: `Gains of at least ${worthwhileGain}× that were not recommended`,
        value: String(missed),
      },
    ],
  }
}

export function printout({ outcomes }: Result): string {
  const { named, recommended, inRange, losing, missed, halfWidth } = score(outcomes)
  return blocks(
    ...tables(outcomes),
    goalsText([
      {
        label: 'bottlenecks named correctly',
        value: named,
        min: Math.ceil((outcomes.length * 11) / 12),
      },
      { label: 'gains outside their range', value: recommended - inRange, max: 0 },
      { label: 'widest range, ± %', value: Math.round(100 * halfWidth), max: 30 },
      { label: 'recommended switches that lose', value: losing, max: 0 },
      { label: 'gains that were not recommended', value: missed, max: 0 },
    ]),
  )
}

/** A progress report. */
export function describeOutcome(outcome: Outcome): string {
  const { setup, recordsPerSecond } = outcome
  return [setup, `${number(recordsPerSecond)} records/s`, ...answerCells(outcome)].join(', ')
}

function tables(outcomes: readonly Outcome[]): readonly string[] {
  return [
    table(
      ['setup', 'conditions', 'limit on'],
      outcomes.map(({ setup, description, truth }) => [
        setup,
        description,
        truth.directory ?? truth.nodes?.join(', ') ?? '–',
      ]),
    ),
    table(
      ['setup', 'named', 'expected gain', 'switch to', 'gain'],
      outcomes.map(outcome => [outcome.setup, ...answerCells(outcome)]),
    ),
  ]
}

function answerCells(outcome: Outcome): readonly string[] {
  const { advice, truth, tried } = outcome
  const { resource, node, directory } = advice.bottleneck
  const place = truth.directory === undefined ? truth.nodes && node : directory
  const range = advice.recommendation?.gain
  const mark = (text: string, isRight: boolean): string => (isRight ? text : `${text} **wrong**`)
  return [
    mark(place === undefined ? resource : `${resource}, ${place}`, namesTruth(outcome)),
    range ? mark(`${number(range.low)}–${number(range.high)}×`, isInRange(outcome)) : 'none',
    tried ? `\`${tried.spec}\`` : '–',
    tried ? `${number(tried.gain)}×` : '–',
  ]
}
