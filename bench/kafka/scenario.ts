// Compares Kafka with Logloom on one partition with large batches, using Kafka's Java client on both and the SDK on
// Logloom: throughput, latency and broker CPU time. ../workloads/ covers small batches.

import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { packageVersion } from '../../broker/core/host/package-version.ts'
import { startBroker } from '../brokers.ts'
import { alternate, type BenchContext, flushPageCache } from '../context.ts'
import {
  type Command,
  type PeerClient,
  type PeerResponse,
  startPeerClient,
} from '../peers/peer-client.ts'
import { cpuMsOf } from '../process-usage.ts'
import { startProgram } from '../processes.ts'
import { scenario } from '../scenario.ts'
import { ratioOf, spreadOf } from '../stats.ts'
import {
  jarsOf,
  javaOptions,
  kafkaVersionOf,
  requireKafkaHome,
  startKafka,
} from './kafka-server.ts'
import {
  type Durability,
  durabilities,
  type KafkaParams,
  type KafkaResult,
  type KafkaRow,
  latencyBytes,
  type SideName,
  type SizeResult,
} from './result.ts'
import { kafkaSection } from './section.ts'

const javaClient = fileURLToPath(new URL('../../../bench/kafka/JavaClient.java', import.meta.url))
/** Time for Logloom to delete a topic's files. */
const deletionMs = 1000
/** The Java client's in-flight limit: five requests of one batch each. */
const inFlightBytes = 5 * 65_536

export const kafka = scenario<KafkaParams, KafkaResult>({
  name: 'kafka',
  group: 'peers',
  title: 'Kafka, bulk transfer',
  params: {
    tiny: { durabilities: ['later'], rounds: 1, seconds: 0.2, sizes: [100], rate: 100 },
    short: { durabilities, rounds: 5, seconds: 1, sizes: [100, 1024, 10_240], rate: 1000 },
    full: { durabilities, rounds: 15, seconds: 4, sizes: [100, 1024, 10_240], rate: 1000 },
  },
  seconds: p => 100 + p.rounds * 6 * ((p.sizes.length * 1.4 + 1.5) * p.seconds + 4),
  run,
  section: kafkaSection,
})

interface Side {
  readonly name: SideName
  readonly durability: Durability
  readonly how: string
  readonly request: PeerClient
  readonly pid: number
}

interface SizeRound {
  readonly produce: number
  readonly produceCpu: number
  /** Measured only in the unsynced setup, because reads do not depend on syncing. */
  readonly consume?: number
  readonly consumeCpu?: number
}

interface Round {
  readonly sizes: readonly SizeRound[]
  readonly p50: number
  readonly p99: number
}

async function run(p: KafkaParams, context: BenchContext): Promise<KafkaResult> {
  const home = requireKafkaHome()
  const jars = jarsOf(home)
  const sides: Side[] = []
  for (const durability of p.durabilities)
    sides.push(...(await startSides(durability, jars, context)))
  // JIT warm-up; the results are discarded.
  for (const [i, part] of [0.5, 1, 1].entries()) {
    for (const side of sides) await measure(side, { ...p, seconds: p.seconds * part }, `warm${i}`)
    context.tick('warm')
  }
  const results = await alternate(context, p.rounds, sides, (side, round) =>
    measure(side, p, String(round)),
  )
  const rows = sides.map((side, i): KafkaRow => {
    const rounds = results[i] ?? []
    const base = results[sides.findIndex(s => s.durability === side.durability)] ?? []
    const { name, durability, how } = side
    return {
      name,
      durability,
      how,
      sizes: p.sizes.map((bytes, s) => sizeOf(bytes, rounds, base, s)),
      p50: spreadOf(rounds.map(m => m.p50)),
      p99: spreadOf(rounds.map(m => m.p99)),
      p99Ratio: ratioOf(
        rounds.map(m => m.p99),
        base.map(m => m.p99),
      ),
    }
  })
  return { versions: `Kafka ${kafkaVersionOf(home)}, Logloom ${packageVersion()}`, rows }
}

