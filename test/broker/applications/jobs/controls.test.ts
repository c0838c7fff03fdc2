// Replacing jobs, repeats without overlap, running a job now, clearing and rewinding a queue, and calls at the byte limit.

import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { batchJobsMax } from '../../../../broker/applications/jobs/batches.ts'
import { jobState } from '../../../../broker/applications/jobs/state/machine.ts'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import type { StartBrokerOptions } from '../../../../broker/index.ts'
import type { Client, Job, Jobs, WorkOptions } from '../../../../client/index.ts'
import { repeatHeader } from '../../../../wire/jobs.ts'
import {
  expectCounts,
  hourMs,
  listed,
  quiet,
  valuesIn,
} from '../../../support/broker/applications/jobs/helpers.ts'
import { connected } from '../../../support/broker/core/snapshot/dump.ts'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'
import { metric } from '../../../support/metrics-page.ts'
import { until } from '../../../support/until.ts'

const fixture = useSnapshotFixture()
const replace = { id: 'a', ifExists: 'replace' } as const
const exclusive = { everyMs: 10, overlap: false }
const range = (count: number): number[] => Array.from({ length: count }, (_, i) => i)

async function start(options: StartBrokerOptions = {}) {
  const running = await fixture.broker({ loglet: 'memory', ...options })
  const client = await fixture.clientOf(running.url)
  const skips = () => metric(running, 'logloom_jobs_skipped_total{reason="overlap"}')
  return {
    running,
    client,
    jobs: client.jobs<string>('work'),
    store: running.broker.machineOf(jobState).store,
    awaitSkips: async (): Promise<void> => {
      const before = await skips()
      await until(async () => (await skips()) > before + 2)
    },
  }
}

/** Starts a worker whose first job runs until `finish` is called. The others return their value. */
async function holdFirst(jobs: Jobs<string>, options: WorkOptions = {}) {
  const seen: string[] = []
  let finish: (end?: (job: Job<string>) => unknown) => void = () => {}
  const handler = ({ value }: Job<string>): string => value
  void jobs.work(
    job => {
      if (seen.push(job.value) > 1) return handler(job)
      return new Promise(resolve => (finish = (end = handler) => resolve(end(job))))
    },
    { ...quiet, concurrency: 4, ...options },
  )
  await until(() => seen.length > 0)
  return { seen, finish }
}

function record(jobs: Jobs<string>): string[] {
  const seen: string[] = []
  void jobs.work(({ value }) => (seen.push(value), value))
  return seen
}

const fail = (): Promise<never> => Promise.reject(new Error('no'))

