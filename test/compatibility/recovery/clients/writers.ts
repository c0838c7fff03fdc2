// The SDK's writes: records, transactions, rows, jobs and streams.

import type { Client, Producer } from '../../../../client/index.ts'
import { encodeBatch } from '../../../../wire/batches/batch.ts'
import { collectValues, createTable, readStream, readTable, readTopic } from '../oracle/checks.ts'
import { allScenarios, connectClient, connectOptions } from '../oracle/scenarios.ts'
import type { Writer, WriterSession } from '../oracle/writer.ts'
import type { ClientContext } from '../types.ts'

/** Enough that some new producer gets the id of a running one, if ids are issued twice. */
const producerCount = 12

const readCredits = (client: Client, name: string): Promise<string[]> =>
  readTopic(client, `${name}.credits`)

export function withClient(
  open: (client: Client, context: ClientContext) => WriterSession,
): Writer['open'] {
  return async context => open(await connectClient(context), context)
}

export const writers: readonly Writer[] = [
  {
    name: 'producers',
    scenarios: allScenarios,
    kind: 'SDK',
    covers: ['Client.producer', 'Producer.send'],
    lanes: producerCount,
    goesFirst: () => true,
    open: withClient((client, { name }) => {
      const producers = Array.from({ length: producerCount }, () => client.producer())
      return { write: (value, lane) => (producers[lane] as Producer).send(name, { value }) }
    }),
  },
  {
    name: 'bulk-producer',
    kind: 'SDK',
    covers: ['connectWriter', 'Producer.enqueue.ready.flush.sendEncoded.sendBatch'],
    lanes: 3,
    open: async ({ sdk, urls, name, defer }) => {
      const client = await sdk.connectWriter(urls, connectOptions)
      defer(() => client.close({ timeoutMs: 1000 }))
      const producer = client.producer()
      return {
        write: async (value, lane) => {
          if (lane === 0) return producer.sendBatch([{ topic: name, value }])
          if (lane === 1)
            return producer.sendEncoded(name, 0, encodeBatch([{ value }], { now: Date.now() }))
          await producer.ready()
          return Promise.all([producer.enqueue(name, { value }).acked, producer.flush()])
        },
      }
    },
  },
  {
    name: 'producer-with-id',
    kind: 'SDK',
    open: withClient((client, { name, instance }) => {
      const producer = client.producer({ transactionalId: `${name}.${instance}` })
      return { write: value => producer.send(name, { value }) }
    }),
  },
  {
    name: 'atomic-batch',
    kind: 'SDK',
    parts: [readTopic, readCredits],
    open: withClient((client, { name }) => {
      const producer = client.producer()
      const topics = [name, `${name}.credits`]
      return {
        write: value =>
          producer.sendBatch(
            topics.map(topic => ({ topic, value })),
            { atomic: true },
          ),
      }
    }),
  },
  transactions('transaction', false),
  transactions('transaction-with-id', true),
  {
    name: 'table',
    kind: 'SDK',
    covers: ['tables', 'Client.table', 'Table.put.update.delete'],
    parts: [readTable],
    lanes: 3,
    open: withClient((client, { name }) => {
      const table = client.table(name)
      return {
        create: () => createTable(client, name),
        write: async (value, lane) => {
          // A write that is applied twice conflicts with itself, or stores another value.
          if (lane === 0) return table.put(value, value, { ifRevision: null })
          if (lane === 1) return table.update(value, (previous = '') => previous + value)
          const [deleted, stored] = [table.delete(value), table.put(value, value)]
          // Otherwise the put could succeed once the delete's error has made the application create the table.
          await Promise.allSettled([deleted, stored])
          return Promise.all([stored, deleted])
        },
      }
    }),
  },
  {
    name: 'add-job',
    kind: 'SDK',
    covers: ['jobs', 'Client.jobs', 'Jobs.add.repeat', 'Transaction.add'],
    parts: [(client, name) => collectValues(client.jobs(name).list('scheduled'))],
    lanes: 3,
    open: withClient((client, { name }) => {
      const [jobs, delayMs] = [client.jobs<string>(name), 3_600_000]
      return {
        write: (value, lane) => {
          if (lane === 0) return jobs.add(value, { delayMs })
          if (lane === 1) return jobs.repeat(value, value, { everyMs: delayMs })
          return client.transaction(tx => tx.add(jobs, value, { id: value, delayMs }))
        },
      }
    }),
  },
  {
    name: 'stream-append',
    kind: 'SDK',
    covers: ['streams', 'Client.stream', 'Stream.create.append'],
    parts: [readStream],
    open: withClient((client, { name }) => {
      const stream = client.stream(name)
      return {
        create: () => stream.create({ ifNotExists: true }),
        write: value => stream.append(value),
      }
    }),
  },
]

function transactions(title: string, hasId: boolean): Writer {
  return {
    name: title,
    scenarios: ['overtaken', 'new', 'new-overtaken'],
    kind: 'SDK',
    covers: ['Client.transaction', 'Transaction.send.put.delete'],
    parts: [readTopic, readCredits, (client, name) => readTable(client, `${name}.rows`)],
    open: withClient((client, { name, instance }) => {
      const table = client.table(`${name}.rows`)
      const options = hasId ? { transactionalId: `${name}.${instance}` } : {}
      return {
        create: () => createTable(client, table.name),
        write: value =>
          client.transaction(tx => {
            tx.send(name, { value })
            tx.send(`${name}.credits`, { value })
            tx.put(table, value, value)
            tx.delete(table, 'absent')
          }, options),
      }
    }),
  }
}
