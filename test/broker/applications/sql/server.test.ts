// SQL in the broker: who may run it, and the forms of requests and results over HTTP and WebSocket.

import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { sqlStatementsMax } from '../../../../broker/applications/sql/query.ts'
import { startBroker } from '../../../../broker/index.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import type { RawClient } from '../../../support/broker/gateway/raw-client.ts'
import { httpUrl } from '../../../support/metrics-page.ts'
import { answerOf, pagesOf, post, query, rawClient } from './server.ts'

let broker: SecureBroker
let client: RawClient

beforeAll(async () => {
  const settings = { sql: true, sqlTimeoutMs: 600_000, drainMs: 100 }
  broker = await SecureBroker.start({ ...settings, sqlPrincipals: ['User:analyst'] })
  client = await rawClient(broker, broker.adminToken)
})

afterAll(async () => {
  await client.close()
  await broker.close()
})

const send = (body: object | string, headers = {}): Promise<Response> =>
  post(broker, body, { headers: { authorization: `Bearer ${broker.adminToken}`, ...headers } })

describe('trust', () => {
  /** An empty text is an error of its own, after all checks and without an engine. */
  const trusted = 'SQL_ERROR'
  const codesFor = async (token: string): Promise<unknown[]> => {
    const own = await rawClient(broker, token)
    onTestFinished(() => own.close())
    const overHttp = await query(broker, '', token)
    return [overHttp.error?.code, (await own.errorOf('sql', { text: '' })).code]
  }
  const keyOf = async (principal: string): Promise<string> =>
    (await (await broker.connect()).admin().createToken({ principal })).token

  it('is off without the setting', async () => {
    const off = await startBroker({ loglet: 'memory', port: 0 })
    onTestFinished(() => off.close())
    const own = await rawClient(off)
    expect(await query(off, 'select 1')).toMatchObject({ status: 501 })
    expect(await own.errorOf('sql', { text: 'select 1' })).toMatchObject({
      code: 'SQL_UNAVAILABLE',
      hint: expect.stringContaining('--sql'),
    })
    expect(await own.call('health')).not.toHaveProperty('sql')
    expect(await client.call('health')).toMatchObject({ sql: true })
    await own.close()
  })

  it('admits administrators and sqlPrincipals, and logs the others', async () => {
    const grant = { resource: 'cluster', name: 'logloom', operation: 'alter' }
    const read = { principal: 'User:reader', resource: 'topic', name: '*', operation: 'read' }
    await client.call('createAcls', { bindings: [{ principal: 'User:ops', ...grant }, read] })
    for (const token of [broker.adminToken, await keyOf('User:ops'), await keyOf('User:analyst')])
      expect(await codesFor(token)).toEqual([trusted, trusted])
    const denied = 'AUTHORIZATION_FAILED'
    expect(await codesFor(await keyOf('User:reader'))).toEqual([denied, denied])
    await expect.poll(() => broker.logged.join('\n')).toMatch(/User:reader.*"op":"sql"/)
  })

  it('rejects a scoped token, even one that may alter the cluster, and the session cookie', async () => {
    const grants = [
      { resource: 'cluster', name: 'logloom', pattern: 'literal', operations: ['alter'] },
      { resource: 'topic', name: '*', pattern: 'literal', operations: ['read', 'write'] },
    ]
    const { token } = await client.call('mintToken', { grants })
    expect(await codesFor(token as string)).toEqual(Array(2).fill('AUTHORIZATION_FAILED'))
    const headers = { authorization: `Bearer ${broker.adminToken}` }
    const session = await fetch(httpUrl(broker, '/session'), { method: 'POST', headers })
    const cookie = session.headers.get('set-cookie')?.split(';')[0] ?? ''
    expect(cookie).toContain('logloom_session=')
    expect((await answerOf(post(broker, { sql: '' }, { headers: { cookie } }))).status).toBe(401)
  })

  it("accepts a page's POST only from the broker's origin or a listed one", async () => {
    const allowedOrigins = ['https://app.example']
    const open = await startBroker({ loglet: 'memory', port: 0, sql: true, allowedOrigins })
    onTestFinished(() => open.close())
    const codeFrom = async (origin: string): Promise<unknown> =>
      (await answerOf(post(open, { sql: '' }, { headers: { origin } }))).error?.code
    for (const origin of ['https://other.example', 'null', 'http://127.0.0.1:1'])
      expect(await codeFrom(origin), origin).toBe('FORBIDDEN_ORIGIN')
    for (const origin of [httpUrl(open, ''), ...allowedOrigins])
      expect(await codeFrom(origin), origin).toBe(trusted)
  })

  it.each([
    [{ sqlPrincipals: ['User:a'] }, 'every client may run SQL'],
    [{ sqlPrincipals: ['User:*'], authentication: 'required' }, 'User:* is not one principal'],
    [{ sqlPrincipals: ['ann'], authentication: 'required' }, 'ann is not one principal'],
  ])('rejects the settings %j', async (settings, message) => {
    const start = startBroker({ loglet: 'memory', port: 0, sql: true, ...settings })
    await expect(start).rejects.toThrow(message)
  })
})