describe("ifExists: 'replace'", () => {
  it('keeps the last of scheduled and waiting jobs, and reuses a completed id', async () => {
    const { client, jobs } = await start()
    await jobs.add('1', { ...replace, delayMs: hourMs })
    const dueAt = (await jobs.get('a'))?.dueAt as number
    await jobs.add('2', { ...replace, delayMs: 2 * hourMs })
    expect((await jobs.get('a'))?.dueAt).toBeGreaterThanOrEqual(dueAt + hourMs)
    await Promise.all(
      range(30).map(i => jobs.add(`${i}`, { ...replace, delayMs: (i % 2) * hourMs })),
    )
    await client.transaction(tx => tx.add(jobs, 'last', replace))
    await expectCounts(jobs, { waiting: 1 })
    const seen = record(jobs)
    expect(await jobs.result('a')).toBe('last')
    expect(await jobs.add('again', replace)).toBe(true)
    expect(await jobs.result('a')).toBe('again')
    expect(seen).toEqual(['last', 'again'])
  })

  it.each([
    ['completes', undefined, {}],
    ['fails', fail, { attempts: 1 }],
    ['would be retried at once', fail, { backoffMs: 1 }],
    ['would be retried later', fail, { backoffMs: 600_000, maxBackoffMs: 600_000 }],
  ])('runs one successor after a running job that %s', async (_, end, options) => {
    const { client, jobs } = await start()
    await jobs.add('old', replace)
    const { seen, finish } = await holdFirst(jobs, options)
    await jobs.add('skipped', replace)
    await jobs.add('new', { ...replace, delayMs: 1 })
    const result = jobs.result('a')
    await jobs.add('later', { id: 'b', delayMs: 20 })
    await jobs.result('b')
    expect(await valuesIn(client, 'work')).toEqual(['old', 'later'])
    expect(await jobs.get('a')).toMatchObject({ state: 'scheduled' })
    expect(await listed(jobs, 'running')).toMatchObject([{ value: 'old' }])
    expect(await jobs.cancel('a')).toBe(false)
    await expectCounts(jobs, { running: 1, scheduled: 1 })
    finish(end)
    expect(await result).toBe('new')
    expect(seen).toEqual(['old', 'later', 'new'])
    await expectCounts(jobs)
  })

  it('keeps the delay of a successor that the job adds with its own ack', async () => {
    const { client, jobs } = await start()
    await jobs.add('old', replace)
    const at = Date.now() + hourMs
    void jobs.work(job =>
      client.transaction(tx => (tx.add(jobs, 'new', { ...replace, at }), tx.ack(job))),
    )
    await expectCounts(jobs, { scheduled: 1 })
    expect(await jobs.get('a')).toEqual({ state: 'scheduled', dueAt: at })
    expect(await jobs.cancel('a')).toBe(true)
  })

  it('runs the successor of a job that a plain queue acknowledges', async () => {
    const { client, jobs } = await start()
    await jobs.add('old', replace)
    const seen: unknown[] = []
    void client
      .queue({ group: 'work.workers', topics: ['work'], as: 'json', autoOffsetReset: 'earliest' })
      .run(async ({ value }) => {
        if (seen.push(value) === 1) await jobs.add('new', replace)
      })
    await until(() => seen.length === 2)
    expect(seen).toEqual(['old', 'new'])
  })

  it('discards the failure of the id, and leaves a repeating job alone', async () => {
    const { jobs } = await start()
    await jobs.add('old', replace)
    ;(await holdFirst(jobs, { attempts: 1 })).finish(fail)
    await expectCounts(jobs, { failed: 1 })
    await jobs.add('new', replace)
    expect([await jobs.retry('all'), await jobs.result('a')]).toEqual([0, 'new'])
    await jobs.repeat('a', 'tick', { everyMs: hourMs })
    expect(await jobs.add('new', replace)).toBe(false)
  })

  it('keeps the failure that has the same offset in a newer topic', async () => {
    const { client, jobs } = await start()
    void jobs.work(fail, { ...quiet, attempts: 1 })
    await jobs.add('old', replace)
    await expectCounts(jobs, { failed: 1 })
    const failedBy = Date.now()
    await until(() => Date.now() > failedBy + 1)
    await client.admin().deleteTopic('work.failed')
    await jobs.add('other')
    await expectCounts(jobs, { failed: 1 })
    await jobs.add('new', { ...replace, delayMs: hourMs })
    expect(await listed(jobs, 'failed')).toMatchObject([{ value: 'other' }])
  })

  it('takes the largest jobs in one transaction, and rejects bad options', async () => {
    const { client, jobs } = await start()
    await client.transaction(tx => {
      for (const id of 'abc') tx.add(jobs, 'x'.repeat(260_000), { ...replace, id })
    })
    await expectCounts(jobs, { waiting: 3 })
    await expect(jobs.add('x', { ifExists: 'replace' })).rejects.toThrow(/with an id/)
    await expect(jobs.add('x', { id: 'a', ifExists: 'keep' as never })).rejects.toThrow(/ifExists/)
    await expect(jobs.repeat('a', 'x', { everyMs: 10, overlap: 0 as never })).rejects.toThrow(
      /overlap/,
    )
    await expect(jobs.removeFinished({ olderThan: 5 } as never)).rejects.toThrow(/olderThanMs/)
  })
})

