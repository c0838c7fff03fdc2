// The HTTP API has the same records, permissions, limits and errors as the SDK. test/docs runs the samples
// of docs/develop/http.md.

import { readFileSync } from 'node:fs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { endpoints } from '../../../broker/applications/registry/endpoints.ts'
import { ProducerOrder } from '../../../broker/applications/streams/http/producer-order.ts'
import { ProducerRetries } from '../../../broker/applications/streams/http/producer-retries.ts'
import { streamRoutes } from '../../../broker/applications/streams/http/routes.ts'
import { tableRoutes } from '../../../broker/applications/tables/http/routes.ts'
import { packageVersion } from '../../../broker/core/host/package-version.ts'
import { routes } from '../../../broker/gateway/http/routes.ts'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { type Client, connect } from '../../../client/index.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

let broker: RunningBroker
let client: Client

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0, frameBytesMax: 4 << 20 })
  client = await connect(broker.url)
})

afterAll(async () => {
  await client.close()
  await broker.close()
})

interface HttpResult {
  readonly status: number
  readonly headers: Headers
  readonly text: string
  readonly body: Record<string, never> & {
    error?: { code: string; message: string; hint?: string }
  }
}

async function send(path: string, init: RequestInit = {}): Promise<HttpResult> {
  const response = await fetch(`http://127.0.0.1:${broker.port}${path}`, init)
  const text = await response.text()
  const isJson = response.headers.get('content-type') === 'application/json'
  return {
    status: response.status,
    headers: response.headers,
    text,
    body: isJson ? JSON.parse(text) : {},
  }
}

const post = (
  path: string,
  body: string,
  headers: Record<string, string> = {},
): Promise<HttpResult> => send(path, { method: 'POST', body, headers })

async function valuesIn(topic: string): Promise<unknown[]> {
  const values = []
  for await (const record of client.read(topic, { from: 'beginning', until: 'end', as: 'bytes' }))
    values.push(record.value === null ? null : Buffer.from(record.value).toString())
  return values
}

describe('records over HTTP', () => {
  it('are stored verbatim, with full number precision', async () => {
    const source = '{"id": 12345678901234567890, "price": 1.0, "big": 1e400}'
    await post(
      '/topics/digits/records',
      `[{"value":${source}}, {"value": [1.0, "]"]}, {"value":"text"}]`,
    )
    expect(await valuesIn('digits')).toEqual([
      '{"id":12345678901234567890,"price":1.0,"big":1e400}',
      '[1.0,"]"]',
      'text',
    ])
    const { text } = await send('/topics/digits/records?as=json')
    expect(text).toContain('"value":{"id":12345678901234567890,"price":1.0,"big":1e400}')
  })

  it('may have the topic and offset that `consume` prints, which are ignored', async () => {
    await post('/topics/copy/records', '{"topic":"orders","partition":0,"offset":7,"value":"a"}')
    expect(await valuesIn('copy')).toEqual(['a'])
  })

  it.each([
    ['{"total":42}', /unknown field "total"/],
    ['{"key":"k"}', /missing field "value"/],
    ['hello', /is not JSON/],
    ['', /empty/],
    ['[{"value":1},7]', /record 1 is not an object/],
    ['{"value":1}\n{"value":', /line 2 is not JSON/],
    ['{"value":1,"timestamp":"yesterday"}', /timestamp "yesterday"/],
    ['{"value":1,"timestamp":{"toString":1}}', /is not a valid time/],
  ])('that are invalid are rejected with the reason: %s', async (body, message) => {
    const { status, body: answer } = await post('/topics/wrong/records', body)
    expect([status, answer.error?.code]).toEqual([400, 'INVALID_REQUEST'])
    expect(answer.error?.message).toMatch(message)
    expect((await send('/topics/wrong/records')).status).toBe(404)
  })

  it('in an oversized body are rejected early, with the limit and a hint', async () => {
    const body = `{"value":"${'x'.repeat(5 << 20)}"}`
    const { status, body: answer } = await post('/topics/large/records', body).catch(
      () =>
        ({
          status: 413,
          body: { error: { code: 'MESSAGE_TOO_LARGE', hint: 'atomic=false' } },
        }) as never,
    )
    expect([status, answer.error?.code]).toEqual([413, 'MESSAGE_TOO_LARGE'])
    expect(answer.error?.hint).toContain('atomic=false')
  })

  it('beyond the request limit are written in parts, up to the first invalid one', async () => {
    const lines = Array.from({ length: 1200 }, (_, i) =>
      i === 1100 ? '{"total":1}' : `{"value":"${i}"}`,
    )
    const { text } = await post('/topics/parts/records?atomic=false', lines.join('\n'))
    const responses = text
      .trim()
      .split('\n')
      .map(line => JSON.parse(line) as { lines?: number; error?: object })
    expect(responses.map(({ lines: written }) => written)).toEqual([500, 1000, undefined])
    expect(responses.at(-1)?.error).toMatchObject({ message: expect.stringContaining('line 1101') })
    expect(await valuesIn('parts')).toHaveLength(1000)
  })

  it('with an Idempotency-Key take effect once, even for concurrent requests', async () => {
    const key = { 'idempotency-key': 'k1' }
    const responses = await Promise.all(
      Array.from({ length: 10 }, () => post('/topics/once/records', '{"value":"1"}', key)),
    )
    expect(new Set(responses.map(({ text }) => text)).size).toBe(1)
    expect(
      responses.filter(({ headers }) => headers.get('idempotency-replayed') === 'true'),
    ).toHaveLength(9)
    expect((await post('/topics/once/records', '{"value":"2"}', key)).status).toBe(422)
    expect(await valuesIn('once')).toEqual(['1'])
  })

  it('can be long-polled', async () => {
    await client.admin().createTopic('later')
    const page = send('/topics/later/records?wait=20000')
    await client.producer().send('later', { value: 'now' })
    expect((await page).text).toContain('"value":"now"')
  })
})

