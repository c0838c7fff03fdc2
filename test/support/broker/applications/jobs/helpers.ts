// What the tests of jobs in the broker share.

import { expect } from 'vitest'
import type {
  Client,
  JobCounts,
  Jobs,
  ListedJob,
  ListedState,
} from '../../../../../client/index.ts'

export const hourMs = 3_600_000
/** Keeps the expected failures out of the test output. */
export const quiet = { onError: () => {} }

export async function listed<V>(jobs: Jobs<V, never>, state: ListedState): Promise<ListedJob<V>[]> {
  const all: ListedJob<V>[] = []
  for await (const job of jobs.list(state)) all.push(job)
  return all
}

/** Waits until the queue has these counts, and no other jobs. */
export async function expectCounts(
  jobs: Jobs<unknown, never>,
  counts: Partial<JobCounts> = {},
): Promise<void> {
  const expected = { scheduled: 0, waiting: 0, running: 0, failed: 0, ...counts }
  await expect.poll(() => jobs.counts(), { timeout: 50_000 }).toMatchObject(expected)
}

/** The values of the records that the topic has now. */
export async function valuesIn<V>(client: Client, topic: string): Promise<V[]> {
  const values: V[] = []
  for await (const { value } of client.read<V>(topic, {
    from: 'beginning',
    until: 'end',
    as: 'json',
  }))
    values.push(value as V)
  return values
}