describe('maxDelayMs', () => {
  const debounce = (maxDelayMs: number) => ({ ...replace, delayMs: 2 * hourMs, maxDelayMs })

  /** Leaves `old` waiting after its deadline, and `new` as its successor. */
  async function keepOld(jobs: Jobs<string>): Promise<void> {
    await jobs.add('old', debounce(1))
    await expectCounts(jobs, { waiting: 1 })
    await jobs.add('other')
    for (const value of ['skipped', 'new']) await jobs.add(value, debounce(1))
    await expectCounts(jobs, { waiting: 2, scheduled: 1 })
  }

  it('counts from the first call of a burst, also in a transaction and after a restore', async () => {
    const source = await start()
    await source.jobs.add('1', debounce(hourMs))
    const first = await source.jobs.get('a')
    expect(first?.dueAt).toBeLessThanOrEqual(Date.now() + hourMs)
    await source.client.transaction(tx => tx.add(source.jobs, '2', debounce(hourMs)))
    await connected(source.running.url, to => createSnapshot(to, fixture.snapshot))
    const { jobs, running } = await start()
    await connected(running.url, to => restoreSnapshot(to, fixture.snapshot))
    await jobs.add('3', debounce(hourMs))
    expect(await jobs.get('a')).toEqual(first)
    await jobs.cancel('a')
    await jobs.add('4', debounce(hourMs))
    expect((await jobs.get('a'))?.dueAt).toBeGreaterThan(first?.dueAt as number)
    await jobs.add('5', { ...debounce(hourMs), delayMs: 1 })
    record(jobs)
    expect(await jobs.result('a')).toBe('5')
  })

  it('runs a job that concurrent callers replace without a pause, once per burst', async () => {
    const { client, jobs, running } = await start()
    const [seen, startedAt] = [record(jobs), Date.now()]
    const others = await Promise.all(range(3).map(() => fixture.clientOf(running.url)))
    await Promise.all(
      [client, ...others].map(async each => {
        while (seen.length < 3) await each.jobs('work').add('x', debounce(200))
      }),
    )
    expect(seen.length).toBeLessThanOrEqual((Date.now() - startedAt) / 200)
  })

  it('replaces a waiting job before the deadline', async () => {
    const { jobs } = await start()
    for (const value of ['old', 'new']) await jobs.add(value, { ...replace, maxDelayMs: hourMs })
    const seen = record(jobs)
    expect([await jobs.result('a'), seen]).toEqual(['new', ['new']])
  })

  it.each([
    ['completes', undefined, {}],
    ['fails', fail, { attempts: 1 }],
    ['would be retried later', fail, { backoffMs: 600_000, maxBackoffMs: 600_000 }],
  ])(
    'keeps the place of an overdue job, which %s before its successor runs',
    async (_, end, options) => {
      const { jobs } = await start()
      await keepOld(jobs)
      const { seen, finish } = await holdFirst(jobs, options)
      finish(end)
      expect([await jobs.result('a'), seen]).toEqual(['new', ['old', 'other', 'new']])
      await expectCounts(jobs)
    },
  )

  it.each([
    ['cancel', (jobs: Jobs<string>) => jobs.cancel('a'), ['other']],
    [
      'a replacement without it',
      (jobs: Jobs<string>) => jobs.add('last', replace),
      ['other', 'last'],
    ],
  ])('lets %s remove an overdue job and its successor', async (_, remove, expected) => {
    const { jobs } = await start()
    await keepOld(jobs)
    expect(await remove(jobs)).toBe(true)
    const seen = record(jobs)
    await expectCounts(jobs)
    expect(seen).toEqual(expected)
  })

  it('is rejected without a replacement, or out of range', async () => {
    const { jobs } = await start()
    await expect(jobs.add('x', { id: 'a', maxDelayMs: 1 })).rejects.toThrow(/maxDelayMs.*ifExists/)
    await expect(jobs.add('x', debounce(-5))).rejects.toThrow(/maxDelayMs.*3155760000000.*-5/)
  })
})

