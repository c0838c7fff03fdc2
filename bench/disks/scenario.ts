// A live switch from one disk to four under a saturating load. The disks are emulated: see emulate/disks.ts.

import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../client/index.ts'
import { startBroker } from '../brokers.ts'
import { alternate, type BenchContext } from '../context.ts'
import { tailPartitions } from '../load/common-loads.ts'
import { type LoadGenerator, startGenerator } from '../load/generator.ts'
import { epochMs, type LoadResult } from '../load/load.ts'
import { blocks, count, number, spread, table, timesSpread } from '../report/text.ts'
import { timelineSvg } from '../report/timeline.ts'
import { type Section, scenario } from '../scenario.ts'
import { ratioOf, type Spread, spreadOf } from '../stats.ts'

interface Params {
  readonly rounds: number
  /** Measured seconds before and after the switch. */
  readonly seconds: number
  /** Seconds that are not measured, after the start and after the switch. */
  readonly warm: number
  readonly settle: number
  readonly disks: number
  /** MB/s of each disk. */
  readonly diskMb: number
  /** The share of the bytes that the consumer must have received when the load stops. Default 0.9. */
  readonly consumedMin?: number
}

interface Workload {
  readonly name: string
  readonly recordBytes: number
  readonly partitions: number
  readonly isKeyed: boolean
  readonly hasConsumer: boolean
}

/** One switch. */
interface Round {
  /** MB/s of acked record values. */
  readonly before: number
  readonly after: number
  readonly pauseMs: number
  readonly sent: number
  readonly errors: number
  readonly timeline: Timeline
}

interface Timeline {
  readonly switchSecond: number
  /** MB/s in each step of the run. */
  readonly mb: readonly number[]
}

interface Row {
  readonly workload: string
  readonly before: Spread
  readonly after: Spread
  readonly gain: Spread
  readonly pauseMs: Spread
  readonly sent: number
  readonly errors: number
}

interface Result {
  readonly rows: readonly Row[]
  /** The timeline of the first workload's first round. */
  readonly timeline: Timeline
}

const [from, to] = ['file', 'striped:auto:file']
const topic = 'load'
const stepMs = 500
const large = { recordBytes: 1024, partitions: 24, isKeyed: false }
const workloads: readonly Workload[] = [
  { name: 'large batches', ...large, hasConsumer: false },
  { name: 'large batches, one consumer', ...large, hasConsumer: true },
  {
    name: '200 B keyed records',
    recordBytes: 200,
    partitions: 100,
    isKeyed: true,
    hasConsumer: false,
  },
]

export const switchDisks = scenario<Params, Result>({
  name: 'switch-disks',
  group: 'switch',
  title: 'From one disk to four',
  params: {
    tiny: { rounds: 1, seconds: 0.5, warm: 0.2, settle: 0, disks: 4, diskMb: 20, consumedMin: 0 },
    short: { rounds: 5, seconds: 3, warm: 4, settle: 1, disks: 4, diskMb: 5 },
    full: { rounds: 15, seconds: 15, warm: 6, settle: 2, disks: 4, diskMb: 5 },
  },
  seconds: p => p.rounds * workloads.length * (p.warm + p.settle + 2 * p.seconds + 2),
  run: async (p, context) => {
    const results = await alternate(context, p.rounds, workloads, workload =>
      measure(workload, p, context),
    )
    return {
      rows: workloads.map(({ name }, i) => rowOf(name, results[i] ?? [])),
      timeline: (results.flat()[0] as Round).timeline,
    }
  },
  section,
})