function sizeOf(
  bytes: number,
  rounds: readonly Round[],
  base: readonly Round[],
  index: number,
): SizeResult {
  const measureOf = (pick: keyof SizeRound) => {
    const values = rounds.flatMap(m => m.sizes[index]?.[pick] ?? [])
    const baseline = base.flatMap(m => m.sizes[index]?.[pick] ?? [])
    if (values.length === 0) return undefined
    return { value: spreadOf(values), ratio: ratioOf(values, baseline) }
  }
  return {
    bytes,
    produce: measureOf('produce'),
    produceCpu: measureOf('produceCpu'),
    consume: measureOf('consume'),
    consumeCpu: measureOf('consumeCpu'),
  }
}

/** Kafka comes first, because the others are compared with it. */
async function startSides(
  durability: Durability,
  jars: string,
  context: BenchContext,
): Promise<readonly Side[]> {
  const isSync = durability === 'sync'
  const kafkaServer = await startKafka(
    jars,
    context.directory('kafka'),
    isSync ? { 'log.flush.interval.messages': '1' } : {},
  )
  context.defer(() => kafkaServer.stop())
  const loglet = isSync ? 'file' : 'file,sync=1000ms'
  const { url, process } = await startBroker(context, { loglet })
  const how = `loglet \`${loglet}\``
  return [
    {
      name: 'kafka',
      how: isSync ? '`log.flush.interval.messages=1`' : 'default',
      request: await startJavaClient(kafkaServer.bootstrap, jars, context),
      pid: kafkaServer.pid,
      durability,
    },
    {
      name: 'door',
      how,
      request: await startJavaClient(new URL(url).host, jars, context),
      pid: process.pid,
      durability,
    },
    {
      name: 'sdk',
      how,
      request: await startPeerClient(context, 'logloom', url),
      pid: process.pid,
      durability,
    },
  ]
}

async function startJavaClient(
  bootstrap: string,
  jars: string,
  context: BenchContext,
): Promise<PeerClient> {
  const java = startProgram('java', [...javaOptions(jars), javaClient, bootstrap])
  context.defer(() => java.stop())
  await java.line()
  return async command => {
    java.writeLine(JSON.stringify(command))
    return JSON.parse(await java.line()) as PeerResponse
  }
}

async function measure(side: Side, p: KafkaParams, round: string): Promise<Round> {
  const { request, durability, pid } = side
  /** Returns MB/s and broker CPU seconds per million records. */
  const timeCommand = async (bytes: number, command: Command) => {
    const before = cpuMsOf(pid)
    const { records = 0, seconds = 0 } = await request(command)
    const cpu = ((cpuMsOf(pid) - before) / records) * 1000
    return { records, mb: (records * bytes) / 1e6 / seconds, cpu }
  }
  const sizes: SizeRound[] = []
  const streams: string[] = []
  const create = async (what: string): Promise<string> => {
    const stream = `${side.name}-${round}-${what}`
    streams.push(stream)
    await request({ do: 'create', stream })
    return stream
  }
  for (const bytes of p.sizes) {
    const stream = await create(String(bytes))
    const { seconds } = p
    const sent = await timeCommand(bytes, { do: 'produce', stream, bytes, inFlightBytes, seconds })
    flushPageCache()
    const produced = { produce: sent.mb, produceCpu: sent.cpu }
    if (durability === 'sync') sizes.push(produced)
    else {
      const read = await timeCommand(bytes, { do: 'consume', stream, records: sent.records })
      sizes.push({ ...produced, consume: read.mb, consumeCpu: read.cpu })
    }
  }
  const stream = await create('latency')
  const { rate } = p
  const seconds = p.seconds * 2
  const load = { do: 'latency', stream, bytes: latencyBytes, rate, seconds } as const
  const { p50 = Number.NaN, p99 = Number.NaN } = await request(load)
  // Logloom deletes files at once, Kafka a minute later: neither during a measurement.
  for (const each of streams) await request({ do: 'drop', stream: each })
  await sleep(deletionMs)
  flushPageCache()
  return { sizes, p50, p99 }
}