describe('overlap: false', () => {
  it('keeps one waiting run across calls and a restart, which cancel removes', async () => {
    const options = { data: join(fixture.directory, 'data'), loglet: 'file' }
    const first = await start(options)
    await first.jobs.repeat('r', 'tick', exclusive)
    await first.awaitSkips()
    await first.client.close()
    await first.running.close()
    const { jobs, awaitSkips } = await start(options)
    await jobs.repeat('r', 'tick', { ...exclusive, everyMs: 11 })
    await awaitSkips()
    await expectCounts(jobs, { scheduled: 1, waiting: 1 })
    expect(await jobs.cancel('r')).toBe(true)
    await jobs.add('other')
    const seen = record(jobs)
    await expectCounts(jobs)
    expect(seen).toEqual(['other'])
  })

  it.each([false, true])(
    'with a prefetched run and overlap %s, cancel returns the same',
    async overlap => {
      const { jobs, running } = await start()
      const raw = await RawClient.connect(running.url)
      fixture.open.push(raw)
      await jobs.repeat('r', 'tick', { ...exclusive, overlap })
      const group = 'work.workers'
      await raw.call('openShareGroup', { group, topics: ['work'], autoOffsetReset: 'earliest' })
      await until(async () => (await jobs.counts()).waiting > 0)
      await raw.call('shareFetch', {
        group,
        memberId: 'm',
        maxRecords: 1,
        isolation: 'skipSuspects',
      })
      expect(await jobs.cancel('r')).toBe(overlap)
      expect(await jobs.get('r')).toMatchObject({ state: 'cancelled' })
      expect(await jobs.counts()).toMatchObject({ scheduled: 0, running: 1 })
    },
  )

  it('waits for a running run, also after cancel and repeat', async () => {
    const { jobs, awaitSkips } = await start()
    await jobs.repeat('r', 'old', exclusive)
    const { seen, finish } = await holdFirst(jobs)
    await jobs.cancel('r')
    expect(await jobs.removeFinished()).toBe(0)
    await jobs.repeat('r', 'new', exclusive)
    await awaitSkips()
    expect(seen).toEqual(['old'])
    finish()
    await until(() => seen.length > 3)
  })

  it('retries one failed run at a time, which the next run waits for', async () => {
    const { client, jobs, awaitSkips } = await start()
    await jobs.repeat('r', 'tick', { ...exclusive, everyMs: hourMs })
    await client.admin().createTopic('work.failed', { config: { 'logloom.jobs': 'failed' } })
    // More than a page of failed runs precedes another job.
    const runs = batchJobsMax + 3
    const producer = client.producer()
    const run = { value: '"failed"', headers: { [repeatHeader]: 'r' } }
    await Promise.all(range(runs).map(() => producer.send('work.failed', run)))
    await producer.send('work.failed', { value: '"other"' })
    const concurrent = range(2).map(offset => jobs.retry({ offset }))
    expect((await Promise.all(concurrent)).toSorted((a, b) => a - b)).toEqual([0, 1])
    expect(await jobs.retry('all')).toBe(1)
    expect([await jobs.clear(), await jobs.retry('all')]).toEqual([2, 1])
    await jobs.repeat('r', 'tick', exclusive)
    await awaitSkips()
    expect(await listed(jobs, 'waiting')).toMatchObject([{ value: 'failed' }])
    expect([await jobs.discard('all'), await jobs.cancel('r')]).toEqual([runs - 2, true])
    await expectCounts(jobs)
  })
})

