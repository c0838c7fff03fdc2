// Embedding a broker: its requirements, its startup errors and its cleanup.

import { execFile } from 'node:child_process'
import { existsSync, rmSync, statSync } from 'node:fs'
import { createServer, type Server } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterEach, describe, expect, it } from 'vitest'
import { type RunningBroker, type StartBrokerOptions, startBroker } from '../../../broker/index.ts'
import {
  type Frame,
  RawClient,
  rawBatch,
  valuesOf,
} from '../../support/broker/gateway/raw-client.ts'
import { scrape } from '../../support/metrics-page.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

const started: RunningBroker[] = []

afterEach(async () => {
  await Promise.all(started.splice(0).map(broker => broker.close()))
})

async function start(options: StartBrokerOptions): Promise<RunningBroker> {
  const broker = await startBroker({ port: 0, ...options })
  started.push(broker)
  return broker
}

const startError = (options: StartBrokerOptions): Promise<unknown> =>
  startBroker({ port: 0, ...options }).then(
    async broker => {
      await broker.close()
      return 'started'
    },
    (error: unknown) => error,
  )

async function readAll(url: string, topic: string): Promise<string[]> {
  const client = await RawClient.connect(url)
  const { items } = await client.call('fetch', {
    topic,
    partition: 0,
    from: 'beginning',
    maxBytes: 4 << 20,
  })
  await client.close()
  return (items as Frame[]).flatMap(item =>
    item['batch'] === undefined ? [] : valuesOf(item['batch']),
  )
}

async function produce(url: string, topic: string, value: string): Promise<void> {
  const client = await RawClient.connect(url)
  await client.call('produce', { topic, partition: 0, batch: rawBatch([{ value }]) })
  await client.close()
}

/** The modification time of the default data directory, which `npm start` may have created. */
function defaultDirectory(): number | undefined {
  return existsSync('.logloom') ? statSync('.logloom').mtimeMs : undefined
}

describe('an in-memory broker', () => {
  it('needs no directory and reports its address', async () => {
    const before = defaultDirectory()
    const broker = await start({ loglet: 'memory' })
    expect(broker).toMatchObject({ data: 'memory', loglet: 'memory', pid: process.pid })
    expect(broker.url).toBe(`ws://127.0.0.1:${broker.port}`)
    await produce(broker.url, 't', 'v')
    expect(await readAll(broker.url, 't')).toEqual(['v'])
    expect(defaultDirectory()).toBe(before)
  })

  it('shares nothing with another one in the same process', async () => {
    const [first, second] = [await start({ loglet: 'memory' }), await start({ loglet: 'memory' })]
    await produce(first.url, 'one', 'v')
    const client = await RawClient.connect(second.url)
    expect(await client.call('listTopics')).toMatchObject({ topics: [] })
    const metrics = await scrape(second)
    expect(metrics).not.toContain('topic="one"')
    await client.close()
  })

  it('loads neither the store, nor the logger, nor the metrics library', async () => {
    const program = `
      import { createRequire } from 'node:module'
      import { startBroker } from ${JSON.stringify(new URL('../../../dist/broker/bundle/broker.js', import.meta.url).href)}
      const broker = await startBroker({ loglet: 'memory', port: 0 })
      const loaded = [...Object.keys(createRequire(import.meta.url).cache), ...process.report.getReport().sharedObjects]
      console.log(['lmdb', 'pino', 'prom-client', 'commander', 'ws'].filter(name => loaded.some(path => path.includes('/node_modules/' + name + '/') || path.includes('/@lmdb/' + name))).join())
      await broker.close()`
    const { stdout } = await promisify(execFile)(process.execPath, [
      '--input-type=module',
      '-e',
      program,
    ])
    expect(stdout.trim()).toBe('ws')
  })

  it('lets the process exit once it is closed', async () => {
    const program = `
      import { startBroker } from ${JSON.stringify(new URL('../../../dist/broker/bundle/broker.js', import.meta.url).href)}
      const broker = await startBroker({ loglet: 'memory', port: 0 })
      await fetch(broker.url.replace('ws', 'http') + '/metrics').then(r => r.text())
      const ws = new (await import('ws')).WebSocket(broker.url)
      await new Promise(resolve => ws.on('open', resolve))
      await Promise.all([broker.close(), broker.close()])
      console.log('closed')`
    const { stdout } = await promisify(execFile)(
      process.execPath,
      ['--input-type=module', '-e', program],
      {
        cwd: new URL('../../..', import.meta.url).pathname,
      },
    )
    expect(stdout.trim()).toBe('closed')
  })
})

