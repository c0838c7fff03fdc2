// The values of the job metrics.

import { expect, it, onTestFinished } from 'vitest'
import { type StartBrokerOptions, startBroker } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { metric, scrape, valueOf } from '../../../support/metrics-page.ts'
import { until } from '../../../support/until.ts'
import { untilMetric } from '../../gateway/scrape.ts'

const later = { delayMs: 3_600_000 }

async function start(options: StartBrokerOptions = {}) {
  const running = await startBroker({ loglet: 'memory', port: 0, ...options })
  const client = await connect(running.url)
  onTestFinished(async () => {
    await client.close({ timeoutMs: 0 })
    await running.close()
  })
  return { running, client }
}

it('counts jobs by state, and sums the queues beyond metricsTopicsMax', async () => {
  const { running, client } = await start({ metricsTopicsMax: 1 })
  const jobs = client.jobs<string>('a')
  for (const value of ['bad', 'bad', 'slow'])
    await jobs.add(value, value === 'slow' ? { id: value } : {})
  void jobs.work(
    job => (job.value === 'bad' ? job.reject(new Error('bad')) : new Promise(() => {})),
    { onError: () => {} },
  )
  await until(async () => (await jobs.get('slow'))?.state === 'running')
  await until(async () => (await jobs.counts()).failed === 2)
  await jobs.pause()
  for (let i = 0; i < 3; i++) await jobs.add('waits')
  for (let i = 0; i < 4; i++) await jobs.add('later', later)
  for (const name of ['b', 'c']) await client.jobs(name).add('waits')
  const expected = {
    'logloom_jobs{topic="a",state="running"}': 1,
    'logloom_jobs{topic="a",state="failed"}': 2,
    'logloom_jobs{topic="a",state="waiting"}': 3,
    'logloom_jobs{topic="a",state="scheduled"}': 4,
    'logloom_jobs{topic="_other",state="waiting"}': 2,
    'logloom_jobs_paused{topic="a"}': 1,
    'logloom_jobs_paused{topic="_other"}': 0,
    logloom_jobs_overdue_seconds: 0,
  }
  const page = await scrape(running)
  const actual = Object.keys(expected).map(series => [series, valueOf(page, series)])
  expect(Object.fromEntries(actual)).toEqual(expected)
})

it('reports the bytes of scheduled jobs until their topic is deleted', async () => {
  const { running, client } = await start({ jobsBytesMax: 1 << 20 })
  for (let i = 0; i < 2; i++) await client.jobs('a').add('x'.repeat(1 << 17), later)
  expect(await metric(running, 'logloom_jobs_usage_ratio')).toBeCloseTo(0.25)
  await client.admin().deleteTopic('a')
  await untilMetric(running, 'logloom_jobs_usage_ratio', ratio => ratio === 0)
  expect(await metric(running, 'logloom_jobs_skipped_total{reason="deleted"}')).toBe(2)
})

it('measures lateness from the due time, for scheduled jobs only', async () => {
  const { running, client } = await start()
  const jobs = client.jobs('a')
  await jobs.add('now', { id: 'now' })
  const startMs = Date.now()
  await jobs.add('soon', { delayMs: 500 })
  await untilMetric(running, 'logloom_jobs_lateness_seconds_count', count => count === 1)
  const latenessMs = 1000 * (await metric(running, 'logloom_jobs_lateness_seconds_sum'))
  expect(latenessMs).toBeGreaterThanOrEqual(0)
  expect(latenessMs).toBeLessThan(Date.now() - startMs - 400)
})

it('reports how long a due job has not reached its topic', async () => {
  const { running, client } = await start()
  const { broker } = running
  const propose = broker.propose.bind(broker)
  let release = (): void => {}
  const released = new Promise<void>(resolve => (release = resolve))
  await client.jobs('a').add('soon', { delayMs: 1000 })
  // Stalls the log.
  broker.propose = async command => (await released, propose(command))
  onTestFinished(release)
  await untilMetric(running, 'logloom_jobs_overdue_seconds', age => age > 0.2 && age < 100)
  release()
  await untilMetric(running, 'logloom_jobs_overdue_seconds', age => age === 0)
})

it('counts the runs that are skipped because their owner may not write', async () => {
  const secure = await SecureBroker.start()
  onTestFinished(() => secure.close())
  const admin = (await secure.connect()).admin()
  await admin.createTopic({ topic: 'a', config: { 'logloom.jobs': 'true' } })
  const principal = 'User:app'
  const write = { principal, resource: 'topic', name: 'a', operation: 'write' } as const
  await admin.createAcls([write])
  const app = await secure.connect((await admin.createToken({ principal })).token)
  await app.jobs('a').repeat('tick', 'x', { everyMs: 20 })
  const denied = async (): Promise<number | undefined> => {
    const headers = { authorization: `Bearer ${secure.adminToken}` }
    const page = await (await fetch(`${secure.httpUrl}/metrics`, { headers })).text()
    return Number(/^logloom_jobs_skipped_total\{reason="denied"\} (\d+)/m.exec(page)?.[1])
  }
  expect(await denied()).toBe(0)
  await admin.createAcls([{ ...write, permission: 'deny' }])
  await expect.poll(denied, { timeout: 50_000 }).toBeGreaterThan(1)
})
