// Kafka clients that write while nodes are killed and report each record's outcome to a checker. Values are unique. The
// checker treats a series of writes as one process, whose records must be in send order within a partition.

import { spawn } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Kafka, RecordMetadata } from 'kafkajs'
import type { Rng } from '../../simulation/world.ts'
import type { KafkaChecker } from './kafka-checker.ts'
import type { KafkaRules } from './kafka-rules.ts'

export interface Written {
  readonly checker: KafkaChecker
  readonly rules: KafkaRules
  readonly partitions: number
  readonly topic: string
  readonly signal: AbortSignal
  /** Called for each ack. */
  readonly onAck: () => void
  /** Counts an event for the report. */
  readonly count: (what: string) => void
}

/** Sends continuously, one request at a time, with the producer's own retries. */
export async function writeIdempotently(kafka: Kafka, id: number, to: Written): Promise<void> {
  const { checker, partitions, topic, signal } = to
  for (let n = 0; !signal.aborted; ) {
    const producer = kafka.producer({ idempotent: true, maxInFlightRequests: 1 })
    // A failed producer has lost its sequence numbers, so a new one replaces it.
    for (let isGood = await connects(producer); isGood && !signal.aborted; ) {
      const partition = n % partitions
      const values = Array.from({ length: 10 }, (_, i) => `${id}:${n}:${i}`)
      n++
      for (const value of values) checker.invoke(value, id, partition)
      const messages = values.map(value => ({ partition, value }))
      try {
        reportAcks(checker, values, await producer.send({ topic, messages }))
        to.onAck()
      } catch {
        to.count('sends without a response')
        isGood = false
      }
    }
    await producer.disconnect().catch(() => {})
  }
}

/** Runs multi-partition transactions and commits or aborts each at random. */
export async function writeTransactions(
  kafka: Kafka,
  id: number,
  rng: Rng,
  to: Written,
): Promise<void> {
  const { checker, rules, partitions, topic, signal } = to
  const transactionalId = `writer-${id}`
  for (let n = 0; !signal.aborted; ) {
    const producer = kafka.producer({ transactionalId, maxInFlightRequests: 1 })
    for (let isGood = await connects(producer); isGood && !signal.aborted; n++) {
      const commits = rng.next() < 0.7
      const sent: {
        readonly values: readonly string[]
        readonly acks: readonly RecordMetadata[]
      }[] = []
      const written: string[] = []
      let isEnding = false
      try {
        const transaction = await producer.transaction()
        for (let part = 0; part < 1 + rng.int(4); part++) {
          const partition = rng.int(partitions)
          const values = [0, 1, 2].map(i => `${id}:${n}:${part}:${i}`)
          written.push(...values)
          for (const value of values) checker.invoke(value, id, partition)
          const messages = values.map(value => ({ partition, value }))
          sent.push({ values, acks: await transaction.send({ topic, messages }) })
        }
        isEnding = commits
        await (commits ? transaction.commit() : transaction.abort())
        if (commits) for (const { acks, values } of sent) reportAcks(checker, values, acks)
        else for (const value of written) checker.fail(value)
        to.count(commits ? 'commits' : 'aborts')
        to.onAck()
      } catch {
        // The next producer with this transactional id aborts the open transaction, unless the commit succeeded.
        if (!isEnding) for (const value of written) checker.fail(value)
        to.count(isEnding ? 'commits without a response' : 'transactions abandoned')
        isGood = false
      }
      rules.transaction(written)
    }
    await producer.disconnect().catch(() => {})
  }
}

/**
 * librdkafka keeps five requests in flight, which kafkajs cannot. `kcat` reports no offsets and exits when it loses all
 * connections, so it is run repeatedly.
 */
export async function writePipelined(
  brokers: readonly string[],
  id: number,
  to: Written,
): Promise<void> {
  for (let run = 0; !to.signal.aborted; run++) await pipe(brokers, id + 100 * run, to)
}

const pipeMs = 2000

async function pipe(brokers: readonly string[], id: number, to: Written): Promise<void> {
  const { checker, partitions, topic, signal } = to
  const partition = id % partitions
  const settings = ['enable.idempotence=true', 'linger.ms=2', 'message.timeout.ms=120000']
  const options = settings.flatMap(each => ['-X', each])
  const args = ['-P', '-b', brokers.join(), '-t', topic, '-p', String(partition), ...options]
  const child = spawn('kcat', args, { stdio: ['pipe', 'ignore', 'pipe'] })
  let stderr = ''
  child.stderr.on('data', chunk => {
    stderr = (stderr + String(chunk)).slice(-100_000)
  })
  child.stdin.on('error', () => {})
  const exited = new Promise<number | null>(resolve => child.once('exit', resolve))
  const values: string[] = []
  const end = performance.now() + pipeMs
  while (!signal.aborted && child.exitCode === null && performance.now() < end) {
    const some = Array.from({ length: 20 }, (_, i) => `${id}:${values.length + i}`)
    for (const value of some) checker.invoke(value, id, partition)
    values.push(...some)
    child.stdin.write(`${some.join('\n')}\n`)
    await sleep(10)
  }
  child.stdin.end()
  const isGood = (await exited) === 0 && !stderr.includes('Delivery failed')
  if (isGood) for (const value of values) checker.ok(value)
  else to.count('failed kcat runs')
}

function reportAcks(
  checker: KafkaChecker,
  values: readonly string[],
  [ack]: readonly RecordMetadata[],
): void {
  const first = ack?.baseOffset
  // Without an offset, the outcome is unknown.
  if (first !== undefined)
    for (const [i, value] of values.entries()) checker.ok(value, Number(first) + i)
}

async function connects(producer: { connect(): Promise<void> }): Promise<boolean> {
  try {
    await producer.connect()
    return true
  } catch {
    await sleep(200)
    return false
  }
}
