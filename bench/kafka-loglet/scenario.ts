// Compares producing to a Kafka node with producing to a Logloom broker whose log is on that same node.

import { packageVersion } from '../../broker/host/package-version.ts'
import { startBroker } from '../brokers.ts'
import { alternate, type BenchContext, flushPageCache } from '../context.ts'
import { jarsOf, kafkaVersionOf, requireKafkaHome, startKafka } from '../kafka/kafka-server.ts'
import { cpuMsOf } from '../process-usage.ts'
import { scriptOf, startProcess } from '../processes.ts'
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
    tiny: { rounds: 1, warmUps: 0, seconds: 0.05, partitions: 4 },
    short: { rounds: 5, warmUps: 3, seconds: 1, partitions: 1000 },
    full: { rounds: 9, warmUps: 4, seconds: 1.5, partitions: 1000 },
  },
  seconds: p =>
    30 + loadsOf(p).length * sideNames.length * (p.rounds + p.warmUps) * (p.seconds + 0.8),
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
  const client = startJavaClient(context, jarsOf(home))
  const kafka = await startKafka(jarsOf(home), context.directory('kafka'))
  context.defer(() => kafka.stop())
  const loglet = `kafka://${kafka.bootstrap}/logloom?replicas=1`
  const broker = await startBroker(context, { loglet, gauges: false })
  const targets = [kafka.bootstrap, new URL(broker.url).host].map(host => client.callsTo(host))
  const producers = [
    ...targets.map(
      (java): Producer => ({ pid: client.pid, saturate: command => java('saturate', command) }),
    ),
    startSdk(broker.url, context),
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
      measureRound(producer, { ...shape, topic, seconds: p.seconds }, broker.process.pid, kafka.pid)
    await alternate(context, p.warmUps, producers, measure)
    const [direct = [], java = [], sdk = []] = await alternate(
      context,
      p.rounds,
      producers,
      measure,
    )
    loads.push({ load, rounds: { direct, java, sdk } })
  }
  return { versions: `Kafka ${kafkaVersionOf(home)}, Logloom ${packageVersion()}`, loads }
}

function startSdk(url: string, context: BenchContext): Producer {
  const sdk = startProcess(scriptOf('kafka-loglet/sdk-producer.js'), [url])
  context.defer(() => sdk.stop())
  return {
    pid: sdk.pid,
    saturate: async command => {
      sdk.writeLine(JSON.stringify(command))
      return JSON.parse(await sdk.line()) as Produced
    },
  }
}

async function measureRound(
  producer: Producer,
  command: JavaCommands['saturate'],
  logloomPid: number,
  kafkaPid: number,
): Promise<Round> {
  flushPageCache()
  const pids = [producer.pid, logloomPid, kafkaPid]
  const before = pids.map(cpuMsOf)
  const { records, recordsPerSecond } = await producer.saturate(command)
  const gb = (records * command.bytes) / 1e9
  const [clientCpu = 0, logloomCpu = 0, kafkaCpu = 0] = pids.map(
    (pid, i) => (cpuMsOf(pid) - (before[i] as number)) / 1000 / gb,
  )
  return { mbPerSecond: (recordsPerSecond * command.bytes) / 1e6, clientCpu, logloomCpu, kafkaCpu }
}
