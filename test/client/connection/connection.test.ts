// Connecting, reconnecting and closing.

import { afterEach, describe, expect, it, vi } from 'vitest'
import { brokerUrls } from '../../../client/connection/broker-url.ts'
import {
  type Client,
  connect,
  connectReader,
  formatResumeToken,
  parseResumeToken,
} from '../../../client/index.ts'
import { freePort } from '../../harness/free-port.ts'
import { FakeBroker } from '../fake-broker.ts'

const open: { close(): Promise<void> }[] = []

afterEach(async () => {
  for (const each of open.splice(0).reverse()) await each.close()
})

async function startBroker(): Promise<FakeBroker> {
  const broker = await FakeBroker.start()
  open.push({ close: () => broker.stop() })
  return broker
}

async function connectTo(
  url: string | string[],
  o: Parameters<typeof connect>[1] = {},
): Promise<Client> {
  const client = await connect(url, { retryBackoffMs: 1, retryBackoffMaxMs: 5, ...o })
  open.push(client)
  return client
}

async function until(client: Client, type: string): Promise<void> {
  for await (const status of client.status()) if (status.type === type) return
  throw new Error(`closed before ${type}`)
}

describe('a client', () => {
  it('tries its URLs in order', async () => {
    const broker = await startBroker()
    const client = await connectTo([`ws://127.0.0.1:${await freePort()}/`, broker.url])
    expect(client.currentStatus).toMatchObject({ type: 'open', url: broker.url, serverId: 'fake' })
  })

  it('times out connecting, and names the address', async () => {
    const url = `ws://127.0.0.1:${await freePort()}/`
    await expect(connect(url, { connectTimeoutMs: 30 })).rejects.toMatchObject({
      code: 'TIMEOUT',
      message: expect.stringContaining(url),
    })
    await expect(connect(url, { connectTimeoutMs: 500 })).rejects.toThrow(/500 ms: .*ECONNREFUSED/)
    await expect(connect('tcp://x')).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
    const signal = AbortSignal.abort(new Error('no'))
    await expect(connect(url, { signal })).rejects.toThrow('no')
  })

  it('warns about a slow connect long before the timeout', async () => {
    const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    const stop = new AbortController()
    try {
      const url = `ws://127.0.0.1:${await freePort()}`
      const connecting = connect(url, { connectTimeoutMs: 600_000, signal: stop.signal })
      connecting.catch(() => {})
      await expect
        .poll(() => String(warned.mock.calls[0]?.[0]))
        .toMatch(new RegExp(`${url}: .*ECONNREFUSED`))
      expect(warned.mock.calls[0]?.[1]).toMatchObject({ code: 'LOGLOOM_CONNECTION' })
    } finally {
      stop.abort()
      warned.mockRestore()
    }
  })

  it('accepts common address formats', async () => {
    const broker = await startBroker()
    const { host } = new URL(broker.url)
    for (const address of [host, `http://${host}/`, ` nosuch.invalid:1, ${host}`]) {
      const client = await connectTo(address)
      expect(client.currentStatus.type).toBe('open')
    }
    expect(brokerUrls('localhost, [::1], a:80/b?c, wss://b')).toEqual([
      'ws://localhost:5640',
      'ws://[::1]:5640',
      'ws://a:80/b?c',
      'wss://b',
    ])
    expect(brokerUrls('ws:5640')).toEqual(['ws://ws:5640'])
    const wrongs = ['', ' ', 'ws://', 'tcp://a', 'a b:1', 'a:99999', '5640', 'ws:/a', 'http:a']
    for (const wrong of [...wrongs, undefined, []])
      await expect(connect(wrong as string)).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
  })

  it('does not mistake a path for a host', async () => {
    await expect(connect('/stream/')).rejects.toMatchObject({
      code: 'INVALID_REQUEST',
      hint: 'in a browser, use new URL(path, location.href)',
    })
    expect(brokerUrls(new URL('/stream/', 'https://example.com/chat?room=1'))).toEqual([
      'wss://example.com/stream/',
    ])
  })

  it('connects in the background with lazy', async () => {
    const port = await freePort()
    const client = await connectTo(`ws://127.0.0.1:${port}/`, { lazy: true })
    const sent = client.producer().send('t', { value: 'v' })
    await until(client, 'recovering')
    const broker = await FakeBroker.start(port)
    open.unshift({ close: () => broker.stop() })
    expect((await sent).offset).toBe(0)
  })

  it('reconnects after a disconnect, and reports it in its status', async () => {
    const broker = await startBroker()
    const client = await connectTo(broker.url)
    const types: string[] = []
    const watching = (async () => {
      for await (const { type } of client.status()) {
        types.push(type)
        if (type === 'recovering') await Promise.resolve()
      }
    })()
    broker.disconnect(1001, 'bye')
    await until(client, 'recovering')
    await client.admin().ping()
    await client.close()
    await watching
    expect(types).toEqual(['open', 'recovering', 'connecting', 'open', 'closed'])
  })

  it('starts no new work on a draining connection', async () => {
    const broker = await startBroker()
    const client = await connectTo(broker.url)
    broker.push({ op: 'goaway' })
    await client.admin().ping()
    const ops: string[] = []
    broker.plan = op => {
      ops.push(op)
      return 'serve'
    }
    const sent = client.producer().send('t', { value: 'v' })
    await new Promise(resolve => setImmediate(resolve))
    expect(ops).toEqual([])
    broker.disconnect(1001)
    expect((await sent).offset).toBe(0)
    expect(broker.connections).toBe(2)
  })

  it('does not reconnect after a policy close', async () => {
    const broker = await startBroker()
    const client = await connectTo(broker.url)
    const sent = client.producer().send('t', { value: 'v' }, { partition: 0 })
    broker.plan = () => 'silent'
    broker.disconnect(1008, 'BAD_FRAME: too deep')
    await until(client, 'closed')
    expect(client.currentStatus).toMatchObject({ type: 'closed', error: { code: 'BAD_FRAME' } })
    await expect(sent).rejects.toMatchObject({
      code: expect.stringMatching(/BAD_FRAME|OUTCOME_UNKNOWN/),
    })
    expect(() => client.producer()).toThrowError(expect.objectContaining({ code: 'BAD_FRAME' }))
    expect(broker.connections).toBe(1)
  })

  it('does not mistake a blocked event loop for an unresponsive broker', async () => {
    const broker = await startBroker()
    const client = await connectTo(broker.url, { keepAliveMs: 40 })
    for (let round = 0; round < 3; round++) {
      const pings = broker.count('ping')
      // By the time this sees the ping, the response has been sent but not read.
      while (broker.count('ping') === pings) await new Promise(resolve => setImmediate(resolve))
      const untilMs = performance.now() + 60
      while (performance.now() < untilMs);
    }
    await client.admin().ping()
    expect(broker.connections).toBe(1)
  })

  it('detects an unresponsive broker by ping timeout', async () => {
    const broker = await startBroker()
    const client = await connectTo(broker.url, { keepAliveMs: 10 })
    broker.mute = true
    await until(client, 'recovering')
    broker.mute = false
    await client.admin().ping()
    expect(broker.connections).toBeGreaterThan(1)
  })

  it('rejects everything after close, and ends readers and waiters', async () => {
    const broker = await startBroker()
    broker.log.create('t')
    const client = await connectTo(broker.url)
    const producer = client.producer()
    const admin = client.admin()
    const reader = client.read('t')
    await reader.opened()
    const next = reader[Symbol.asyncIterator]().next()
    // A caller reading to the end must not mistake a partial result for a complete one.
    broker.mute = true
    const whole = client.read('t', { until: 'end' })[Symbol.asyncIterator]().next()
    await Promise.all([client.close(), client.close()])
    expect((await next).done).toBe(true)
    await expect(whole).rejects.toMatchObject({ code: 'CONNECTION_CLOSED' })
    await expect(producer.send('t', { value: 'v' })).rejects.toMatchObject({
      code: 'CONNECTION_CLOSED',
    })
    await expect(admin.ping()).rejects.toMatchObject({ code: 'CONNECTION_CLOSED' })
    expect(() => client.read('t')).toThrowError(
      expect.objectContaining({ code: 'CONNECTION_CLOSED' }),
    )
    expect(broker.peers).toBe(0)
  })

  it('fails readers after a fatal rejection', async () => {
    const broker = await startBroker()
    broker.log.create('t')
    const client = await connectTo(broker.url)
    const reader = client.read('t')
    await reader.opened()
    const next = reader[Symbol.asyncIterator]().next()
    broker.disconnect(1008, 'AUTHENTICATION_REQUIRED')
    await expect(next).rejects.toMatchObject({ code: 'AUTHENTICATION_REQUIRED' })
  })

  it('reports a log switch whose response was lost, without retrying it', async () => {
    const broker = await startBroker()
    const client = await connectTo(broker.url)
    expect(await client.admin().switchLog('memory')).toMatchObject({ opened: { spec: 'memory' } })
    broker.plan = op => (op === 'switchLog' ? 'dropAfter' : 'serve')
    await expect(client.admin().switchLog('file')).rejects.toMatchObject({
      code: 'OUTCOME_UNKNOWN',
    })
    expect(broker.count('switchLog')).toBe(2)
  })

  it('creates a topic once even if the response was lost', async () => {
    const broker = await startBroker()
    const client = await connectTo(broker.url)
    let lost = 0
    broker.plan = op => (op === 'createTopic' && lost++ === 0 ? 'dropAfter' : 'serve')
    const created = await client.admin().createTopic({ topic: 't', partitions: 3 })
    expect(created).toEqual({ topic: 't', topicId: 1, partitions: 3, created: true })
    await expect(client.admin().createTopic({ topic: 't' })).rejects.toMatchObject({
      code: 'TOPIC_EXISTS',
    })
    expect((await client.admin().describeTopic('t')).partitions).toHaveLength(3)
  })
})