describe('runNow', () => {
  const hourly = { everyMs: hourMs }

  it('makes a delayed job due, and returns false for any other id', async () => {
    const { jobs } = await start()
    expect(await jobs.runNow('a')).toBe(false)
    await jobs.add('later', { id: 'a', delayMs: hourMs })
    await jobs.add('waiting', { id: 'b' })
    expect(await Promise.all(['a', 'b', 'c'].map(id => jobs.runNow(id)))).toEqual([
      true,
      false,
      false,
    ])
    record(jobs)
    expect([await jobs.result('a'), await jobs.runNow('a')]).toEqual(['later', false])
    await expectCounts(jobs)
  })

  it('adds a run for each call, with the latest value, and keeps the schedule', async () => {
    const { jobs } = await start()
    await jobs.repeat('r', 'old', hourly)
    const before = await jobs.get('r')
    await Promise.all([jobs.runNow('r'), jobs.repeat('r', 'new', hourly), jobs.runNow('r')])
    expect(await jobs.get('r')).toEqual(before)
    const seen: unknown[] = []
    void jobs.work(({ repeat, value }) => void seen.push(`${repeat} ${value}`))
    await expectCounts(jobs, { scheduled: 1 })
    expect(seen).toEqual(['r old', 'r new'])
  })

  it('adds no run with overlap: false while one is unfinished, and cancel removes its run', async () => {
    const { jobs } = await start()
    await jobs.repeat('r', 'tick', { ...hourly, overlap: false })
    expect(await Promise.all([jobs.runNow('r'), jobs.runNow('r')])).toEqual([true, false])
    const { finish } = await holdFirst(jobs)
    expect(await jobs.runNow('r')).toBe(false)
    finish()
    await jobs.close()
    expect([await jobs.runNow('r'), await jobs.cancel('r')]).toEqual([true, true])
    await expectCounts(jobs)
  })

  it('lets a successor wait for the running job', async () => {
    const { jobs } = await start()
    await jobs.add('old', replace)
    const { seen, finish } = await holdFirst(jobs)
    await jobs.add('new', { ...replace, delayMs: hourMs })
    expect(await jobs.runNow('a')).toBe(true)
    await jobs.add('other', { id: 'b', delayMs: 20 })
    await jobs.result('b')
    finish()
    expect([await jobs.result('a'), seen]).toEqual(['new', ['old', 'other', 'new']])
  })

  it('adds concurrent runs of the largest jobs', async () => {
    const { jobs } = await start()
    await jobs.repeat('r', 'x'.repeat(260_000), hourly)
    expect(await Promise.all(range(20).map(() => jobs.runNow('r')))).not.toContain(false)
    await expectCounts(jobs, { scheduled: 1, waiting: 20 })
  })
})

it('restores a successor and the last run from a snapshot', async () => {
  const source = await start()
  await source.jobs.add('old', replace)
  const { finish } = await holdFirst(source.jobs)
  await source.jobs.add('new', replace)
  await source.client.jobs('ticks').repeat('r', 'tick', exclusive)
  await source.awaitSkips()
  await connected(source.running.url, to => createSnapshot(to, fixture.snapshot))
  finish()
  const { client, jobs, running, awaitSkips } = await start()
  await connected(running.url, to => restoreSnapshot(to, fixture.snapshot))
  await awaitSkips()
  await expectCounts(client.jobs('ticks'), { scheduled: 1, waiting: 1 })
  const seen = record(jobs)
  expect([await jobs.result('a'), seen]).toEqual(['new', ['new']])
})

it('restores the counts after a run was cancelled while it ran', async () => {
  const source = await start()
  await source.jobs.repeat('r', 'tick', exclusive)
  const { finish } = await holdFirst(source.jobs)
  await source.jobs.cancel('r')
  finish()
  await source.jobs.close()
  await source.jobs.add('waiting')
  await connected(source.running.url, to => createSnapshot(to, fixture.snapshot))
  const { jobs, running } = await start()
  await connected(running.url, to => restoreSnapshot(to, fixture.snapshot))
  expect([(await jobs.counts()).waiting, await jobs.clear()]).toEqual([1, 1])
})

