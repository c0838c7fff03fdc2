// Jobs meet restarts, switches, retention, trims, snapshots and the byte limit.

import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { jobState } from '../../../../broker/applications/jobs/state/machine.ts'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import {
  type RestoreOptions,
  restoreSnapshot,
} from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import type { RunningBroker, StartBrokerOptions } from '../../../../broker/index.ts'
import { freePort } from '../../../harness/free-port.ts'
// A broker imports it on the first request, and under load vitest needs longer for that than KafkaJS waits.
import '../../../../broker/kafka/adapter.ts'
import { type Client, connect } from '../../../../client/index.ts'
import {
  expectCounts,
  hourMs,
  listed,
  quiet,
  valuesIn,
} from '../../../support/broker/applications/jobs/helpers.ts'
import { connected } from '../../../support/broker/core/snapshot/dump.ts'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import { httpUrl, metric } from '../../../support/metrics-page.ts'
import { until } from '../../../support/until.ts'

const fixture = useSnapshotFixture()
const range = (count: number): number[] => Array.from({ length: count }, (_, i) => i)
const usedBytes = ({ broker }: RunningBroker): number => broker.machineOf(jobState).store.bytes

async function start(options: StartBrokerOptions = { loglet: 'memory' }) {
  const running = await fixture.broker(options)
  return { running, client: await fixture.clientOf(running.url) }
}

const startOf = async (client: Client, topic: string): Promise<number | undefined> =>
  (await client.admin().describeTopic(topic)).partitions[0]?.startOffset

describe('scheduled jobs', () => {
  it('arrive once and in order across a switch and downtime, and a repeating job runs once for the downtime', async () => {
    const options = { data: join(fixture.directory, 'data'), loglet: 'file' }
    const first = await start(options)
    const at = Date.now() + 1500
    const jobs = first.client.jobs<number>('work')
    await Promise.all(
      range(600).map(i => jobs.add(i, { at: at + (i >> 4), ...(i % 2 === 0 && { id: `${i}` }) })),
    )
    await first.client.jobs('ticks').repeat('tick', 'tick', { everyMs: 10 })
    await first.client.admin().switchLog('striped:2:file')
    await first.client.close()
    await first.running.close()
    const stoppedAt = Date.now()
    await until(() => Date.now() > Math.max(at + 50, stoppedAt + 300))

    const { client, running } = await start(options)
    await expectCounts(client.jobs('work'), { waiting: 600 })
    const values = await valuesIn<number>(client, 'work')
    expect(values.toSorted((a, b) => a - b)).toEqual(range(600))
    // Only jobs that were already due when they were added have not waited in the schedule.
    if (stoppedAt < at) expect(values).toEqual(range(600))
    await until(
      async () => (await metric(running, 'logloom_jobs_skipped_total{reason="missed"}')) > 0,
    )
    const times: number[] = []
    for await (const { timestamp } of client.read('ticks', { from: 'beginning', until: 'end' }))
      times.push(timestamp)
    const afterStart = times.filter(time => time > stoppedAt)
    expect(afterStart.length).toBeLessThanOrEqual(
      2 + ((afterStart.at(-1) ?? 0) - (afterStart[0] ?? 0)) / 10,
    )
  })

  it('are ordinary records for Kafka, HTTP and queues', async () => {
    const { client, running } = await start()
    await client.jobs('work').add({ n: 1 }, { id: 'a', delayMs: 20 })
    const kafka = new Kafka({ brokers: [new URL(running.url).host], logLevel: logLevel.NOTHING })
    const consumer = kafka.consumer({ groupId: 'kafka', maxWaitTimeInMs: 50 })
    fixture.open.push({ close: () => consumer.disconnect() })
    await consumer.subscribe({ topic: 'work', fromBeginning: true })
    const seen: string[] = []
    await consumer.run({
      eachMessage: async ({ message }) =>
        void seen.push(`${String(message.value)} ${String(message.headers?.['logloom.job.id'])}`),
    })
    expect(await until(() => seen[0])).toBe('{"n":1} a')
    const response = await fetch(httpUrl(running, '/topics/work/records?from=beginning'))
    expect(await response.text()).toContain('logloom.job.id')
    for await (const record of client.queue({
      group: 'q',
      topics: 'work',
      autoOffsetReset: 'earliest',
    })) {
      expect(record.value).toBe('{"n":1}')
      await record.ack()
      break
    }
  })

  it('are delivered although the limit of the topic was lowered, and rejected if they are above it', async () => {
    const { client } = await start()
    const jobs = client.jobs<string>('work')
    await jobs.add('x'.repeat(5000), { delayMs: 500 })
    await jobs.add('small', { delayMs: 500 })
    await client.admin().alterTopic('work', { 'max.message.bytes': '1000' })
    await expect(jobs.add('x'.repeat(5000), { delayMs: 1 })).rejects.toMatchObject({
      code: 'MESSAGE_TOO_LARGE',
    })
    await expect(jobs.add('x'.repeat(300_000), { id: 'a' })).rejects.toThrow(
      /262144 \(jobBytesMax\)/,
    )
    await expectCounts(jobs, { waiting: 2 })
  })

  it('are counted and logged when they are deleted with their topic', async () => {
    const { client, running } = await start()
    await Promise.all(
      range(3).map(i => client.jobs('work').add(i, { delayMs: hourMs, id: `${i}` })),
    )
    await client.admin().deleteTopic('work')
    expect(await metric(running, 'logloom_jobs_skipped_total{reason="deleted"}')).toBe(3)
    expect(usedBytes(running)).toBe(0)
  })
})