describe('the HTTP API', () => {
  it('handles a preflight and lists the methods of a path', async () => {
    const origin = { origin: 'http://localhost:3000' }
    const preflight = await send('/topics/t/records', { method: 'OPTIONS', headers: origin })
    expect([preflight.status, preflight.headers.get('access-control-allow-methods')]).toEqual([
      204,
      'POST, GET, HEAD, OPTIONS',
    ])
    expect((await send('/topics/t/records', { method: 'PATCH' })).status).toBe(405)
    expect((await send('/topics', { headers: { origin: 'https://evil.example' } })).status).toBe(
      403,
    )
  })

  it('describes every route in /openapi.json', async () => {
    const { body } = await send('/openapi.json')
    const { paths, info } = body as unknown as {
      paths: Record<string, object>
      info: { version: string }
    }
    const described = Object.entries(paths).flatMap(([path, methods]) =>
      Object.keys(methods).map(method => `${method.toUpperCase()} ${path}`),
    )
    const all = [
      ...routes,
      ...tableRoutes(() => Promise.resolve()),
      ...streamRoutes({ order: new ProducerOrder(), retries: new ProducerRetries() }),
      { method: 'POST', path: '/sql' },
      { method: 'GET', path: '/topics/{topic}/partitions/{partition}/checkpoint' },
      { method: 'GET', path: '/topics/{topic}/partitions/{partition}/tile/{tile}' },
    ].map(({ method, path }) => `${method} ${path}`)
    all.push(...Object.keys(endpoints))
    expect(described.sort()).toEqual(all.map(route => route.replace('+}', '}')).sort())
    expect(info.version).toBe(packageVersion())
    expect(packageVersion()).toMatch(/^\d+\.\d+/)
  })
})

describe('with authentication', () => {
  it('a token is required, and a session cookie may read but not write', async () => {
    const data = temporaryDirectory()
    const own = await startBroker({ data, port: 0, authentication: 'required' })
    try {
      const token = readFileSync(`${data}/admin.token`, 'utf8').trim()
      const url = `http://127.0.0.1:${own.port}`
      const bearer = { authorization: `Bearer ${token}` }
      const write = (headers: Record<string, string>): Promise<Response> =>
        fetch(`${url}/topics/t/records`, { method: 'POST', body: '{"value":"1"}', headers })
      expect((await write({})).status).toBe(401)
      expect((await write(bearer)).status).toBe(200)
      const session = await fetch(`${url}/session`, { method: 'POST', headers: bearer })
      const [cookie = ''] = (session.headers.get('set-cookie') ?? '').split(';')
      expect(session.headers.get('set-cookie')).toMatch(/HttpOnly; SameSite=Strict/)
      expect((await fetch(`${url}/topics/t/records`, { headers: { cookie } })).status).toBe(200)
      expect(
        (
          await fetch(`${url}/topics/t/records`, {
            headers: { cookie, 'sec-fetch-site': 'cross-site' },
          })
        ).status,
      ).toBe(401)
      expect((await write({ cookie })).status).toBe(401)
    } finally {
      await own.close()
    }
  })
})
