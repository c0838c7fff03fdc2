// The loads on Logloom, through the SDK of the endpoint's checkout. The other files add those of other protocols.

import { strictEqual } from 'node:assert'
import type { Client } from '../../../client/index.ts'
import { importSdk } from '../../load/drivers/sdk.ts'
import { sum } from '../../stats.ts'
import { documentOf, fill, keysOf, textOf } from './data.ts'
import { httpLoads } from './http.ts'
import { type Endpoint, host, type Loads, type Operation, type Task } from './operation.ts'
import { pipeOperation } from './pipe.ts'
import { reconnectOperation } from './reconnect.ts'
import { sqlLoads } from './sql.ts'
import { tableLoads } from './tables.ts'

export async function logloomLoads(endpoint: Endpoint): Promise<Loads> {
  const { connect } = await importSdk(endpoint.checkout)
  const url = `ws://${host}:${endpoint.port}`
  const client = await connect(url)
  const [admin, producer] = [client.admin(), client.producer()]
  const countRecords = async (topic: string): Promise<number> =>
    sum((await admin.listOffsets(topic, 'end')).map(({ offset }) => offset))
  return {
    ...httpLoads(endpoint.port),
    ...sqlLoads(client, endpoint, countRecords),
    ...tableLoads(async ({ name }) => {
      await admin.createTable(name)
      const table = client.table(name)
      return {
        put: (key, value) => table.put(key, value),
        get: async key => (await table.get(key))?.value,
        scan: async visit => {
          for await (const row of table.list()) visit(row.value)
        },
        countPuts: () => countRecords(name),
      }
    }),
    send: async ({ name, partitions, stored, valueBytes }) => {
      await admin.createTopic(name, { partitions })
      const keyOf = partitions > 1 ? keysOf(stored) : (): undefined => undefined
      return {
        call: i => producer.send(name, { key: keyOf(i), value: textOf(i, valueBytes) }),
        countStored: () => countRecords(name),
      }
    },
    transact: async ({ name, valueBytes }) => {
      const topics = [`${name}_a`, `${name}_b`]
      await admin.createTopics(topics, { partitions: 1 })
      return {
        call: i =>
          client.transaction(tx => {
            for (const topic of topics) tx.send(topic, { value: textOf(i, valueBytes) })
          }),
        countStored: async () => sum(await Promise.all(topics.map(countRecords))) / 2,
      }
    },
    lock: async ({ name }) => {
      await admin.createTable(name)
      const table = client.table(name)
      return {
        call: async i => strictEqual(await table.lock('lock', () => i), i),
        countStored: async () => (await countRecords(name)) / 2,
      }
    },
    add: async ({ name, valueBytes }) => {
      const jobs = client.jobs(name)
      return {
        call: i => jobs.add(documentOf(i, valueBytes), { id: `job-${i}` }),
        countStored: async () => (await jobs.counts()).waiting,
      }
    },
    work: async task => workOperation(client, task),
    pipe: async task => {
      await admin.createTopic(task.name, { partitions: 1 })
      return { ...pipeOperation(endpoint, task), countStored: () => countRecords(task.name) }
    },
    reconnect: async task => {
      // It would try to reconnect while the broker starts.
      await client.close()
      return reconnectOperation(task, async () => {
        const current = await connect(url)
        const sender = current.producer()
        return {
          create: () => current.admin().createTopic(task.name, { partitions: 1 }),
          send: async value => (await sender.send(task.name, { value })).offset,
          close: () => current.close(),
        }
      })
    },
  }
}

function workOperation(client: Client, { name, valueBytes, perCall }: Task): Operation {
  const jobs = client.jobs(name)
  let [added, handled] = [0, 0]
  return {
    perCall,
    isSingleCall: true,
    beforeRound: () =>
      fill(perCall, i => jobs.add(documentOf(i, valueBytes), { id: `job-${added++}` })),
    call: async () => {
      const worker = client.jobs(name)
      await new Promise<void>((resolve, reject) => {
        const handle = (): void => {
          if (++handled === added) resolve()
        }
        worker.work(handle, { concurrency: 64 }).catch(reject)
      })
      // This waits for the last acks.
      await worker.close()
    },
    countStored: async () => {
      const { waiting, running, failed } = await jobs.counts()
      return handled - waiting - running - failed
    },
  }
}
