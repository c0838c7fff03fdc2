// Log directories as an operator sees them: in health, the metrics, the segment list and Kafka's DescribeLogDirs.

import { readdir, realpath, rename, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest'
import { type RunningBroker, type StartBrokerOptions, startBroker } from '../../../broker/index.ts'
import { type Client, connect } from '../../../client/index.ts'
import { describeLogDirs } from '../../../wire/kafka/messages/brokers.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

let root = ''
const at = (name: string): string => join(root, name)
const cleanups: (() => Promise<void>)[] = []

beforeEach(async () => {
  root = await realpath(temporaryDirectory())
})

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup()
})

async function start(options: StartBrokerOptions): Promise<RunningBroker> {
  const running = await startBroker({ data: at('data'), port: 0, ...options })
  cleanups.push(() => running.close())
  return running
}

async function clientOf({ url }: RunningBroker, token?: string): Promise<Client> {
  const client = await connect(url, token === undefined ? {} : { token })
  cleanups.push(() => client.close())
  return client
}

/** Writes one entry per record, so that the stripes get equal shares. */
async function write(client: Client, records: number): Promise<void> {
  const producer = client.producer({ lingerMs: 0 })
  for (let i = 0; i < records; i++)
    await producer.send('t', { value: 'x'.repeat(10_000) }, { partition: 0 })
  await producer.close()
}

async function get({ port }: RunningBroker, path: string, token?: string): Promise<string> {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
  return (await fetch(`http://127.0.0.1:${port}${path}`, { headers })).text()
}

async function kafkaLogDirs(broker: RunningBroker) {
  const side = sideOf({ broker })
  onTestFinished(() => side.close())
  return (await side.request(describeLogDirs, { topics: null }, 5)).logDirs
}

async function sizeOfLoglets(name: string): Promise<number> {
  const loglets = join(at(name), 'loglets')
  const paths = await readdir(loglets, { recursive: true })
  const files = await Promise.all(paths.map(path => stat(join(loglets, path))))
  return files.reduce((sum, file) => sum + (file.isFile() ? file.size : 0), 0)
}

it('the default log on one directory is a single file loglet', async () => {
  const client = await clientOf(await start({}))
  const { segments } = await client.admin().describeLog()
  expect(segments).toMatchObject([
    { spec: 'striped:auto:file', stripes: 1, directories: [at('data')] },
  ])
  expect(await readdir(at('data/loglets'))).toEqual([segments[0]?.id])
})

it('a log with the former default keeps its segment when it is started with the new one', async () => {
  await (await start({ loglet: 'striped:2:file' })).close()
  const client = await clientOf(await start({}))
  expect((await client.admin().describeLog()).segments).toMatchObject([
    { index: 0, spec: 'striped:2:file', state: 'open', stripes: 2, directories: [at('data')] },
  ])
})

it('reports what each directory holds', async () => {
  const running = await start({ logDirs: [at('a'), at('b')] })
  const client = await clientOf(running)
  await write(client, 10)
  const { logDirs = [], status } = await client.admin().health()
  expect(status).toBe('ok')
  expect(logDirs.map(({ path, state }) => [path, state])).toEqual([
    [at('data'), 'cordoned'],
    [at('a'), 'online'],
    [at('b'), 'online'],
  ])
  const metrics = await get(running, '/metrics')
  for (const { path, usedBytes, writtenBytes, freeBytes = 0, totalBytes } of logDirs.slice(1)) {
    // File headers and watermark records are counted only by a scan.
    expect(usedBytes).toBeCloseTo(await sizeOfLoglets(path.slice(root.length)), -3)
    expect(Math.floor(writtenBytes / 10_000)).toBe(5)
    expect(totalBytes).toBeGreaterThan(freeBytes)
    const series = new RegExp(`_written_bytes_total{node=".*",path="${path}"} 5\\d{4}\n`)
    expect(metrics).toMatch(series)
  }
  expect((await client.admin().describeLog()).segments).toMatchObject([
    { stripes: 2, directories: [at('a'), at('b')] },
  ])

  const [data, ...disks] = await kafkaLogDirs(running)
  expect(data).toMatchObject({ errorCode: 0, path: at('data'), isCordoned: true, topics: [] })
  const sizes = disks.map(({ topics }) => topics[0]?.partitions[0]?.sizeBytes ?? 0)
  const [partition] = [...running.broker.topics()][0]?.partitions ?? []
  expect(sizes.reduce((sum, size) => sum + size)).toBe(partition?.bytes)
  expect(Math.min(...sizes)).toBeGreaterThan(45_000)
})

it('measures the files of an earlier run', async () => {
  const first = await start({})
  const client = await clientOf(first)
  await write(client, 5)
  await client.close()
  await first.close()
  const admin = (await clientOf(await start({}))).admin()
  const dir = async () => (await admin.health()).logDirs?.[0]
  await expect.poll(async () => (await dir())?.usedBytes).toBeGreaterThan(50_000)
  expect((await dir())?.writtenBytes).toBeLessThan(10_000)
})

it('reports a directory that went offline', async () => {
  const logDirs = [at('a'), at('b')]
  const running = await start({ loglet: 'memory', logDirs })
  await rename(at('b/loglets'), at('b/elsewhere'))
  const admin = (await clientOf(running)).admin()
  await expect.poll(async () => (await admin.health()).problems.join()).toContain(at('b'))
  const health = await admin.health()
  expect(health.status).toBe('degraded')
  expect(health.logDirs?.[2]).toEqual({
    id: expect.any(String),
    path: at('b'),
    state: 'offline',
    problem: expect.stringContaining('check the disk'),
    writtenBytes: 0,
  })
  const series = (await get(running, '/metrics')).split('\n').filter(line => line.includes(at('b')))
  expect(series.map(line => line.replace(/{.*}/, ''))).toEqual([
    'logloom_log_dir_online 0',
    'logloom_log_dir_io_pending_seconds 0',
    'logloom_log_dir_io_errors_total 0',
    'logloom_log_dir_written_bytes_total 0',
  ])
  expect((await kafkaLogDirs(running))[2]).toMatchObject({
    errorCode: 56,
    topics: [],
    totalBytes: -1,
    usableBytes: -1,
  })
})

it('shows directories only to principals that may describe the cluster', async () => {
  const adminToken = `lla_${'a'.repeat(43)}`
  await writeFile(at('token'), adminToken, { mode: 0o600 })
  const running = await start({ authentication: 'required', adminTokenFile: at('token') })
  const admin = (await clientOf(running, adminToken)).admin()
  const { token } = await admin.createToken({ principal: 'User:app' })
  expect(await get(running, '/health')).toBe('{"status":"ok"}')
  expect(await get(running, '/health', 'wrong')).toBe('{"status":"ok"}')
  expect(JSON.parse(await get(running, '/health', adminToken)).logDirs).toHaveLength(1)
  const restricted = [
    await get(running, '/health', token),
    JSON.stringify(await (await clientOf(running, token)).admin().health()),
  ]
  for (const text of restricted) {
    expect(text).toContain('striped:auto:file')
    expect(text).not.toContain(root)
  }
})
