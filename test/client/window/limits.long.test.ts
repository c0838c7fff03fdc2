// `aggregate` hides the limits of a transaction, and holds a bounded part of a large state.

import { expect, it, vi } from 'vitest'
import { aggregate, type Client, type WindowResult } from '../../../client/index.ts'
import { Table } from '../../../client/table/table.ts'
import { PageCache } from '../../../client/window/page.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { committed, readAll } from './model.ts'

const { client: connect } = useMemoryBroker()

const counting = {
  groupId: 'g',
  topics: 'in',
  window: { type: 'tumbling', sizeMs: 10 },
  graceMs: 0,
  initial: () => 0,
  reduce: (count: number) => count + 1,
  output: 'out',
} as const

async function sendKeys(client: Client, keys: number, timestamp: number): Promise<void> {
  const producer = client.producer()
  for (let n = 0; n < keys; n++) {
    await producer.ready()
    producer.enqueue('in', { key: `key-${n}`, value: '', timestamp })
  }
  await producer.close()
}

async function runUntil(
  client: Client,
  changes: object,
  isDone: () => Promise<boolean>,
): Promise<void> {
  const stop = new AbortController()
  const running = aggregate(client, { ...counting, ...changes, signal: stop.signal })
  await Promise.race([running, until(isDone, 300_000)])
  stop.abort()
  await running
}

async function endOf(client: Client, topic: string): Promise<number> {
  return (await client.admin().listOffsets(topic, 'end'))[0]?.offset ?? 0
}

it.each([
  { what: 'rows', keys: 5000, bytes: 1, isTable: true },
  { what: 'bytes of state and output', keys: 300, bytes: 50_000, isTable: false },
])('closes more $what at once than a transaction allows', async ({ keys, bytes, isTable }) => {
  const client = await connect()
  await client.admin()[isTable ? 'createTable' : 'createTopic']('out')
  await sendKeys(client, keys, 0)
  await sendKeys(client, 1, 10)
  const table = client.table('out', { as: 'json' })
  const toTable: Parameters<typeof aggregate>[1]['output'] = (result, tx) =>
    tx.put(table, result.key, result)
  const changes = { reduce: () => 'x'.repeat(bytes), output: isTable ? toTable : 'out' }
  await runUntil(client, changes, async () => (await endOf(client, 'out')) >= keys)
  const results = await readAll<WindowResult<string>>(client, 'out')
  expect(results).toHaveLength(keys)
  expect(new Set(results.map(({ key }) => key)).size).toBe(keys)
})

it('writes few rows for a large state, caches a bounded part, and reads one page after a restart', async () => {
  const [keys, cacheBytes] = [100_000, 512 << 10]
  const client = await connect()
  await sendKeys(client, keys, 0)
  await sendKeys(client, keys, 1)
  const use = vi.spyOn(PageCache.prototype, 'use')
  await runUntil(client, { cacheBytes }, async () => (await committed(client)) === 2 * keys)
  const pages = [...new Set(use.mock.calls.map(([page]) => page))]
  use.mockRestore()
  const stored = (await client.admin().listTables())[0]?.bytes ?? 0
  expect(stored).toBeGreaterThan(2 * cacheBytes)
  const cached = pages.map(({ content }) => content?.bytes ?? 0)
  expect(cached.reduce((sum, bytes) => sum + bytes)).toBeLessThanOrEqual(cacheBytes)
  expect(await endOf(client, 'g-windows')).toBeLessThan((2 * keys) / 10)

  await sendKeys(client, 1, 2)
  const get = vi.spyOn(Table.prototype, 'get')
  await runUntil(client, {}, async () => (await committed(client)) > 2 * keys)
  expect(get.mock.calls.filter(([key]) => key !== 'definition').length).toBeLessThanOrEqual(2)
  get.mockRestore()

  await sendKeys(client, 1, 10)
  await client.admin().createTopic('out')
  await runUntil(client, {}, async () => (await endOf(client, 'out')) >= keys)
  const results = await readAll<WindowResult<number>>(client, 'out')
  expect(results).toHaveLength(keys)
  expect(results.filter(({ value }) => value !== 2)).toMatchObject([{ key: 'key-0', value: 3 }])
})
