// Drives BullMQ over ioredis with its defaults.

import { Queue, Worker } from 'bullmq'
import { Counter } from '../counter.ts'
import { recordSource } from '../records.ts'
import type { Driver } from './driver.ts'

export function bullmqDriver(url: string): Driver {
  const { hostname: host, port } = new URL(url)
  const connection = { host, port: Number(port) }
  const queues = new Map<string, Queue>()
  const queueOf = (name: string): Queue => {
    const queue = queues.get(name) ?? new Queue(name, { connection })
    queues.set(name, queue)
    return queue
  }
  return {
    sender: ({ topic, records }) => {
      const queue = queueOf(topic)
      const next = recordSource(records)
      return { records: 1, send: () => queue.add('job', next().value) }
    },
    drop: async name => {
      await queueOf(name).obliterate({ force: true })
      await queueOf(name).close()
      queues.delete(name)
    },
    work: async (name, count, concurrency, handle) => {
      const completed = new Counter()
      const worker = new Worker(name, async ({ data }) => handle(data), { connection, concurrency })
      worker.on('completed', () => completed.add())
      worker.on('failed', (_, error) => {
        throw error
      })
      await completed.reached(count)
      await worker.close()
    },
  }
}
