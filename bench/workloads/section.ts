// The report's section on the workloads.

import { baselineText } from '../compare/baseline.ts'
import { barsSvg } from '../report/bars.ts'
import {
  blocks,
  bytesText,
  count,
  number,
  percent,
  spread,
  table,
  timesSpread,
} from '../report/text.ts'
import type { Comparison, Headline, Plot, Section } from '../scenario.ts'
import type { Spread } from '../stats.ts'
import {
  type Cost,
  catchUpGapBytes,
  figureOf,
  figureRatioOf,
  recordBytes,
  type SyncedLoad,
  type SyncedResult,
  type SyncedSideName,
  sideNames,
  stepIntervalMs,
  stepRecords,
  syncedSideNames,
  type Throughput,
  unsyncedLoglet,
  type WorkloadResult,
  type WorkloadsParams,
  type WorkloadsResult,
} from './result.ts'

const logloomSides = ['unsynced', 'default'] as const
const sideTitles = ['Kafka', 'Logloom, unsynced', 'Logloom, default'] as const
const syncedTitles: Readonly<Record<SyncedSideName, string>> = {
  flush: 'Kafka, synced',
  default: 'Logloom, default',
  kafka: 'Kafka, unsynced',
}

/** In the order of the report. */
const descriptions: Readonly<Record<string, string>> = {
  keyed: `one producer sends ${stepRecords} keyed records to N partitions and waits for their acks, at most once per
    ${stepIntervalMs} ms.`,
  producers: 'N producers each send one record per request, to 10 partitions.',
  tail: 'one consumer waits on N partitions, and a record is sent once it has received the previous one.',
  replay: 'a new consumer reads what `keyed` writes, after it has left the tail cache.',
  'catch-up': `the same for one partition of single records, with ${bytesText(catchUpGapBytes)} of another topic
    between them.`,
  'kafka-to-sdk':
    'the SDK reads lz4 batches that the Java client has just written. On Kafka, the Java client reads them.',
}

const byteFigures = [
  ['writtenBytes', 'written per record'],
  ['readAmplification', 'read per byte delivered'],
  ['networkBytes', 'network per record'],
] as const

export function workloadsSection(result: WorkloadsResult, p: WorkloadsParams): Section {
  const { versions, synced } = result
  const byKind = Object.keys(descriptions)
    .map(kind => [kind, result.workloads.filter(w => w.name.split(':')[0] === kind)] as const)
    .filter(([, members]) => members.length > 0)
  const workloads = byKind.flatMap(([, members]) => members)
  return {
    body: blocks(
      `${versions}. The client is Kafka's Java client with default settings, and values are ${recordBytes} B. Kafka has
      its default settings and the heap and collector of its start script. It does not sync before an ack, and neither
      does Logloom *unsynced* (\`${unsyncedLoglet}\`). Logloom with its *default* settings does.`,
      byKind
        .map(([kind, [first]]) => {
          const title = first?.name === kind ? kind : `${kind}:N`
          return `- \`${title}\`: ${descriptions[kind]}`
        })
        .join('\n'),
      workloads.length === 0 ? '' : costText(workloads, p),
      synced === undefined ? '' : syncedText(synced),
    ),
    plots: workloads.length === 0 ? [] : [cpuPlot(workloads)],
    comparisons: [...cpuComparisons(workloads), ...rateComparisons(synced?.loads ?? [])],
    headlines: synced?.loads.flatMap(syncedHeadlines) ?? [],
  }
}

function costText(workloads: readonly WorkloadResult[], p: WorkloadsParams): string {
  const jitShares = workloads.flatMap(
    ({ rounds }) => figureRatioOf(rounds.kafka?.map(jitAsCpu), rounds.kafka, 'cpuUs')?.median ?? [],
  )

  const jitRange = `${percent(Math.min(...jitShares))} to ${percent(Math.max(...jitShares))}`
  return blocks(
    '{plot:cpu}',
    `Broker CPU in µs per record, over ${p.rounds} rounds after ${p.warmUps} warm-up rounds. The brokers keep running
    throughout. All threads count, including V8's compiler, except the JVM's compiler
    threads${jitShares.length === 0 ? '' : `, which would add ${jitRange}`}. The last column has the whole machine's
    CPU for the three, in the same order.`,
    table(
      ['workload', 'records', ...sideTitles, 'machine'],
      workloads.map(({ name, records, rounds }) => [
        `\`${name}\``,
        count(records),
        ...sideNames.map(side => cell(figureOf(rounds[side], 'cpuUs'), spread)),
        sideNames.map(side => cell(figureOf(rounds[side], 'machineUs'), median)).join(' / '),
      ]),
    ),
    baselineText(
      p.baseline,
      'broker CPU, µs',
      workloads.map(({ name, rounds }) => ({
        label: `\`${name}\``,
        now: rounds.default?.map(({ cpuUs }) => cpuUs) ?? [],
        baseline: rounds.baseline?.map(({ cpuUs }) => cpuUs) ?? [],
      })),
    ),
    `Bytes, with the ratio to Kafka. File I/O is that of system calls, including \`sendfile\`, not that of the device:
    reads may hit the page cache, and memory-mapped I/O (Kafka's indexes, LMDB's reads) is not counted. Each round of
    \`keyed\` and \`producers\` includes a forced commit of Logloom's state. Network bytes are TCP payload in both
    directions.`,
    table(
      ['bytes', 'workload', ...sideTitles],
      byteFigures.flatMap(([figure, title]) =>
        workloads
          .filter(({ rounds }) => sideNames.some(side => figureOf(rounds[side], figure)))
          .map((workload, i) => [i === 0 ? title : '', ...bytesRow(workload, figure)]),
      ),
    ),
  )
}

