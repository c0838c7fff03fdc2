// Replacing, limiting, deferring and clearing jobs need feature level 25; for rolling-upgrade.ts. Workers of both
// releases run through the whole upgrade.

import { expect } from 'vitest'
import { type Client, connect, type Jobs } from '../../../client/index.ts'
import { expectCounts } from '../../support/broker/applications/jobs/helpers.ts'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { until } from '../../support/until.ts'
import type { Release } from './release.ts'

const replace = { id: 'a', ifExists: 'replace' } as const

const gatedCalls = (jobs: Jobs): readonly (() => Promise<unknown>)[] => [
  () => jobs.add(1, replace),
  () => jobs.repeat('r', 1, { everyMs: 3_600_000, overlap: false }),
  () => jobs.clear(),
  () => jobs.removeFinished(),
]

export class JobControlsGate {
  private readonly before: Release
  private readonly clients: Client[] = []
  private readonly loops: Promise<unknown>[] = []
  private readonly errors: unknown[] = []
  /** The values that each release's worker has handled. */
  private readonly handled: Set<number>[] = []
  /** By value. */
  private readonly isCancelled: boolean[] = []
  private isAdding = true

  constructor(before: Release) {
    this.before = before
  }

  async start(urls: readonly string[]): Promise<void> {
    for (const sdk of [this.before.client, { connect }]) {
      const client = await sdk.connect(urls)
      const handled = new Set<number>()
      this.clients.push(client)
      this.handled.push(handled)
      const options = { attempts: 100, recordLockDurationMs: 5000 }
      const working = client
        .jobs<number>('steady')
        .work(({ value }) => void handled.add(value), options)
      working.catch((error: unknown) => this.errors.push(error))
      this.loops.push(
        this.addAndCancel(client.jobs('steady')).catch((error: unknown) => this.errors.push(error)),
      )
    }
  }

  async expectClosed([upgraded = '', , old = '']: readonly string[]): Promise<void> {
    for (const [url, code] of [
      [upgraded, 'UNSUPPORTED_VERSION'],
      [old, 'UNKNOWN_OP'],
    ] as const) {
      await withClient({ url }, async client => {
        const jobs = client.jobs('controls')
        for (const call of gatedCalls(jobs)) await expect(call()).rejects.toMatchObject({ code })
        await expect(client.transaction(tx => tx.add(jobs, 1, replace))).rejects.toMatchObject({
          code,
        })
        await expect(jobs.limit({ rate: 1 })).rejects.toMatchObject({ code })
        expect(await deferOnce(jobs)).toMatchObject({ code: 'UNSUPPORTED_VERSION' })
      })
    }
    // The old broker has the oldest session, so it evaluates the expression.
    await withClient({ url: upgraded }, async client => {
      const jobs = client.jobs('steps')
      await jobs.repeat('r', 1, { cron: '1/1 0/1 * * * *' })
      await until(async () => (await jobs.counts()).waiting > 0)
      await jobs.cancel('r')
      await client.admin().resetOffsets('steps.workers', { to: 'end' })
      await expectCounts(jobs)
    })
  }

  async expectOpen(urls: readonly string[]): Promise<void> {
    for (const url of urls) {
      await withClient({ url }, async client => {
        const jobs = client.jobs('controls')
        await expect.poll(() => jobs.clear()).toBe(0)
        for (const call of gatedCalls(jobs)) await call()
        await jobs.cancel('r')
        await jobs.limit({ concurrency: 1 })
        expect(await deferOnce(jobs)).toBeUndefined()
      })
    }
    const sizes = this.handled.map(({ size }) => size)
    await until(() => this.handled.every(({ size }, i) => size > (sizes[i] as number)))
    this.isAdding = false
    await Promise.all(this.loops)
    await expectCounts((this.clients[1] as Client).jobs('steady'))
    expect(this.errors).toEqual([])
    const neverRan = this.isCancelled.map(
      (_, value) => !this.handled.some(values => values.has(value)),
    )
    expect(neverRan).toEqual(this.isCancelled)
    await this.close()
  }

  async close(): Promise<void> {
    await Promise.all(this.clients.map(client => client.close()))
  }

  /** A job that is cancelled between two attempts has run, and counts as not cancelled. */
  private async addAndCancel(jobs: Jobs): Promise<void> {
    while (this.isAdding) {
      const value = this.isCancelled.push(false) - 1
      const id = `${value}`
      await jobs.add(value, { id, delayMs: value % 2 === 0 ? 0 : 300 })
      if (value % 3 === 0 && (await jobs.cancel(id))) {
        this.isCancelled[value] = !this.handled.some(values => values.has(value))
      } else await jobs.result(id)
    }
  }
}

const debounce = { ...replace, delayMs: 3_600_000, maxDelayMs: 1 }

/** `runNow`, `maxDelayMs` and the ranges that a rewind skips need feature level 31. */
export const jobSchedules = {
  async expectClosed([upgraded = '', , old = '']: readonly string[]): Promise<void> {
    for (const [url, code] of [
      [upgraded, 'UNSUPPORTED_VERSION'],
      [old, 'UNKNOWN_OP'],
    ] as const) {
      await withClient({ url }, async client => {
        const jobs = client.jobs('schedules')
        await jobs.add('cancelled', { id: 'b' })
        expect(await jobs.cancel('b')).toBe(true)
        await expect(jobs.runNow('a')).rejects.toMatchObject({ code })
        await expect(jobs.add(1, debounce)).rejects.toMatchObject({ code })
        await expect(client.transaction(tx => tx.add(jobs, 1, debounce))).rejects.toMatchObject({
          code,
        })
      })
    }
  },

  expectOpen: ([url = '']: readonly string[]): Promise<void> =>
    withClient({ url }, async client => {
      const jobs = client.jobs('schedules')
      await expect.poll(() => jobs.add('debounced', debounce), { timeout: 60_000 }).toBe(true)
      await jobs.add('delayed', { id: 'c', delayMs: 3_600_000 })
      expect(await jobs.runNow('c')).toBe(true)
      for (let pass = 0; pass < 2; pass++) {
        const seen = new Set<unknown>()
        const working = jobs.work(({ value }) => void seen.add(value))
        await expectCounts(jobs)
        await jobs.close()
        await working
        expect(seen).toEqual(new Set(['debounced', 'delayed']))
        await client.admin().resetOffsets('schedules.workers', { to: 'beginning' })
      }
    }),
}

/** @returns the error of `retryLater`, if any */
async function deferOnce(jobs: Jobs): Promise<unknown> {
  let [calls, error]: [number, unknown] = [0, undefined]
  await jobs.add(1)
  const working = jobs.work(job => (calls++ === 0 ? job.retryLater(1) : undefined), {
    backoffMs: 1,
    onError: cause => (error = cause),
  })
  await expectCounts(jobs)
  await jobs.close()
  await working
  expect(calls).toBe(2)
  return error
}
