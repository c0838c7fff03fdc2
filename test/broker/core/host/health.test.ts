// The health of a standalone broker: entering and leaving each status.

import { join } from 'node:path'
import { afterEach, describe, expect, it } from 'vitest'
import { diskFindings } from '../../../../broker/core/host/disk-space.ts'
import { finding, summarizeHealth } from '../../../../broker/core/host/health.ts'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import { metric, scrape, sumOf } from '../../../support/metrics-page.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'

let broker: RunningBroker | undefined

afterEach(() => broker?.close())

const statusOf = (running: RunningBroker): string => running.broker.health().status

const note = finding('READ_ONLY', 'a')
const degraded = finding('STORAGE_LOW', 'b')
const unavailable = finding('LOG_UNAVAILABLE', 'c')

it.each([
  ['ok', [], []],
  ['ok', [note], [note]],
  ['degraded', [note, degraded], [degraded, note]],
  ['unavailable', [degraded, unavailable, note], [unavailable, degraded, note]],
])('the worst finding sets the status to %s and is listed first', (status, found, findings) => {
  expect(summarizeHealth(found)).toEqual({
    status,
    findings,
    problems: findings.map(({ text }) => text),
  })
})

it('a root cause hides all other findings', () => {
  const removed = finding('NODE_REMOVED', 'removed')
  expect(summarizeHealth([unavailable, degraded, { ...removed, alone: true }])).toEqual({
    status: 'unavailable',
    problems: ['removed'],
    findings: [removed],
  })
})

it('a nearly full disk is reported before it is full', () => {
  const [total, low] = [1 << 30, 80 << 20]
  expect(diskFindings('/data', { free: low, total })).toEqual([])
  expect(diskFindings('/data', { free: low - 1, total })).toEqual([
    finding('STORAGE_LOW', expect.stringMatching(/free up space.*\/data is nearly full/)),
  ])
})

describe('a broker', { timeout: 20_000 }, () => {
  it('without a directory is ok, with a note that it runs in memory', async () => {
    broker = await startBroker({ loglet: 'memory', port: 0 })
    expect(broker.broker.health()).toMatchObject({
      status: 'ok',
      problems: [expect.stringContaining('volatile')],
    })
  })

  it('with a directory is degraded while records are in memory only', async () => {
    const directory = temporaryDirectory()
    const running = await startBroker({ data: join(directory, 'data'), loglet: 'file', port: 0 })
    broker = running
    expect(statusOf(running)).toBe('ok')
    await running.broker.switchLog('memory')
    expect(running.broker.health()).toMatchObject({
      status: 'degraded',
      problems: [expect.stringMatching(/volatile.*log switch file/)],
    })
    const series = 'logloom_health_finding{code="LOG_VOLATILE",level="degraded"}'
    expect(await metric(running, series)).toBe(1)
    expect(sumOf(await scrape(running), 'logloom_health_finding')).toBe(1)
    await running.broker.switchLog('file')
    await until(() => statusOf(running) === 'ok')
    expect(running.broker.health().problems).toEqual([])
    expect(await metric(running, series)).toBe(0)
  })

  it('is unavailable while its storage is full, and recovers', async () => {
    const running = await startBroker({
      loglet: 'memory',
      port: 0,
      memoryLogletBytesMax: 200_000,
    })
    broker = running
    const client = await connect(running.url)
    const send = async (bytes: number, deliveryTimeoutMs = 10_000): Promise<void> => {
      const producer = client.producer({ deliveryTimeoutMs })
      try {
        await producer.send('t', { value: 'x'.repeat(bytes) })
      } finally {
        await producer.close()
      }
    }
    await send(1000)
    await expect(send(300_000, 300)).rejects.toBeDefined()
    await until(() => statusOf(running) === 'unavailable')
    expect((await client.admin().health()).findings?.[0]).toEqual({
      code: 'STORAGE_FULL',
      level: 'unavailable',
      text: expect.any(String),
    })
    expect(running.broker.health().problems[0]).toMatch(/free up space.*STORAGE_FULL/)
    await send(1000)
    expect(statusOf(running)).toBe('ok')
    await client.close()
  })
})