describe('a resume token', () => {
  it('preserves positions above 2^32 and rejects malformed strings', () => {
    const positions = [
      { topic: 'a.b-c_d', partition: 0, next: 2 ** 40 },
      { topic: 'a.b-c_d', partition: 11, next: 0 },
      { topic: 'z', partition: 3, next: 5 },
    ]
    expect(parseResumeToken(formatResumeToken(positions))).toEqual(positions)
    for (const bad of ['', 'x', 'lr1~a', 'lr1~a:0', 'lr1~a:0=-1', 'lr1~a:0=1;', 'lr1~:0=1']) {
      expect(() => parseResumeToken(bad)).toThrowError(
        expect.objectContaining({ code: 'INVALID_REQUEST' }),
      )
    }
  })
})

describe('a read-only client', () => {
  it('reads and reconnects like the full client', async () => {
    const broker = await startBroker()
    broker.log.create('t')
    const client = await connectReader(broker.url, { retryBackoffMs: 1 })
    open.push(client)
    const reader = client.read('t', { as: 'bytes' })
    await reader.opened()
    broker.disconnect()
    const writer = await connectTo(broker.url)
    await writer.producer().send('t', { value: 'v' })
    for await (const { value } of reader) {
      expect(value).toEqual(new TextEncoder().encode('v'))
      break
    }
    await client.close()
    expect(() => client.read('t')).toThrowError(
      expect.objectContaining({ code: 'CONNECTION_CLOSED' }),
    )
  })
})