describe('a broker with a directory', () => {
  it('keeps its data across a restart', async () => {
    const data = temporaryDirectory()
    const first = await start({ data, loglet: 'striped:2:file' })
    expect(first).toMatchObject({ data, loglet: 'striped:2:file' })
    for (const value of ['a', 'b', 'c']) await produce(first.url, 't', value)
    const before = first.broker.stateHash()
    await first.close()
    const second = await start({ data })
    expect(second.loglet).toBe('striped:2:file')
    expect(second.broker.replayed).toEqual({ applied: before.applied, hash: before.hash })
    expect(await readAll(second.url, 't')).toEqual(['a', 'b', 'c'])
  })

  it('gives records after a lost range the same offsets when its state is rebuilt', async () => {
    const data = temporaryDirectory()
    const first = await start({ data, loglet: 'file' })
    await first.broker.switchLog('memory')
    await produce(first.url, 't', 'lost')
    await first.close()
    const second = await start({ data })
    await second.broker.switchLog('file')
    await produce(second.url, 't', 'kept')
    const { hash, applied } = second.broker.stateHash()
    await second.close()
    rmSync(join(data, 'state/store'), { recursive: true })
    expect((await start({ data })).broker.replayed).toEqual({ applied, hash })
  })

  it('locks out a second broker until it is closed', async () => {
    const data = temporaryDirectory()
    const first = await start({ data, loglet: 'file' })
    expect(await startError({ data })).toMatchObject({ code: 'DATA_DIR_LOCKED' })
    await first.close()
    await start({ data })
  })

  it('leaves no lock behind when it cannot start', async () => {
    const data = temporaryDirectory()
    expect(await startError({ data, loglet: 'no-such' })).toMatchObject({ code: 'INVALID_SPEC' })
    const blocker: Server = createServer()
    await new Promise<void>(resolve => blocker.listen(0, '127.0.0.1', resolve))
    const { port } = blocker.address() as { port: number }
    expect(await startError({ data, loglet: 'file', port })).toMatchObject({
      code: 'PORT_IN_USE',
      details: { port },
    })
    blocker.close()
    expect(existsSync(join(data, 'LOCK'))).toBe(false)
    await start({ data, loglet: 'file' })
  })
})

describe('startup', () => {
  it('fails on a public address unless that is explicitly allowed', async () => {
    for (const host of ['0.0.0.0', '::', '192.0.2.1'])
      expect(await startError({ loglet: 'memory', host })).toMatchObject({
        code: 'INSECURE_PUBLIC_BIND',
        details: { host },
      })
    const open = await start({ loglet: 'memory', host: '0.0.0.0', insecurePublic: true })
    const client = await RawClient.connect(`ws://127.0.0.1:${open.port}`)
    await client.close()
  })

  it('fails for an address that is not local', async () => {
    const error = await startError({ loglet: 'memory', host: '192.0.2.1', insecurePublic: true })
    expect(error).toMatchObject({
      code: 'INVALID_CONFIG',
      message: expect.stringContaining('192.0.2.1'),
    })
  })

  it('fails for invalid settings and specs', async () => {
    expect(await startError({ loglet: 'memory', appendsInFlightMax: 0 })).toMatchObject({
      code: 'INVALID_CONFIG',
    })
    expect(
      await startError({ loglet: 'striped:65:memory', data: temporaryDirectory() }),
    ).toMatchObject({
      code: 'INVALID_SPEC',
    })
    expect(await startError({ loglet: 'memory,size=x' })).toMatchObject({ code: 'INVALID_SPEC' })
  })
})

it.each([
  ['authentification', 'use authentication'],
  ['auth', 'use authentication'],
  ['dataDir', 'use data'],
  ['onfatal', 'use onFatal'],
  ['qqq', 'docs/reference/configuration.md lists the settings'],
])('rejects the unknown option %s', async (key, hint) => {
  const error = await startError({ loglet: 'memory', [key]: 'required' })
  expect(error).toMatchObject({ code: 'INVALID_CONFIG', details: { key }, hint })
})
