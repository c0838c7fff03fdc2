// A broker behind the manual's nginx configuration, over TLS and HTTP/2: what a proxy or its prefix could change.

import { once } from 'node:events'
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect as connectHttp2,
  type IncomingHttpHeaders,
} from 'node:http2'
import { text } from 'node:stream/consumers'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import { freePort } from '../../harness/free-port.ts'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { lacksNginx, type Nginx, prefix, startNginx } from '../../support/nginx.ts'
import { until } from '../../support/until.ts'

type Headers = Readonly<Record<string, string>>

interface Result {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: string
}

const origin = 'https://example.com'
const awkwardNames = [
  ['https://example.com/a', 'a//b', '//', '/first', 'last/', 'ann/../bob', './a', 'a/.', '../a'],
  ['../../users/rows/root', '../../../health', '../../../../site', 'stream/', '/stream/x'],
  ['%2F', '%', '%zz', '100%25', 'a?b=c&d', 'a#b', 'a b', ' ', 'a+b', 'a;b', 'a\\b', '$1$uri'],
  ['a\r\nb', 'a\tb', '"<>', 'é€😀', 'e\u0301', 'é'.repeat(100)],
].flat()

describe.skipIf(lacksNginx)('a broker behind nginx (needs nginx)', () => {
  let broker: SecureBroker
  let client: Client
  let nginx: Nginx
  let session: ClientHttp2Session

  beforeAll(async () => {
    broker = await SecureBroker.start({
      tlsTerminatedUpstream: true,
      allowedHosts: ['example.com'],
    })
    client = await broker.connect()
    nginx = await startNginx(broker.running?.port ?? 0, 'location / { return 200 site; }')
    session = connectHttp2(`https://localhost:${nginx.port}`, { ca: nginx.ca })
  })

  afterAll(async () => {
    session?.destroy()
    await nginx?.close()
    await broker?.close()
  })

  /** Starts a request, with `path` below the prefix and exactly as it is. */
  function begin(method: string, path: string, headers: Headers = {}): ClientHttp2Stream {
    const token = 'cookie' in headers ? {} : { authorization: `Bearer ${broker.adminToken}` }
    const target = { ':method': method, ':authority': 'example.com', ':path': prefix + path }
    return session.request({ ...target, ...token, ...headers }, { endStream: method === 'GET' })
  }

  async function resultOf(stream: ClientHttp2Stream): Promise<Result> {
    const [headers] = (await once(stream, 'response')) as [IncomingHttpHeaders]
    return { status: Number(headers[':status']), headers, body: await text(stream) }
  }

  const get = (path: string, headers?: Headers): Promise<Result> =>
    resultOf(begin('GET', path, headers))
  const send = (method: string, path: string, body = '', headers?: Headers): Promise<Result> =>
    resultOf(begin(method, path, headers).end(body))

  /** Resolves a URL from the response for `from`, which must stay below the prefix. @returns its path there */
  function follow(url: unknown, from: string): string {
    const { href } = new URL(String(url), origin + prefix + from)
    expect(href.startsWith(`${origin}${prefix}/`), href).toBe(true)
    return href.slice((origin + prefix).length)
  }

  /** Follows the `link` headers until a page is empty. @returns the keys on all pages */
  async function keysFrom(first: string): Promise<readonly string[]> {
    const { status, headers, body } = await get(first)
    expect(status).toBe(200)
    const page = JSON.parse(body) as Partial<Record<'rows' | 'records', { key: string }[]>>
    const keys = (page.rows ?? page.records ?? []).map(({ key }) => key)
    const next = /^<(.*)>; rel="next"$/.exec(String(headers['link']))?.[1]
    if (next === undefined || keys.length === 0) return keys
    return [...keys, ...(await keysFrom(follow(next, first)))]
  }

  it('accepts clients at the proxy path, with the same record size limit as without a proxy', async () => {
    const url = new URL(`https://localhost:${nginx.port}${prefix}/`)
    const proxied = await connect(url, { token: broker.adminToken, tls: { ca: nginx.ca } })
    onTestFinished(() => proxied.close())
    const value = 'x'.repeat(900_000)
    await proxied.producer().send('t', { value })
    const values = []
    for await (const record of proxied.read('t', { from: 'beginning', until: 'end' }))
      values.push(record.value)
    expect(values).toEqual([value])
  })

  it('writes, reads, lists and deletes exactly the row that a key names', async () => {
    for (const name of ['pages', 'users']) await client.admin().createTable(name)
    const pathOf = (key: string): string => `/tables/pages/rows/${encodeURIComponent(key)}`
    for (const key of awkwardNames) {
      expect((await send('PUT', pathOf(key), key)).status, key).toBe(200)
      expect((await client.table('pages').get(key))?.value).toBe(key)
      expect((await get(pathOf(key))).body).toBe(key)
      expect(await keysFrom(`/tables/pages/rows?key=${encodeURIComponent(key)}`)).toEqual([key])
    }
    expect((await get('/tables/pages/rows/a//b')).body).toBe('a//b')
    expect((await keysFrom('/tables/pages/rows?limit=1')).toSorted()).toEqual(
      awkwardNames.toSorted(),
    )
    expect(await keysFrom('/tables/users/rows')).toEqual([])
    for (const key of awkwardNames) await send('DELETE', pathOf(key))
    expect(await keysFrom('/tables/pages/rows')).toEqual([])
  })

  it.each(['a\0b', '../../../../../a'])('rejects the key %j, as the manual says', async key => {
    await client.admin().createTable('rejected', { ifNotExists: true })
    const { status } = await send('PUT', `/tables/rejected/rows/${encodeURIComponent(key)}`)
    expect([status, await keysFrom('/tables/rejected/rows')]).toEqual([400, []])
  })

  it('pages through the longest keys', async () => {
    await client.admin().createTable('long')
    const start = 'é'.repeat(511)
    for (const last of 'abc') await client.table('long').put(start + last, '')
    const query = new URLSearchParams({ prefix: start, from: start, to: `${start}c`, limit: '1' })
    expect(await keysFrom(`/tables/long/rows?${query.toString()}`)).toEqual([
      `${start}a`,
      `${start}b`,
    ])
  })

  it('commits the offsets of exactly the group that a name names', async () => {
    const records = JSON.stringify(awkwardNames.map(key => ({ key, value: '' })))
    await send('POST', '/topics/names/records', records)
    expect(await keysFrom('/topics/names/records?max=7')).toEqual(awkwardNames)
    const names = awkwardNames.filter(name => !/[\r\t]|^(\.\.\/){3}/.test(name))
    for (const [offset, name] of names.entries()) {
      const offsets = JSON.stringify({ offsets: [{ topic: 'names', partition: 0, offset }] })
      const { status } = await send('POST', `/groups/${encodeURIComponent(name)}/offsets`, offsets)
      expect(status, name).toBe(200)
    }
    const { groups } = JSON.parse((await get('/groups')).body) as { groups: { group: string }[] }
    expect(groups.map(({ group }) => group).sort()).toEqual(names.toSorted())
  })

  it.each([
    ['a/b', 'a/b'],
    ['c%2Fd', 'c/d'],
    ['stream/v1/stream/..e', 'stream/v1/stream/..e'],
  ])('returns a Location below the prefix for the stream %s', async (encoded, name) => {
    const { headers } = await send('PUT', `/v1/stream/${encoded}`, name)
    expect(headers.location).toBe(`${origin}${prefix}/v1/stream/${name}`)
    expect((await get(follow(headers.location, '/'))).body).toBe(name)
  })

  it.each(['x//y', 'x/', 'x%2F..%2Fy', 'x/./y', 'x%3Fy', 'x%23y', 'x%20y', 'x%252Fy', 'x%C3%A9'])(
    'lets the broker reject the stream name %s',
    async name => {
      const { status, body } = await send('PUT', `/v1/stream/${name}`)
      expect([status, body]).toEqual([400, expect.stringContaining('"code"')])
    },
  )

  it('keeps the links of the status page, the console and openapi.json below the prefix', async () => {
    const redirect = await get('/console')
    const pages = ['/', follow(redirect.headers.location, '/console')]
    for (const page of pages) {
      const links = [...(await get(page)).body.matchAll(/ (?:href|src)="(?!data:|#)([^"]+)"/g)]
      expect(links.length).toBeGreaterThan(1)
      for (const [, url] of links) expect((await get(follow(url, page))).status, url).toBe(200)
    }
    const { servers } = JSON.parse((await get('/openapi.json')).body) as {
      servers: [{ url: string }]
    }
    const topics = await get(follow(`${servers[0].url}/topics`, '/openapi.json'))
    expect(JSON.parse(topics.body)).toHaveProperty('topics')
  })

  it('limits the session cookie to the prefix, also at its largest size', async () => {
    const grants = Array.from({ length: 10 }, (_, i) => ({
      resource: 'topic' as const,
      pattern: 'literal' as const,
      name: i === 0 ? 'cookie' : String(i).padEnd(220, 'x'),
      operations: ['read' as const],
    }))
    await client.admin().createTopic('cookie')
    const { token } = await client.admin().mintToken({ grants })
    const { headers } = await send('POST', '/session', '', { authorization: `Bearer ${token}` })
    const [cookie = '', ...attributes] = String(headers['set-cookie']).split('; ')
    expect(cookie.length).toBeGreaterThan(3300)
    expect(attributes).toContain(`Path=${prefix}/`)
    expect((await get('/topics/cookie/records', { cookie })).status).toBe(200)
  })

  it.each(['//other.example', 'stream', '/a; Domain=example.com', '/a, /b'])(
    'ignores the invalid prefix %j',
    async invalid => {
      const headers = { 'x-forwarded-prefix': invalid }
      const response = await fetch(new URL('/openapi.json', broker.httpUrl), { headers })
      expect(await response.json()).not.toHaveProperty('servers')
    },
  )

  it('delivers events and long polls at once, with many of them on one connection', async () => {
    await client.admin().createTable('live')
    await client.stream('live').create()
    const events = { accept: 'text/event-stream' }
    const requests = [1, 2, 3].flatMap(() => [
      begin('GET', '/topics/live/records?from=0', events),
      begin('GET', '/tables/live/rows', events),
      begin('GET', '/v1/stream/live?offset=-1&live=sse'),
      begin('GET', '/topics/live/records?from=0&wait=60000'),
      begin('GET', '/v1/stream/live?offset=-1&live=long-poll'),
    ])
    const bodies = requests.map(() => '')
    for (const [i, request] of requests.entries()) {
      onTestFinished(() => request.close())
      request.on('data', chunk => (bodies[i] += String(chunk)))
    }
    await until(() => bodies.filter(body => body.includes('retry:')).length === 9)
    await client.table('live').put('k', 'fresh')
    await client.stream('live').append('fresh')
    await expect.poll(() => bodies.filter(body => !body.includes('fresh'))).toEqual([])
  })

  it('tells only a reconnecting EventSource to retry while the broker is down', async () => {
    const down = await startNginx(await freePort())
    onTestFinished(() => down.close())
    const url = `http://127.0.0.1:${down.plainPort}${prefix}/tables/t/rows?prefix=a.html`
    const reconnect = await fetch(url, { headers: { 'last-event-id': '7' } })
    expect([
      reconnect.status,
      reconnect.headers.get('content-type'),
      await reconnect.text(),
    ]).toEqual([200, 'text/event-stream', 'retry: 1000\n'])
    for (const method of ['GET', 'POST']) expect((await fetch(url, { method })).status).toBe(502)
  })

  it('names the final slash that a URL lacks', async () => {
    const url = `ws://127.0.0.1:${nginx.plainPort}${prefix}`
    await expect(connect(url, { connectTimeoutMs: 1000 })).rejects.toThrow(
      'end the URL with a slash',
    )
  })

  it('writes streaming input as it arrives, and acknowledges all of it', async () => {
    await client.admin().createTopic('tail')
    const upload = begin('POST', '/topics/tail/records?atomic=false')
    const result = resultOf(upload)
    for (const count of [1, 2]) {
      upload.write('{"value":""}\n')
      await until(async () => (await keysFrom('/topics/tail/records')).length === count)
    }
    upload.end(`{"value":"${'x'.repeat(180)}"}\n`.repeat(51_000))
    const lines = (await result).body.trim().split('\n')
    expect(lines).toHaveLength(100)
    expect(JSON.parse(lines.at(-1) ?? '')).toMatchObject({ lines: 51_002 })
  })

  it('acknowledges the streaming input before an invalid line', async () => {
    const input = `${'{"value":1}\n'.repeat(501)}invalid\n`
    const { body } = await send('POST', '/topics/partial/records?atomic=false', input)
    expect(body).toMatch(/^(\{"lines":.*\n)+\{"error":.*line 502.*\n$/)
  })
})
