// Compares producing to a Kafka cluster with producing to a Logloom broker whose log is on that cluster.

import { packageVersion } from '../../broker/core/host/package-version.ts'
import { startBroker } from '../brokers.ts'
import { alternate, type BenchContext, flushPageCache } from '../context.ts'
import {
  jarsOf,
  kafkaVersionOf,
  requireKafkaHome,
  startKafkaCluster,
} from '../kafka/kafka-server.ts'
import { startGenerator } from '../load/generator.ts'
import type { Load } from '../load/load.ts'
import { cpuMsOf } from '../process-usage.ts'
import { blocks } from '../report/text.ts'
import { scenario } from '../scenario.ts'
import { type JavaCommands, type Saturation, startJavaClient } from '../workloads/java-client.ts'
import {
  type KafkaLogletParams,
  type KafkaLogletResult,
  type LoadResult,
  loadsOf,
  type Round,
  sideNames,
} from './result.ts'
import { goalsTable, kafkaLogletSection } from './section.ts'

export const kafkaLoglet = scenario<KafkaLogletParams, KafkaLogletResult>({
  name: 'kafka-loglet',
  group: 'backends',
  title: 'The log on Kafka',
  params: {
    tiny: { nodes: [1], rounds: 1, warmUps: 0, seconds: 0.05, partitions: 4 },
    short: { nodes: [1, 3], rounds: 5, warmUps: 3, seconds: 1, partitions: 1000 },
    full: { nodes: [1, 3], rounds: 9, warmUps: 4, seconds: 1.5, partitions: 1000 },
  },
  seconds: p =>
    p.nodes.length *
    (30 + loadsOf(p).length * sideNames.length * (p.rounds + p.warmUps) * (p.seconds + 0.4)),
  run,
  section: kafkaLogletSection,
  printout: (result, p) => blocks(kafkaLogletSection(result, p).body, goalsTable(result)),
})

type Produced = Pick<Saturation, 'records' | 'recordsPerSecond'>

interface Producer {
  readonly pid: number
  saturate(command: JavaCommands['saturate']): Promise<Produced>
}

async function run(p: KafkaLogletParams, context: BenchContext): Promise<KafkaLogletResult> {
  const home = requireKafkaHome()
  const loads: LoadResult[] = []
  for (const nodes of p.nodes)
    loads.push(...(await measureCluster(jarsOf(home), nodes, p, context)))
  return { versions: `Kafka ${kafkaVersionOf(home)}, Logloom ${packageVersion()}`, loads }
}

async function measureCluster(
  jars: string,
  nodes: number,
  p: KafkaLogletParams,
  context: BenchContext,
): Promise<readonly LoadResult[]> {
  const client = startJavaClient(context, jars)
  const folders = Array.from({ length: nodes }, (_, i) => context.directory(`kafka-${nodes}-${i}`))
  const kafka = await startKafkaCluster(jars, folders)
  for (const node of kafka) context.defer(() => node.stop())
  const bootstrap = kafka.map(node => node.bootstrap).join()
  const loglet = `kafka://${bootstrap}/logloom?replicas=${nodes}`
  const broker = await startBroker(context, { loglet, gauges: false })
  const targets = [bootstrap, new URL(broker.url).host].map(host => client.callsTo(host))
  const producers = [
    ...targets.map(
      (java): Producer => ({ pid: client.pid, saturate: command => java('saturate', command) }),
    ),
    await startSdk(broker.url, context),
  ]

  const loads: LoadResult[] = []
  for (const load of loadsOf(p)) {
    const { kind, partitions, ...shape } = load
    const topic = `${kind}-${partitions}`
    context.tick(topic)
    if (
      loads.every(earlier => earlier.load.kind !== kind || earlier.load.partitions !== partitions)
    )
      for (const java of targets) await java('create', { topic, partitions, flush: false })
    const measure = (producer: Producer): Promise<Round> =>
      measureRound(
        producer,
        { ...shape, topic, seconds: p.seconds },
        broker.process.pid,
        kafka.map(({ pid }) => pid),
      )
    await alternate(context, p.warmUps, producers, measure)
    const [direct = [], java = [], sdk = []] = await alternate(
      context,
      p.rounds,
      producers,
      measure,
    )
    loads.push({ nodes, load, rounds: { direct, java, sdk } })
  }
  await broker.stop('SIGKILL')
  await Promise.all(kafka.map(node => node.stop()))
  return loads
}

/** The SDK's counterpart of the Java client's `saturate` command, with that client's linger and buffer size. */
async function startSdk(url: string, context: BenchContext): Promise<Producer> {
  const sdk = await startGenerator([{ driver: 'sdk', url }])
  context.defer(() => sdk.stop())
  return {
    pid: sdk.pid,
    saturate: async ({ topic, bytes, seconds, step, batchBytes }) => {
      const batch = batchBytes === undefined ? {} : { batchSize: batchBytes }
      const load: Load = {
        topic,
        records: { value: 'bytes', bytes, keys: 'random' },
        producer: { lingerMs: 5, maxInflightBytes: 32 << 20, ...batch },
        shape: {
          kind: 'full-buffer',
          method: 'enqueue',
          ready: 'when-full',
          stepRecords: step,
          afterStep: step === undefined ? 'yield' : 'flush',
        },
      }
      // Fetches the metadata and a producer id.
      await sdk.call('produce', load, { records: 1 })
      const result = await sdk.call('produce', load, { seconds })
      return { records: result.records, recordsPerSecond: result.records / result.seconds }
    },
  }
}

async function measureRound(
  producer: Producer,
  command: JavaCommands['saturate'],
  logloomPid: number,
  kafkaPids: readonly number[],
): Promise<Round> {
  flushPageCache()
  const pids = [producer.pid, logloomPid, ...kafkaPids]
  const before = pids.map(cpuMsOf)
  const { records, recordsPerSecond } = await producer.saturate(command)
  const gb = (records * command.bytes) / 1e9
  const [clientCpu = 0, logloomCpu = 0, ...nodeCpus] = pids.map(
    (pid, i) => (cpuMsOf(pid) - (before[i] as number)) / 1000 / gb,
  )
  const kafkaCpu = nodeCpus.reduce((sum, cpu) => sum + cpu, 0)
  return { mbPerSecond: (recordsPerSecond * command.bytes) / 1e6, clientCpu, logloomCpu, kafkaCpu }
}
