// Runs MirrorMaker 2 between Kafka and Logloom in both directions: records in order, topic settings and group offsets.
// The way back has the settings of the guide, and an aborted record.

import { spawn } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Kafka, logLevel } from 'kafkajs'
import { rootDirectory } from '../../repo/sources.ts'
import { createDirectory, removeDirectorySync } from '../../support/temp-directory.ts'
import { run } from './process.ts'
import { startRealKafka } from './real-kafka.ts'

const count = 2000
const readBefore = 500
const waitMs = 240_000

type Java = (program: string, ...args: readonly string[]) => readonly string[]

export async function mirror(
  env: { readonly bootstrap: string; readonly tools: string },
  java: Java,
): Promise<string> {
  const kafka = await startRealKafka(env.tools)
  const folder = createDirectory()
  const file = join(folder, 'mirror.properties')
  const lines = [
    propertiesOfGuide()
      .replace('kafka.example:9092', kafka.bootstrap)
      .replace('localhost:5640', env.bootstrap),
    'logloom->kafka.topics = back',
    'kafka->logloom.enabled = true',
    'kafka->logloom.topics = there',
    'replication.factor = 1',
    ...['checkpoints', 'heartbeats', 'offset-syncs'].map(t => `${t}.topic.replication.factor = 1`),
    ...['offset', 'status', 'config'].map(t => `${t}.storage.replication.factor = 1`),
    'sync.group.offsets.interval.seconds = 1',
    'emit.checkpoints.interval.seconds = 1',
    'refresh.topics.interval.seconds = 2',
    'refresh.groups.interval.seconds = 2',
  ]
  writeFileSync(file, `${lines.join('\n')}\n`)
  const [program = '', ...args] = java('org.apache.kafka.connect.mirror.MirrorMaker', file)
  let mirrorMaker: ReturnType<typeof spawn> | undefined
  try {
    await fill(kafka.bootstrap, 'there')
    await abortRecord(env.bootstrap, 'back')
    await fill(env.bootstrap, 'back')
    mirrorMaker = spawn(program, args, { stdio: 'ignore' })
    for (const [server, topic] of [
      [env.bootstrap, 'there'],
      [kafka.bootstrap, 'back'],
    ] as const) {
      await until(`the records of ${topic}`, async () => {
        const read = await run(['kcat', '-b', server, '-C', '-e', '-q', '-t', topic])
        return read.out === content
      })
      await until(`the offsets of the group of ${topic}`, async () => {
        const group = ['--bootstrap-server', server, '--describe', '--group', `group-${topic}`]
        const shown = await run(
          java('org.apache.kafka.tools.consumer.group.ConsumerGroupCommand', ...group),
        )
        return new RegExp(`${topic} +0 +\\d+ +${count} `).test(shown.out)
      })
    }
  } finally {
    mirrorMaker?.kill('SIGKILL')
    await kafka.stop()
    removeDirectorySync(folder)
  }
  return `${count} records and the offsets of a group from Kafka, and as many back`
}

const content = Array.from({ length: count }, (_, i) => `record ${i}\n`).join('')

function propertiesOfGuide(): string {
  const page = readFileSync(join(rootDirectory, 'docs/operate/import.md'), 'utf8')
  return /^```properties\n([^`]*)```/m.exec(page)?.[1] ?? ''
}

async function abortRecord(server: string, topic: string): Promise<void> {
  const producer = new Kafka({ brokers: [server], logLevel: logLevel.NOTHING }).producer({
    transactionalId: topic,
  })
  await producer.connect()
  const transaction = await producer.transaction()
  await transaction.send({ topic, messages: [{ value: 'aborted' }] })
  await transaction.abort()
  await producer.disconnect()
}

/** Produces records, and lets a group consume some of them. */
async function fill(server: string, topic: string): Promise<void> {
  const sent = await run(['kcat', '-b', server, '-P', '-t', topic], { input: content })
  if (sent.code !== 0) throw new Error(`kcat could not send to ${server}: ${sent.err}`)
  const group = ['-G', `group-${topic}`, '-c', String(readBefore), topic]
  const earliest = ['-X', 'auto.offset.reset=earliest']
  const read = await run(['kcat', '-b', server, ...earliest, ...group])
  if (read.code !== 0) throw new Error(`kcat could not read from ${server}: ${read.err}`)
}

async function until(what: string, condition: () => Promise<boolean>): Promise<void> {
  const end = Date.now() + waitMs
  while (!(await condition())) {
    if (Date.now() > end) throw new Error(`${what} did not arrive within ${waitMs / 1000} s`)
    await sleep(500)
  }
}
