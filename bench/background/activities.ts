// The background activities. Each one throws unless its result shows that the broker has done the work.

import { readdirSync } from 'node:fs'
import { basename, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { runCommand } from '../launch/command.ts'
import { parseMetrics, scrapeMetrics } from '../metrics.ts'
import { sum } from '../stats.ts'
import { groups, type KafkaSide, type LogloomSide, type Side } from './sides.ts'

/** Runs the part of a round that counts. Preparation and checks stay outside. */
export type Measure = <T>(work: () => Promise<T>) => Promise<T>
type Run<S> = (side: S, measure: Measure, round: number) => Promise<void>

export interface Activity {
  readonly name: string
  /** For the report. */
  readonly description: string
  /** It has one round, and no goal. */
  readonly isOnce?: boolean
  readonly logloom: Run<LogloomSide>
  /** Absent if Kafka has no equivalent. */
  readonly kafka?: Run<KafkaSide>
}

const compactedPartitions = 10
const queriedTopicsMax = 3

const idle: Run<Side> = (_, measure) => measure(async () => {})

/** In the order in which they run. `checkpoint` adds records, so it follows those that Kafka has too. */
export const activities: readonly Activity[] = [
  { name: 'none', description: 'Only the steady producer runs.', logloom: idle, kafka: idle },
  {
    name: 'first-scrape',
    description: "Logloom's first request for `/metrics` also loads the code for metrics.",
    isOnce: true,
    logloom: (side, measure) => scrape(side, measure),
  },
  {
    name: 'scrape',
    description: `A client requests \`/metrics\`. On Kafka, it reads the MBeans of topics and replicas over JMX,
      which have no consumer lag.`,
    logloom: async (side, measure, round) => {
      if (round === 0) await scrapeMetrics(side.server.url)
      await scrape(side, measure)
    },
    kafka: async ({ java, jmxPort: port, topics }, measure) =>
      check('topics with MBeans', await measure(() => java({ do: 'jmx', port })), topics.length),
  },
  {
    name: 'exporter',
    description: `A client requests \`/metrics?names=kafka_exporter\`. On Kafka, the Java admin client requests the same
      metadata and offsets.`,
    logloom: async (side, measure, round) => {
      if (round === 0) await scrapeMetrics(side.server.url)
      await scrape(side, measure, '?names=kafka_exporter', 'kafka_consumergroup_lag')
    },
    kafka: async (side, measure) => checkLag(side, await measure(() => side.java({ do: 'lag' }))),
  },
  {
    name: 'console',
    description: `The SDK sends the requests that the console's pages poll, one page after another. Kafka has no
      console, so the admin client requests the metadata, offsets and sizes that those pages show.`,
    logloom: (side, measure) => measure(() => pollConsole(side)),
    kafka: (side, measure) =>
      measure(async () => {
        checkLag(side, await side.java({ do: 'lag' }))
        check(
          'partitions',
          await side.java({ do: 'log-dirs' }),
          side.topics.length * side.params.partitions,
        )
      }),
  },
  {
    name: 'replay',
    description: 'A new Java consumer reads all partitions from the beginning.',
    logloom: replay,
    kafka: replay,
  },
  {
    name: 'replay-sdk',
    description: "The SDK does the same. Compare it with Kafka's `replay`.",
    logloom: replayWithSdk,
  },
  {
    name: 'compaction',
    description: `One more topic, with ${compactedPartitions} partitions and two records per key, is compacted.`,
    logloom: compact,
    kafka: compact,
  },
  {
    name: 'sql',
    description: `A query sums a JSON field over up to ${queriedTopicsMax} of the topics. Kafka has no equivalent.`,
    logloom: query,
  },
  {
    name: 'snapshot',
    description: '`logloom snapshot create` saves the broker to a file. Kafka has no equivalent.',
    logloom: snapshot,
  },
  {
    name: 'mirror',
    description: `A new mirror in MinIO is seeded until it has caught up. A Kafka broker has no equivalent: MirrorMaker
      reads from it as a consumer, as in \`replay\`.`,
    logloom: mirror,
  },
  {
    name: 'checkpoint',
    description: `After a write to each partition, a trim commits the state and writes a checkpoint. Kafka has no
      equivalent request; it writes its offset checkpoints periodically, during the other rows.`,
    logloom: checkpoint,
  },
]

function check(what: string, found: unknown, expected: unknown): void {
  if (found !== expected)
    throw new Error(`${what}: expected ${String(expected)}, but found ${String(found)}`)
}

function checkLag({ records }: Side, lag: number): void {
  check('total lag', lag, groups.length * records)
}

async function scrape(
  side: LogloomSide,
  measure: Measure,
  search = '',
  lagMetric = 'logloom_consumer_group_lag_records',
): Promise<void> {
  const url = `http://${side.bootstrap}/metrics${search}`
  const text = await measure(async () => (await fetch(url)).text())
  checkLag(side, parseMetrics(text)(lagMetric))
}

async function pollConsole(side: LogloomSide): Promise<void> {
  const admin = side.client.admin()
  const [topic = ''] = side.topics
  await admin.health()
  await Promise.all([admin.describeBroker(), admin.describeLog()])
  await admin.describeLoad()
  const [listed] = await Promise.all([admin.listGroups(), admin.listTopics()])
  checkLag(side, sum(listed.map(({ lag }) => lag)))
  await Promise.all([admin.describeTopic(topic), admin.listGroups({ topic })])
  const { partitions } = await admin.describeGroup(groups[0])
  check('lag of a group', sum(partitions.map(({ lag }) => lag ?? 0)), side.records)
  await admin.describeCluster()
  await admin.listConnections()
  await admin.listTables()
  await admin.listJobQueues()
}

async function replay({ java, records }: Side, measure: Measure): Promise<void> {
  check('replayed records', await measure(() => java({ do: 'replay', count: records })), records)
}

async function replayWithSdk(
  { client, records, topics }: LogloomSide,
  measure: Measure,
): Promise<void> {
  let read = 0
  await measure(async () => {
    for await (const _ of client.read(topics, { from: 'beginning', until: 'end', as: 'bytes' }))
      read++
  })
  check('replayed records', read, records)
}

async function compact({ java, params }: Side, measure: Measure, round: number): Promise<void> {
  const topic = {
    topics: [`changes_${round}`],
    partitions: compactedPartitions,
    count: params.keys,
  }
  await java({ do: 'create', ...topic })
  const written = await java({ do: 'write-twice', ...topic })
  await java({ do: 'write', ...topic, count: 1 })
  const removed = await measure(() => java({ do: 'compact', ...topic }))
  // The last write may have replaced one more record in each partition.
  check(
    `${removed} removed records were all replaced`,
    removed <= written / 2 + compactedPartitions,
    true,
  )
  await java({ do: 'delete', ...topic })
}

async function query({ client, records, topics }: LogloomSide, measure: Measure): Promise<void> {
  const selects = topics.slice(0, queriedTopicsMax).map(topic => `select cents from ${topic}`)
  const { rows } = await measure(() =>
    client.sql(`select sum(cents) as total from (${selects.join(' union all ')})`),
  )
  check('sum', Number(rows[0]?.['total']), (records / topics.length) * selects.length)
}

async function snapshot(
  { cli, context, records, server }: LogloomSide,
  measure: Measure,
): Promise<void> {
  const directory = context.directory('snapshot')
  const args = [
    'snapshot',
    'create',
    join(directory, 'all.snapshot'),
    '--url',
    server.url,
    '--format',
    'json',
  ]
  const { totals } = JSON.parse(await measure(() => runCommand(cli, args))) as {
    readonly totals: { readonly records: number }
  }
  check(
    `the snapshot's ${totals.records} records cover the topics`,
    totals.records >= records,
    true,
  )
  context.remove(directory)
}

async function mirror(
  { client, minio, name }: LogloomSide,
  measure: Measure,
  round: number,
): Promise<void> {
  if (minio === undefined) throw new Error('MinIO was not started')
  const admin = client.admin()
  const { tail } = await admin.describeLog()
  await measure(async () => {
    await admin.mirrorLog(
      `s3://${minio.bucket}/${name}${round}?endpoint=http://127.0.0.1:${minio.port}`,
      { acks: 'primary' },
    )
    // Its lag never reaches 0 while the producer runs.
    for (; ; await sleep(100)) {
      const { mirror: status } = await admin.describeLog()
      check("the mirror's problem", status?.problem, undefined)
      if (status?.state === 'asynchronous' && (status.tail ?? 0) >= tail) return
    }
  })
  await admin.removeMirror()
}

async function checkpoint(side: LogloomSide, measure: Measure): Promise<void> {
  const admin = side.client.admin()
  side.records += await side.java({ do: 'write', count: 1 })
  const { tail, trim } = await admin.describeLog()
  await measure(() => admin.trimLog(trim + 1, { force: true }))
  const positions = readdirSync(join(side.data, 'state'), { recursive: true, encoding: 'utf8' })
    .filter(path => path.endsWith('.ckpt'))
    .map(path => Number(basename(path, '.ckpt')))
  check(`a checkpoint at or after position ${tail} exists`, Math.max(...positions) >= tail, true)
}
