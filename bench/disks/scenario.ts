// A live switch from one disk to four under a saturating load. The disks are emulated: see emulate/disks.ts.

import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../client/index.ts'
import { startBroker } from '../brokers.ts'
import { alternate, type BenchContext } from '../context.ts'
import { type BenchProcess, scriptOf, startProcess } from '../processes.ts'
import { blocks, count, spread, table, timesSpread } from '../report/text.ts'
import { timelineSvg } from '../report/timeline.ts'
import { type Section, scenario } from '../scenario.ts'
import { ratioOf, type Spread, spreadOf } from '../stats.ts'
import { FullBufferLoad } from './full-buffer-load.ts'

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
  /** Of the first workload's first round. */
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
  const [client, operator] = await Promise.all([connect(broker.url), connect(broker.url)])
  const closeClients = (): Promise<unknown> => Promise.all([client.close(), operator.close()])
  context.defer(async () => void (await closeClients()))
  await operator.admin().createTopic({ topic, partitions: workload.partitions })
  const consumer = workload.hasConsumer ? await startConsumer(broker.url, workload) : undefined
  const load = new FullBufferLoad(client, { ...workload, topic })
  const hold = async (skipSeconds: number): Promise<number> => {
    await sleep(skipSeconds * 1000)
    // Acks come in bursts, one per sync. Measuring between the ends of two bursts counts whole syncs only.
    const startMs = load.lastAckMs
    await sleep(p.seconds * 1000)
    return load.megabytesPerSecond(startMs, load.lastAckMs)
  }
  const before = await hold(p.warm)
  const switchSecond = load.elapsedMs / 1000
  const { pauseMs } = await operator.admin().switchLog(to)
  const after = await hold(p.settle)
  const mb = Array.from({ length: Math.floor(load.elapsedMs / stepMs) }, (_, i) =>
    load.megabytesPerSecond(i * stepMs, (i + 1) * stepMs),
  )
  const timeline = { switchSecond, mb }
  await load.stop()
  if (consumer !== undefined) await stopConsumer(consumer, load.sent * workload.recordBytes, p)
  await closeClients()
  await broker.stop()
  for (const directory of [data, ...disks]) context.remove(directory)
  return { before, after, pauseMs, sent: load.sent, errors: load.errors, timeline }
}

async function startConsumer(url: string, { partitions }: Workload): Promise<BenchProcess> {
  const args = [url, topic, String(partitions), String(partitions)]
  const consumer = startProcess(scriptOf('speed/follow-client.js'), args)
  await consumer.line()
  return consumer
}

/** @throws if the consumer did not keep up, since the figure would then not include its cost */
async function stopConsumer(
  consumer: BenchProcess,
  producedBytes: number,
  { consumedMin = 0.9 }: Params,
): Promise<void> {
  consumer.writeLine('')
  const { bytes } = JSON.parse(await consumer.line()) as { bytes: number }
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
          spread(row.before),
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
    headlines: [
      {
        label: `Throughput after a live switch from one disk to ${p.disks} (emulated)`,
        value: timesSpread(first.gain),
      },
    ],
  }
}
