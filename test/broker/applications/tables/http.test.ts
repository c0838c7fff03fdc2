// The HTTP routes of tables: keys in URLs, conditional requests, paging, and what browsers and tokens may do.

import { once } from 'node:events'
import { type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { Client, ScopeGrant } from '../../../../client/index.ts'
import { tableLimits } from '../../../../wire/tables.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'

type Headers = Readonly<Record<string, string>>

interface Result {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly bytes: Buffer
  readonly text: string
}

interface Page {
  readonly next?: string
  readonly rows: readonly { readonly key: unknown }[]
}

let broker: SecureBroker
let client: Client
let tables = 0

beforeAll(async () => {
  broker = await SecureBroker.start()
  client = await broker.connect()
})
afterAll(() => broker.close())

/** Unlike `fetch`, this sends the path as it is. */
async function send(
  method: string,
  path: string,
  headers: Headers = {},
  body?: string | Uint8Array,
): Promise<Result> {
  const admin = 'cookie' in headers ? {} : { authorization: `Bearer ${broker.adminToken}` }
  const target = { host: '127.0.0.1', port: broker.running?.port, path }
  const sent = request({ ...target, method, headers: { ...admin, ...headers } }).end(body)
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  const bytes = await buffer(response)
  const status = response.statusCode ?? 0
  return { status, headers: response.headers, bytes, text: bytes.toString() }
}

/** The status, and the code of an error. */
async function outcome(...args: Parameters<typeof send>): Promise<string> {
  const { status, text } = await send(...args)
  return status < 400 ? String(status) : `${status} ${JSON.parse(text).error.code}`
}

async function newTable(): Promise<{ name: string; rows: string; topicId: number }> {
  const name = `t${tables++}`
  const { topicId } = await client.admin().createTable(name)
  return { name, rows: `/tables/${name}/rows`, topicId }
}

/** Follows the link header. */
async function pagesOf(rows: string, query: string): Promise<readonly (readonly unknown[])[]> {
  const { text, headers } = await send('GET', `${rows}${query}`)
  const page = JSON.parse(text) as Page
  const link = /^<(.*)>; rel="next"$/.exec(String(headers.link))?.[1]
  expect(link?.split('cursor=')[1]).toBe(page.next)
  return [page.rows.map(({ key }) => key), ...(link === undefined ? [] : await pagesOf(rows, link))]
}

describe('tables', () => {
  it('are created once, and listed with their size', async () => {
    const create = async (): Promise<unknown> => JSON.parse((await send('PUT', '/tables/a')).text)
    expect(await create()).toMatchObject({ table: 'a', created: true })
    expect(await create()).toMatchObject({ table: 'a', created: false })
    await send('PUT', '/tables/a/rows/k', {}, 'v')
    expect(JSON.parse((await send('GET', '/tables')).text).tables).toContainEqual(
      expect.objectContaining({ table: 'a', rows: 1 }),
    )
    expect(JSON.parse((await send('GET', '/topics/a')).text).table).toBe(true)
    expect(await outcome('PUT', '/tables/b', {}, '{"partitions":2}')).toBe('400 INVALID_REQUEST')
  })

  it('are neither created by a write nor confused with other topics', async () => {
    await client.admin().createTopic('plain')
    expect(await outcome('PUT', '/tables/missing/rows/k', {}, 'v')).toBe('404 UNKNOWN_TOPIC')
    expect(await outcome('PUT', '/tables/plain')).toBe('409 NOT_A_TABLE')
    expect(await outcome('PUT', '/tables/plain/rows/k', {}, 'v')).toBe('409 NOT_A_TABLE')
    expect(await outcome('GET', '/tables/plain/rows')).toBe('409 NOT_A_TABLE')
  })
})

describe('a row', () => {
  it('keeps its value byte for byte, even an empty one, until it is deleted', async () => {
    const { rows, topicId } = await newTable()
    const values = [Buffer.of(0xef, 0xbb, 0xbf, 0, 0xff, 13, 10), Buffer.alloc(0)]
    for (const [revision, value] of values.entries()) {
      const etag = `"${topicId}-${revision}"`
      const put = await send('PUT', `${rows}/k`, {}, value)
      expect([put.headers.etag, JSON.parse(put.text)]).toEqual([etag, { topicId, revision }])
      const headers = { etag, 'content-length': String(value.length) }
      expect(await send('GET', `${rows}/k`)).toMatchObject({ status: 200, headers, bytes: value })
      expect(await send('HEAD', `${rows}/k`)).toMatchObject({ status: 200, headers, text: '' })
    }
    expect(await outcome('DELETE', `${rows}/k`)).toBe('200')
    expect(await outcome('GET', `${rows}/k`)).toBe('404 UNKNOWN_ROW')
    expect(await outcome('DELETE', `${rows}/k`)).toBe('200')
  })

  it.each([
    ['a/b//c/', Buffer.from('a/b//c/')],
    ['/a%2fb', Buffer.from('/a/b')],
    ['a%2F..%2Fb', Buffer.from('a/../b')],
    ['..', Buffer.from('..')],
    ['1+1%20%3F%23%2541', Buffer.from('1+1 ?#%41')],
    ['gr%C3%BC%C3%9Fe', Buffer.from('grüße')],
    ['%00%FF%0A', Buffer.of(0, 0xff, 10)],
    ['%FF'.repeat(tableLimits.rowKeyBytesMax), Buffer.alloc(tableLimits.rowKeyBytesMax, 0xff)],
  ])('is addressed by its percent-encoded key (%#)', async (path, key) => {
    const { name, rows } = await newTable()
    await send('PUT', `${rows}/${path}`, {}, 'v')
    expect(await client.table(name, { keyAs: 'bytes' }).get(key)).toMatchObject({ value: 'v' })
    expect((await send('GET', `${rows}/${path}`)).text).toBe('v')
  })

  it('has the TTL of its last put', async () => {
    const { name, rows } = await newTable()
    const before = Date.now()
    await send('PUT', `${rows}/k?ttl=1h`, {}, 'v')
    const expiresAt = Number((await send('GET', `${rows}/k`)).headers['expires-at'])
    expect(Math.round((expiresAt - before) / 3_600_000)).toBe(1)
    expect(await client.table(name).get('k')).toMatchObject({ expiresAt })
    await send('PUT', `${rows}/k`, {}, 'v')
    expect((await send('GET', `${rows}/k`)).headers).not.toHaveProperty('expires-at')
    await send('PUT', `${rows}/k?ttl=1ms`, {}, 'v')
    await expect
      .poll(() => outcome('GET', `${rows}/k`), { timeout: 20_000 })
      .toBe('404 UNKNOWN_ROW')
  })

  it('is not written if the request is invalid, and the error names the reason', async () => {
    const { rows } = await newTable()
    const largest = 'v'.repeat(tableLimits.rowValueBytesMax)
    for (const [path, headers, body, status, reason] of [
      ['k', {}, `${largest}v`, 413, 'rowValueBytesMax'],
      ['k'.repeat(tableLimits.rowKeyBytesMax + 1), {}, '', 413, 'rowKeyBytesMax'],
      ['', {}, '', 400, 'key'],
      ['100%', {}, '', 400, '%25'],
      ['k?ttl=60', {}, '', 400, 'duration'],
      ['k?ttl=0s', {}, '', 400, 'ttlMs'],
      ['k?tll=1h', {}, '', 400, 'use ttl'],
      ['k', { 'if-match': '1-0' }, '', 400, 'double quotes'],
      ['k', { 'if-none-match': '' }, '', 400, 'double quotes'],
      ['k', { 'content-range': 'bytes 0-0/2' }, 'v', 400, 'Content-Range'],
    ] as const)
      expect(await send('PUT', `${rows}/${path}`, headers, body)).toMatchObject({
        status,
        text: expect.stringContaining(reason),
      })
    expect(JSON.parse((await send('GET', rows)).text)).toMatchObject({ end: 0 })
    expect(await outcome('PUT', `${rows}/k`, {}, largest)).toBe('200')
  })
})

describe('conditional requests', () => {
  // TAG is the row's ETag. The statuses are for GET, PUT and DELETE of that row, and then of a missing one.
  it.each([
    [{ 'if-match': 'TAG' }, [200, 200, 200], [404, 412, 412]],
    [{ 'if-match': '"a,b", ,TAG' }, [200, 200, 200], [404, 412, 412]],
    [{ 'if-match': '"0-99"' }, [412, 412, 412], [404, 412, 412]],
    [{ 'if-match': 'W/TAG' }, [412, 412, 412], [404, 412, 412]],
    [{ 'if-match': '*' }, [200, 200, 200], [404, 412, 412]],
    [{ 'if-none-match': 'TAG' }, [304, 412, 412], [404, 200, 200]],
    [{ 'if-none-match': '"x", W/TAG' }, [304, 412, 412], [404, 200, 200]],
    [{ 'if-none-match': '"*"' }, [200, 200, 200], [404, 200, 200]],
    [{ 'if-none-match': '*' }, [304, 412, 412], [404, 201, 200]],
    [{ 'if-match': '"x"', 'if-none-match': 'TAG' }, [412, 412, 412], [404, 412, 412]],
    [{ 'if-match': '*', 'if-none-match': 'TAG' }, [304, 412, 412], [404, 412, 412]],
  ])('follow RFC 9110 for %j', async (template, present, absent) => {
    const { rows } = await newTable()
    for (const [i, method] of ['GET', 'PUT', 'DELETE'].entries()) {
      const etag = String((await send('PUT', `${rows}/k`, {}, 'v')).headers.etag)
      const headers = Object.fromEntries(
        Object.entries(template).map(([name, value]) => [name, value.replace('TAG', etag)]),
      )
      const result = await send(method, `${rows}/k`, headers)
      expect(result.status, method).toBe(present[i])
      if (result.status === 304) expect(result).toMatchObject({ headers: { etag }, text: '' })
      const isChanged = (await send('GET', `${rows}/k`)).headers.etag !== etag
      expect(isChanged, method).toBe(method !== 'GET' && result.status === 200)
      expect((await send(method, `${rows}/${method}`, headers)).status, method).toBe(absent[i])
    }
  })

  it('let one of several racing writers win, or all if their precondition still holds', async () => {
    const { rows } = await newTable()
    const race = async (headers: Headers): Promise<readonly string[]> => {
      const puts = Array.from({ length: 4 }, () => outcome('PUT', `${rows}/k`, headers, 'v'))
      return (await Promise.all(puts)).sort()
    }
    const losers = Array(3).fill('412 CONFLICT')
    expect(await race({ 'if-none-match': '*' })).toEqual(['201', ...losers])
    const etag = String((await send('GET', `${rows}/k`)).headers.etag)
    expect(await race({ 'if-match': etag })).toEqual(['200', ...losers])
    expect(await race({ 'if-match': '*' })).toEqual(Array(4).fill('200'))
  })

  it('do not match the same revision of a recreated table', async () => {
    const { name, rows } = await newTable()
    const etag = String((await send('PUT', `${rows}/k`, {}, 'old')).headers.etag)
    await client.admin().deleteTopic(name)
    await client.admin().createTable(name)
    await send('PUT', `${rows}/k`, {}, 'new')
    expect(await outcome('PUT', `${rows}/k`, { 'if-match': etag })).toBe('412 CONFLICT')
    expect((await send('GET', `${rows}/k`, { 'if-none-match': etag })).text).toBe('new')
  })
})

describe('a page of rows', () => {
  it('selects a range, and links to the next page in both directions', async () => {
    const { rows } = await newTable()
    for (const key of ['a', 'b%3F1', 'b%3F1%00', 'b%3F2/llk%5F', 'b%3F3', 'c+d', '%FF1', '%FF2'])
      await send('PUT', `${rows}/${key}`, {}, 'v')
    const b = ['b?1', 'b?1\0', 'b?2/llk_', 'b?3']
    expect(await pagesOf(rows, '?prefix=b?&limit=1')).toEqual(b.map(key => [key]))
    expect(await pagesOf(rows, '?from=b&to=c&reverse=true&limit=3')).toEqual([
      b.slice(1).reverse(),
      [b[0]],
    ])
    expect(await pagesOf(rows, '?prefix=%FF&limit=1')).toEqual([
      [{ base64: '/zE=' }],
      [{ base64: '/zI=' }],
    ])
    expect(await pagesOf(rows, '?key=c%2Bd')).toEqual([['c+d']])
    expect(await pagesOf(rows, '?from=z&to=a')).toEqual([[]])
    for (const query of ['cursor=xy', 'reverse=1', 'limit=0', 'key=a&prefix=a', 'to=a&to=b'])
      expect(await outcome('GET', `${rows}?${query}`), query).toBe('400 INVALID_REQUEST')
  })

  it('ends at its size limit, and embeds JSON values on request', async () => {
    const { rows, topicId } = await newTable()
    await send('PUT', `${rows}/j`, {}, '{"n":\n1.0}')
    expect((await send('GET', `${rows}?as=json`)).text).toBe(
      `{"topicId":${topicId},"end":1,"rows":[{"key":"j","value":{"n": 1.0},"revision":0}]}`,
    )
    for (const key of 'abcde')
      await send('PUT', `${rows}/${key}`, {}, 'v'.repeat(tableLimits.rowValueBytesMax))
    const pages = await pagesOf(rows, '')
    expect([pages.length, pages.flat().join('')]).toEqual([2, 'abcdej'])
  })
})

describe('browsers', () => {
  it('get a stored page as an uncached download', async () => {
    const { rows } = await newTable()
    await send('PUT', `${rows}/a.html`, { 'content-type': 'text/html' }, '<script>1</script>')
    expect((await send('GET', `${rows}/a.html`, { accept: 'text/html' })).headers).toMatchObject({
      'content-type': 'application/octet-stream',
      'content-disposition': 'attachment',
      'x-content-type-options': 'nosniff',
      'cache-control': 'no-store',
    })
  })

  it('may send preconditions and a trace context, and read the ETag, from allowed origins only', async () => {
    const { rows } = await newTable()
    const origin = 'http://localhost:3000'
    expect((await send('OPTIONS', `${rows}/a/b`, { origin })).headers).toMatchObject({
      'access-control-allow-methods': 'GET, PUT, DELETE, HEAD, OPTIONS',
      'access-control-allow-headers': expect.stringMatching(/if-match, if-none-match.*traceparent/),
      'access-control-expose-headers': expect.stringContaining('etag'),
    })
    const foreign = { origin: 'https://other.example' }
    expect(await outcome('PUT', `${rows}/k`, foreign)).toBe('403 FORBIDDEN_ORIGIN')
  })
})

describe('a token for some rows', () => {
  async function bearer(name: string, ...operations: ('read' | 'write')[]): Promise<Headers> {
    const grants = [{ resource: 'row', pattern: 'prefixed', name, operations }] as const
    return { authorization: `Bearer ${(await client.admin().mintToken({ grants })).token}` }
  }
  const denied = '403 AUTHORIZATION_FAILED'

  it('reaches only those, and its session cookie only reads them', async () => {
    const { name, rows } = await newTable()
    const ann = await bearer(`${name}/ann/`, 'read', 'write')
    expect(await outcome('PUT', `${rows}/ann/1`, { ...ann, 'if-none-match': '*' })).toBe('201')
    await send('PUT', `${rows}/ann/2`, ann)
    const session = await send('POST', '/session', ann)
    const cookie = { cookie: String(session.headers['set-cookie']).split(';')[0] ?? '' }
    for (const headers of [ann, cookie]) {
      const { next } = JSON.parse((await send('GET', `${rows}?prefix=ann/&limit=1`, headers)).text)
      expect(await outcome('GET', `${rows}?prefix=ann/&cursor=${next}`, headers)).toBe('200')
      for (const path of [`${rows}/bob/1`, rows, `${rows}?prefix=ann`, `/topics/${name}/records`])
        expect(await outcome('GET', path, headers), path).toBe(denied)
    }
    expect(await outcome('PUT', `${rows}/ann/../bob/1`, ann)).toBe('200')
    expect(await outcome('GET', `${rows}/bob/1`)).toBe('404 UNKNOWN_ROW')
    expect(await outcome('DELETE', `${rows}/bob/1`, ann)).toBe(denied)
    expect(await outcome('DELETE', `${rows}/ann/1`, cookie)).toBe('401 AUTHENTICATION_REQUIRED')
  })

  it('gets no session cookie that a browser would drop', async () => {
    const read = { pattern: 'literal', operations: ['read'] } as const
    const long = ['a', 'b', 'c', 'd'].map(
      key => ({ ...read, resource: 'row', name: `t/${key.repeat(900)}` }) as const,
    )
    const sessionOf = async (...grants: readonly ScopeGrant[]): Promise<string> => {
      const { token } = await client.admin().mintToken({ grants })
      return outcome('POST', '/session', { authorization: `Bearer ${token}` })
    }
    expect(await sessionOf(...long)).toBe('413 LIMIT_EXCEEDED')
    expect(await sessionOf(...long, { ...read, resource: 'topic', name: '*' })).toBe('200')
  })

  it('needs both permissions for a conditional write, whatever its precondition', async () => {
    const { name, rows } = await newTable()
    const writer = await bearer(`${name}/`, 'write')
    for (const headers of [writer, await bearer(`${name}/`, 'read')])
      expect(await outcome('PUT', `${rows}/k`, { ...headers, 'if-match': '*' })).toBe(denied)
    expect(await outcome('PUT', `${rows}/k`, writer)).toBe('200')
  })
})

it('keeps the expiry of a row with If-Match, unless ttl changes it', async () => {
  const row = `${(await newTable()).rows}/k`
  const expiryAfter = async (query: string, headers: Headers = { 'if-match': '*' }) => {
    expect(await outcome('PUT', row + query, headers, 'v')).toBe('200')
    return (await send('GET', row)).headers['expires-at']
  }
  const first = await expiryAfter('?ttl=1h', {})
  expect(first).toBeDefined()
  expect(await expiryAfter('')).toBe(first)
  expect(Number(await expiryAfter('?ttl=2h'))).toBeGreaterThan(Number(first))
  expect(await expiryAfter('?ttl=none')).toBeUndefined()
})
