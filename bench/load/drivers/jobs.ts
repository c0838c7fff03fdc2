// Drives `client.jobs` with an id for each job.

import { connect } from '../../../client/index.ts'
import { Counter } from '../counter.ts'
import { recordSource } from '../records.ts'
import type { Driver } from './driver.ts'

export async function jobsDriver(url: string, lockMs: number): Promise<Driver> {
  const client = await connect(url)
  let serial = 0
  return {
    sender: ({ topic, records }) => {
      const jobs = client.jobs(topic)
      const next = recordSource(records)
      return {
        records: 1,
        send: () => jobs.add(next().value, { id: `job-${serial++}` }),
      }
    },
    work: async (topic, count, concurrency, handle) => {
      const jobs = client.jobs(topic)
      const handled = new Counter()
      const working = jobs.work(
        async ({ value }) => {
          await handle(value)
          handled.add()
        },
        { concurrency, recordLockDurationMs: lockMs },
      )
      await Promise.race([handled.reached(count), working])
      // This waits for the last acks.
      await jobs.close()
      const { waiting, running, failed } = await jobs.counts()
      if (waiting + running + failed > 0) throw new Error(`${topic} has unfinished jobs`)
    },
  }
}
