// The report's section on the SDK's workloads.

import { barsSvg } from '../report/bars.ts'
import { blocks, count, number, oneLine, spread, table, timesSpread } from '../report/text.ts'
import type { Comparison, Plot, Section } from '../scenario.ts'
import { medianOf, type Spread, spreadOf } from '../stats.ts'
import {
  bulkCalls,
  burstRecords,
  defaultPartitions,
  type Round,
  type Row,
  rateRatio,
  type SdkParams,
  type SdkResult,
  type SideName,
  stepRecords,
} from './result.ts'

/** The warm-up of each workload on each side, and that of Kafka after its start, in round durations. */
export const warmUpRounds = 4.5
export const kafkaWarmUpRounds = 40

/** In the order of the report. */
export const sideTitles: Readonly<Record<SideName, string>> = {
  sdk: 'SDK',
  baseline: 'baseline SDK',
  'plt/logloom': 'Kafka client on Logloom',
  'plt/kafka': 'Kafka client on Kafka',
  'plt/synced': 'Kafka client on synced Kafka',
  nats: 'NATS',
  'nats/newer': 'newer NATS',
}
const sides = Object.keys(sideTitles) as readonly SideName[]

export function sdkSection(result: SdkResult, p: SdkParams): Section {
  const plots = ratioPlots(result.rows)
  return {
    body: blocks(
      `${result.versions.join(', ')}. The *Kafka client* is @platformatic/kafka. **All sides have default settings,
      which differ in durability:** Logloom syncs before each ack and the SDK's producer is idempotent; Kafka does not
      sync and the Kafka client is not idempotent; NATS stores nothing. The exception is *synced* Kafka,
      which has \`log.flush.interval.messages=1\`. Records have a key and about 200 B of JSON,
      which the clients serialize and parse.`,
      descriptions(p),
      plots.length === 0 ? '' : '{plot:ratios}',
      `Each side has its own server, and a new client process for each workload. Rounds take ${p.seconds} s, and follow
      a warm-up of ${number(warmUpRounds * p.seconds)} s; \`fanout\` takes less, and \`consume\` one pass for each.
      Kafka first gets ${number(kafkaWarmUpRounds * p.seconds)} s of \`callers:64\`. The Kafka client's consumer has
      a \`maxWaitTime\` of 500 ms, so that it closes sooner. Clients and servers compete for the same cores.`,
      p.baseline === '' ? '' : `The *baseline* is the SDK and the broker of \`${p.baseline}\`.`,
      figuresText(result),
    ),
    plots,
    comparisons: [
      { label: 'The SDK vs a Node client on Kafka', cases: casesVersus(result, 'plt/kafka') },
      {
        label: 'The SDK vs a Node client on Kafka, synced',
        cases: casesVersus(result, 'plt/synced'),
      },
      { label: 'The SDK vs that client on Logloom', cases: casesVersus(result, 'plt/logloom') },
      { label: 'Fan-out vs the faster NATS', cases: casesVersus(result, 'nats') },
    ],
  }
}

function descriptions({ backlog }: SdkParams): string {
  return [
    `\`callers:N\`: N loops of \`await send(record)\`, to ${defaultPartitions} partitions.`,
    `\`keyed:N\`: one loop sends ${stepRecords} records to N partitions and waits for their acks.`,
    `\`bulk:N\`: full speed to N partitions. The SDK uses \`ready\` and \`enqueue\`, and the Kafka client has
    ${bulkCalls.inFlight} sends of ${count(bulkCalls.records)} records in flight.`,
    `\`paced:N\`: N single sends per second to ${defaultPartitions} partitions, regardless of acks. Latency counts from
    the call.`,
    '`live:N`: like `keyed`, but a consumer group in the same process handles each step before the next one.',
    `\`consume:N\`: reads ${count(backlog)} records that \`keyed\` wrote and that have left the tail cache: in a new
    *group*, including the time to join it, or as a *replay* with \`client.read\`.`,
    `\`fanout:N\`: one topic to N minimal WebSocket clients, which use no client library. Each *single* message, or
    *burst* of ${burstRecords}, reaches all of them before the next is sent. Figures are per delivery. NATS 2.9
    sends a burst to a subscriber in one write. Versions 2.12 and 2.15 wake its writer for each message, and take
    several.`,
  ]
    .map(text => `- ${text}`)
    .join('\n')
}

