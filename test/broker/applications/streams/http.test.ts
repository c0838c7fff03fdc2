// The Durable Streams protocol where its conformance tests do not look: together with the SDK, and in a browser.

import { get } from 'node:http'
import { DurableStream, IdempotentProducer, stream as readStream } from '@durable-streams/client'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { type Client, connect } from '../../../../client/index.ts'
import { packFrame } from '../../../../wire/frames/frame.ts'
import { streamLimits } from '../../../../wire/streams.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'
import { httpUrl } from '../../../support/metrics-page.ts'
import { readAll } from './helpers.ts'

let broker: RunningBroker
let client: Client

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0, allowedOrigins: ['https://app.example'] })
  client = await connect(broker.url)
})

afterAll(async () => {
  await client.close()
  await broker.close()
})

const urlOf = (path: string): string => httpUrl(broker, `/v1/stream/${path}`)

function send(method: string, path: string, type: string, body?: string | Uint8Array, more = {}) {
  return fetch(urlOf(path), {
    method,
    headers: { 'content-type': type, ...more },
    body: body ?? null,
  })
}

it('serves what the SDK writes to the official client, and the reverse', async () => {
  const written = client.stream<object>('from/sdk', { as: 'json' })
  await written.create()
  const reading = readStream({ url: urlOf('from/sdk'), live: 'sse' }).then(async response => {
    const items: unknown[] = []
    for await (const item of response.jsonStream()) items.push(item)
    return items
  })
  await written.pipeFrom([{ n: 1 }, [2]])
  expect(await reading).toEqual([{ n: 1 }, [2]])

  const handle = await DurableStream.create({ url: urlOf('from/http'), contentType: 'text/plain' })
  const producer = new IdempotentProducer(handle, 'writer')
  const text = 'é€😀'.repeat(150_000)
  producer.append(text)
  await producer.close()
  expect((await readAll(client.stream('from/http'))).values.join('')).toBe(text)
})

it('takes strings from a WebSocket client, also those that are not UTF-8', async () => {
  await send('PUT', 'strings', 'application/octet-stream')
  const raw = await RawClient.connect(broker.url)
  onTestFinished(() => raw.close())
  await raw.call('appendStream', { stream: 'strings', values: ['€', Buffer.from('b')] })
  const frame = Buffer.from(
    packFrame({ op: 'appendStream', id: 99, stream: 'strings', values: ['?'], close: 'ended' }),
  )
  frame[frame.indexOf('?')] = 0xff
  raw.sendBytes(frame)
  const { values } = await readAll(client.stream('strings', { as: 'bytes' }))
  expect(Buffer.concat(values)).toEqual(Buffer.from([...Buffer.from('€b'), 0xff]))
})

it('keeps the digits of JSON numbers', async () => {
  await send('PUT', 'digits', 'application/json', '[12345678901234567890, {"a": 1.10}]')
  expect(await (await fetch(urlOf('digits'))).text()).toBe('[12345678901234567890,{"a": 1.10}]')
})

it('sends leading spaces and characters that appends have split as exact events', async () => {
  const bytes = Buffer.from(' a\n  €')
  await send('PUT', 'split', 'text/plain', bytes.subarray(0, -1))
  const events = await fetch(urlOf('split?offset=-1&live=sse'))
  await send('POST', 'split', 'text/plain', bytes.subarray(-1), { 'stream-closed': 'true' })
  expect(await events.text()).toContain('event: data\ndata:  a\ndata:   €\n\n')
  expect((await readAll(client.stream('split'))).values.join('')).toBe(' a\n  €')
})

it('does not let the SDK drop an incomplete character at the end', async () => {
  await send('PUT', 'cut', 'text/plain', Buffer.from('a€').subarray(0, -1), {
    'stream-closed': 'true',
  })
  expect(await readAll(client.stream('cut'))).toMatchObject({
    values: ['a'],
    error: { message: 'stream cut ends inside a character' },
  })
})

it('says that a stream has failed', async () => {
  const stream = client.stream('failed')
  await stream.create()
  await stream.fail('no\r\nSet-Cookie: é')
  const { headers } = await fetch(urlOf('failed'))
  expect(decodeURIComponent(headers.get('stream-failed') ?? '')).toBe('no\r\nSet-Cookie: é')
  expect(await (await fetch(urlOf('failed?offset=-1&live=sse'))).text()).toContain('"streamFailed"')
})

it('rejects the offset of an earlier stream of the same name, and ends a long poll on deletion', async () => {
  const offset = (await send('PUT', 'again', 'text/plain', 'a')).headers.get('stream-next-offset')
  const polling = fetch(urlOf(`again?offset=${offset}&live=long-poll`))
  await fetch(urlOf('again'), { method: 'DELETE' })
  expect((await polling).status).toBe(404)
  await send('PUT', 'again', 'text/plain', 'b')
  expect((await fetch(urlOf(`again?offset=${offset}`))).status).toBe(410)
})

it('gives the content of exactly one of several concurrent creations', async () => {
  const responses = await Promise.all(
    'abcde'.split('').map(body => send('PUT', 'race', 'text/plain', body)),
  )
  expect(responses.map(({ status }) => status).sort((a, b) => a - b)).toEqual([
    200, 200, 200, 200, 201,
  ])
  const winner = 'abcde'[responses.findIndex(({ status }) => status === 201)]
  expect(await (await fetch(urlOf('race'))).text()).toBe(winner)
})

it('reaches no topic, and does not ignore a fork', async () => {
  await client.producer().send('orders', { value: 'private' })
  expect((await fetch(urlOf('orders'))).status).toBe(404)
  for (const path of ['', '/orders', '%2Forders', '..%2Forders', 'a%00', '%ff', '%'])
    expect((await fetch(urlOf(path))).status).toBe(400)
  const fork = await send('PUT', 'fork', 'text/plain', undefined, {
    'stream-forked-from': '/v1/stream/race',
  })
  expect(fork.status).toBe(400)
})

it('keeps a browser from running the content, and from using it on other origins', async () => {
  await send('PUT', 'page', 'text/html', '<script>alert(1)</script>')
  expect(Object.fromEntries((await fetch(urlOf('page'))).headers)).toMatchObject({
    'content-disposition': 'attachment',
    'content-security-policy': "sandbox; default-src 'none'",
    'cross-origin-resource-policy': 'same-origin',
  })
  const statusWith = (headers: Record<string, string>): Promise<number | undefined> =>
    new Promise(resolve =>
      get(urlOf('page'), { headers }, each => resolve(each.resume().statusCode)),
    )
  expect(await statusWith({ 'sec-fetch-dest': 'script' })).toBe(403)
  expect(await statusWith({ origin: 'https://evil.example' })).toBe(403)
  const headers = { origin: 'https://app.example' }
  const preflight = await fetch(urlOf('page'), { method: 'OPTIONS', headers })
  expect(preflight.headers.get('access-control-allow-headers')).toContain('producer-seq')
  expect(preflight.headers.get('access-control-expose-headers')).toContain('stream-next-offset')
})

it('bounds the writers that a stream remembers', async () => {
  await send('PUT', 'crowded', 'text/plain')
  const append = async (id: number): Promise<number> => {
    const headers = { 'producer-id': `${id}`, 'producer-epoch': '0', 'producer-seq': '0' }
    return (await send('POST', 'crowded', 'text/plain', 'x', headers)).status
  }
  const limit = streamLimits.streamWritersMax
  for (let from = 0; from < limit; from += 20)
    await Promise.all(Array.from({ length: 20 }, (_, i) => append(from + i)))
  expect([await append(limit), await append(0)]).toEqual([413, 204])
})