describe('clear', () => {
  it('does not count a run that was cancelled while it ran, and is in backoff', async () => {
    const { jobs } = await start()
    await jobs.repeat('r', 'tick', exclusive)
    await new Promise<void>(resolve => {
      void jobs.work(async job => {
        await jobs.cancel('r')
        await job.retryLater(3_600_000)
        resolve()
      })
    })
    await jobs.close()
    await jobs.add('waiting')
    expect([(await jobs.counts()).waiting, await jobs.clear()]).toEqual([1, 1])
  })

  it('empties all partitions before the first worker, and frees ids and bytes', async () => {
    const { client, jobs, store } = await start({ numPartitions: 3 })
    expect(await jobs.clear()).toBe(0)
    await Promise.all(
      range(1200).map(i =>
        jobs.add('old', {
          ...(i % 3 > 0 && { id: `${i}` }),
          ...(i % 2 > 0 && { delayMs: hourMs }),
        }),
      ),
    )
    await jobs.add('old', { ...replace, id: '2' })
    const results = ['1', '2'].map(id => jobs.result(id).catch(String))
    expect([await jobs.clear(), store.bytes]).toEqual([1200, 0])
    for (const result of results) expect(await result).toMatch(/has no job|was dropped/)
    await expectCounts(jobs)
    expect(await jobs.add('new', { id: '2' })).toBe(true)
    const seen = record(client.jobs('work'))
    await expectCounts(jobs)
    expect(seen).toEqual(['new'])
  })

  it('removes the jobs that become due after its first request', async () => {
    const { jobs, running } = await start()
    const raw = await RawClient.connect(running.url)
    fixture.open.push(raw)
    await jobs.add('soon', { id: 'a', delayMs: 300 })
    let response = await raw.call('clearJobs', { topic: 'work' })
    await expectCounts(jobs, { waiting: 1 })
    while (response['cursor'])
      response = await raw.call('clearJobs', { topic: 'work', cursor: response['cursor'] })
    expect([response['count'], await jobs.get('a')]).toEqual([1, undefined])
    await expectCounts(jobs)
  })

  it('removes jobs in backoff and successors, and keeps running and repeating ones', async () => {
    const { jobs } = await start()
    await jobs.add('backoff')
    ;(await holdFirst(jobs, { backoffMs: 600_000, maxBackoffMs: 600_000 })).finish(fail)
    await jobs.close()
    await jobs.add('running', replace)
    const { seen, finish } = await holdFirst(jobs)
    await jobs.pause()
    await jobs.add('successor', replace)
    await jobs.add('waiting')
    await jobs.repeat('r', 'tick', { everyMs: hourMs })
    expect(await jobs.clear()).toBe(3)
    await expectCounts(jobs, { running: 1, scheduled: 1 })
    await jobs.add('new', replace)
    await expectCounts(jobs, { running: 1, scheduled: 2 })
    finish()
    await jobs.resume()
    expect([await jobs.result('a'), seen]).toEqual(['new', ['running', 'new']])
  })

  it('lets retention free a full log, on which an unchanged repeat succeeds', async () => {
    const { jobs, running } = await start({
      memoryLogletBytesMax: 16 << 20,
      logRetentionMs: '100ms' as never,
      reclaimBytesMin: 1 << 20,
      retentionCheckIntervalMs: 100,
    })
    const repeat = () => jobs.repeat('r', 'tick', { everyMs: hourMs })
    await repeat()
    let count = 0
    // The SDK would retry.
    const raw = await RawClient.connect(running.url)
    fixture.open.push(raw)
    const job = { type: 'add', topic: 'work', value: Buffer.alloc(200_000) }
    const add = () =>
      raw.call('commitJobs', { jobs: [{ ...job, id: `${count}` }] }).then(() => true, String)
    while ((await add()) === true) count++
    expect(await add()).toMatch(/the log is full|do not fit/)
    await repeat()
    expect(await jobs.clear()).toBe(count)
    await until(async () => (await add()) === true)
  })
})