describe('POST /sql', () => {
  const sql = `select 1 as a, 'x,"y"' as a, null as b union all select 2, '=z', 'é'`

  it("takes curl's default content type, and keeps the digits of big integers", async () => {
    const body =
      '{"sql":"select $1::hugeint + 1 as n, $2 as s","values":[ 9007199254740993 ,"a=b&c"]}'
    const type = { 'content-type': 'application/x-www-form-urlencoded' }
    expect(await answerOf(send(body, type))).toMatchObject({
      status: 200,
      columns: [{ name: 'n', type: 'HUGEINT' }, { name: 's' }],
      rows: [{ n: '9007199254740994', s: 'a=b&c' }],
      command: 'SELECT',
      rowCount: 1,
    })
  })

  it.each([
    ['text/csv', sql, '"a","a","b"\n1,"x,""y""",\n2,"=z","é"\n'],
    ['text/csv', 'select 1 as a limit 0', '"a"\n'],
    [
      'application/x-ndjson',
      sql,
      '{"a":1,"a_1":"x,\\"y\\"","b":null}\n{"a":2,"a_1":"=z","b":"é"}\n',
    ],
    ['application/x-ndjson', 'select 1 limit 0', ''],
  ])('responds with %s to %s', async (accept, text, expected) => {
    const response = await send({ sql: text }, { accept })
    expect(await response.text()).toBe(expected)
    expect(response.headers.get('content-type')).toContain(accept)
    expect(JSON.parse(response.headers.get('logloom-summary') ?? '')).toMatchObject({
      recordsUnreadable: 0,
    })
  })

  it.each([
    ['select 1', 'the body is not a JSON object'],
    [{}, 'field sql must be a string'],
    [{ sql, text: '' }, 'unknown field text'],
    [{ sql, values: [1, [2]] }, 'the value of $2 is an array'],
    [{ sql, asOf: -1 }, 'field asOf'],
    [{ sql: 'select 1; /* ; */ BEGIN; select 2' }, 'does not end it'],
    [{ sql: 'selec 1' }, 'selec'],
  ])('rejects %j with status 400', async (body, message) => {
    const error = { message: expect.stringContaining(message) }
    expect(await answerOf(send(body))).toMatchObject({ status: 400, error })
  })

  it('limits the statements of a text', async () => {
    const text = 'commit;'.repeat(sqlStatementsMax)
    expect(await answerOf(send({ sql: text }))).toMatchObject({ status: 200 })
    const { error } = await answerOf(send({ sql: `${text} commit` }))
    expect(error?.message).toContain('sqlStatementsMax')
  })

  it('returns the result of the last statement other than COMMIT', async () => {
    const text = 'select 1 as a; begin; select 2 as b; commit;'
    expect(await answerOf(send({ sql: text }))).toMatchObject({ rows: [{ b: 2 }], rowCount: 1 })
  })
})

describe('the WebSocket operations', () => {
  it('page a result, with the columns first and the summary last', async () => {
    const text = "select i, repeat('x', 1000) from range($1::int) t(i)"
    const pages = await pagesOf(client, await client.call('sql', { text, values: [1000] }))
    const ids = pages.flatMap(page => (page['rows'] as string[][]).map(([id]) => Number(id)))
    expect(ids).toEqual(Array.from({ length: 1000 }, (_, i) => i))
    expect(pages.length).toBeGreaterThan(3)
    expect(pages.filter(page => 'columns' in page)).toHaveLength(1)
    expect(pages.at(-1)).toMatchObject({ summary: { rowCount: 1000 } })
    const cursor = pages[0]?.['cursor']
    expect(await client.errorOf('sqlFetch', { cursor })).toMatchObject({ field: 'cursor' })
  })

  it('keep a cursor from other connections', async () => {
    const first = await client.call('sql', { text: "select repeat('x', 1000) from range(600)" })
    const other = await rawClient(broker, broker.adminToken)
    onTestFinished(() => other.close())
    const { cursor } = first
    expect(await other.errorOf('sqlFetch', { cursor })).toMatchObject({ field: 'cursor' })
    await other.call('sqlClose', { cursor })
    expect((await pagesOf(client, first)).at(-1)).toMatchObject({ summary: { rowCount: 600 } })
  })
})

describe('a deep statement', () => {
  it('runs if it is within the limit', async () => {
    const text = `select 1${'+1'.repeat(899)} as total`
    expect(await query(broker, text, broker.adminToken)).toMatchObject({ rows: [{ total: 900 }] })
  })

  it.each([
    ['sum', `select 1${'+1'.repeat(5000)}`],
    ['subquery', `${'from ('.repeat(3000)}select 1${')'.repeat(3000)}`],
  ])('names the limit if it is a deeper %s', async (_, text) => {
    expect((await query(broker, text, broker.adminToken)).error).toMatchObject({
      sqlState: expect.stringMatching(/^(42...|54001)$/),
      message: expect.stringContaining('the limit is 1000 levels'),
    })
  })
})
