// Runs Kafka nodes from their jars, for benchmarks and tests. test/support/backends/kafka-server.ts builds a cluster
// from them.

import { execFileSync, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { majority } from '../../loglets/majority.ts'
import { freePorts } from './free-port.ts'
import { NotRunError } from './not-run-error.ts'
import { type LaunchedProcess, startProgram, thisCheckout } from './processes.ts'

const logging = join(thisCheckout, 'test/harness/log4j2.properties')
const propertiesFile = 'server.properties'
const startTimeoutMs = 180_000
const logBytesMax = 4000
/** The heap and collector that Kafka's start script chooses. They override those of `javaOptions`. */
const serverOptions = [
  '-Xms1G',
  '-Xmx1G',
  '-XX:+UseG1GC',
  '-XX:MaxGCPauseMillis=20',
  '-XX:InitiatingHeapOccupancyPercent=35',
  '-XX:+ExplicitGCInvokesConcurrent',
]

/** Trades peak throughput for a short start and few threads. */
export const quickStartOptions = ['-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1', '-XX:-UsePerfData']

export type KafkaProperties = Readonly<Record<string, string>>

export interface KafkaServer {
  readonly bootstrap: string
  readonly pid: number
  /** Kills the broker and keeps its data. */
  stop(): Promise<void>
}

/** @returns KAFKA_HOME. @throws NotRunError if Kafka or Java is missing */
export function requireKafkaHome(): string {
  const { KAFKA_HOME = '' } = process.env
  if (!existsSync(KAFKA_HOME) || clientVersionOf(KAFKA_HOME) === undefined)
    throw new NotRunError('set KAFKA_HOME to a Kafka installation, or to a folder with its jars')
  if (spawnSync('java', ['--version']).status !== 0)
    throw new NotRunError('`java` is not on the PATH: install a JDK, version 17 or later')
  return KAFKA_HOME
}

/** All jars of an installation: those in `libs`, as in an Apache distribution, in `lib`, or in the folder itself. */
export function jarsOf(home: string): string {
  const folder = ['libs', 'lib'].map(name => join(home, name)).find(path => existsSync(path))
  return `${folder ?? home}/*`
}

/** Java options to run a program from these jars and log to stderr. */
export function javaOptions(jars: string): readonly string[] {
  return ['-Xmx512M', `-Dlog4j2.configurationFile=file:${logging}`, '-cp', jars]
}

/** Kafka and Java versions. */
export function kafkaVersionOf(home: string): string {
  const java = execFileSync('java', ['--version'], { encoding: 'utf8' }).split('\n')[0]
  return `${clientVersionOf(home) ?? 'of an unknown version'} (${java})`
}

function clientVersionOf(home: string): string | undefined {
  const names = readdirSync(jarsOf(home).slice(0, -2))
  return names.flatMap(name => /^kafka-clients-(.+)\.jar$/.exec(name)?.[1] ?? [])[0]
}

/** Starts a single node. @param settings override the defaults. @throws if Java or Kafka does not start */
export async function startKafka(
  jars: string,
  folder: string,
  settings: KafkaProperties = {},
  jvmOptions: readonly string[] = [],
): Promise<KafkaServer> {
  return (await startKafkaCluster(jars, [folder], settings, jvmOptions))[0] as KafkaServer
}

/** Starts a node in each folder. By default, topics have a replica on each node. See {@link startKafka}. */
export async function startKafkaCluster(
  jars: string,
  folders: readonly string[],
  settings: KafkaProperties = {},
  jvmOptions: readonly string[] = [],
): Promise<readonly KafkaServer[]> {
  const ports = await freePorts(2 * folders.length)
  const nodes = folders.map((folder, i) => ({
    folder,
    id: i + 1,
    bootstrap: `127.0.0.1:${ports[2 * i]}`,
    controller: `127.0.0.1:${ports[2 * i + 1]}`,
  }))
  const clusterId = newClusterId()
  for (const { folder, id, bootstrap, controller } of nodes)
    await formatKafka(jars, folder, clusterId, {
      'node.id': String(id),
      listeners: `PLAINTEXT://${bootstrap},CONTROLLER://${controller}`,
      'advertised.listeners': `PLAINTEXT://${bootstrap}`,
      'controller.quorum.voters': nodes.map(node => `${node.id}@${node.controller}`).join(),
      'default.replication.factor': String(nodes.length),
      'min.insync.replicas': String(majority(nodes.length)),
      ...settings,
    })
  return Promise.all(
    nodes.map(async ({ folder, bootstrap }) => {
      const server = launchKafka(jars, folder, [...serverOptions, ...jvmOptions])
      await server.ready
      return { bootstrap, pid: server.pid, stop: () => server.stop('SIGKILL') }
    }),
  )
}

export function newClusterId(): string {
  return randomBytes(16).toString('base64url')
}

/** Writes the configuration of a node that is broker and controller into `folder`, and formats its storage there. */
export async function formatKafka(
  jars: string,
  folder: string,
  clusterId: string,
  settings: KafkaProperties,
): Promise<void> {
  const all = {
    'process.roles': 'broker,controller',
    'controller.listener.names': 'CONTROLLER',
    'log.dirs': join(folder, 'data'),
    'offsets.topic.replication.factor': '1',
    'transaction.state.log.replication.factor': '1',
    'transaction.state.log.min.isr': '1',
    'share.coordinator.state.topic.replication.factor': '1',
    'share.coordinator.state.topic.min.isr': '1',
    'group.initial.rebalance.delay.ms': '0',
    ...settings,
  }
  const file = join(folder, propertiesFile)
  const lines = Object.entries(all).map(([key, value]) => `${key}=${value}\n`)
  writeFileSync(file, lines.join(''))
  // A single argument, because an id that starts with a dash would be taken for an option.
  const format = ['kafka.tools.StorageTool', 'format', `--cluster-id=${clusterId}`, '-c', file]
  await run([...javaOptions(jars), ...quickStartOptions, ...format])
}

/** Starts the node in a formatted `folder`. `ready` resolves once it serves clients, and rejects if it exits first. */
export function launchKafka(
  jars: string,
  folder: string,
  options: readonly string[],
): LaunchedProcess & { readonly ready: Promise<void> } {
  const server = startProgram('java', [
    '-Dlevel=INFO',
    ...javaOptions(jars),
    ...options,
    'kafka.Kafka',
    join(folder, propertiesFile),
  ])
  // Its output is not read, and a full pipe would block it.
  server.child.stdout?.resume()
  const ready = new Promise<void>((resolve, reject) => {
    let log = ''
    const fail = (reason: string): void => {
      clearTimeout(timer)
      reject(new Error(`Kafka ${reason}: ${log}`))
    }
    const timer = setTimeout(fail, startTimeoutMs, `did not start within ${startTimeoutMs} ms`)
    server.child.once('error', error => fail(`did not start (${error.message})`))
    server.child.once('exit', (code, signal) => fail(`exited with ${signal ?? code}`))
    server.child.stderr?.on('data', function onLog(chunk: string): void {
      // The second is the line of ZooKeeper mode.
      const isReady = /Kafka Server started|\[KafkaServer id=\d+] started/.test(log + chunk)
      log = (log + chunk).slice(-logBytesMax)
      if (!isReady) return
      server.child.stderr?.off('data', onLog)
      clearTimeout(timer)
      resolve()
    })
  })
  return { ...server, ready }
}

/** Runs Java to completion. @throws with its output if it fails */
async function run(args: readonly string[]): Promise<void> {
  const program = startProgram('java', args)
  let output = ''
  for (const stream of [program.child.stdout, program.child.stderr])
    stream?.on('data', (chunk: string | Buffer) => {
      output += String(chunk)
    })
  const code = await new Promise<number | null>((resolve, reject) => {
    program.child.once('error', reject)
    program.child.once('close', resolve)
  })
  if (code !== 0)
    throw new Error(`java ${args.join(' ').slice(-120)} exited with ${code}: ${output}`)
}