describe('a rewind', () => {
  const group = 'work.workers'
  const rewind = (client: Client) => client.admin().resetOffsets(group, { to: 'beginning' })

  /** @returns the values that have run */
  async function drain(jobs: Jobs<string>): Promise<string[]> {
    await jobs.add('end')
    const seen = record(jobs)
    await until(() => seen.includes('end'))
    await expectCounts(jobs)
    await jobs.close()
    return seen.filter(value => value !== 'end')
  }

  /** Completes `first` and `last`, and removes jobs in each way between them. */
  async function fill(jobs: Jobs<string>): Promise<void> {
    await jobs.add('first')
    await drain(jobs)
    await jobs.add('cleared in backoff')
    ;(await holdFirst(jobs, { backoffMs: 600_000, maxBackoffMs: 600_000 })).finish(fail)
    await jobs.close()
    await Promise.all(range(600).map(() => jobs.add('cleared')))
    await jobs.clear()
    for (const id of ['a', 'b']) {
      await jobs.add('failed', { id })
      ;(await holdFirst(jobs, { attempts: 1 })).finish(fail)
      await jobs.close()
    }
    expect([await jobs.retry({ id: 'b' }), await jobs.cancel('b')]).toEqual([1, true])
    await jobs.add('replaced while running', replace)
    const { finish } = await holdFirst(jobs)
    await jobs.add('never due', { ...replace, delayMs: hourMs })
    finish()
    await jobs.close()
    await jobs.add('replaced', replace)
    await jobs.add('last', replace)
    await jobs.repeat('r', 'cancelled run', { everyMs: hourMs, overlap: false })
    expect([await jobs.runNow('r'), await jobs.cancel('r')]).toEqual([true, true])
    expect(await drain(jobs)).toEqual(['last'])
    await jobs.removeFinished()
  }

  it('runs only completed jobs, also after a restart, and is no side effect of deleting the group', async () => {
    const options = { data: join(fixture.directory, 'data'), loglet: 'file' }
    const first = await start(options)
    await fill(first.jobs)
    await first.client.close()
    await first.running.close()
    const { client, jobs } = await start(options)
    await expect(client.admin().deleteGroup(group)).rejects.toMatchObject({
      code: 'POLICY_VIOLATION',
    })
    await rewind(client)
    await expectCounts(jobs, { waiting: 4 })
    const waiting = await listed(jobs, 'waiting')
    expect(waiting.map(({ value }) => value)).toEqual(['first', 'end', 'last', 'end'])
    expect(await drain(jobs)).toEqual(['first', 'last'])
  })

  it('runs only completed jobs after a restore', async () => {
    const source = await start()
    await fill(source.jobs)
    await connected(source.running.url, to => createSnapshot(to, fixture.snapshot))
    const { client, jobs, running } = await start()
    await connected(running.url, to => restoreSnapshot(to, fixture.snapshot))
    await rewind(client)
    expect(await drain(jobs)).toEqual(['first', 'last'])
  })

  it('can be cleared, which counts no cancelled job and leaves one range', async () => {
    const { client, jobs, store } = await start()
    await Promise.all(range(1200).map(i => jobs.add('x', { id: `${i}` })))
    await Promise.all(range(600).map(i => jobs.cancel(`${2 * i}`)))
    await drain(jobs)
    expect(store.counters(1).skipped).toBe(600)
    await rewind(client)
    expect([await jobs.clear(), store.counters(1).skipped]).toEqual([601, 1])
    await rewind(client)
    expect(await drain(jobs)).toEqual([])
  })

  it('needs no row for the records that were deleted', async () => {
    const { client, jobs, store } = await start({ retentionCheckIntervalMs: 100 })
    await fill(jobs)
    expect(store.counters(1).skipped).toBeGreaterThan(0)
    await client.admin().alterTopic('work', { 'retention.ms': '1ms' })
    await until(() => store.counters(1).skipped === 0)
    expect(store.scan(1, { from: Buffer.alloc(0) }, 1)).toEqual([])
  })
})

it('removes finished ids by id, by age or all, but no unfinished or failed one', async () => {
  const { jobs } = await start()
  await jobs.add('x', { id: 'failed' })
  ;(await holdFirst(jobs, { attempts: 1, concurrency: 50 })).finish(fail)
  await Promise.all(range(300).map(i => jobs.add('x', { id: `${i}` })))
  await expectCounts(jobs, { failed: 1 })
  await jobs.close()
  await jobs.add('x', { id: 'waiting' })
  await jobs.add('x', { id: 'scheduled', delayMs: hourMs })
  expect(await jobs.removeFinished({ olderThanMs: hourMs })).toBe(0)
  expect(await jobs.removeFinished({ id: '1' })).toBe(1)
  expect(await jobs.removeFinished()).toBe(299)
  const ids = ['1', '299', 'failed', 'waiting', 'scheduled']
  expect(await Promise.all(ids.map(id => jobs.add('x', { id })))).toEqual([
    true,
    true,
    false,
    false,
    false,
  ])
})

