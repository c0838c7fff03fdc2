// The report of the scenario scale-background.

import type { LongestTurn } from '../emulate/turns.ts'
import { goalsText } from '../report/goals.ts'
import { blocks, count, number, spread, table } from '../report/text.ts'
import type { Section } from '../scenario.ts'
import { medianOf, spreadOf } from '../stats.ts'
import { activities } from './activities.ts'
import type { BackgroundParams, BackgroundResult, Row } from './result.ts'
import { groups } from './sides.ts'

const turnMsMax = 25
const sideLabels = { logloom: 'Logloom', baseline: 'baseline', kafka: 'Kafka' } as const

export function backgroundSection(
  { kafkaVersion, rows }: BackgroundResult,
  p: BackgroundParams,
): Section {
  return {
    body: blocks(
      `Each broker has ${count(p.topics * p.partitions)} partitions in ${p.topics} topics, with ${p.batches} records of
        200 B in each, and ${groups.length} groups that lag on all of them. During an activity, the Java producer of
        Kafka ${kafkaVersion} sends ${p.rate} records a second to another topic, with \`linger.ms=0\`. Only Logloom
        syncs before the ack. Its tail cache is 1 MiB, so that replays read the log.`,
      `A *turn* is the CPU time of Logloom's main thread in one iteration of the event loop. The table has the longest
        turn of each round, and the garbage collection (GC) within the longest of all. Latencies cover the sends of all
        rounds, and include waits for the cores, which the activity's client uses too. With so few sends, p99.9 is close
        to the maximum. A round lasts at least ${p.roundSecondsMin} s, and an activity is not repeated after
        ${p.activitySeconds} s. The first round counts too, although its code is not compiled yet.`,
      p.baseline === '' ? '' : `The *baseline* is the broker of \`${p.baseline}\`.`,
      figuresTable(rows),
      activities
        .filter(({ name }) => p.activities.includes(name))
        .map(({ name, description }) => `- \`${name}\`: ${description}`)
        .join('\n'),
      'To run a part, use for example `--set activities=none,scrape --set sides=logloom`.',
    ),
  }
}

export function backgroundPrintout({ rows }: BackgroundResult): string {
  const goals = activities
    .filter(({ isOnce }) => !isOnce)
    .map(({ name }) => {
      const row = rows.find(({ activity, side }) => activity === name && side === 'logloom')
      return {
        label: `longest turn, ms: ${name}`,
        value: row && longestTurn(row)?.cpuMs,
        max: turnMsMax,
      }
    })
  return blocks(figuresTable(rows), goalsText(goals))
}

function figuresTable(rows: readonly Row[]): string {
  return table(
    [
      'activity',
      'broker',
      'rounds',
      'seconds',
      'longest turn ms',
      'GC ms',
      'sends',
      'p50 ms',
      'p99.9 ms',
    ],
    rows.map(row => [
      `\`${row.activity}\``,
      sideLabels[row.side],
      row.seconds.length,
      medianOf(row.seconds).toFixed(2),
      row.turns.length === 0 ? '–' : spread(spreadOf(row.turns.map(({ cpuMs }) => cpuMs))),
      number(longestTurn(row)?.gcMs ?? Number.NaN),
      count(row.sends),
      number(row.p50),
      number(row.p999),
    ]),
  )
}

function longestTurn({ turns }: Row): LongestTurn | undefined {
  return turns.toSorted((a, b) => b.cpuMs - a.cpuMs)[0]
}
