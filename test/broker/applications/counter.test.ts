// An application needs no change outside its own folder and the list of applications.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { applications } from '../../../broker/applications/index.ts'
import type { Application } from '../../../broker/gateway/application.ts'
import { type StartBrokerOptions, startBrokerWith } from '../../../broker/start/start-broker.ts'
import { counter, counterState, countMax } from '../../support/broker/applications/counter.ts'
import { RawClient } from '../../support/broker/gateway/raw-client.ts'
import { httpUrl, metric } from '../../support/metrics-page.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

async function start(options: StartBrokerOptions = { loglet: 'memory' }, added = counter) {
  const running = await startBrokerWith([...applications, added], { port: 0, ...options })
  const client = await RawClient.connect(running.url)
  const stop = async (): Promise<void> => {
    await client.close()
    await running.close()
  }
  onTestFinished(() => running.close())
  const get = async (path: string): Promise<unknown> => (await fetch(httpUrl(running, path))).json()
  return { running, client, get, stop }
}

describe('an application', () => {
  it('serves its operation, route, metric and health finding, and runs its task', async () => {
    const audit: object[] = []
    const ignore = (): void => {}
    const logger = {
      info: (fields: object) => void audit.push(fields),
      warn: ignore,
      error: ignore,
    }
    const { running, client, get, stop } = await start({ loglet: 'memory', logger })
    expect(await client.call('increment', { name: 'alarms', by: 2 })).toMatchObject({ count: 2 })
    expect(await get('/counters/alarms')).toEqual({ count: 2 })
    expect(await get('/openapi.json')).toMatchObject({
      paths: { '/counters/{name}': { get: { summary: 'Read a counter' } } },
      components: { schemas: { Count: { type: 'object' } } },
    })
    expect(await metric(running, 'counter_alarms')).toBe(2)
    expect(running.broker.health().problems).toContain('an alarm was counted')
    expect(audit).toContainEqual(
      expect.objectContaining({
        op: 'increment',
        subject: '{"name":"alarms","by":2}',
        outcome: 'ok',
      }),
    )
    await until(() => running.broker.machineOf(counterState).get('ticks') >= 2)
    await stop()
  })

  it('applies a retried command once, and undoes a rejected one', async () => {
    const { client, get, stop } = await start()
    const { producerId: id } = await client.call('initProducer')
    const request = { name: 'a', by: 1, producer: { id, epoch: 0, sequence: 0 } }
    expect(await client.call('increment', request)).toMatchObject({ count: 1 })
    expect(await client.call('increment', request)).toMatchObject({ count: 1 })
    const { code } = await client.errorOf('increment', { name: 'a', by: countMax })
    expect([code, await get('/counters/a')]).toEqual(['LIMIT_EXCEEDED', { count: 1 }])
    await stop()
  })

  it('gets its state back from the store, and from a checkpoint once the log is trimmed', async () => {
    const data = temporaryDirectory()
    for (const count of [1, 2, 3]) {
      const { running, client, stop } = await start({ data })
      expect(await client.call('increment', { name: 'a', by: 1 })).toMatchObject({ count })
      if (count === 2)
        expect(await running.broker.trimLog(running.broker.applied, true)).toBeGreaterThan(0)
      await stop()
      if (count === 2) rmSync(join(data, 'state/store'), { recursive: true })
    }
  })

  it('has its failing task reported in health and metrics', async () => {
    const run = (): Promise<never> => Promise.reject(new Error('broken'))
    const tasks = [{ name: 'failing', consequence: 'nothing works', intervalMs: 1, run }]
    const { running, stop } = await start(undefined, { ...counter, start: () => ({ tasks }) })
    await until(() =>
      running.broker.health().problems.some(text => /^nothing works.*broken/.test(text)),
    )
    const series = 'logloom_background_job_failures_total{name="failing"}'
    expect(await metric(running, series)).toBeGreaterThan(0)
    await stop()
  })

  const operation = { api: 'admin', parse: () => {}, rule: () => {}, handle: () => ({}) } as const
  it.each<[string, Application]>([
    ['prefix', { ...counter, state: { ...counterState, prefix: 32 } }],
    ['prefix', { ...counter, state: { ...counterState, prefix: 4 } }],
    ['command code', { ...counter, state: { ...counterState, commands: { add: { code: 1 } } } }],
    ['operation', { ...counter, start: () => ({ operations: { produce: operation } }) }],
  ])('cannot take a %s that is in use', async (what, added) => {
    await expect(start(undefined, added)).rejects.toThrow(what)
  })
})
