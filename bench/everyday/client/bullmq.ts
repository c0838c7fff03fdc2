// The loads of jobs on BullMQ, with its defaults.

import { Queue, Worker } from 'bullmq'
import { documentOf, range } from './data.ts'
import { host, type Loads } from './operation.ts'

export function bullmqLoads(port: number): Loads {
  const connection = { host, port }
  return {
    add: async ({ name, valueBytes }) => {
      const queue = new Queue(name, { connection })
      return {
        call: i => queue.add('job', documentOf(i, valueBytes), { jobId: `job-${i}` }),
        countStored: () => queue.getWaitingCount(),
        close: () => queue.close(),
      }
    },
    work: async ({ name, valueBytes, perCall }) => {
      const queue = new Queue(name, { connection })
      let [added, completed] = [0, 0]
      let worker: Worker | undefined
      return {
        perCall,
        isSingleCall: true,
        beforeRound: async () => {
          await worker?.close()
          const jobs = range(perCall, i => ({
            name: 'job',
            data: documentOf(i, valueBytes),
            opts: { jobId: `job-${added++}` },
          }))
          await queue.addBulk(jobs)
        },
        call: () =>
          new Promise<void>((resolve, reject) => {
            worker = new Worker(name, async () => {}, { connection, concurrency: 64 })
            worker.on('error', reject).on('completed', () => {
              if (++completed === added) resolve()
            })
          }),
        countStored: () => queue.getCompletedCount(),
        close: () => Promise.all([worker?.close(), queue.close()]),
      }
    },
  }
}
