// Checks what the panels show after known events on a standalone broker. The tests are steps of one scenario.
// Its job is not named `logloom` and also has another program, and a second job has another broker.
//
// Areas: broker/metrics

import { realpath, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import {
  type Client,
  connect,
  type LogloomError,
  type SwitchComparison,
} from '../../client/index.ts'
import { freePort } from '../harness/free-port.ts'
import { type BrokerProcess, startBrokerProcess } from '../support/broker-process.ts'
import { suiteDirectory } from '../support/test-directory.ts'
import { until } from '../support/until.ts'
import { DashboardView } from './dashboard.ts'
import { eventually, hasPrometheus, Prometheus } from './prometheus.ts'
import { alertConditions } from './queries.ts'

/** A switch is not retried, so a broker that stalls on a busy machine must not lose its connection. */
const patient = { brokerTimeoutMs: 60_000 }

describe.skipIf(!hasPrometheus)(
  'the panels of a standalone broker (needs Prometheus)',
  { timeout: 90_000 },
  () => {
    const temporary = suiteDirectory()
    let directory: string
    let broker: BrokerProcess
    let neighbor: BrokerProcess
    let instance: string
    let client: Client
    let prometheus: Prometheus
    const view = (name: string): DashboardView => new DashboardView(prometheus, name)
    const logDirs = (): readonly [string, string] => [join(directory, 'a'), join(directory, 'b')]
    const start = (port: number): Promise<BrokerProcess> =>
      startBrokerProcess({
        data: join(directory, 'data'),
        port,
        args: ['--log-dirs', logDirs().join()],
      })

    async function firing(alert: string): Promise<readonly Readonly<Record<string, string>>[]> {
      const expr = alertConditions.find(({ by }) => by === alert)?.expr ?? ''
      return (await prometheus.query(expr)).map(({ metric }) => metric)
    }

    beforeAll(async () => {
      directory = await realpath(temporary)
      ;[broker, neighbor] = await Promise.all([
        freePort().then(start),
        startBrokerProcess({ data: join(directory, 'neighbor') }),
      ])
      instance = new URL(broker.url).host
      client = await connect(broker.url, patient)
      const other = await connect(neighbor.url)
      await other.admin().createTopic({ topic: 'orders', partitions: 9 })
      await other.close()
      prometheus = await Prometheus.start(join(directory, 'prometheus'), self => ({
        production: [instance, self],
        staging: [new URL(neighbor.url).host],
      }))
      await until(async () => (await prometheus.query('up == 1')).length === 3)
    })

    afterAll(async () => {
      await client.close()
      await Promise.all([prometheus.close(), broker.kill('SIGTERM'), neighbor.kill('SIGTERM')])
    })

    it('show neither another program nor another cluster', async () => {
      const process = view('process')
      for (const title of ['CPU (100% is one core)', 'Resident memory', 'Open files (% of limit)'])
        await eventually(async () => Object.keys(await process.graph(title))).toEqual([instance])
      expect(await process.options('job')).toEqual(['production', 'staging'])
      expect(await process.options('instance')).toEqual([instance])
      await eventually(() => process.table('Nodes')).toMatchObject([
        { Instance: instance, Roles: 'broker' },
      ])
      await eventually(() => view('overview').stat('Brokers up')).toEqual({
        value: 1,
        color: 'green',
      })
    })

    it('count four switches as four', async () => {
      const sinceMs = Date.now()
      for (const spec of ['file', 'file,sync=1000ms', 'striped:3:file', 'striped:auto:file'])
        await client.admin().switchLog(spec)
      await eventually(() => view('overview').stat('Reconfigurations (1 h)')).toMatchObject({
        value: 4,
      })
      await eventually(() => view('log').total('Reconfigurations', sinceMs)).toBe(4)
      await eventually(async () =>
        (await view('log').marks('Switches', sinceMs)).toSorted(),
      ).toEqual([
        'Switch to file',
        'Switch to file,sync=1000ms',
        'Switch to striped:3:file',
        'Switch to striped:auto:file',
      ])
      expect(await view('log').marks('Failovers', sinceMs)).toEqual([])
      await eventually(() => view('log').table('Reconfigurations by reason')).toContainEqual({
        Reason: 'operator',
        From: 'file',
        To: 'file,sync=1000ms',
        Outcome: 'installed',
        Count: 1,
      })
    })

    it('show the exact lag of a group, also without metrics per partition', async () => {
      await client.admin().createTopic({ topic: 'orders', partitions: 3 })
      const producer = client.producer()
      const produce = async (count: number): Promise<void> => {
        for (let n = 0; n < count; n++) producer.enqueue('orders', { key: `k${n}`, value: 'x' })
        await producer.flush()
      }
      await produce(50)
      await client.admin().resetOffsets('billing', { topics: ['orders'], to: 'latest' })
      await produce(1234)
      await producer.close()
      const groups = view('consumer-groups')
      await eventually(() => groups.graph('Lag in records')).toEqual({ 'billing orders': 1234 })
      await eventually(() => groups.table('Highest lag')).toEqual([
        { Group: 'billing', Topic: 'orders', 'Lag in records': 1234 },
      ])
      await eventually(() => view('topic').graph('Consumer lag (records)')).toEqual({
        orders: 1234,
      })
    })

    it('show the rates, batch sizes and latency of a known load', async () => {
      const [batches, recordsPerBatch] = [30, 10]
      const scrapedAfter = (ms: number): Promise<number> =>
        until(async () => {
          const [scrape] = await prometheus.query(
            `timestamp(logloom_build_info{instance="${instance}"})`,
          )
          const atMs = Math.round(Number(scrape?.value[1]) * 1000)
          return atMs > ms && atMs
        })
      await client.admin().createTopic('known')
      // `rate()` extrapolates to its window's start, but less for a counter near 0, which would shift the quantiles.
      const sinceMs = (await scrapedAfter(Date.now())) - 1
      const producer = client.producer()
      const records = Array.from({ length: recordsPerBatch }, () => ({
        topic: 'known',
        value: 'x'.repeat(200),
      }))
      let slowestMs = 0
      for (let n = 0; n < batches; n++) {
        const startMs = performance.now()
        await producer.sendBatch(records)
        slowestMs = Math.max(slowestMs, performance.now() - startMs)
      }
      await producer.close()
      for (const _ of ['first', 'second'])
        for await (const { offset } of client.read('known', { from: 'beginning', until: 'end' }))
          expect(offset).toBeLessThan(batches * recordsPerBatch)
      const [partition] = (await client.admin().describeTopic('known')).partitions
      const bytes = partition?.bytes ?? 0
      // `rate()` extrapolates to the end of its window, which adds less to a longer one.
      await scrapedAfter(Math.max(Date.now(), sinceMs + 8000))
      const overview = view('overview')
      const value = async (title: string): Promise<number> =>
        Object.values(await overview.graph(title, sinceMs))[0] ?? Number.NaN
      const totals = {
        'Records in': batches * recordsPerBatch,
        'Records out': 2 * batches * recordsPerBatch,
        'Bytes in': bytes,
      }
      for (const [title, total] of Object.entries(totals))
        await eventually(
          async () => ((await value(title)) * (Date.now() - sinceMs)) / 1000 / total,
        ).toSatisfy((ratio: number) => ratio > 0.99 && ratio < 1.25, title)
      // The sum and the count are extrapolated alike.
      await eventually(() => value('Records per batch')).toBeCloseTo(recordsPerBatch, 0)
      await eventually(() => value('Batch size')).toBeCloseTo(bytes / batches, -2)
      const [p50, p99] = [await value('Produce p50'), await value('Produce p99')]
      expect(p50).toBeGreaterThan(0)
      expect(p99).toBeGreaterThanOrEqual(p50)
      // A bucket's upper bound is at most 2.5 times its lower one, and the first ends at 0.5 ms.
      expect(p99 * 1000).toBeLessThanOrEqual(Math.max(0.5, 2.5 * slowestMs))
    })

    it('name the columns of the topic table, and list idle topics with zeros', async () => {
      await client.admin().createTopic({ topic: 'idle', partitions: 2 })
      await eventually(() => view('topic').table('Topics')).toContainEqual({
        Topic: 'idle',
        Partitions: 2,
        Size: 0,
        'Records in': 0,
        'Records out': 0,
      })
      await eventually(() => view('topic').table('Topics')).toContainEqual(
        expect.objectContaining({ Topic: 'orders', Partitions: 3 }),
      )
    })

    it('show the first error of a kind, and no series for errors that did not occur', async () => {
      const [scrape] = await until(async () => {
        const found = await prometheus.query(
          `timestamp(logloom_build_info{instance="${instance}"})`,
        )
        return found.length > 0 && found
      })
      const sinceMs = Math.round(Number(scrape?.value[1]) * 1000)
      const { code } = await client
        .admin()
        .createTopic('idle')
        .then(
          () => ({ code: 'none' }),
          (error: LogloomError) => error,
        )
      await eventually(async () =>
        Object.keys(await view('overview').graph('Request errors', sinceMs)),
      ).toEqual([code])
      await eventually(() => view('overview').graph('Rejected connections')).toEqual({})
    })

    it('show limits as percentages', async () => {
      const [limit] = await prometheus.query(
        `last_over_time(logloom_subscriptions_limit{instance="${instance}"}[1h])`,
      )
      const reader = client.read('idle')[Symbol.asyncIterator]()
      // Rejects when the client closes.
      void Promise.allSettled([reader.next()])
      await eventually(() => view('overview').graph('Subscriptions (% of limit)')).toEqual({
        [instance]: 2 / Number(limit?.value[1]),
      })
    })

    it('turn red in an outage', async () => {
      await client.close()
      await broker.kill('SIGKILL')
      const overview = view('overview')
      await eventually(() => overview.stat('Brokers up')).toEqual({ value: 0, color: 'red' })
      await eventually(() => overview.stat('Brokers down')).toEqual({ value: 1, color: 'red' })
      for (const title of ['Log available', 'Corrupt ranges', 'Missing replicas', 'Disk used'])
        expect(await overview.stat(title), title).toEqual({ value: undefined, color: 'red' })
      expect(await firing('LogloomBrokerDown')).toMatchObject([{ job: 'production', instance }])
    })

    it('turn green after a restart, and still count four switches', async () => {
      broker = await start(Number(new URL(broker.url).port))
      client = await connect(broker.url, patient)
      const overview = view('overview')
      await eventually(() => overview.stat('Log available')).toEqual({ value: 1, color: 'green' })
      await eventually(() => overview.stat('Brokers down')).toEqual({ value: 0, color: 'green' })
      await eventually(() => overview.stat('Reconfigurations (1 h)')).toMatchObject({ value: 4 })
    })

    it('show what each log directory receives', async () => {
      const producer = client.producer({ lingerMs: 0 })
      for (let n = 0; n < 20; n++) await producer.send('idle', { value: 'x'.repeat(100_000) })
      await producer.close()
      // Each has half of the 2 MB, and so half of the write rate.
      await eventually(async () => {
        const rows = await view('log').table('Log directories')
        const writes = rows.reduce((sum, row) => sum + Number(row['Writes']), 0)
        return Object.fromEntries(
          rows.map(row => [
            row['Path'],
            [
              row['Online'],
              Math.round(Number(row['Log files']) / 1e6),
              Math.round((10 * Number(row['Writes'])) / writes),
            ],
          ]),
        )
      }).toEqual({
        [logDirs()[0]]: [1, 1, 5],
        [logDirs()[1]]: [1, 1, 5],
        [join(directory, 'data')]: [1, 0, 0],
      })
    })

    it('show the verdict and the figures of `log switches` for a switch under load', async () => {
      const admin = client.admin()
      const producer = client.producer({ lingerMs: 0 })
      const comparison = async (): Promise<SwitchComparison> =>
        (await admin.describeLoad()).switches.at(-1) as SwitchComparison
      const produceUntil = (bytes: number, isDone: () => Promise<boolean>): Promise<boolean> =>
        until(async () => {
          await producer.send('idle', { value: 'x'.repeat(bytes) })
          return isDone()
        })
      const startMs = Date.now()
      await produceUntil(
        100,
        async () =>
          (await admin.describeLoad({ since: startMs })).points.filter(({ records }) => records > 0)
            .length >= 2,
      )
      await admin.switchLog('file,sync=1000ms')
      await produceUntil(1000, async () => (await comparison()).after.p99Ms !== null)
      await producer.close()
      const log = view('log')
      const ms = (value: number | null): unknown =>
        expect.closeTo(Number(((value ?? 0) / 1000).toPrecision(3)), 9)
      // The figures change until the windows include the last writes.
      await vi.waitFor(
        async () => {
          const { before, after, at, verdict } = await comparison()
          const { outcome, reason } = verdict ?? expect.unreachable()
          expect((await log.table('Switches'))[0]).toMatchObject({
            From: 'striped:auto:file',
            To: 'file,sync=1000ms',
            'Switched at': expect.closeTo(at),
            Verdict: 'not-measurable',
            'Records before': before.recordsPerSecond,
            'Records after': after.recordsPerSecond,
            'p99 before': ms(before.p99Ms),
            'p99 after': ms(after.p99Ms),
          })
          expect(await log.graph('Throughput')).toEqual({
            before: before.recordsPerSecond,
            after: after.recordsPerSecond,
          })
          expect(await log.graph('Latency p50')).toEqual({
            before: ms(before.p50Ms),
            after: ms(after.p50Ms),
          })
          expect(await log.graph('Log saturated')).toEqual({ before: 0, after: 0 })
          const overview = view('overview')
          expect(await overview.graph('Verdict on the last switch')).toEqual({
            [`${outcome}: ${reason}`]: 1,
          })
          expect(await overview.graph('Gain of the last switch')).toEqual({})
        },
        { timeout: 45_000, interval: 100 },
      )
      await eventually(async () => Object.keys(await log.graph('Last switch'))).toEqual([
        'striped:auto:file → file,sync=1000ms',
      ])
    })

    it('turn red for an offline log directory', async () => {
      const overview = view('overview')
      await eventually(() => overview.stat('Log dirs offline')).toEqual({
        value: 0,
        color: 'green',
      })
      await client.admin().switchLog('memory')
      const [, path] = logDirs()
      await rename(path, `${path}-unmounted`)
      await eventually(() => overview.stat('Log dirs offline')).toEqual({
        value: 1,
        color: 'red',
      })
      await eventually(() => firing('LogloomLogDirOffline')).toMatchObject([{ path }])
      await eventually(() => view('log').table('Log directories')).toContainEqual(
        expect.objectContaining({ Path: path, Online: 0 }),
      )
    })

    it('mark the restart and the new placement when the directory is back', async () => {
      await client.admin().switchLog('striped:2:file')
      await client.close()
      const sinceMs = Date.now()
      await broker.kill('SIGTERM')
      const [, path] = logDirs()
      await rename(`${path}-unmounted`, path)
      broker = await start(Number(new URL(broker.url).port))
      client = await connect(broker.url, patient)
      const log = view('log')
      await eventually(() => log.marks('Brokers down', sinceMs)).toContain(`${instance} was down`)
      await eventually(() => log.marks('New placements', sinceMs)).toHaveLength(1)
    })
  },
)
