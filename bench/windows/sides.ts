// The two sides of the `windows` scenario, each with its own broker, and the Java client that drives both.

import { execFileSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { packageVersion } from '../../broker/core/host/package-version.ts'
import {
  jarsOf,
  javaOptions,
  kafkaVersionOf,
  requireKafkaHome,
  startKafka,
} from '../../test/harness/kafka.ts'
import { NotRunError } from '../../test/harness/not-run-error.ts'
import {
  type LaunchedProcess,
  scriptOf,
  startProcess,
  startProgram,
  thisCheckout,
} from '../../test/harness/processes.ts'
import { startBroker } from '../brokers.ts'
import type { BenchContext } from '../context.ts'

export const partitions = 4
export const windowMs = 60_000

/** What the driver has read since `follow`. */
export interface Results {
  readonly windows: number
  /** Of the windows' latest counts. */
  readonly sum: number
}

/** The numeric arguments of the commands of WindowsDriver.java. */
interface Commands {
  readonly create: []
  readonly write: [records: number, keys: number, fromMs: number, spanMs: number]
  readonly touch: [timeMs: number]
  readonly follow: []
  readonly await: [sum: number]
}

export interface Side {
  readonly name: string
  readonly brokerPid: number
  /** Starts sdk-worker.ts, or StreamsWorker.java with an empty state directory. */
  startWorker(): LaunchedProcess
  /** A side's calls must not overlap. */
  drive<C extends keyof Commands>(
    this: void,
    command: C,
    topic: string,
    ...args: Commands[C]
  ): Promise<Results>
}

export interface Sides {
  /** Logloom, and then Kafka Streams. */
  readonly sides: readonly [Side, Side]
  readonly versions: readonly string[]
}

/** @throws NotRunError */
export async function startSides(context: BenchContext): Promise<Sides> {
  const home = requireKafkaHome()
  const jars = jarsOf(home)
  if (!readdirSync(dirname(jars)).some(name => name.startsWith('kafka-streams-')))
    throw new NotRunError('KAFKA_HOME must include the jars of Kafka Streams')
  // Compiled in advance, because the start of a worker is timed.
  const classes = context.directory('classes')
  const sources = ['StreamsWorker', 'WindowsDriver'].map(name =>
    join(thisCheckout, `bench/windows/${name}.java`),
  )
  execFileSync('javac', ['-proc:none', '-cp', jars, '-d', classes, ...sources])
  const own = (started: LaunchedProcess): LaunchedProcess => {
    context.defer(() => started.stop('SIGKILL'))
    return started
  }
  const java = (...args: readonly string[]): LaunchedProcess =>
    own(startProgram('java', [...javaOptions(classes + delimiter + jars), '-Xmx1G', ...args]))

  const kafka = await startKafka(jars, context.directory('kafka'))
  context.defer(() => kafka.stop())
  const logloom = await startBroker(context, { gauges: false })
  const driverOf = (bootstrap: string): Side['drive'] => {
    const driver = java('WindowsDriver', String(partitions))
    return async (command, topic, ...args) => {
      driver.writeLine([command, bootstrap, topic, ...args].join(' '))
      return JSON.parse(await driver.line()) as Results
    }
  }
  const script = scriptOf('bench/windows/sdk-worker.js')
  return {
    sides: [
      {
        name: 'Logloom',
        brokerPid: logloom.process.pid,
        startWorker: () =>
          own(startProcess(script, [logloom.url, String(windowMs)], { flags: [] })),
        drive: driverOf(new URL(logloom.url).host),
      },
      {
        name: 'Kafka',
        brokerPid: kafka.pid,
        startWorker: () =>
          java('StreamsWorker', kafka.bootstrap, String(windowMs), context.directory('state')),
        drive: driverOf(kafka.bootstrap),
      },
    ],
    versions: [`Logloom ${packageVersion()}`, `Kafka and Kafka Streams ${kafkaVersionOf(home)}`],
  }
}
