// Areas: broker/applications/jobs

import { describe, expect, it, vi } from 'vitest'
import { expectCounts, hourMs, listed } from '../../support/broker/applications/jobs/helpers.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { broker, client: newClient } = useMemoryBroker()

async function queueWith(count: number) {
  const client = await newClient()
  await client.admin().createTopic('work', { partitions: 3, config: { 'logloom.jobs': 'true' } })
  const jobs = client.jobs<number>('work')
  for (let i = 0; i < count; i++) await jobs.add(i, { id: `${i}` })
  return jobs
}

describe('limit', () => {
  it('shares a rate among workers, spends none on cancelled jobs, and waits without writing', async () => {
    const jobs = await queueWith(20)
    for (let i = 0; i < 5; i++) await jobs.cancel(`${i}`)
    await jobs.limit({ rate: 7, perMs: hourMs })
    let runs = 0
    for (let i = 0; i < 3; i++)
      void (await newClient()).jobs('work').work(() => runs++, { concurrency: 5 })
    await expectCounts(jobs, { waiting: 8 })
    const propose = vi.spyOn(broker().broker, 'propose')
    const polls = vi.spyOn(broker().broker, 'onShareGroup')
    await jobs.limit({ rate: 7, perMs: hourMs })
    await until(() => polls.mock.calls.length > 0)
    expect(propose.mock.calls.filter(([{ type }]) => type === 'acquireRecords')).toEqual([])
    expect(runs).toBe(7)
    await jobs.limit({})
    await expectCounts(jobs)
    expect(runs).toBe(15)
  })

  it('shares a concurrency among workers', async () => {
    const jobs = await queueWith(12)
    await jobs.limit({ concurrency: 3 })
    const running: (() => void)[] = []
    const handler = () => new Promise<void>(resolve => running.push(resolve))
    for (let i = 0; i < 3; i++)
      void (await newClient()).jobs('work').work(handler, { concurrency: 2 })
    for (let waiting = 9; waiting >= 0; waiting -= 3) {
      await until(() => running.length >= 3)
      expect(await jobs.counts()).toMatchObject({ waiting, running: 3 })
      for (const finish of running.splice(0)) finish()
    }
    await expectCounts(jobs)
  })

  it.each([
    [{ rate: 0 }, /rate must be a whole number from 1, not 0/],
    [{ rate: 0.5 }, /not 0.5/],
    [{ concurrency: '3' }, /not "3"/],
    [{ perMs: 1000 }, /has perMs, but no rate/],
    [{ max: 10, duration: 1000 }, /use rate/],
    [undefined, /expects an object, not undefined/],
  ])('rejects %j', async (limit, message) => {
    await expect((await newClient()).jobs('work').limit(limit as never)).rejects.toThrow(message)
  })
})

describe('retryLater', () => {
  it('uses up no attempt, awaited or not, and leaves the job waiting', async () => {
    const jobs = await queueWith(1)
    const attempts: number[] = []
    const onError = vi.fn()
    void jobs.work(
      async ({ attempt, retryLater }) => {
        if (attempts.push(attempt) < 4) await retryLater(attempts.length - 1)
        else void retryLater(hourMs)
      },
      { attempts: 1, onError },
    )
    await until(() => attempts.length === 4)
    await expectCounts(jobs, { waiting: 1 })
    expect(await listed(jobs, 'waiting')).toMatchObject([{ id: '0', attempts: 0 }])
    expect([attempts, onError.mock.calls, await jobs.cancel('0')]).toEqual([[1, 1, 1, 1], [], true])
  })

  it.each([
    [-1, /ms must be a number from 0/],
    [1_800_000_000_000, /pass a duration, not a time/],
  ])('fails the attempt for %i ms', async (ms, message) => {
    const jobs = await queueWith(1)
    void jobs.work(job => void job.retryLater(ms), { attempts: 1, onError: () => {} })
    await expect(jobs.result('0')).rejects.toThrow(message)
  })
})
