// Runs a single-node Kafka from its jars, for the speed comparison and for tests that send the same requests to both
// brokers.

import { execFileSync, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../brokers.ts'
import { startProgram } from '../processes.ts'
import { NotRunError } from '../scenario.ts'

const logging = fileURLToPath(new URL('../../../bench/kafka/log4j2.properties', import.meta.url))
const startTimeoutMs = 90_000
/** The heap and collector that Kafka's start script chooses. They override those of `javaOptions`. */
const serverOptions = [
  '-Xms1G',
  '-Xmx1G',
  '-XX:+UseG1GC',
  '-XX:MaxGCPauseMillis=20',
  '-XX:InitiatingHeapOccupancyPercent=35',
  '-XX:+ExplicitGCInvokesConcurrent',
]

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

/** All jars of an installation: those in `libs` of an Apache distribution, or in the folder itself. */
export function jarsOf(home: string): string {
  const libs = join(home, 'libs')
  return `${existsSync(libs) ? libs : home}/*`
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

/** @param settings override the single-broker defaults. @throws if Java or Kafka does not start */
export async function startKafka(
  jars: string,
  folder: string,
  settings: Readonly<Record<string, string>> = {},
): Promise<KafkaServer> {
  const [port, controller] = await freePorts(2)
  const bootstrap = `127.0.0.1:${port}`
  const all = {
    'process.roles': 'broker,controller',
    'node.id': '1',
    listeners: `PLAINTEXT://${bootstrap},CONTROLLER://127.0.0.1:${controller}`,
    'advertised.listeners': `PLAINTEXT://${bootstrap}`,
    'controller.listener.names': 'CONTROLLER',
    'controller.quorum.bootstrap.servers': `127.0.0.1:${controller}`,
    'log.dirs': join(folder, 'data'),
    'offsets.topic.replication.factor': '1',
    'transaction.state.log.replication.factor': '1',
    'transaction.state.log.min.isr': '1',
    'group.initial.rebalance.delay.ms': '0',
    ...settings,
  }
  const file = join(folder, 'server.properties')
  const lines = Object.entries(all).map(([key, value]) => `${key}=${value}\n`)
  writeFileSync(file, lines.join(''))
  const options = javaOptions(jars)
  // A single argument, because an id that starts with a dash would be taken for an option.
  const id = `--cluster-id=${randomBytes(16).toString('base64url')}`
  const format = ['kafka.tools.StorageTool', 'format', '--standalone', id, '-c', file]
  await run([...options, ...format])
  const server = startProgram('java', [
    '-Dlevel=INFO',
    ...options,
    ...serverOptions,
    'kafka.Kafka',
    file,
  ])
  // Its output is not read, and a full pipe would block it.
  server.child.stdout?.resume()
  await new Promise<void>((resolve, reject) => {
    const timer = setTimeout(
      () => reject(new Error(`Kafka did not start within ${startTimeoutMs} ms`)),
      startTimeoutMs,
    )
    server.child.once('error', reject)
    server.child.once('exit', code => reject(new Error(`Kafka exited with ${code}`)))
    server.child.stderr?.on('data', (chunk: string) => {
      if (!chunk.includes('Kafka Server started')) return
      clearTimeout(timer)
      resolve()
    })
  })
  return { bootstrap, pid: server.pid, stop: () => server.stop('SIGKILL') }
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
