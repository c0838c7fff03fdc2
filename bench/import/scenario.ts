// Copies one topic from Kafka with `logloom import` and with MirrorMaker 2, and measures the pause of a cutover.

import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Kafka, logLevel, Partitioners, type Producer } from 'kafkajs'
import { cli, type Server, startBroker } from '../brokers.ts'
import { type BenchContext, flushPageCache } from '../context.ts'
import { requireDiskSpace } from '../disk-space.ts'
import {
  jarsOf,
  javaOptions,
  kafkaVersionOf,
  requireKafkaHome,
  startKafka,
} from '../kafka/kafka-server.ts'
import { cpuMsOf, residentBytesOf } from '../process-usage.ts'
import { type BenchProcess, startProgram } from '../processes.ts'
import { blocks, bytesText, count, number, table } from '../report/text.ts'
import { NotRunError, type Section, scenario } from '../scenario.ts'
import { withAdmin } from '../storage/deployment.ts'
import { fillTopic, valueBytes } from './fill.ts'

interface Params {
  /** The total size of the values. */
  readonly bytes: number
  readonly partitions: number
  /** Records per second before the cutover. */
  readonly liveRate: number
}

interface Copy {
  readonly seconds: number
  readonly cpuSeconds: number
  /** The copying process's highest resident size: in the first tenth of the copy, and in all of it. */
  readonly earlyBytes: number
  readonly peakBytes: number
}

interface Result {
  readonly version: string
  readonly importer: Copy
  readonly mirrorMaker: Copy
  /** From the last ack of Kafka to the first of Logloom. */
  readonly pauseSeconds: number
}

interface Source {
  readonly host: string
  readonly records: number
}

const topic = 'orders'
const sendsPerSecond = 20
const short: Params = { bytes: 100e6, partitions: 100, liveRate: 5000 }

export const kafkaImport = scenario<Params, Result>({
  name: 'import',
  group: 'peers',
  title: 'Import from Kafka',
  params: {
    tiny: { bytes: 1e6, partitions: 2, liveRate: 100 },
    short,
    full: { ...short, bytes: 10e9 },
  },
  seconds: ({ bytes }) => 60 + bytes / 2e7,
  run,
  section,
  printout: rowsTable,
})

async function run(p: Params, context: BenchContext): Promise<Result> {
  const home = requireKafkaHome()
  const jars = jarsOf(home)
  if (!readdirSync(jars.slice(0, -2)).some(name => name.startsWith('connect-mirror-')))
    throw new NotRunError('KAFKA_HOME lacks MirrorMaker: use an Apache distribution')
  requireDiskSpace(2.5 * p.bytes)
  const kafka = await startKafka(jars, context.directory('kafka'))
  context.defer(() => kafka.stop())
  const admin = clientOf(kafka.bootstrap).admin()
  await admin.createTopics({
    topics: [{ topic, numPartitions: p.partitions }],
    waitForLeaders: false,
  })
  await admin.disconnect()
  const source = {
    host: kafka.bootstrap,
    records: await fillTopic(kafka.bootstrap, topic, p.partitions, p.bytes),
  }
  const mirrorMaker = await withTarget(context, target =>
    copyWithMirrorMaker(context, jars, source, target),
  )
  const imported = await withTarget(context, target => copyWithImporter(context, source, target, p))
  return { version: kafkaVersionOf(home), mirrorMaker, ...imported }
}

async function withTarget<T>(
  context: BenchContext,
  work: (target: Server) => Promise<T>,
): Promise<T> {
  const data = context.directory('broker')
  const target = await startBroker(context, { data, gauges: false })
  flushPageCache()
  const result = await work(target)
  await target.stop('SIGKILL')
  context.remove(data)
  return result
}

async function copyWithImporter(
  context: BenchContext,
  source: Source,
  target: Server,
  p: Params,
): Promise<Pick<Result, 'importer' | 'pauseSeconds'>> {
  const command = (mode: string): BenchProcess =>
    startProgram(process.execPath, [
      cli,
      'import',
      `kafka://${source.host}`,
      mode,
      '--url',
      target.url,
      '--format',
      'json',
    ])
  const follower = command('--follow')
  context.defer(() => follower.stop('SIGKILL'))
  const importer = await measure(context, follower, async () => {
    const { lagMs, copiedBytes } = JSON.parse(await follower.line()) as Record<
      string,
      number | null
    >
    return lagMs === null ? Math.min(0.99, Number(copiedBytes) / p.bytes) : 1
  })

  const [before, after] = [
    await producerOf(source.host),
    await producerOf(new URL(target.url).host),
  ]
  const messages = Array.from({ length: p.liveRate / sendsPerSecond }, (_, i) => ({
    key: `key-${i}`,
    value: 'x'.repeat(valueBytes),
  }))
  const sends = 5 * sendsPerSecond
  for (let i = 0; i < sends; i++)
    await Promise.all([before.send({ topic, messages }), sleep(1000 / sendsPerSecond)])
  const stoppedAt = performance.now()
  const cutover = command('--cutover')
  if ((await cutover.exited) !== 0) throw new Error(`the cutover failed: ${cutover.stderr()}`)
  await after.send({ topic, messages })
  const pauseSeconds = (performance.now() - stoppedAt) / 1000
  await Promise.all([before.disconnect(), after.disconnect()])
  const [found, sent] = [await recordsIn(target), source.records + (sends + 1) * messages.length]
  if (found !== sent) throw new Error(`the import has ${found} of ${sent} records`)
  return { importer, pauseSeconds }
}