async function measure(workload: Workload, p: Params, context: BenchContext): Promise<Round> {
  const data = context.directory('broker')
  const disks = Array.from({ length: p.disks }, () => context.directory('disk'))
  const broker = await startBroker(context, {
    data,
    loglet: from,
    gauges: false,
    args: ['--log-dirs', disks.join(',')],
    env: { BENCH_DISKS: disks.join(','), BENCH_DISKS_MB: String(p.diskMb) },
  })
  const operator = await connect(broker.url)
  context.defer(() => operator.close())
  const { partitions, recordBytes, isKeyed } = workload
  await operator.admin().createTopic({ topic, partitions })
  const consumer = workload.hasConsumer
    ? await tailPartitions([broker.url], topic, partitions)
    : undefined
  const producer = await startGenerator([{ driver: 'sdk', url: broker.url }])
  await producer.call('start', {
    topic,
    records: { value: 'bytes', bytes: recordBytes, keys: isKeyed ? 'cyclic' : undefined },
    shape: { kind: 'full-buffer', method: 'send', ready: 'always' },
    countsErrors: true,
    hasTimeline: true,
  })
  const startMs = epochMs()
  await sleep((p.warm + p.seconds) * 1000)
  const switchMs = epochMs()
  const { pauseMs } = await operator.admin().switchLog(to)
  await sleep((p.settle + p.seconds) * 1000)
  const endMs = epochMs()
  const { timeline: acks, records, errors } = await producer.call('finish')
  const sent = records + errors
  if (consumer !== undefined) await stopConsumer(consumer, sent * recordBytes, p)
  await Promise.all([producer.stop(), operator.close()])
  await broker.stop()
  for (const directory of [data, ...disks]) context.remove(directory)
  // Acks come in bursts, one per sync. Measuring between the ends of two bursts counts whole syncs only.
  const lastAckMs = (untilMs: number): number =>
    acks.findLast(([ms]) => ms <= untilMs)?.[0] ?? startMs
  const [before = 0, after = 0] = [switchMs, endMs].map(ms =>
    megabytesPerSecond(acks, recordBytes, lastAckMs(ms - p.seconds * 1000), lastAckMs(ms)),
  )
  const mb = Array.from({ length: Math.floor((endMs - startMs) / stepMs) }, (_, i) =>
    megabytesPerSecond(acks, recordBytes, startMs + i * stepMs, startMs + (i + 1) * stepMs),
  )
  const timeline = { switchSecond: (switchMs - startMs) / 1000, mb }
  return { before, after, pauseMs, sent, errors, timeline }
}

/** Over the acks in `(fromMs, toMs]`. */
function megabytesPerSecond(
  acks: LoadResult['timeline'],
  recordBytes: number,
  fromMs: number,
  toMs: number,
): number {
  let total = 0
  for (const [ms, records] of acks) if (ms > fromMs && ms <= toMs) total += records
  return (total * recordBytes) / 1000 / Math.max(1, toMs - fromMs)
}

/** @throws if the consumer did not keep up, since the figure would then not include its cost */
async function stopConsumer(
  consumer: LoadGenerator,
  producedBytes: number,
  { consumedMin = 0.9 }: Params,
): Promise<void> {
  const bytes = await consumer.call('receivedBytes')
  await consumer.stop()
  if (bytes < consumedMin * producedBytes)
    throw new Error(`the consumer received only ${bytes} of ${producedBytes} bytes`)
}

function rowOf(workload: string, rounds: readonly Round[]): Row {
  const [before, after] = [rounds.map(r => r.before), rounds.map(r => r.after)]
  return {
    workload,
    before: spreadOf(before),
    after: spreadOf(after),
    gain: ratioOf(after, before),
    pauseMs: spreadOf(rounds.map(r => r.pauseMs)),
    sent: rounds.reduce((sum, r) => sum + r.sent, 0),
    errors: rounds.reduce((sum, r) => sum + r.errors, 0),
  }
}

function section({ rows, timeline }: Result, p: Params): Section {
  const [first] = rows as readonly [Row]
  return {
    body: blocks(
      `One producer saturates a broker with ${p.disks} log directories, both with default settings, while the log is
      switched from \`${from}\` to \`${to}\`. **The disks are emulated:** each directory syncs at most ${p.diskMb} MB/s,
      on one real disk. The pause includes the writes that were queued for the one slow disk. The producer's buffer is
      full, so keyed records fill their batches too.`,
      table(
        ['workload', 'MB/s before', 'MB/s after', 'gain', 'pause ms', 'failed records'],
        rows.map(row => [
          row.workload,
          number(row.before.median),
          spread(row.after),
          timesSpread(row.gain),
          spread(row.pauseMs),
          `${row.errors} of ${count(row.sent)}`,
        ]),
      ),
      '{plot:1}',
    ),
    plots: [
      {
        name: '1',
        alt: `Throughput during a switch to ${p.disks} emulated disks`,
        svg: timelineSvg({
          title: `From one emulated disk to ${p.disks}: ${first.workload}`,
          step: stepMs / 1000,
          events: [
            { second: 0, label: from },
            { second: timeline.switchSecond, label: to },
          ],
          panels: [
            { title: 'MB acked per second', series: [{ name: 'acked', values: timeline.mb }] },
          ],
        }),
      },
    ],
    comparisons: [
      {
        label: `Gain from one emulated disk to ${p.disks}`,
        cases: rows.map(({ gain, workload }) => ({ name: workload, value: gain.median })),
      },
    ],
  }
}