it('a worker and a wait for a result outlast an outage that is longer than the timeouts', async () => {
  // The worker warns that it cannot store the outcome yet.
  const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
  onTestFinished(() => warn.mockRestore())
  const options = { data: join(fixture.directory, 'data'), loglet: 'file', port: await freePort() }
  const first = await fixture.broker(options)
  const client = await connect(first.url, { requestTimeoutMs: 1000, deliveryTimeoutMs: 1000 })
  fixture.open.push(client)
  const jobs = client.jobs<string>('work')
  await until(() =>
    jobs.add('bad', { id: 'a' }).then(
      () => true,
      () => false,
    ),
  )
  const result = jobs.result('a').catch(String)
  let stopped: Promise<void> | undefined
  const handler = async (): Promise<never> => {
    stopped ??= first.close()
    await stopped
    throw new Error('no')
  }
  const working = jobs.work(handler, { ...quiet, attempts: 1 })
  await until(() => stopped?.then(() => true))
  await expect(jobs.counts()).rejects.toMatchObject({ code: 'TIMEOUT' })
  await expect(jobs.counts()).rejects.toMatchObject({ code: 'TIMEOUT' })
  await fixture.broker(options)
  expect(await Promise.race([result, working])).toMatch('has failed: no')
  await client.close()
})

describe('retention and trims', () => {
  it('keep the unfinished jobs of each group, and unresolved failures', async () => {
    const { client, running } = await start()
    const admin = client.admin()
    const jobs = client.jobs<number>('work')
    for (const i of range(6)) await jobs.add(i)
    await client.producer().send('plain', { value: 'x' })
    /** Waits for a whole pass of retention, which deletes the record of another topic. */
    const retain = async (): Promise<void> => {
      for (const _ of range(2)) {
        const { offset } = await client.producer().send('plain', { value: 'x' })
        await until(
          async () => (
            running.broker.enforceRetention(), (await startOf(client, 'plain')) === offset + 1
          ),
        )
      }
    }
    for (const topic of ['work', 'plain']) await admin.alterTopic(topic, { 'retention.ms': '1ms' })
    await retain()
    expect(await startOf(client, 'work')).toBe(0)
    await expect(admin.deleteRecords('work', 0, 1)).rejects.toMatchObject({
      code: 'POLICY_VIOLATION',
    })
    await expect(admin.trimLog(await client.snapshot(), { force: true })).rejects.toMatchObject({
      code: 'TRIM_BLOCKED',
    })

    const audit = client.queue({
      group: 'audit',
      topics: 'work',
      autoOffsetReset: 'earliest',
      maxRecords: 6,
    })
    const held: { ack(): Promise<void> }[] = []
    void (async () => {
      for await (const record of audit) held.push(record)
    })()
    await until(() => held.length === 6)
    const handler = ({ value }: { value: number }): void => {
      if (value % 2 === 1) throw new Error('odd')
    }
    void jobs.work(handler, { ...quiet, attempts: 1 })
    await expectCounts(jobs, { failed: 3 })
    await admin.alterTopic('work.failed', { 'retention.ms': '1ms' })
    for (const i of [0, 1, 3]) await held[i]?.ack()
    const failed = await listed(jobs, 'failed')
    for (const i of [0, 2]) await jobs.discard(failed[i] ?? {})
    await retain()
    expect([await startOf(client, 'work'), await startOf(client, 'work.failed')]).toEqual([2, 1])
    await expectCounts(jobs, { failed: 1 })
    expect(await jobs.discard('all')).toBe(1)
    await retain()
    expect(await startOf(client, 'work.failed')).toBe(3)
    await expectCounts(jobs)
  })

  it('report a job with an id as dropped if an existing topic has lost it', async () => {
    const { client } = await start()
    await client.admin().createTopic('work', { config: { 'retention.ms': '-1' } })
    const jobs = client.jobs('work')
    await jobs.add(1, { id: 'a' })
    const result = jobs.result('a').catch((error: unknown) => error)
    await client.admin().deleteRecords('work', 0, 1)
    expect(await result).toMatchObject({ code: 'JOB_FAILED', details: { state: 'dropped' } })
    await expectCounts(jobs)
    expect(await jobs.add(2, { id: 'a' })).toBe(true)
  })

  it('forget a dropped job after keepMs, but no waiting one', async () => {
    const { client, running } = await start()
    await client.admin().createTopic('work', { config: { 'retention.ms': '-1' } })
    const jobs = client.jobs('work')
    await jobs.add(1, { id: 'kept' })
    for (const id of ['expired', 'waiting']) await jobs.add(1, { id, keepMs: 0 })
    await client.admin().deleteRecords('work', 0, 2)
    const { clock } = running.broker
    const [wall, now] = [clock.wall.bind(clock), clock.now.bind(clock)]
    onTestFinished(() => void vi.restoreAllMocks())
    vi.spyOn(clock, 'wall').mockImplementation(() => wall() + 2 * hourMs)
    vi.spyOn(clock, 'now').mockImplementation(() => now() + 2 * hourMs)
    await until(async () => (await jobs.get('expired')) === undefined)
    expect([await jobs.get('kept'), await jobs.get('waiting')]).toEqual([
      { state: 'dropped' },
      { state: 'waiting' },
    ])
  })

  it('cannot be replaced by compaction', async () => {
    const { client } = await start()
    await client.jobs('work').add(1)
    const compacting = client.admin().alterTopic('work', { 'cleanup.policy': 'compact' })
    await expect(compacting).rejects.toThrow(/cannot be compacted/)
  })
})

