// Two Kafka 3.9 brokers keep their metadata in the server under test. The server is killed and restarted, Logloom's
// log is switched, and then Kafka's controller is killed. No record or session may be lost.

import { deepStrictEqual, strictEqual } from 'node:assert'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePort } from '../../../harness/free-port.ts'
import { until } from '../../../support/until.ts'
import { run } from '../../kafka/process.ts'
import { java, makeDirectory, type Program, startProgram } from '../program.ts'
import { type Environment, startServer } from '../server.ts'
import { localSuite } from '../suite.ts'
import { runZkCli } from '../zkcli/suite.ts'

const waitMsMax = 300_000
const recordsPerStep = 100

interface KafkaBroker {
  readonly address: string
  readonly program: Program
  hasLogged(text: string): boolean
  untilLogged(text: string): Promise<unknown>
}

export const kafka = localSuite({ 'restart, log switch and controller failover': survivesFailures })

async function survivesFailures(env: Environment): Promise<void> {
  const options = { port: await freePort(), directory: makeDirectory() }
  let server = await startServer(env, options)
  const brokers: KafkaBroker[] = []
  try {
    // The first broker becomes the controller.
    for (const id of [1, 2]) {
      brokers.push(await startKafka(env, id, options.port))
      await brokers.at(-1)?.untilLogged(`[KafkaServer id=${id}] started`)
    }
    const [controller, survivor] = brokers as [KafkaBroker, KafkaBroker]
    // Each topic is created on first use, which needs ZooKeeper's writes and watches.
    const topics = ['at-start', 'after-restart', 'after-switch'] as const
    await produce(survivor, topics[0], 0)
    await server.kill()
    server = await startServer(env, options)
    await produce(survivor, topics[1], 0)
    if (env.kind === 'logloom') await server.switchLog('striped:2:file')
    await produce(survivor, topics[2], 0)
    strictEqual(
      survivor.hasLogged('elected as the controller'),
      false,
      'the controller moved early',
    )

    await controller.program.kill()
    await survivor.untilLogged('2 successfully elected as the controller')
    for (const topic of topics) {
      await produce(survivor, topic, recordsPerStep)
      deepStrictEqual(await consume(survivor, topic), numbers(0, 2 * recordsPerStep), topic)
    }
    const commands = [
      'ls /kafka/brokers/ids',
      'ls /kafka/brokers/topics',
      'get /kafka/controller_epoch',
    ]
    const output = (await runZkCli(env, options.port, commands)).split('\n')
    for (const line of ['[2]', `[${topics.toSorted().join(', ')}]`, '2'])
      strictEqual(output.includes(line), true, `zkCli did not print ${line}: ${output.join('\n')}`)
    for (const broker of brokers)
      strictEqual(broker.hasLogged('Session expired'), false, 'a session expired')
  } finally {
    await Promise.all(brokers.map(({ program }) => program.kill()))
    await server.kill()
  }
}

async function startKafka(
  { tools }: Environment,
  id: number,
  zookeeperPort: number,
): Promise<KafkaBroker> {
  const directory = makeDirectory()
  const address = `127.0.0.1:${await freePort()}`
  const file = join(directory, 'server.properties')
  const settings = [
    `broker.id=${id}`,
    `listeners=PLAINTEXT://${address}`,
    `log.dirs=${join(directory, 'logs')}`,
    `zookeeper.connect=127.0.0.1:${zookeeperPort}/kafka`,
    `zookeeper.connection.timeout.ms=${waitMsMax}`,
    'num.partitions=4',
    'default.replication.factor=2',
    'log.cleaner.enable=false',
  ]
  writeFileSync(file, `${settings.join('\n')}\n`)
  const classpath = join(tools, 'kafka/*')
  const program = startProgram([...java, '-Xmx300m', '-cp', classpath, 'kafka.Kafka', file])
  const log: string[] = []
  program.onLine(line => log.push(line))
  const hasLogged = (text: string): boolean => log.some(line => line.includes(text))
  const untilLogged = (text: string): Promise<unknown> =>
    until(() => {
      program.assertRunning()
      return hasLogged(text) || sleep(100, false)
    }, waitMsMax).catch((cause: Error) => {
      throw new Error(`broker ${id} did not log "${text}":\n${log.slice(-20).join('\n')}`, {
        cause,
      })
    })
  return { address, program, hasLogged, untilLogged }
}

const numbers = (from: number, count: number): readonly number[] =>
  Array.from({ length: count }, (_, i) => from + i)

async function produce(broker: KafkaBroker, topic: string, from: number): Promise<void> {
  await kcat(broker, ['-P', '-t', topic], numbers(from, recordsPerStep).join('\n'))
}

/** @returns the distinct records, sorted: a retry may have duplicated some */
async function consume(broker: KafkaBroker, topic: string): Promise<readonly number[]> {
  const lines = (await kcat(broker, ['-C', '-t', topic, '-e', '-q'])).trim().split('\n')
  return [...new Set(lines.map(Number))].sort((a, b) => a - b)
}

async function kcat(broker: KafkaBroker, args: readonly string[], input = ''): Promise<string> {
  const options = ['-b', broker.address, '-X', `topic.metadata.propagation.max.ms=${waitMsMax}`]
  const { code, out, err } = await run(['kcat', ...options, ...args], {
    input,
    timeoutMs: waitMsMax,
  })
  if (code !== 0) throw new Error(`kcat ${args.join(' ')} exited with ${code}: ${err.slice(-1000)}`)
  return out
}
