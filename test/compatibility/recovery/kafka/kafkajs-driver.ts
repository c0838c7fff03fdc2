// kafkajs for the recovery test. driver.ts describes the commands.

import { createInterface } from 'node:readline'
import kafkajs, { type Producer, type Transaction } from 'kafkajs'

const kafka = new kafkajs.Kafka({
  brokers: String(process.argv[2]).split(','),
  // The default of one second is too short for a busy machine.
  connectionTimeout: 20_000,
  logCreator: () => entry => console.error(entry.log.message, entry.log['error'] ?? ''),
})
const producers = new Map<string, Producer>()
const transactions = new Map<string, Transaction>()

const verbs: Readonly<Record<string, (name: string, ...args: string[]) => unknown>> = {
  open: async (name, mode) => {
    await producers.get(name)?.disconnect()
    const producer = kafka.producer({
      createPartitioner: kafkajs.Partitioners.DefaultPartitioner,
      idempotent: mode === 'idempotent',
      ...(mode === 'transactional' && { transactionalId: name, transactionTimeout: 600_000 }),
    })
    producers.set(name, producer)
    await producer.connect()
  },
  begin: async name =>
    transactions.set(name, await (producers.get(name) as Producer).transaction()),
  send: (name, topic, value) =>
    (transactions.get(name) ?? producers.get(name))?.send({ topic, messages: [{ value }] }),
  offset: (name, consumerGroupId) => {
    const topics = [{ topic: name, partitions: [{ partition: 0, offset: '1' }] }]
    return transactions.get(name)?.sendOffsets({ consumerGroupId, topics })
  },
  commit: name => transactions.get(name)?.commit(),
  abort: name => transactions.get(name)?.abort(),
  consume: async name => {
    const consumer = kafka.consumer({ groupId: name })
    await consumer.subscribe({ topic: name, fromBeginning: true })
    await consumer.run({
      eachMessage: async ({ message }) => console.log(`${name} record ${String(message.value)}`),
    })
    await new Promise((_, reject) => {
      consumer.on('consumer.crash', ({ payload }) => payload.restart || reject(payload.error))
    })
  },
}

async function respond(line: string): Promise<void> {
  const [request, verb = '', name = '', ...args] = line.split(' ')
  try {
    await verbs[verb]?.(name, ...args)
    console.log(`${request} ok`)
  } catch (error) {
    const { type = '', message } = error as Error & { type?: string }
    // kafkajs cannot abort after a failed commit, and never replaces its producer id.
    const isFatal = verb === 'commit' || type.startsWith('INVALID_PRODUCER')
    const status = type === '' ? 'disconnected' : isFatal ? 'fatal' : 'abortable'
    console.log(`${request} ${status} ${type} ${message}`)
  }
}

for await (const line of createInterface({ input: process.stdin })) void respond(line)
process.exit()