/** The tables, and the sides that are missing from them. */
export function figuresText({ rows, memory, notRun }: SdkResult): string {
  const memoryRows = memory.flatMap(({ workload, sides: measured }) =>
    sides.flatMap(side => {
      const kib = measured[side]
      if (kib === undefined) return []
      return [[`\`${workload}\``, sideTitles[side], number(kib.idle), number(kib.afterLoad)]]
    }),
  )
  return blocks(
    ...notRun.map(({ side, reason }) => `**Not run: ${sideTitles[side]}**: ${oneLine(reason)}.`),
    `The ratio is the SDK's rate divided by that row's. CPU time is per record and counts all threads except the JVM's
    compiler; Logloom's main thread is in parentheses. Latency is that of one call or step.`,
    table(
      ['workload', 'side', 'records/s', 'ratio', 'client µs', 'broker µs', 'machine µs', 'p50 ms'],
      rows.flatMap(tableRows),
    ),
    memoryRows.length === 0 ? '' : "Growth of the server's resident memory, in KiB per connection:",
    memoryRows.length === 0
      ? ''
      : table(['workload', 'side', 'idle', 'after the load'], memoryRows),
  )
}

function tableRows(row: Row): readonly (readonly string[])[] {
  return sides
    .filter(side => row.rounds[side] !== undefined)
    .map((side, i) => {
      const rounds = row.rounds[side] ?? []
      const median = (key: keyof Round): string =>
        number(medianOf(rounds.flatMap(round => round[key] ?? [])))
      const ratio = side === 'sdk' ? undefined : rateRatio(row, side)
      const main = rounds[0]?.mainUs === undefined ? '' : ` (${median('mainUs')})`
      return [
        i === 0 ? `\`${row.name}\`` : '',
        sideTitles[side].replace('Kafka client', 'client'),
        spread(spreadOf(rounds.map(round => round.perSecond))),
        ratio === undefined ? '' : timesSpread(ratio),
        median('clientUs'),
        median('brokerUs') + main,
        median('machineUs'),
        median('p50'),
      ]
    })
}

function ratiosVersus(
  rows: readonly Row[],
  side: SideName,
): readonly { readonly name: string; readonly ratio: Spread }[] {
  return rows.flatMap(row => {
    const ratio = side === 'nats' ? ratioToFasterNats(row) : rateRatio(row, side)
    return ratio === undefined ? [] : [{ name: row.name, ratio }]
  })
}

function ratioToFasterNats(row: Row): Spread | undefined {
  const ratios = (['nats', 'nats/newer'] as const).flatMap(side => rateRatio(row, side) ?? [])
  return ratios.toSorted((a, b) => a.median - b.median)[0]
}

function casesVersus({ rows }: SdkResult, side: SideName): Comparison['cases'] {
  return ratiosVersus(rows, side).map(({ name, ratio }) => ({
    name: `\`${name}\``,
    value: ratio.median,
  }))
}

function ratioPlots(rows: readonly Row[]): readonly Plot[] {
  const ratios = [...ratiosVersus(rows, 'plt/kafka'), ...ratiosVersus(rows, 'nats')]
  if (ratios.length === 0) return []
  const title = "The SDK's rate relative to the Kafka client on Kafka, or for fan-out to NATS"
  const svg = barsSvg({
    title,
    axis: 'Kafka or NATS = 1; higher is better',
    series: ['SDK'],
    groups: ratios.map(({ name, ratio }) => ({ name, values: [ratio] })),
  })
  return [{ name: 'ratios', alt: title, svg }]
}
