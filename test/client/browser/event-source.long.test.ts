// A plain `EventSource` in a real browser receives every record, and every value of a stream, once and in order.

import { readFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { connect, type Stream } from '../../../client/index.ts'
import { freePort } from '../../harness/free-port.ts'
import { storedBroker } from '../../support/broker/data-copies.ts'
import {
  type Browser,
  chromiumPath,
  hasChromium,
  openBrowser,
} from '../../support/browser/chromium.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { suiteDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

const isSkipped = !hasChromium && process.env['CI'] !== 'true'
const perLife = 50

let browser: Browser
let broker: RunningBroker
let server: Server
const directory = suiteDirectory()
let start: () => Promise<RunningBroker>

beforeAll(async () => {
  if (isSkipped) return
  const port = await freePort()
  start = () => startBroker({ data: directory, port, numPartitions: 3 })
  broker = await start()
  server = createServer((_, response) => response.end('<!doctype html><title>live</title>'))
  await new Promise<void>(resolve => {
    server.listen(0, '127.0.0.1', resolve)
  })
  browser = await openBrowser()
})

afterAll(async () => {
  await browser?.close()
  await broker?.close()
  server?.close()
})

async function produce(from: number): Promise<void> {
  const client = await connect(broker.url)
  const producer = client.producer()
  for (let i = from; i < from + perLife; i++)
    await producer.send('live', { key: `${i % 7}`, value: `${i}` })
  await client.close()
}

it('misses no records across a restart', async ({ skip }) => {
  skip(isSkipped, `${chromiumPath} is missing`)
  await produce(0)
  await browser.page.goto(`http://localhost:${(server.address() as AddressInfo).port}/`)
  const url = `http://127.0.0.1:${broker.port}/topics/live/records?from=beginning`
  await browser.page.evaluate(`{
    window.seen = []
    const source = new EventSource(${JSON.stringify(url)})
    source.onmessage = ({ data }) => window.seen.push(JSON.parse(data))
  }`)
  const seen = (): Promise<{ key: string; value: string }[]> => browser.page.evaluate('window.seen')
  while ((await seen()).length < perLife);
  await broker.close()
  broker = await start()
  await produce(perLife)
  while ((await seen()).length < 2 * perLife);
  const records = await seen()
  expect(records.map(({ value }) => Number(value)).sort((a, b) => a - b)).toEqual(
    Array.from({ length: 2 * perLife }, (_, i) => i),
  )
  for (const key of new Set(records.map(record => record.key))) {
    const ofKey = records.filter(record => record.key === key).map(({ value }) => Number(value))
    expect(ofKey).toEqual([...ofKey].sort((a, b) => a - b))
  }
})

it('resumes streams exactly after cuts and a restart, and stops once they are closed', async ({
  skip,
}) => {
  skip(isSkipped, `${chromiumPath} is missing`)
  // Each connection breaks at another byte of its first events.
  let connections = 0
  const proxy = await TcpProxy.startCutting(broker.port, () => 1500 + ((connections++ * 67) % 400))
  onTestFinished(() => proxy.close())
  const client = await connect(broker.url)
  onTestFinished(() => client.close())
  const streams = [
    client.stream('text'),
    client.stream('json', { as: 'json' }),
    client.stream('bytes', { as: 'bytes' }),
  ] as readonly Stream<unknown>[]
  for (const stream of streams) await stream.create()
  await browser.page.goto(`http://localhost:${(server.address() as AddressInfo).port}/`)
  await browser.page.evaluate(`window.sources = ['text', 'json', 'bytes'].map(name => {
    const source = new EventSource('${proxy.url.replace('ws', 'http')}v1/stream/' + name + '?offset=-1&live=sse')
    source.seen = []
    source.addEventListener('data', ({ data }) => source.seen.push(data))
    return source
  })`)
  const seen = async (): Promise<readonly string[]> => {
    const [text = [], json = [], bytes = []] = await browser.page.evaluate<string[][]>(
      'sources.map(each => each.seen)',
    )
    return [
      text.join(''),
      json.flatMap(data => JSON.parse(data) as string[]).join(''),
      bytes.map(data => Buffer.from(data, 'base64').toString()).join(''),
    ]
  }
  let expected = ''
  for (let i = 0; i < 8; i++) {
    const value = ` ${i}€😀\n`
    expected += value
    for (const stream of streams)
      await stream.append(stream.name === 'bytes' ? Buffer.from(value) : value)
    await until(async () => (await seen()).every(each => each.length >= expected.length))
    if (i !== 3) continue
    await broker.close()
    broker = await start()
  }
  for (const stream of streams) await stream.close()
  await browser.page.waitForFunction(
    'sources.every(each => each.readyState === EventSource.CLOSED)',
  )
  expect(await seen()).toEqual([expected, expected, expected])
  expect(proxy.cuts).toBeGreaterThan(3)
})

it('authenticates with a session cookie from another port of the same site', async ({ skip }) => {
  skip(isSkipped, `${chromiumPath} is missing`)
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const secured = await storedBroker({
    settings: { authentication: 'required', allowedOrigins: [origin] },
  })
  const token = readFileSync(join(secured.data, 'admin.token'), 'utf8').trim()
  await browser.page.goto(origin)
  const data = await browser.page.evaluate(`(async () => {
    const broker = 'http://127.0.0.1:${secured.port}'
    const headers = { authorization: 'Bearer ${token}' }
    await fetch(broker + '/topics/t/records', { method: 'POST', headers, body: '{"value":"a"}' })
    await fetch(broker + '/session', { method: 'POST', credentials: 'include', headers })
    const source = new EventSource(broker + '/topics/t/records?from=0', { withCredentials: true })
    const event = await new Promise(resolve => { source.onmessage = source.onerror = resolve })
    source.close()
    return event.data
  })()`)
  expect(data).toContain('"value":"a"')
})
