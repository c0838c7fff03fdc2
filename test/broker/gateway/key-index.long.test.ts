// What the key index costs and keeps. key-index-model.long.test.ts checks its results.

import { rmSync, writeFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { hashKey } from '../../../broker/service/read/key-index/run.ts'
import { type Client, connect, type ReadOptions } from '../../../client/index.ts'
import { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { storedBroker } from '../../support/broker/data-copies.ts'
import { filesBelow } from '../../support/files-below.ts'
import { until } from '../../support/until.ts'

const indexed = { 'logloom.key.index': 'true' }
const [users, records] = [1000, 50_000]

afterEach(() => vi.restoreAllMocks())

async function start(options: Parameters<typeof storedBroker>[0] = {}) {
  const broker = await storedBroker(options)
  const client = await connect(broker.url)
  onTestFinished(() => client.close())
  const stop = (): Promise<void> => client.close().then(() => broker.close())
  return { broker, client, data: broker.data, directory: join(broker.data, 'key-index'), stop }
}

async function fill(client: Client, config: Record<string, string>, partitions = 4): Promise<void> {
  await client.admin().createTopic('notes', { partitions, config })
  const producer = client.producer()
  for (let i = 0; i < records; i++) {
    await producer.ready()
    producer.enqueue('notes', { key: `u${i % users}`, value: 'x'.repeat(190) })
  }
  await producer.flush()
}

async function read(client: Client, options: ReadOptions) {
  const found: { partition: number; offset: number }[] = []
  for await (const record of client.read('notes', { until: 'end', ...options, as: 'text' }))
    found.push(record)
  return found
}

const sizeOf = async (directory: string): Promise<number> =>
  (await filesBelow(directory)).reduce((sum, { stats }) => sum + stats.size, 0)

it('after a restart, each kind of read takes only its own records from the log', async () => {
  const first = await start()
  await fill(first.client, indexed)
  await read(first.client, { key: 'u0', from: 0 })
  await first.stop()
  expect((await sizeOf(first.directory)) / records).toBeLessThan(21)
  const { broker, client } = await start({ data: first.data })
  const reads = vi.spyOn(VirtualLog.prototype, 'readSlices')
  const last = await read(client, { key: 'u1', from: { last: 20 } })
  const { partition = 0, offset = 0 } = last[0] ?? {}
  const older = await read(client, { key: 'u1', partition, from: { last: 20 }, until: offset })
  const resumed = await read(client, { key: 'u2', from: 0, asOf: await client.snapshot() })
  const absent = await read(client, { key: 'nobody', from: { last: 20 } })
  const url = `http://127.0.0.1:${broker.port}/topics/notes/records?key=u1&partition=${partition}&from=-45`
  const page = (await (await fetch(url)).json()) as { records: unknown[] }
  expect([last, older, resumed, absent, page.records].map(({ length }) => length)).toEqual([
    20, 20, 50, 0, 45,
  ])
  const search = await client.admin().searchRecords('notes', { key: 'u3', order: 'newest' }).next()
  expect(search.value).toMatchObject({ keyIndex: true, scanned: 50, remaining: 0 })
  const bytes = reads.mock.calls
    .flatMap(([slices]) => slices)
    .reduce((sum, { length }) => sum + length, 0)
  expect(bytes).toBeGreaterThan(0)
  expect(bytes).toBeLessThan(185 * 600)
})

it('a long scan names the setting, which then indexes the existing records', async () => {
  const { broker, client, directory } = await start()
  await fill(client, {}, 1)
  const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  const remedy = expect.stringContaining('topic alter notes --config logloom.key.index=true')
  await read(client, { key: 'u1', from: { last: 2 } })
  expect(warnings).not.toHaveBeenCalled()
  await read(client, { key: 'u1', from: { last: 20 } })
  expect(warnings.mock.calls.map(([message]) => message)).toEqual([remedy])
  const page = await fetch(`http://127.0.0.1:${broker.port}/topics/notes/records?key=u2`)
  expect(await page.json()).toMatchObject({ warnings: [remedy] })
  expect(await filesBelow(directory)).toEqual([])
  await client.admin().alterTopic('notes', indexed)
  await until(async () => (await sizeOf(directory)) > 0)
  await client.admin().deleteTopic('notes')
  await until(async () => (await sizeOf(directory)) === 0)
})

it.each(['retention', 'compaction'])('erasure removes the hash of a key after %s', async kind => {
  const first = await start()
  await first.client.admin().createTopic('notes', { config: indexed })
  const producer = first.client.producer()
  for (const value of ['secret', null]) await producer.send('notes', { key: 'ann', value })
  await Promise.all(
    Array.from({ length: 100 }, (_, i) => producer.send('notes', { key: `u${i}`, value: '' })),
  )
  await first.stop()
  const settings = { logEraseIntervalMs: 1000, logCleanerBackoffMs: 100 }
  const { broker, client, directory } = await start({ data: first.data, settings })
  const folder = join(directory, String(broker.broker.topicByName('notes')?.id))
  const findKeys = async (): Promise<string[]> => {
    // A file may be replaced meanwhile.
    const files = (await filesBelow(folder)).map(({ name }) =>
      readFile(join(folder, name)).catch(() => Buffer.of()),
    )
    const bytes = Buffer.concat(await Promise.all(files))
    return ['ann', 'u1'].filter(key =>
      bytes.includes(Buffer.from(Uint32Array.of(hashKey(Buffer.from(key))).buffer)),
    )
  }
  expect(await findKeys()).toEqual(['ann', 'u1'])
  const config = {
    'cleanup.policy': 'compact',
    'max.compaction.lag.ms': '1',
    'delete.retention.ms': '0',
  }
  if (kind === 'compaction') await client.admin().alterTopic('notes', config)
  else await client.admin().deleteRecords('notes', 0, 2)
  await expect.poll(findKeys, { timeout: 50_000 }).toEqual(['u1'])
})

it('reads a batch that was lost when it was indexed, and has been restored', async () => {
  const first = await start()
  const producer = first.client.producer()
  await Promise.all(['bob', 'ann', 'ann'].map(key => producer.send('notes', { key, value: '' })))
  await first.stop()
  const { client } = await start({ data: first.data })
  const loss = vi
    .spyOn(VirtualLog.prototype, 'readSlices')
    .mockImplementation(async slices => slices.map(() => ({ gap: 'lost' })))
  await client.admin().alterTopic('notes', indexed)
  await expect(read(client, { key: 'ann', from: 0 })).rejects.toMatchObject({ code: 'LOG_LOST' })
  loss.mockRestore()
  for (const from of [0, 0, { last: 5 }])
    expect(await read(client, { key: 'ann', from })).toHaveLength(2)
})

it('reports an index that cannot be stored, and still reads', async () => {
  const { broker, client, directory } = await start()
  writeFileSync(directory, '')
  await fill(client, indexed, 1)
  const isReported = (): boolean => JSON.stringify(broker.broker.health()).includes('key-index')
  await until(isReported)
  expect(await read(client, { key: 'u1', from: 0 })).toHaveLength(records / users)
  rmSync(directory)
  await until(async () => !isReported() && (await sizeOf(directory)) > 0)
})