it('rejects only the calls that add bytes at jobsBytesMax', async () => {
  const { client, jobs } = await start({ jobsBytesMax: 4000 })
  const later = { delayMs: hourMs }
  const repeat = () => jobs.repeat('r', 'tick', { cron: '5/15 0 1 1 *' })
  await repeat()
  await jobs.add('x', replace)
  const filling = await Promise.allSettled(
    range(40).map(i => jobs.add('x', { id: `${i}`, ...later })),
  )
  expect(filling.at(-1)).toMatchObject({
    reason: { code: 'LIMIT_EXCEEDED', hint: expect.stringContaining('removeFinished') },
  })
  const calls = [
    ...range(8).map(() => jobs.add('duplicate', { id: '0' })),
    jobs.add('x'.repeat(500), { ...replace, id: '1', ...later }),
    jobs.add('y', { ...replace, id: '2', ...later }),
    jobs.add('y', replace),
    repeat(),
    client.transaction(tx => tx.add(jobs, 'duplicate', { id: '3' })),
  ]
  const outcomes = await Promise.allSettled(calls)
  expect(range(calls.length).filter(i => outcomes[i]?.status === 'rejected')).toEqual([8])
  await jobs.clear()
  expect(await jobs.add('x', { id: 'new' })).toBe(true)
})

describe('before the first worker', () => {
  it.each([{}, { topics: ['work'] }])(
    'a reset of the workers with %j skips jobs',
    async selection => {
      const { client, jobs } = await start()
      await jobs.add('mistake')
      await client.admin().resetOffsets('work.workers', { to: 'end', ...selection })
      await jobs.add('wanted')
      const seen = record(jobs)
      await expectCounts(jobs)
      expect(seen).toEqual(['wanted'])
    },
  )

  it('a consumer cannot take the name of the group', async () => {
    const { client, jobs } = await start({ numPartitions: 3 })
    await jobs.add('x', { id: 'a' })
    const consuming = client.consumer({ groupId: 'work.workers', topics: ['work'] }).run(() => {})
    await expect(consuming).rejects.toMatchObject({ code: 'INCONSISTENT_GROUP_PROTOCOL' })
    record(jobs)
    expect(await jobs.result('a')).toBe('x')
  })

  it('a consumer group that precedes the queue keeps its name, and a worker names the remedy', async () => {
    const { client, jobs } = await start()
    await client.admin().createTopic('events')
    const reset = () =>
      client.admin().resetOffsets('work.workers', { to: 'end', topics: ['events'] })
    await reset()
    await jobs.add('x')
    await reset()
    await expect(jobs.work(() => {})).rejects.toMatchObject({
      hint: expect.stringContaining('group delete work.workers'),
    })
  })
})

describe('jobsBytesMax', () => {
  it('gives no credit for a repeat that is refused', async () => {
    const { jobs, running } = await start({ jobsBytesMax: 64 << 10 })
    const raw = await RawClient.connect(running.url)
    fixture.open.push(raw)
    await jobs.add('x'.repeat(50_000), { id: 'a', delayMs: hourMs })
    const actions = [
      { type: 'repeat', topic: 'work', id: 'a', value: Buffer.alloc(1), everyMs: hourMs },
      { type: 'add', topic: 'work', value: Buffer.alloc(40_000), delayMs: hourMs },
    ]
    expect(await raw.errorOf('commitJobs', { jobs: actions })).toMatchObject({
      code: 'LIMIT_EXCEEDED',
    })
  })

  it('bounds the cancellations of one id', async () => {
    const { jobs, store } = await start({ jobsBytesMax: 64 << 10 })
    await Promise.allSettled(
      range(1300).flatMap(() => [jobs.add('x', { id: 'a' }), jobs.cancel('a')]),
    )
    expect(store.counters(1).cancelled).toBeLessThanOrEqual(1100)
  })
})
