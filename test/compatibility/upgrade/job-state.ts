// What feature level 22 stores for the job queue `work`, as plain values.

import { listedStates } from '../../../wire/jobs.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'

/** Written by write-job-fixtures.ts. */
export interface JobFixture {
  readonly snapshot: unknown
  readonly killed: unknown
}

/** Each job's id is also its value. */
const ids = 'completed failed discarded retried waiting cancelled scheduled cron late'.split(' ')

/** The counts, the lists and the rows. */
export function readJobState(url: string): Promise<unknown> {
  return connected(url, async connection => {
    const topic = 'work'
    const lists: Record<string, unknown> = {}
    for (const state of listedStates)
      lists[state] = (await connection.call('listJobs', { topic, state }))['jobs']
    const { queues } = await connection.call('describeJobs', { topic })
    const { jobs } = await connection.call('getJobs', { topic, ids })
    const text = JSON.stringify({ queues, lists, jobs }, function (this: object, key, value) {
      const original: unknown = Reflect.get(this, key)
      return original instanceof Uint8Array ? Buffer.from(original).toString() : value
    })
    return JSON.parse(text) as unknown
  })
}