describe('jobsBytesMax', () => {
  it('limits only jobs that need a row, lets running jobs finish, and is freed again', async () => {
    const { client, running } = await start({
      loglet: 'memory',
      jobsBytesMax: 4000,
      tablesBytesMax: 4000,
    })
    const jobs = client.jobs<string>('work')
    await jobs.add('first', { id: 'first', keepMs: 1000 })
    const results = []
    for (const i of range(40))
      results.push(
        await jobs.add('x'.repeat(100), { id: `${i}`, delayMs: hourMs, keepMs: 0 }).catch(String),
      )
    expect([results[0], results.at(-1)]).toEqual([
      true,
      expect.stringMatching(/4000 bytes .*jobsBytesMax/),
    ])
    expect(usedBytes(running)).toBeLessThanOrEqual(4000)
    await client.admin().createTable('rows')
    await client.table('rows').put('key', 'x'.repeat(3000))
    await jobs.add('plain')
    const result = jobs.result('first').catch(String)
    void jobs.work(() => 'x'.repeat(2000))
    expect(await result).toMatch(/has completed, but .*jobsBytesMax/)
    await Promise.all(range(40).map(i => jobs.cancel(`${i}`)))
    await until(() => usedBytes(running) === 0)
  })
})

describe('a snapshot', () => {
  async function restored(source: RunningBroker, options?: RestoreOptions) {
    await connected(source.url, to => createSnapshot(to, fixture.snapshot))
    const target = await start()
    await connected(target.running.url, to => restoreSnapshot(to, fixture.snapshot, options))
    return target
  }

  it('restores the jobs in each state', async () => {
    const { client, running } = await start()
    // So that topic ids differ after the restore.
    await client.admin().createTopic('deleted')
    await client.admin().deleteTopic('deleted')
    const jobs = client.jobs<string>('work')
    const handler = ({ value }: { value: string }): string => {
      if (value === 'bad') throw new Error('no')
      return `did ${value}`
    }
    void jobs.work(handler, { ...quiet, attempts: 1 })
    for (const id of ['done', 'failed', 'discarded'])
      await jobs.add(id === 'done' ? id : 'bad', { id })
    await expectCounts(jobs, { failed: 2 })
    await jobs.close()
    await jobs.discard({ id: 'discarded' })
    for (const id of ['waiting', 'cancelled']) await jobs.add(id, { id })
    await jobs.cancel('cancelled')
    await Promise.all(range(1200).map(i => jobs.add(`${i}`, { delayMs: hourMs })))
    await jobs.repeat('daily', 'daily', { cron: '0 9 29 2 *', timeZone: 'Europe/Berlin' })
    await jobs.add('soon', { id: 'soon', delayMs: 1000 })

    const target = await restored(running)
    const copy = target.client.jobs<string>('work')
    await expectCounts(copy, { scheduled: 1201, waiting: 2, failed: 1 })
    await expectCounts(jobs, { scheduled: 1201, waiting: 2, failed: 1 })
    expect(await listed(copy, 'scheduled')).toEqual(await listed(jobs, 'scheduled'))
    expect(await copy.add('again', { id: 'done' })).toBe(false)
    expect(await copy.result('done')).toBe('did done')
    expect(await copy.retry({ id: 'failed' })).toBe(1)
    await copy.add('new', { at: (await listed(copy, 'scheduled'))[0]?.time ?? 0 })
    const seen: string[] = []
    void copy.work(({ value }) => seen.push(value))
    await expectCounts(copy, { scheduled: 1202 })
    expect(seen.sort()).toEqual(['bad', 'soon', 'waiting'])
  })

  it('lists the newest failure first across an offset jump', async () => {
    const { client } = await restored((await withFailedJob()).running, { offsetJump: 2 ** 32 })
    const jobs = client.jobs('mail')
    await jobs.add({})
    void jobs.work(job => job.reject(new Error('no')), quiet)
    await expectCounts(jobs, { failed: 2 })
    const page = await client.admin().listJobs('mail', { state: 'failed', reverse: true })
    expect(page.jobs.map(({ offset }) => offset)).toEqual([2 ** 32 + 1, 0])
    expect(page.cursor).toBeUndefined()
  })

  it('restores the schedules of a selected topic under its new name', async () => {
    const { client, running } = await start()
    for (const name of ['a', 'b']) await client.jobs(name).add(name, { delayMs: hourMs })
    const target = await restored(running, { topics: ['b'], prefix: 'old-' })
    expect(await target.client.admin().listJobQueues()).toMatchObject([
      { topic: 'old-b', scheduled: 1 },
    ])
    expect(await listed(target.client.jobs('old-b'), 'scheduled')).toMatchObject([{ value: 'b' }])
  })

  async function withFailedJob(): ReturnType<typeof start> {
    const source = await start()
    const jobs = source.client.jobs<string>('mail')
    for (const id of ['done', 'bad']) await jobs.add(id, { id })
    void jobs.work(({ value }) => expect(value).toBe('done'), { ...quiet, attempts: 1 })
    await expectCounts(jobs, { failed: 1 })
    await jobs.close()
    await source.client.admin().createTopics(['plain', 'plain.failed'])
    return source
  }

  it.each<[RestoreOptions, string, number]>([
    [{ topics: ['mail', 'plain'] }, 'mail', 3],
    [{ topics: ['mail'], prefix: 'old-' }, 'old-mail', 2],
    [{ topics: ['mail'], rename: { mail: 'post' } }, 'post', 2],
    [{ rename: { mail: 'post' }, prefix: 'old-' }, 'post', 4],
  ])('restores the failed and finished jobs of a queue with %j', async (options, name, topics) => {
    const { client } = await restored((await withFailedJob()).running, options)
    expect(await client.admin().listTopics()).toHaveLength(topics)
    expect(await client.admin().listGroups()).toMatchObject([{ group: `${name}.workers` }])
    await expectCounts(client.jobs(name), { failed: 1 })
    expect(await client.jobs(name).retry({ id: 'bad' })).toBe(1)
    await expectCounts(client.jobs(name), { waiting: 1 })
  })

  it('restores a deleted queue next to its failed jobs', async () => {
    const { client, running } = await withFailedJob()
    await connected(running.url, to => createSnapshot(to, fixture.snapshot))
    await client.admin().deleteTopic('mail')
    for (const outcome of ['restored', 'already restored']) {
      const result = await connected(running.url, to =>
        restoreSnapshot(to, fixture.snapshot, { topics: ['mail'] }),
      )
      expect(result).toMatchObject({ outcome, kept: ['mail.failed'], totals: { topics: 1 } })
    }
    expect(await client.jobs('mail').retry({ id: 'bad' })).toBe(1)
  })

  it('has each job once, although jobs become due while it is taken', async () => {
    const { client, running } = await start()
    const jobs = client.jobs<number>('work')
    const count = 6000
    await jobs.add(-1, { delayMs: hourMs })
    const at = Date.now() + 1500
    await Promise.all(range(count).map(i => jobs.add(i, { at: at + (i >> 3) })))
    await until(() => Date.now() > at + 100)
    const target = await restored(running)
    await expectCounts(target.client.jobs('work'), { scheduled: 1, waiting: count })
    expect(new Set(await valuesIn(target.client, 'work')).size).toBe(count)
  })
})
