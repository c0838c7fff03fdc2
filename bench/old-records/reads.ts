// Measures one case: its clients and sides take turns, and each read is checked against what was written.

import { execFileSync } from 'node:child_process'
import { countDeviceReads, trackUsage } from '../../test/harness/process-usage.ts'
import { kafkaHeaderBytes } from '../../wire/kafka/kafka-batch.ts'
import { alternate, evictFromPageCache } from '../context.ts'
import type { Replay } from '../load/drivers/driver.ts'
import { Tally, type Totals } from '../load/tally.ts'
import { count, number } from '../report/text.ts'
import { trackNodes } from './brokers.ts'
import { isJava, type ReplayClient } from './clients.ts'
import { type Case, valueBytes } from './conditions.ts'
import type { ClientName, ReadRound, ReadRow } from './result.ts'
import type { Setup, Side } from './sides.ts'
import { acksOf, type SteadyProducer } from './steady-producer.ts'

/** A client on one side. */
export interface Reader {
  readonly name: ClientName
  readonly side: Side
  readonly client: ReplayClient
}

/** What a row has gathered so far. */
interface Progress extends Reader {
  readonly replay: Replay
  readonly expected: Totals
  readonly rounds: ReadRound[]
  readonly latencies: number[]
  seconds: number
}

/** In Kafka's format, with its key and framing. */
const recordBytes = valueBytes + 20

/** With a `producer`, its acks are timed during the reads. @throws if a read returns other records */
export async function measureCase(
  one: Case,
  readers: readonly Reader[],
  { context, params }: Setup,
  producer?: SteadyProducer,
): Promise<readonly ReadRow[]> {
  const rows = readers.map(
    (reader): Progress => ({
      ...reader,
      ...planRead(one, reader.side),
      rounds: [],
      latencies: [],
      seconds: 0,
    }),
  )
  if (!one.isCold) for (const side of new Set(rows.map(row => row.side))) loadIntoPageCache(side)
  // The JVM needs more records than V8 to compile its hot code.
  for (const { name, client, replay } of rows) {
    const recordsMax = isJava(name) ? params.records : Math.ceil(params.records / 4)
    await client.replay({ ...replay, records: Math.min(replay.records, recordsMax) })
    await client.close()
  }
  await alternate({ ...context, tick: () => {} }, params.rounds, rows, async (row, round) => {
    if (round > 0 && row.seconds >= params.rowSeconds) return
    const measured = await measureRead(one, row, producer)
    row.rounds.push(measured)
    row.seconds += row.expected.records / measured.recordsPerSecond
    const figures = `${number(measured.recordsPerSecond)} records/s, ${number(measured.cpuUs)} µs`
    context.tick(`${titleOf(one, row)}: ${figures}`)
  })
  return rows.map(({ name, side, rounds, latencies }) => ({
    condition: one.name,
    partitions: one.topic.partitions,
    client: name,
    side: side.name,
    rounds,
    ...(producer && { acks: acksOf(latencies) }),
  }))
}

const titleOf = ({ name, topic }: Case, reader: Reader): string =>
  `${name}:${topic.partitions}, ${reader.name} on ${reader.side.name}`

function planRead({ topic, part }: Case, side: Side): Pick<Progress, 'replay' | 'expected'> {
  const name = part === 'companion' ? (topic.companion ?? '') : topic.name
  const written = side.written[name] ?? []
  const partitions = written.length
  const partition = part === undefined ? undefined : partitions >>> 1
  const expected = new Tally()
  for (const [i, totals] of written.entries())
    if (partition === undefined || partition === i) expected.merge(totals)
  const { records } = expected
  return {
    replay: { topic: name, partitions, records, ...(partition !== undefined && { partition }) },
    expected,
  }
}

async function measureRead(
  one: Case,
  row: Progress,
  producer: SteadyProducer | undefined,
): Promise<ReadRound> {
  const { side, client, replay, expected } = row
  if (one.isCold) evict(side, replay)
  await producer?.start(side.bootstrap)
  const requestsBefore = countDeviceReads(side.directory)
  const clientTracker = client.pid === undefined ? undefined : trackUsage(client.pid)
  const [tracker, startedAt] = [trackNodes(side), performance.now()]
  const { records, checksum } = await client.replay(replay).catch((cause: Error) => {
    throw new Error(`${titleOf(one, row)}: ${cause.message}`, { cause })
  })
  const seconds = (performance.now() - startedAt) / 1000
  const [usage, clientUsage] = [tracker(), clientTracker?.()]
  const requests = countDeviceReads(side.directory) - requestsBefore
  row.latencies.push(...((await producer?.stop(side.bootstrap)) ?? []))
  if (records !== expected.records || checksum !== expected.checksum)
    throw new Error(
      `${titleOf(one, row)}: received ${count(records)} records with the checksum ${checksum}, ` +
        `but ${count(expected.records)} with ${expected.checksum} were written`,
    )
  const closingAt = performance.now()
  await client.close()
  return {
    recordsPerSecond: records / seconds,
    cpuUs: (usage('cpuMs') * 1000) / records,
    clientUs: clientUsage === undefined ? null : (clientUsage.cpuMs * 1000) / records,
    deviceBytes: usage('deviceReadBytes') / (records * storedBytesOf(one)),
    deviceRequests: Number.isNaN(requests) ? null : (1000 * requests) / records,
    closeMs: performance.now() - closingAt,
  }
}

/** Kafka has files for each partition, and evicting them all takes seconds. */
function evict(side: Side, { topic, partition }: Replay): void {
  const directories =
    partition === undefined ? [side.directory] : side.directoriesOf(topic, partition)
  for (const directory of directories) evictFromPageCache(directory)
}

/** A kept log may have left the page cache, and some machines drop idle pages. */
function loadIntoPageCache({ directory }: Side): void {
  const logFiles = ['-ignore_readdir_race', '-type', 'f', '-name', '*.log']
  execFileSync('find', [directory, ...logFiles, '-exec', 'cat', '{}', '+'], { stdio: 'ignore' })
}

/** The expected bytes per record, if each request has one batch for each partition that its records hit. */
function storedBytesOf({ part, topic: { partitions, step } }: Case): number {
  const batchesPerStep = partitions * (1 - (1 - 1 / partitions) ** step)
  return recordBytes + kafkaHeaderBytes * (part === 'companion' ? 1 : batchesPerStep / step)
}
