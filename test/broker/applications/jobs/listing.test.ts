// The number of workers in `describeJobs`, and the order and the filter of `listJobs`.

import * as fc from 'fast-check'
import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../../broker/index.ts'
import {
  type Client,
  connect,
  type JobEntry,
  type ListJobsOptions,
} from '../../../../client/index.ts'
import {
  expectCounts,
  hourMs,
  listed,
  quiet,
} from '../../../support/broker/applications/jobs/helpers.ts'
import { nodeNames, ThreeNodes } from '../../../support/broker/cluster/three-nodes.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'
import { testSeed } from '../../../support/seed.ts'

async function open(url: string): Promise<Client> {
  const client = await connect(url)
  onTestFinished(() => client.close({ timeoutMs: 0 }))
  return client
}

async function start(): Promise<{ readonly client: Client; readonly url: string }> {
  const broker = await startBroker({ loglet: 'memory', port: 0 })
  onTestFinished(() => broker.close())
  return { client: await open(broker.url), url: broker.url }
}

async function pages(
  client: Client,
  topic: string,
  options: ListJobsOptions,
): Promise<JobEntry[][]> {
  const all: JobEntry[][] = []
  let cursor: string | undefined
  do {
    const page = await client.admin().listJobs(topic, { ...options, cursor })
    all.push([...page.jobs])
    cursor = page.cursor
  } while (cursor !== undefined)
  return all
}

async function fail(client: Client, topic: string, values: readonly unknown[]): Promise<void> {
  const jobs = client.jobs(topic)
  const working = jobs.work(job => job.reject(new Error('no')), quiet)
  await Promise.all(values.map(value => jobs.add(value)))
  await expectCounts(jobs, { failed: values.length })
  await jobs.close()
  await working
}

const workers = (client: Client) =>
  expect.poll(async () => (await client.admin().listJobQueues({ workers: true }))[0]?.workers, {
    timeout: 50_000,
  })

it('lists the newest failure first, whichever are resolved', async () => {
  const { client } = await start()
  let runs = 0
  const inputs = [
    fc.array(fc.boolean(), { maxLength: 30 }),
    fc.integer({ min: 1, max: 8 }),
  ] as const
  await fc.assert(
    fc.property(...inputs, async (discarded, limit) => {
      const topic = `work${runs++}`
      const jobs = client.jobs(topic)
      await fail(client, topic, ['first', ...discarded])
      for (const [offset, isDiscarded] of discarded.entries())
        if (isDiscarded) await jobs.discard({ offset })
      const expected = (await listed(jobs, 'failed')).map(({ offset }) => offset).reverse()
      const found = await pages(client, topic, { state: 'failed', reverse: true, limit })
      expect(found.flat().map(({ offset }) => offset)).toEqual(expected)
      expect(found).toHaveLength(Math.ceil(expected.length / limit))
    }),
    { numRuns: 15, seed: testSeed },
  )
})

it('keeps the newest failures in a page that reaches its size, and starts at an offset', async () => {
  const { client } = await start()
  await fail(
    client,
    'large',
    Array.from({ length: 9 }, () => 'x'.repeat(200_000)),
  )
  const found = await pages(client, 'large', { state: 'failed', reverse: true })
  expect(found.flat().map(({ offset }) => offset)).toEqual([8, 7, 6, 5, 4, 3, 2, 1, 0])
  expect(Math.max(...found.map(page => page.length))).toBeLessThanOrEqual(3)
  const page = await client.admin().listJobs('large', { state: 'failed', reverse: true, offset: 1 })
  expect(page.jobs.map(({ offset }) => offset)).toEqual([1, 0])
})

it('lists repeating and delayed jobs apart, and bounds the scan of a page', async () => {
  const { client } = await start()
  const jobs = client.jobs('work')
  for (let n = 0; n < 40; n++) await jobs.add('x'.repeat(100_000), { id: `${n}`, delayMs: hourMs })
  await jobs.repeat('daily', {}, { everyMs: 24 * hourMs })
  const ids = async (repeats: boolean): Promise<unknown[][]> =>
    (await pages(client, 'work', { state: 'scheduled', repeats })).map(page =>
      page.map(({ id }) => id),
    )
  expect(await ids(true)).toEqual([[], ['daily']])
  expect((await ids(false)).flat()).toEqual(Array.from({ length: 40 }, (_, n) => `${n}`))
  for (const field of ['reverse', 'repeats']) {
    await expect(
      client.admin().listJobs('work', { state: 'waiting', [field]: true }),
    ).rejects.toMatchObject({
      code: 'INVALID_REQUEST',
      details: { field },
    })
  }
})

it('does not count a crashed worker that still has locks, and counts one that has reconnected', async () => {
  const { client, url } = await start()
  const [topic, group] = ['work', 'work.workers']
  await client.jobs(topic).add({})
  const crashing = await RawClient.connect(url)
  await crashing.call('openShareGroup', { group, topics: [topic], autoOffsetReset: 'earliest' })
  await crashing.call('shareFetch', { group, memberId: 'a', recordLockDurationMs: hourMs })
  await workers(client).toBe(1)
  crashing.ws.terminate()
  await workers(client).toBe(0)
  const [queue] = await client.admin().listJobQueues()
  expect(queue).toEqual({ topic, scheduled: 0, waiting: 0, running: 1, failed: 0, paused: false })
  const reconnected = await RawClient.connect(url)
  onTestFinished(() => reconnected.ws.terminate())
  const records = [{ topic, partition: 0, offset: 0, type: 'renew' }]
  await reconnected.call('shareAcknowledge', { group, memberId: 'a', records })
  await workers(client).toBe(1)
  const other = await RawClient.connect(url)
  onTestFinished(() => other.ws.terminate())
  await other.call('leaveShareGroup', { group, memberId: 'a' })
  expect(await client.admin().listJobQueues({ workers: true })).toMatchObject([{ workers: 0 }])
})

it('counts the idle workers of all brokers', async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  await nodes.startAll(() => ({ drainMs: 100 }))
  const clients = await Promise.all(nodeNames.map(node => open(nodes.running.get(node)?.url ?? '')))
  const handles = clients.slice(1).map(client => client.jobs('work'))
  const working = handles.map(jobs => jobs.work(() => {}))
  for (const client of clients) await workers(client).toBe(2)
  await Promise.all([...handles.map(jobs => jobs.close()), ...working])
  for (const client of clients) await workers(client).toBe(0)
})
