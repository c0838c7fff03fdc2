// The report's section on everyday operations.

import { blocks, bytesText, count, number, oneLine, table, timesSpread } from '../report/text.ts'
import type { Comparison, Section } from '../scenario.ts'
import { medianOf } from '../stats.ts'
import {
  type EverydayParams,
  type EverydayResult,
  type Measurement,
  type Round,
  ratioTo,
  type SideName,
} from './result.ts'
import { type Input, idleRow, rows, sizes } from './rows.ts'
import { idleRoundScale } from './trials.ts'

export const sideTitles: Readonly<Record<SideName, string>> = {
  logloom: 'Logloom',
  redis: 'Redis',
  bullmq: 'BullMQ',
  'bullmq-unsynced': 'unsynced',
  floor: 'bare Node',
  kcat: 'kcat',
  sdk: 'SDK',
  nats: 'NATS',
  baseline: 'baseline',
}
const otherSides = Object.keys(sideTitles).slice(1) as readonly SideName[]

const summaryLabels: Readonly<Partial<Record<SideName, string>>> = {
  redis: 'Sends, transactions and tables vs synced Redis',
  bullmq: 'Jobs vs BullMQ, synced',
  'bullmq-unsynced': 'Jobs vs BullMQ',
  floor: 'HTTP vs a bare Node server, synced',
  sdk: 'SQL vs the same call in the SDK',
  kcat: 'The CLI vs kcat',
  nats: 'Restarts per second vs NATS',
}

export function everydaySection(result: EverydayResult, p: EverydayParams): Section {
  const { versions, measurements } = result
  return {
    body: blocks(
      `${versions.join(', ')}. Logloom has its default settings. Like it, the peers sync before they acknowledge a
      write, except the one named *unsynced*.`,
      [
        `- *Redis* has \`appendfsync always\`, and no snapshots or rewrites. Its client is ioredis, with automatic
        pipelining for concurrent callers. A stream stands for a partition, and a hash for a table.`,
        `- *BullMQ* runs on that Redis, and *unsynced* is BullMQ on Redis with its default settings. A Logloom worker
        starts its next job before the ack is confirmed; BullMQ's waits.`,
        `- *Bare Node* is a limit and not a rival: an HTTP server that parses a body once and commits groups of bodies
        to a preallocated file. It serves reads from memory, and has no index, checksums, permissions or recovery.`,
        '- *kcat* and the *SDK* are other clients of the same Logloom broker. *NATS* stores a JetStream stream.',
      ].join('\n'),
      `Each side's client is a process of its own, and checks what it reads and how much was stored. The rows whose
      names have the same first part share their servers and clients. Rounds take ${p.seconds} s or one call. Logloom
      warms up for ${p.warmUpSeconds} s in each row, and twice as long after a start. The rounds of \`${idleRow}\` take
      ${number(idleRoundScale * p.seconds)} s. Clients and servers compete for the same cores.`,
      descriptions(measurements),
      figuresText(result),
    ),
    comparisons: [
      ...otherSides.flatMap(side => rateComparison(measurements, side) ?? []),
      {
        label: 'Idle CPU vs NATS',
        isLowerBetter: true,
        cases: casesOf(measurements.filter(isIdle), 'nats', 'cpu'),
      },
    ],
  }
}

const isIdle = ({ row }: Measurement): boolean => row === idleRow

function descriptions(measurements: readonly Measurement[]): string {
  const lines = rows.flatMap(({ name, description, load }) => {
    const inputs = measurements.filter(({ row }) => row === name)
    const hasStored = ['get', 'scan', 'select', 'page', 'reconnect'].includes(load)
    const text = inputs.map(({ input }) => describeInput(input, hasStored)).join('; ')
    if (inputs.length === 0) return []
    return `- \`${name}\`: ${description}${load === 'lock' ? '' : ` (${text})`}.`
  })
  return blocks(
    'The list says what counts as one operation. The small and the large input follow in parentheses.',
    lines.join('\n'),
  )
}

function describeInput({ valueBytes, stored, perCall }: Input, hasStored: boolean): string {
  const values = `${perCall > 1 ? `${count(perCall)} × ` : ''}${bytesText(valueBytes)}`
  return hasStored ? `${values}, ${count(stored)} stored` : values
}

/** The tables, and the sides that are missing from them. */
export function figuresText({ measurements, notRun }: EverydayResult): string {
  const headers = ['row', 'peer', 'rate', 'CPU', 'our ops/s', 'its ops/s', 'our µs', 'its µs']
  return blocks(
    ...notRun.map(({ side, reason }) => `**Not run: ${sideTitles[side]}**: ${oneLine(reason)}.`),
    `*Rate* and *CPU* are Logloom's figure divided by the peer's, so a high rate and a low CPU are good. The µs are CPU
    time per operation, as server + client, with their child processes.`,
    ...sizes.flatMap(size => {
      const lines = measurements.filter(each => each.size === size).flatMap(tableRows)
      return lines.length === 0 ? [] : [`With ${size} inputs:`, table(headers, lines)]
    }),
  )
}

function tableRows(measurement: Measurement): readonly (readonly string[])[] {
  const { row, rounds } = measurement
  const median = (side: SideName | undefined, key: keyof Round): string =>
    number(medianOf((side && rounds[side])?.map(round => round[key]) ?? []))
  const rateOf = (side?: SideName): string =>
    isIdle(measurement) ? '–' : median(side, 'perSecond')
  const cpuOf = (side?: SideName): string =>
    side ? `${median(side, 'serverUs')} + ${median(side, 'clientUs')}` : '–'
  const measured = otherSides.filter(side => rounds[side] !== undefined)
  return (measured.length === 0 ? [undefined] : measured).map((side, i) => {
    const rate = side && !isIdle(measurement) ? ratioTo(measurement, side, 'rate') : undefined
    const cpu = side && ratioTo(measurement, side, 'cpu')
    const cpuText = cpu && (isIdle(measurement) ? timesSpread(cpu) : `${number(cpu.median)}×`)
    return [
      i === 0 ? row : '',
      side ? sideTitles[side] : '',
      rate ? timesSpread(rate) : '–',
      cpuText ?? '–',
      i === 0 ? rateOf('logloom') : '',
      rateOf(side),
      i === 0 ? cpuOf('logloom') : '',
      cpuOf(side),
    ]
  })
}

function rateComparison(all: readonly Measurement[], side: SideName): Comparison | undefined {
  const label = summaryLabels[side]
  const active = all.filter(each => !isIdle(each))
  return label === undefined ? undefined : { label, cases: casesOf(active, side, 'rate') }
}

function casesOf(
  measurements: readonly Measurement[],
  side: SideName,
  figure: 'rate' | 'cpu',
): Comparison['cases'] {
  return measurements.flatMap(each => {
    const ratio = ratioTo(each, side, figure)
    const name = `\`${each.row}\`${each.size === 'large' ? ', large' : ''}`
    return ratio === undefined ? [] : [{ name, value: ratio.median }]
  })
}