const jitAsCpu = ({ jitUs }: Cost): Pick<Cost, 'cpuUs'> => ({ cpuUs: jitUs })

function bytesRow({ name, rounds }: WorkloadResult, figure: keyof Cost): readonly string[] {
  return [
    `\`${name}\``,
    cell(figureOf(rounds.kafka, figure), median),
    ...logloomSides.map(side => {
      const ratio = figureRatioOf(rounds[side], rounds.kafka, figure)
      const suffix = ratio === undefined ? '' : ` (${median(ratio)}×)`
      return cell(figureOf(rounds[side], figure), median) + suffix
    }),
  ]
}

function cpuRatiosOf({ rounds }: WorkloadResult): readonly (Spread | undefined)[] {
  return logloomSides.map(side => figureRatioOf(rounds[side], rounds.kafka, 'cpuUs'))
}

function cpuPlot(workloads: readonly WorkloadResult[]): Plot {
  const title = 'Broker CPU per record, relative to Kafka'
  const svg = barsSvg({
    title,
    axis: 'Kafka = 1; lower is better',
    series: sideTitles.slice(1),
    groups: workloads.map(workload => ({ name: workload.name, values: cpuRatiosOf(workload) })),
  })
  return { name: 'cpu', alt: title, svg }
}

function rateComparisons(loads: readonly SyncedLoad[]): readonly Comparison[] {
  const labels = [
    ['kafka', 'Java producer vs Kafka'],
    ['flush', 'Java producer vs Kafka, synced'],
  ] as const
  return labels.map(([side, label]) => ({
    label,
    cases: loads.flatMap(({ name, rounds }) => {
      const ratio = figureRatioOf(rounds.default, rounds[side], 'recordsPerSecond')
      return ratio === undefined ? [] : [{ name, value: ratio.median }]
    }),
  }))
}

function cpuComparisons(workloads: readonly WorkloadResult[]): readonly Comparison[] {
  const titles = [
    ['cpuUs', 'Broker'],
    ['machineUs', 'Machine'],
  ] as const
  return titles.map(([figure, title]) => ({
    label: `${title} CPU vs Kafka, Java client`,
    isLowerBetter: true,
    cases: workloads.flatMap(({ name, rounds }) => {
      const ratio = figureRatioOf(rounds.default, rounds.kafka, figure)
      return ratio === undefined ? [] : [{ name: `\`${name}\``, value: ratio.median }]
    }),
  }))
}

function syncedText({ partitions, loads, fsync }: SyncedResult): string {
  const rows = loads.flatMap(({ name, rounds }) =>
    syncedSideNames.flatMap(side => {
      const measured = rounds[side]
      return measured === undefined ? [] : [{ load: name, broker: syncedTitles[side], measured }]
    }),
  )
  const clientBound = rows
    .filter(({ measured }) => isClientBound(measured))
    .map(({ load, broker }) => `${broker} (${load})`)
  return blocks(
    '### Synced throughput',
    `One producer sends keyed records to ${count(partitions)} partitions without pauses. *Stepped* waits for the acks
    after each ${stepRecords} records; *unbounded* waits only when its buffer is full, so a slower broker gets larger
    batches. Synced Kafka (\`flush.messages=1\`) syncs once per batch, and Logloom once for many batches. A 4 KiB append
    with \`fdatasync\` took ${median(fsync.p50)} ms at p50 and ${median(fsync.p99)} ms at p99; the ratio depends on
    this latency. Several producers, whose syncs Kafka could overlap, were not measured. Under the unbounded load,
    synced Kafka's batch size varies tenfold between runs, and so does its throughput.`,
    table(
      [
        'load',
        'broker',
        'records/s',
        'records / bytes per batch',
        'ack p50 / p99 ms',
        'cores, client / broker',
      ],
      rows.map(({ load, broker, measured }) => {
        const pair = (...keys: readonly (keyof Throughput)[]): string =>
          keys.map(key => cell(figureOf(measured, key), median)).join(' / ')
        return [
          load,
          broker,
          cell(figureOf(measured, 'recordsPerSecond'), spread),
          pair('batchRecords', 'batchBytes'),
          pair('p50', 'p99'),
          pair('clientCores', 'brokerCores'),
        ]
      }),
    ),
    clientBound.length === 0
      ? ''
      : `The Java client used at least half a core and more CPU than the broker, so it limits these rows:
        ${clientBound.join('; ')}.`,
  )
}

function isClientBound(rounds: readonly Throughput[]): boolean {
  const [client = 0, broker = 0] = (['clientCores', 'brokerCores'] as const).map(
    key => figureOf(rounds, key)?.median,
  )
  return client >= 0.5 && client > broker
}

/** The unbounded load's ratio varies widely between rounds, so each headline has its range. */
function syncedHeadlines({ name, rounds }: SyncedLoad): readonly Headline[] {
  const versus = (label: string, kafka: typeof rounds.flush): Headline => ({
    label: `Keyed records, ${name === 'stepped' ? 'waiting after each 100' : 'without waiting'}, ${label}`,
    value: cell(figureRatioOf(rounds.default, kafka, 'recordsPerSecond'), timesSpread),
  })
  return [versus('synced', rounds.flush), versus('default', rounds.kafka)]
}

const median = (value: Spread): string => number(value.median)

function cell(value: Spread | undefined, format: (value: Spread) => string): string {
  return value === undefined ? '–' : format(value)
}