/** The time starts with its first record, so the JVM's start does not count. */
async function copyWithMirrorMaker(
  context: BenchContext,
  jars: string,
  source: Source,
  target: Server,
): Promise<Copy> {
  const file = join(context.directory('mirror-maker'), 'mm2.properties')
  const lines = [
    'clusters = kafka, logloom',
    `kafka.bootstrap.servers = ${source.host}`,
    `logloom.bootstrap.servers = ${new URL(target.url).host}`,
    'kafka->logloom.enabled = true',
    `kafka->logloom.topics = ${topic}`,
    'kafka->logloom.offset-syncs.topic.location = target',
    'logloom->kafka.emit.heartbeats.enabled = false',
    'kafka.consumer.isolation.level = read_committed',
    'replication.policy.class = org.apache.kafka.connect.mirror.IdentityReplicationPolicy',
    'tasks.max = 2',
  ]
  writeFileSync(file, `${lines.join('\n')}\n`)
  const main = 'org.apache.kafka.connect.mirror.MirrorMaker'
  // The heap of its start script.
  const mirrorMaker = startProgram('java', [...javaOptions(jars), '-Xms256M', '-Xmx2G', main, file])
  context.defer(() => mirrorMaker.stop('SIGKILL'))
  await mirrorMaker.untilReady(async () => (await recordsIn(target)) > 0)
  const copy = await measure(context, mirrorMaker, async () => {
    await sleep(500)
    return (await recordsIn(target)) / source.records
  })
  await mirrorMaker.stop('SIGKILL')
  return copy
}

/** `progress` waits a little, and returns the fraction that is copied. */
async function measure(
  context: BenchContext,
  { pid }: BenchProcess,
  progress: () => Promise<number>,
): Promise<Copy> {
  const [startedAt, cpuBefore] = [performance.now(), cpuMsOf(pid)]
  let earlyBytes: number | undefined
  for (let [done, shown] = [0, 0]; done < 1; ) {
    done = await progress()
    if (done >= 0.1) earlyBytes ??= residentBytesOf(pid).peak
    if (done >= shown + 0.1) context.tick(`${Math.floor(100 * (shown = done))}% copied`)
  }
  const [seconds, cpuSeconds] = [
    (performance.now() - startedAt) / 1000,
    (cpuMsOf(pid) - cpuBefore) / 1000,
  ]
  return { seconds, cpuSeconds, earlyBytes: earlyBytes ?? 0, peakBytes: residentBytesOf(pid).peak }
}

function recordsIn(target: Server): Promise<number> {
  return withAdmin(target, async admin => {
    if (!(await admin.listTopics()).some(each => each.topic === topic)) return 0
    return (await admin.describeTopic(topic)).partitions.reduce(
      (sum, { endOffset }) => sum + endOffset,
      0,
    )
  })
}

function clientOf(host: string): Kafka {
  return new Kafka({ brokers: [host], logLevel: logLevel.NOTHING })
}

async function producerOf(host: string): Promise<Producer> {
  const producer = clientOf(host).producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  return producer
}

function rowsTable({ importer, mirrorMaker }: Result, p: Params): string {
  const row = (
    name: string,
    { seconds, cpuSeconds, earlyBytes, peakBytes }: Copy,
  ): readonly string[] => [
    name,
    ...[seconds, p.bytes / seconds / 1e6, cpuSeconds].map(number),
    ...[earlyBytes, peakBytes].map(bytesText),
  ]
  return table(
    ['process', 'seconds', 'MB/s', 'its CPU seconds', 'its memory after 10%', 'at the end'],
    [row('`logloom import`', importer), row('MirrorMaker 2', mirrorMaker)],
  )
}

function section(result: Result, p: Params): Section {
  const { version, importer, mirrorMaker, pauseSeconds } = result
  return {
    body: blocks(
      `Kafka ${version} has ${bytesText(p.bytes)} of keyed ${valueBytes} B records in ${p.partitions} partitions, in
      batches of 16 KiB. Each process copies them once to a new broker with default settings. MirrorMaker has two tasks
      and otherwise its defaults, and is timed from its first record. Memory is the highest resident size so far.`,
      rowsTable(result, p),
      `Then a producer sends ${count(p.liveRate)} records a second to Kafka, and stops. After \`--cutover\`, its first
      ack from Logloom comes **${number(pauseSeconds)} s** after its last one from Kafka.`,
    ),
    comparisons: [
      {
        label: 'Import from Kafka vs MirrorMaker',
        cases: [{ name: 'one run', value: mirrorMaker.seconds / importer.seconds }],
      },
    ],
  }
}
