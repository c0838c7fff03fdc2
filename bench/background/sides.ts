// Starts the brokers of the scenario scale-background, and gives them the same topics, records and groups.

import { fileURLToPath } from 'node:url'
import { type Client, connect } from '../../client/index.ts'
import type { Minio } from '../backends/minio.ts'
import { programOf, type Server, startBroker } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { freePorts } from '../free-port.ts'
import { javaOptions, quickStartOptions, startKafka } from '../kafka/kafka-server.ts'
import { startProgram } from '../processes.ts'
import type { BackgroundParams, SideName } from './result.ts'

const source = fileURLToPath(
  new URL('../../../bench/background/BackgroundClient.java', import.meta.url),
)

export const groups = ['group-0', 'group-1', 'group-2'] as const
export const steadyTopic = 'steady'

/** A command of BackgroundClient.java. */
type Command = { readonly do: string } & Readonly<Record<string, unknown>>
export type JavaClient = <T = number>(bootstrap: string, command: Command) => Promise<T>

export interface Side {
  readonly name: SideName
  readonly params: BackgroundParams
  readonly bootstrap: string
  readonly topics: readonly string[]
  /** The records in `topics`. Each group has committed offset 0, so this is also its lag. */
  records: number
  /** By default, the command applies to all partitions of `topics`, and to all groups. */
  readonly java: (command: Command) => Promise<number>
}

export interface KafkaSide extends Side {
  readonly name: 'kafka'
  readonly jmxPort: number
}

export interface LogloomSide extends Side {
  readonly name: 'logloom' | 'baseline'
  readonly context: BenchContext
  readonly server: Server
  readonly client: Client
  /** The paths of the launcher and of the data directory. */
  readonly cli: string
  readonly data: string
  /** Present if the mirror is measured. */
  readonly minio: Minio | undefined
}

export interface Setup {
  readonly params: BackgroundParams
  readonly context: BenchContext
  readonly jars: string
  readonly worker: JavaClient
  readonly minio: Minio | undefined
}

/** Runs without the optimizing compiler, whose threads would compete with the brokers. */
export function startJavaClient(jars: string, context: BenchContext): JavaClient {
  const java = startProgram('java', [...javaOptions(jars), ...quickStartOptions, source])
  context.defer(() => java.stop())
  return async <T>(bootstrap: string, command: Command) => {
    java.writeLine(JSON.stringify({ bootstrap, ...command }))
    return JSON.parse(await java.line()) as T
  }
}

export async function startKafkaSide(setup: Setup): Promise<KafkaSide> {
  const { context, jars } = setup
  const [jmxPort = 0] = await freePorts(1)
  const jmx = { host: '127.0.0.1', port: jmxPort, authenticate: false, ssl: false }
  const options = Object.entries(jmx).map(
    ([key, value]) => `-Dcom.sun.management.jmxremote.${key}=${value}`,
  )
  const server = await startKafka(
    jars,
    context.directory('kafka'),
    { 'log.cleaner.backoff.ms': '1000' },
    [...options, '-Djava.rmi.server.hostname=127.0.0.1'],
  )
  context.defer(() => server.stop())
  return { ...(await populate(server.bootstrap, setup)), name: 'kafka', jmxPort }
}

/** `checkout` is that of the baseline. */
export async function startLogloomSide(setup: Setup, checkout?: string): Promise<LogloomSide> {
  const { context, minio, params } = setup
  const data = context.directory('broker')
  const args = ['--tail-cache-bytes', '1MiB', '--log-cleaner-tail-bytes', '0']
  if (params.activities.includes('sql')) args.push('--sql')
  const server = await startBroker(context, {
    data,
    checkout,
    args,
    gauges: 'turns',
    env: minio?.env ?? {},
  })
  const client = await connect(server.url)
  context.defer(() => client.close())
  // A checkpoint is written for a trim. These entries can be trimmed one by one.
  const producer = client.producer()
  for (let i = 0; i <= params.rounds; i++) await producer.send('padding', { value: 'x' })
  const name = checkout === undefined ? 'logloom' : 'baseline'
  const side = await populate(new URL(server.url).host, setup)
  return { ...side, name, context, server, client, cli: programOf(checkout), data, minio }
}

async function populate(bootstrap: string, { params, worker }: Setup): Promise<Omit<Side, 'name'>> {
  // With the number at the end, the hash codes of Java's TopicPartition would collide.
  const topics = Array.from({ length: params.topics }, (_, i) => `topic_${i}_events`)
  const java: Side['java'] = command =>
    worker(bootstrap, { topics, groups, partitions: params.partitions, ...command })
  await java({ do: 'create', topics: [steadyTopic], partitions: 1 })
  await java({ do: 'create' })
  let records = 0
  for (let i = 0; i < params.batches; i++) records += await java({ do: 'write', count: 1 })
  await java({ do: 'commit', count: 0 })
  return { params, bootstrap, topics, records, java }
}
