// Areas: broker/applications/jobs

import { getEventListeners } from 'node:events'
import { describe, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { type Job, type Jobs, topic } from '../../../client/index.ts'
import {
  expectCounts,
  hourMs,
  listed,
  quiet,
} from '../../support/broker/applications/jobs/helpers.ts'
import { metric } from '../../support/metrics-page.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { collectWarnings } from '../warnings.ts'

const { broker, client: newClient } = useMemoryBroker()
const none = { scheduled: 0, waiting: 0, running: 0, failed: 0, paused: false }

/** A handler that blocks until `open` is called. */
function gate() {
  let open = (): void => {}
  const opened = new Promise<void>(resolve => (open = resolve))
  return { opened, open }
}

describe('adding and working', () => {
  it('runs the jobs that were added before the first worker, with their types', async () => {
    const client = await newClient()
    const Email = z.object({ to: z.string(), subject: z.string().default('Hello') })
    const emails = client.jobs(topic('emails', Email))
    expect(await emails.counts()).toEqual(none)
    await Promise.all([emails.add({ to: 'a' }), emails.add({ to: 'b' }, {})])
    await expect(emails.add({ to: 5 as never })).rejects.toThrow(/to:/)
    expect(await emails.counts()).toEqual({ ...none, waiting: 2 })
    const seen: unknown[] = []
    const working = emails.work(job => {
      expectTypeOf(job.value).toEqualTypeOf<{ to: string; subject: string }>()
      seen.push([job.id, job.attempt, job.value])
    })
    await expectCounts(emails)
    await emails.close()
    await working
    expect(seen).toEqual(['a', 'b'].map(to => [undefined, 1, { to, subject: 'Hello' }]))
  })

  it('adds an id once, whether its job is scheduled, waiting or completed', async () => {
    const [client, other] = [await newClient(), await newClient()]
    const jobs = client.jobs<number>('work')
    const ids = Array.from({ length: 300 }, (_, i) => i)
    const addAll = (to: Jobs<number>) =>
      Promise.all(ids.map(i => to.add(i, { id: `job-${i}`, delayMs: i % 2 })))
    const added = await Promise.all([addAll(jobs), addAll(other.jobs('work')), addAll(jobs)])
    expect(ids.map(i => added.filter(results => results[i]).length)).toEqual(ids.map(() => 1))
    const seen: number[] = []
    void jobs.work(({ value }) => (seen.push(value), value * 2), { concurrency: 20 })
    expect(await Promise.all(ids.map(i => jobs.result(`job-${i}`)))).toEqual(ids.map(i => i * 2))
    expect(await addAll(jobs)).not.toContain(true)
    expect(seen.sort((a, b) => a - b)).toEqual(ids)
    await expectCounts(jobs)
  })

  it('merges concurrent adds into requests that the broker accepts', async () => {
    const jobs = (await newClient()).jobs<number>('work')
    await Promise.all(Array.from({ length: 1000 }, (_, i) => jobs.add(i, { delayMs: hourMs })))
    const requests = (code: string) =>
      metric(broker(), `logloom_requests_total{api="produce",code="${code}"}`)
    expect(await requests('ok')).toBeLessThan(20)
    expect(await requests('LIMIT_EXCEEDED')).toBeFalsy()
    await expectCounts(jobs, { scheduled: 1000 })
  })

  it('keeps the order of the calls for one id, although pipelined requests are rejected', async () => {
    const jobs = (await newClient()).jobs<number>('work')
    const ids = Array.from({ length: 150 }, (_, i) => (i % 70 === 3 ? 'x'.repeat(257) : `${i}`))
    const add = (value: number) => ids.map(id => jobs.add(value, { id }).catch(() => 'invalid'))
    const results = await Promise.all([...add(1), ...add(2), jobs.cancel('149')])
    const expected = (isAdded: boolean) => ids.map(id => (id.length > 256 ? 'invalid' : isAdded))
    expect(results).toEqual([...expected(true), ...expected(false), true])
    await expectCounts(jobs, { waiting: 146 })
  })

  it('delivers scheduled jobs as ordinary records, never early, without a worker', async () => {
    const client = await newClient()
    const jobs = client.jobs<number>('work')
    await jobs.add(-1, { delayMs: hourMs })
    const start = Date.now()
    const dues = [300, 100, 200, 100].map(ms => start + ms)
    await Promise.all(dues.map((at, i) => jobs.add(i, { at: i === 0 ? new Date(at) : at })))
    const values = []
    for await (const { value, timestamp } of client.read<number>('work', {
      from: 'beginning',
      as: 'json',
    })) {
      expect(Math.min(timestamp, Date.now())).toBeGreaterThanOrEqual(
        dues[value as number] as number,
      )
      if (values.push(value) === dues.length) break
    }
    expect(values.toSorted((a, b) => Number(a) - Number(b))).toEqual([0, 1, 2, 3])
    expect((await listed(jobs, 'scheduled')).map(({ value }) => value)).toEqual([-1])
  })

  it('shows the state and progress of a job, and forgets it after keepMs', async () => {
    const jobs = (await newClient()).jobs<string>('work')
    await jobs.add('x', { id: '\uFEFFé/1', keepMs: 300 })
    expect(await jobs.get('\uFEFFé/1')).toEqual({ state: 'waiting' })
    const { open, opened } = gate()
    void jobs.work(async ({ progress }) => {
      await progress({ percent: 50 })
      await opened
      return { ok: true }
    })
    await expect
      .poll(() => jobs.get('\uFEFFé/1'), { timeout: 50_000 })
      .toEqual({ state: 'running', progress: { percent: 50 } })
    expect(await listed(jobs, 'running')).toMatchObject([
      { id: '\uFEFFé/1', value: 'x', attempts: 1 },
    ])
    expect(await jobs.cancel('\uFEFFé/1')).toBe(false)
    const result = jobs.result('\uFEFFé/1')
    open()
    expect(await result).toEqual({ ok: true })
    await until(async () => (await jobs.get('\uFEFFé/1')) === undefined)
    await expect(jobs.result('\uFEFFé/1')).rejects.toMatchObject({ code: 'UNKNOWN_JOB' })
    expect(await jobs.add('again', { id: '\uFEFFé/1' })).toBe(true)
  })

  it('completes a job whose result cannot be stored, and says so', async () => {
    const jobs = (await newClient()).jobs<string>('work')
    const results: Record<string, unknown> = {
      large: 'x'.repeat(70_000),
      map: new Map(),
      none: undefined,
    }
    for (const id in results) await jobs.add(id, { id })
    let runs = 0
    void jobs.work(({ value }) => (runs++, results[value]))
    await expect(jobs.result('large')).rejects.toThrow(/has completed, but .*jobResultBytesMax/)
    await expect(jobs.result('map')).rejects.toThrow(/has completed, but .*Map/)
    expect(await jobs.result('none')).toBeUndefined()
    expect(runs).toBe(3)
  })

  it('lets more callers await results than a connection has requests in flight', async () => {
    const jobs = (await newClient()).jobs<number>('work')
    const ids = Array.from({ length: 4000 }, (_, i) => i)
    await Promise.all(ids.map(i => jobs.add(i, { id: String(i) })))
    const results = Promise.all(ids.toReversed().map(i => jobs.result(String(i))))
    void jobs.work(({ value }) => value, { concurrency: 200 })
    expect(await results).toEqual(ids.toReversed())
  })

  it('stops waiting, and stops a worker, when a signal aborts', async () => {
    const jobs = (await newClient()).jobs<number>('work')
    await jobs.add(1, { id: 'later', delayMs: hourMs })
    const stop = new AbortController()
    const { signal } = stop
    const [result, working] = [jobs.result('later', { signal }), jobs.work(() => {}, { signal })]
    stop.abort(new Error('enough'))
    await expect(result).rejects.toThrow('enough')
    await working
    await jobs.work(() => {}, { signal })
    await expect(jobs.result('later', { signal })).rejects.toThrow('enough')
    expect(getEventListeners(signal, 'abort')).toEqual([])
  })

  it('gives workers no jobs while it is paused', async () => {
    const client = await newClient()
    const [jobs, other] = [client.jobs<number>('work'), client.jobs<number>('other')]
    await jobs.pause()
    const seen: number[] = []
    for (const each of [jobs, other]) void each.work(({ value }) => seen.push(value))
    await jobs.add(1)
    await other.add(2, { delayMs: 200 })
    await expectCounts(other)
    expect(await jobs.counts()).toEqual({ ...none, waiting: 1, paused: true })
    await jobs.resume()
    await expectCounts(jobs)
    expect(seen).toEqual([2, 1])
  })

  it.each([
    [{ delay: 5 }, /no option delay: use delayMs/],
    [{ jobId: 'a' }, /use id/],
    [{ priority: 1 }, /no option priority/],
    [{ attempts: 3 }, /option of the worker/],
    [{ id: 7 }, /non-empty Unicode string, not number/],
    [{ id: '\ud800' }, /Unicode/],
    [{ id: 'x'.repeat(257) }, /257 bytes .* 256 \(jobIdBytesMax\)/],
    [{ delayMs: -1 }, /delayMs must be a number from 0/],
    [{ delayMs: '500' }, /not "500"/],
    [{ delayMs: Number.NaN }, /not NaN/],
    [{ at: new Date('never') }, /valid Date/],
    [{ at: '2030-01-01' }, /valid Date/],
    [{ at: Date.now() * 1000 }, /not a Unix time in ms/],
    [{ at: 1, delayMs: 1 }, /either at or delayMs/],
  ])('rejects the options %j without affecting other jobs', async (options, message) => {
    const jobs = (await newClient()).jobs('work')
    const others = (from: number) =>
      Array.from({ length: 10 }, (_, i) => jobs.add(i, { id: `${from + i}` }))
    const [before, bad, after] = [others(0), jobs.add(1, options as never), others(10)]
    await expect(bad).rejects.toThrow(message)
    expect(await Promise.all([...before, ...after])).not.toContain(false)
    expect(await jobs.counts()).toEqual({ ...none, waiting: 20 })
  })
})

it.each([
  ['add', ['welcome', { id: 'u7' }, { delay: 60_000 }], /two arguments, not three/],
  ['clear', ['failed'], /takes no selection, not "failed"/],
  ['removeFinished', [{ olderThan: 5 }], /not \{ olderThan \}/],
  ['removeFinished', [{ olderThanMs: -1 }], /olderThanMs must be a number from 0 to \d+, not -1/],
] as const)(
  'rejects %s with the arguments %j, and changes nothing',
  async (name, args, message) => {
    const jobs = (await newClient()).jobs('work')
    await jobs.add(1)
    await expect(Reflect.apply(jobs[name], jobs, args)).rejects.toThrow(message)
    expect(await jobs.counts()).toEqual({ ...none, waiting: 1 })
  },
)

describe('cancel', () => {
  it('keeps a scheduled, waiting or retrying job from running, and frees its id', async () => {
    const jobs = (await newClient()).jobs<string>('work')
    await jobs.add('scheduled', { id: 'a', delayMs: hourMs })
    await jobs.add('waiting', { id: 'b' })
    const result = jobs.result('a').catch((error: unknown) => error)
    expect(await Promise.all(['a', 'b', 'b', 'c'].map(id => jobs.cancel(id)))).toEqual([
      true,
      true,
      false,
      false,
    ])
    expect(await result).toMatchObject({ code: 'JOB_FAILED', details: { state: 'cancelled' } })
    expect(await jobs.counts()).toEqual(none)
    expect(await listed(jobs, 'waiting')).toEqual([])
    await jobs.add('replaced', { id: 'b' })
    await jobs.add('throws', { id: 'c' })
    const seen: string[] = []
    const handler = ({ value }: Job<string>): void => {
      seen.push(value)
      if (value === 'throws') throw new Error('no')
    }
    void jobs.work(handler, { ...quiet, attempts: 100, backoffMs: 200, maxBackoffMs: 200 })
    await until(async () => seen.includes('throws') && (await jobs.cancel('c')))
    const runs = seen.length
    await jobs.add('last', { id: 'd', delayMs: 600 })
    await jobs.result('d')
    await expectCounts(jobs)
    expect([seen[0], ...seen.slice(runs)]).toEqual(['replaced', 'last'])
  })
})

describe('the first calls, which wait for the topic', () => {
  it('take effect in order, and are flushed by close', async () => {
    const client = await newClient()
    const jobs = client.jobs<number>('work')
    const calls = [
      jobs.add(1),
      jobs.add(2, { id: 'a' }),
      jobs.add(3, { id: 'b', delayMs: hourMs }),
      jobs.cancel('b'),
    ]
    await client.close()
    expect(await Promise.all(calls)).toEqual([true, true, true, true])
    expect(await (await newClient()).jobs('work').counts()).toEqual({ ...none, waiting: 2 })
  })
})

describe('repeat', () => {
  it('runs at its interval until it is cancelled', async () => {
    const jobs = (await newClient()).jobs<string>('work')
    const start = Date.now()
    await jobs.repeat('tick', 'x', { everyMs: 50 })
    const runs: Job<string>[] = []
    void jobs.work(job => runs.push(job))
    await until(() => runs.length >= 4)
    expect(await jobs.cancel('tick')).toBe(true)
    await expectCounts(jobs)
    runs.forEach(({ id, repeat, timestamp }, i) => {
      expect([id, repeat]).toEqual([undefined, 'tick'])
      expect(timestamp).toBeGreaterThanOrEqual(start + 50 * (i + 1))
    })
  })

  it('keeps its next run if only the value changes', async () => {
    const jobs = (await newClient()).jobs<number>('work')
    await jobs.repeat('digest', 1, { everyMs: hourMs })
    const [first] = await listed(jobs, 'scheduled')
    await until(() => Date.now() > (first?.time ?? 0) - hourMs + 2)
    await jobs.repeat('digest', 2, { everyMs: hourMs })
    expect(await listed(jobs, 'scheduled')).toMatchObject([{ time: first?.time, value: 2 }])
    const repeat = { cron: '0 9 * * 1', timeZone: 'Asia/Tokyo' }
    await jobs.repeat('digest', 3, repeat)
    const [replaced, ...rest] = await listed(jobs, 'scheduled')
    expect([replaced, rest]).toMatchObject([{ id: 'digest', value: 3, repeat }, []])
    expect(new Date(replaced?.time ?? 0).toUTCString()).toMatch(/^Mon, .* 00:00:00 GMT$/)
    expect(await jobs.add(4, { id: 'digest' })).toBe(false)
    await expect(jobs.result('digest')).rejects.toThrow('repeats, so it has no result')
    await jobs.add(5, { id: 'once' })
    await expect(jobs.repeat('once', 6, repeat)).rejects.toMatchObject({ code: 'CONFLICT' })
  })

  it.each([
    [{ cron: '61 * * * *' }, /"61 \* \* \* \*": Invalid value for minute/],
    [{ cron: '* * *' }, /invalid cron expression/],
    [{ cron: '0 0 30 2 *' }, /matches no date/],
    [{ cron: '2030-01-01T00:00:00' }, /not an expression/],
    [{ cron: '* * * * *', timeZone: 'Berlin' }, /unknown time zone "Berlin"/],
    [{ cron: '* * * * *', tz: 'UTC' }, /use timeZone/],
    [{ cron: '* * * * *', everyMs: 1000 }, /either cron or everyMs/],
    [{}, /either cron or everyMs/],
    [{ everyMs: 0 }, /everyMs is 0/],
  ])('rejects %j', async (when, message) => {
    const jobs = (await newClient()).jobs('work')
    await expect(jobs.repeat('r', {}, when as never)).rejects.toThrow(message)
  })
})

describe('failed jobs', () => {
  it('are listed with their error, and retried or discarded once', async () => {
    const jobs = (await newClient()).jobs<number>('work')
    let isBroken = true
    const done: number[] = []
    const handler = ({ value }: Job<number>): string => {
      if (isBroken) throw new TypeError(`cannot send ${value}`)
      done.push(value)
      return 'sent'
    }
    void jobs.work(handler, { ...quiet, attempts: 2, backoffMs: 0, concurrency: 50 })
    await Promise.all(
      Array.from({ length: 600 }, (_, i) => jobs.add(i, i % 2 === 0 ? { id: `j${i}` } : {})),
    )
    await expectCounts(jobs, { failed: 600 })
    await expect(jobs.result('j4')).rejects.toThrow('job j4 of work has failed: cannot send 4')
    const failed = await listed(jobs, 'failed')
    expect(new Set(failed.map(({ value }) => value)).size).toBe(600)
    const odd = failed.filter(({ id }) => id === undefined)
    expect(odd[0]).toMatchObject({
      attempts: 2,
      error: { stack: expect.stringContaining('jobs.test.ts') },
    })

    isBroken = false
    expect([
      await jobs.retry({ id: 'j4' }),
      await jobs.retry({ id: 'j4' }),
      await jobs.retry({ id: 'x' }),
    ]).toEqual([1, 0, 0])
    expect(await jobs.result('j4')).toBe('sent')
    const discarded = odd[7] as (typeof odd)[number]
    expect([await jobs.discard(discarded), await jobs.retry(discarded)]).toEqual([1, 0])
    await expectCounts(jobs, { failed: 598 })
    expect(await listed(jobs, 'failed')).toHaveLength(598)
    const counts = await Promise.all([jobs.retry('all'), jobs.retry('all')])
    expect(counts[0] + counts[1]).toBe(598)
    await expectCounts(jobs)
    expect([done.length, new Set(done).size, done.includes(discarded.value as number)]).toEqual([
      599,
      599,
      false,
    ])
    expect(await jobs.result('j598')).toBe('sent')
    await expect(jobs.retry(undefined as never)).rejects.toThrow(/select failed jobs/)
  })

  it('are not selected by the entry of another list or queue, or by another id', async () => {
    const client = await newClient()
    const [jobs, other] = [client.jobs<number>('work'), client.jobs<number>('other')]
    const errors: unknown[] = []
    for (const each of [jobs, other]) {
      await each.add(1, { id: 'a' })
      void each.work(() => Promise.reject({ code: 5 }), {
        attempts: 1,
        onError: (_, { id }) => errors.push(id),
      })
      await expect(each.result('a')).rejects.toThrow('has failed: {"code":5}')
      await each.close()
    }
    expect(errors).toEqual(['a', 'a'])
    await jobs.add(2)
    for (const entry of [...(await listed(jobs, 'waiting')), ...(await listed(other, 'failed'))])
      await expect(jobs.discard(entry)).rejects.toThrow("list('failed') of work")
    expect(await jobs.discard({ id: 'b', offset: 0 })).toBe(0)
    await expectCounts(jobs, { waiting: 1, failed: 1 })
  })

  it('do not include a cancelled job that a worker could not decode', async () => {
    const client = await newClient()
    await client.jobs('work').add('text', { id: 'a' })
    const jobs = client.jobs(topic('work', z.number()))
    await jobs.cancel('a')
    await jobs.add(1, { id: 'b' })
    void jobs.work(() => {}, quiet)
    await jobs.result('b')
    await expectCounts(jobs)
    expect([await jobs.retry('all'), (await jobs.get('a'))?.state]).toEqual([0, 'cancelled'])
  })

  it('free their id when they are discarded', async () => {
    const jobs = (await newClient()).jobs<number>('work')
    await jobs.add(1, { id: 'a' })
    void jobs.work(job => (job.value === 1 ? job.reject('no') : job.value), quiet)
    await expect(jobs.result('a')).rejects.toThrow('has failed: no')
    expect(await jobs.add(2, { id: 'a' })).toBe(false)
    await jobs.discard({ id: 'a' })
    await expect(jobs.result('a')).rejects.toThrow('was discarded: no')
    expect(await jobs.add(2, { id: 'a' })).toBe(true)
    expect(await jobs.result('a')).toBe(2)
  })

  it('fail after the attempts of their worker, although a later worker had fewer', async () => {
    const client = await newClient()
    const [jobs, other] = [client.jobs<number>('work'), client.jobs<number>('work')]
    const limit = async () =>
      (await client.admin().describeShareGroup('work.workers')).deliveryCountLimit
    const attempts: number[] = []
    const handler = (job: Job<number>): void => {
      if (job.value === 0) return
      attempts.push(job.attempt)
      throw new Error('no')
    }
    await jobs.add(0, { id: 'first' })
    void jobs.work(handler, { ...quiet, attempts: 6, backoffMs: 0 })
    await jobs.result('first')
    void other.work(() => {}, { attempts: 2 })
    await until(async () => (await limit()) === 2)
    await other.close()
    await jobs.add(1)
    await expectCounts(jobs, { failed: 1 })
    expect(attempts).toEqual([1, 2, 3, 4, 5, 6])
  })

  it('include records that cannot be decoded, tombstones and rejected jobs, after one attempt', async () => {
    const client = await newClient()
    const jobs = client.jobs(topic('work', z.number()))
    await jobs.add(1)
    const key = Uint8Array.of(0xff)
    for (const value of ['not json', null]) await client.producer().send('work', { key, value })
    void jobs.work(job => job.reject(new Error('unknown customer')), quiet)
    await expectCounts(jobs, { failed: 3 })
    expect(await listed(jobs, 'failed')).toMatchObject([
      { value: 1, attempts: 1, error: { message: 'unknown customer' } },
      { value: undefined, bytes: expect.any(Uint8Array), attempts: 1 },
      { bytes: null, error: { message: 'the job has no value' } },
    ])
  })
})

describe('transactions', () => {
  it('add and complete jobs atomically with rows and records', async () => {
    const client = await newClient()
    await client.admin().createTable('totals')
    const totals = client.table<number>('totals', { as: 'json' })
    const [orders, receipts] = [client.jobs<number>('orders'), client.jobs<number>('receipts')]
    const failing = client.transaction(tx => {
      tx.add(orders, 1000)
      throw new Error('rolled back')
    })
    await expect(failing).rejects.toThrow('rolled back')
    await client.transaction(tx => {
      for (let i = 1; i <= 20; i++) tx.add(orders, i, i % 2 === 0 ? { id: `o${i}` } : {})
      tx.add(orders, 1000, { id: 'o2' })
      tx.put(totals, 'sum', 0)
    })
    const handler = async (job: Job<number>): Promise<void> => {
      await client.transaction(async tx => {
        tx.put(totals, 'sum', ((await tx.get(totals, 'sum'))?.value ?? 0) + job.value)
        tx.add(receipts, job.value, { delayMs: hourMs })
        tx.ack(job, { result: -job.value })
        if (job.attempt === 1) throw new Error('not yet')
      })
    }
    void orders.work(handler, { ...quiet, concurrency: 5, backoffMs: 0 })
    await expectCounts(orders)
    expect((await totals.get('sum'))?.value).toBe(210)
    expect(await orders.result('o2')).toBe(-2)
    expect(await receipts.counts()).toEqual({ ...none, scheduled: 20 })
  })
})

describe('the topic', () => {
  it('keeps its settings if it exists, with a warning about its retention', async () => {
    const warnings = collectWarnings()
    const client = await newClient()
    await client.admin().createTopic('existing', { config: { 'retention.ms': '60000' } })
    await client.jobs('existing').add(1)
    await client.jobs('created').add(1)
    expect(warnings).toEqual([
      expect.stringMatching(/^existing .*retention.ms=60000.*logloom.jobs=true/),
    ])
    expect((await client.admin().describeTopic('existing')).config).toEqual({
      'retention.ms': '60000',
    })
    await client.admin().createTable('rows')
    await expect(client.jobs('rows').add(1)).rejects.toThrow(/cannot hold jobs/)
  })

  it.each([undefined, { id: 'b' }])(
    'is created again, without its old jobs, after a deletion (%j)',
    async options => {
      const client = await newClient()
      const jobs = client.jobs<number>('work')
      await jobs.add(0)
      await jobs.add(1, { id: 'a', delayMs: hourMs })
      await client.admin().deleteTopic('work')
      await jobs.add(2, options)
      expect(await jobs.counts()).toEqual({ ...none, waiting: 1 })
      expect(await jobs.get('a')).toBeUndefined()
      expect((await client.admin().describeTopic('work')).config).toEqual({
        'logloom.jobs': 'true',
      })
    },
  )
})
