// A stream fails when the writer that pipes into it dies, and only then. The tests mostly wait, so they run together.
//
// Areas: broker/applications/streams

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { type Client, type ClientOptions, connect } from '../../../client/index.ts'
import { streamLimits } from '../../../wire/streams.ts'
import { readAll } from '../../broker/applications/streams/helpers.ts'
import { freePort } from '../../harness/free-port.ts'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { startSilentPipe } from '../../support/client/silent-pipe.ts'
import { httpUrl, metric } from '../../support/metrics-page.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { abandoned, startWriterProcess } from './dead-writer.ts'

const { streamWriterTimeoutMs } = streamLimits
const cleanups: (() => unknown)[] = []
let broker: RunningBroker
let reader: Client

async function clientOf(url: string, options: ClientOptions = {}): Promise<Client> {
  const client = await connect(url, options)
  cleanups.unshift(() => client.close({ timeoutMs: 0 }))
  return client
}

async function newBroker(): Promise<RunningBroker> {
  const running = await startBroker({ loglet: 'memory', port: 0 })
  cleanups.unshift(() => running.close())
  return running
}

async function proxyTo({ port }: RunningBroker): Promise<TcpProxy> {
  const proxy = await TcpProxy.start(port)
  cleanups.unshift(() => proxy.close())
  return proxy
}

beforeAll(async () => {
  broker = await newBroker()
  reader = await clientOf(broker.url)
})

afterAll(async () => {
  for (const cleanup of cleanups) await cleanup()
})

it.concurrent('tells all readers after kill -9, and keeps the stream of a silent writer', async () => {
  const healthy = await startSilentPipe(await clientOf(broker.url), 'silent')
  const kill = await startWriterProcess(broker.url, 'killed', reader)
  const events = await fetch(httpUrl(broker, '/v1/stream/killed?offset=-1&live=sse'))
  await kill()
  expect(await readAll(reader.stream('killed'))).toMatchObject(abandoned)
  expect(await events.text()).toContain('"streamFailed":"the writer stopped responding"')
  await sleep(streamWriterTimeoutMs / 2)
  expect(await healthy.finish()).toBeUndefined()
  expect(await readAll(healthy.stream)).toEqual({ values: ['a', 'b'] })
})

it.concurrent('gives up a writer whose packets are dropped, tells it why, and lets it pipe again', async () => {
  const proxy = await proxyTo(broker)
  // The writer must stay on the frozen connection.
  const writer = await clientOf(proxy.url, { brokerTimeoutMs: 60_000 })
  const { outcome } = await startSilentPipe(writer, 'dropped')
  proxy.freeze()
  expect(await readAll(reader.stream('dropped'))).toMatchObject(abandoned)
  proxy.cut()
  proxy.restore()
  expect(await outcome).toMatchObject({
    code: 'STREAM_CLOSED',
    message: 'stream dropped is closed, because it has failed: the writer stopped responding',
  })
  expect(await (await startSilentPipe(writer, 'again')).finish()).toBeUndefined()
})

it.concurrent.each([true, false])(
  'fails a stream instead of adding a second output (described: %s)',
  async isDescribed => {
    const name = `second-${isDescribed}`
    await startSilentPipe(await clientOf(broker.url), name)
    const stream = (await clientOf(broker.url)).stream(name)
    if (isDescribed) await stream.create({ ifNotExists: true })
    await expect(stream.pipeFrom(['b'])).rejects.toMatchObject({
      code: 'STREAM_CLOSED',
      message: expect.stringContaining('a second writer started'),
    })
    expect(await readAll(reader.stream(name))).toMatchObject({
      values: ['a'],
      error: { code: 'STREAM_FAILED' },
    })
  },
)

it.concurrent('keeps the stream of a writer whose value takes longer to upload than the timeout', async () => {
  const bytesPerMs = 30
  const proxy = await TcpProxy.start(broker.port, {
    onConnection: ({ requests }) => void (requests.bytesPerMs = bytesPerMs),
  })
  cleanups.unshift(() => proxy.close())
  const stream = (await clientOf(proxy.url)).stream('slow')
  await stream.create()
  const value = 'x'.repeat(1.6 * streamWriterTimeoutMs * bytesPerMs)
  await stream.pipeFrom([value])
  expect(await reader.stream('slow').describe()).toMatchObject({ state: 'ended', endOffset: 1 })
})

it.concurrent('tells a dead writer from a live one after the broker was down for longer than the timeout', () =>
  withDirectory(async directory => {
    const options = { data: join(directory, 'data'), port: await freePort() }
    let restarting = await startBrokerProcess(options)
    try {
      const client = await clientOf(restarting.url)
      const healthy = await startSilentPipe(client, 'healthy')
      const kill = await startWriterProcess(restarting.url, 'killed', client)
      await Promise.all([restarting.kill('SIGKILL'), kill()])
      await sleep(streamWriterTimeoutMs + 1000)
      restarting = await startBrokerProcess(options)
      expect(await readAll(client.stream('killed'))).toMatchObject(abandoned)
      expect(await healthy.finish()).toBeUndefined()
    } finally {
      await restarting.kill('SIGKILL')
    }
  }))

it.concurrent('has one lease and one heartbeat for all pipes of a client, and fails all of them', async () => {
  const running = await newBroker()
  const proxy = await proxyTo(running)
  const [writer, admin] = [await clientOf(proxy.url), await clientOf(running.url)]
  const names = Array.from({ length: 450 }, (_, i) => `many/${i}`)
  await Promise.all(names.map(name => startSilentPipe(writer, name)))
  const count = (op: string): Promise<number> =>
    metric(running, `logloom_operations_total{op="${op}",code="ok"}`)
  await until(async () => (await count('appendStream')) === 2 * names.length)
  const heartbeats = await count('heartbeatStreams')
  await until(async () => (await count('heartbeatStreams')) > heartbeats + 2)
  expect([await count('appendStream'), await metric(running, 'logloom_leases')]).toEqual([
    2 * names.length,
    1,
  ])
  proxy.cut()
  for (const name of names) expect(await readAll(admin.stream(name))).toMatchObject(abandoned)
  expect(await metric(running, 'logloom_leases')).toBe(0)
})

it.concurrent('fails a stream whose writer has lost its permission, and keeps its other ones', async () => {
  const secured = await SecureBroker.start({ drainMs: 100 })
  cleanups.unshift(() => secured.close())
  const admin = await secured.connect()
  const principal = 'User:app'
  const operations = ['create', 'read', 'write'] as const
  const binding = {
    principal,
    permission: 'allow',
    resource: 'topic',
    pattern: 'literal',
  } as const
  await admin
    .admin()
    .createAcls(
      ['/kept', '/denied'].flatMap(name =>
        operations.map(operation => ({ ...binding, name, operation })),
      ),
    )
  const writer = await secured.connect((await admin.admin().createToken({ principal })).token)
  const [kept, denied] = [
    await startSilentPipe(writer, 'kept'),
    await startSilentPipe(writer, 'denied'),
  ]
  await admin.admin().deleteAcls({ principal, name: '/denied' })
  expect(await denied.outcome).toMatchObject({ code: 'AUTHORIZATION_FAILED' })
  expect(await readAll(admin.stream('denied'))).toMatchObject(abandoned)
  expect(await kept.finish()).toBeUndefined()
})
