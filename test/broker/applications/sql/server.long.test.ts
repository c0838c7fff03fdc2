// SQL in the broker: its pool, time limit, cancellation and streaming, and requests on behalf of the caller.

import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import {
  EnginePool,
  sqlEngineIdleMs,
  sqlEnginesMax,
  sqlQueuedMax,
} from '../../../../broker/applications/sql/engine-pool.ts'
import { EngineProcess } from '../../../../broker/applications/sql/session/engine-process.ts'
import type {
  Execution,
  ParentCalls,
} from '../../../../broker/applications/sql/session/messages.ts'
import { packageRoot } from '../../../../broker/core/host/package-version.ts'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { startBrokerProcess } from '../../../support/broker-process.ts'
import { httpUrl, valueOf } from '../../../support/metrics-page.ts'
import { withDirectory } from '../../../support/temp-directory.ts'
import { until } from '../../../support/until.ts'
import { untilMetric } from '../../gateway/scrape.ts'
import {
  endless,
  endlessRows,
  enginesOf,
  pagesOf,
  post,
  processes,
  query,
  rawClient,
} from './server.ts'

const busy = 'logloom_sql_engines{state="busy"}'
const settings = { loglet: 'memory', port: 0, sql: true, sqlTimeoutMs: 600_000 }
const executionOf = (text: string): Execution => ({
  type: 'execute',
  text,
  values: [],
  relations: [],
  isBulk: false,
})
const noCalls = {} as ParentCalls

async function drain(events: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of events);
}

describe('the pool', () => {
  const sqlMemoryBytes = 130 << 20
  const sqlTimeoutMs = 30_000
  const engines = (): number[] => enginesOf(sqlMemoryBytes)
  const open = (): EnginePool => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    const pool = new EnginePool({ sqlMemoryBytes, sqlTimeoutMs }, nodeClock)
    onTestFinished(async () => {
      vi.useRealTimers()
      pool.close()
      await until(() => engines().length === 0)
    })
    return pool
  }

  it('reuses an engine only for its principal, and ends idle ones', async () => {
    const pool = open()
    for (const principal of ['a', 'a', 'b', 'a'])
      await drain(pool.run(principal, executionOf('select 1'), noCalls))
    expect(engines()).toHaveLength(2)
    vi.advanceTimersByTime(sqlEngineIdleMs)
    await until(() => engines().length === 0)
  })

  it('bounds the queue and the wait', async () => {
    const pool = open()
    const canceled = new AbortController()
    const run = (signal?: AbortSignal): Promise<string> =>
      drain(pool.run('a', executionOf(endless), noCalls, signal)).then(
        () => 'done',
        (error: Error) => error.message,
      )
    const running = Array.from({ length: sqlEnginesMax }, () => run())
    const queued = Array.from({ length: sqlQueuedMax - 1 }, () => run())
    const last = run(canceled.signal)
    expect(await run()).toContain('sqlQueuedMax')
    canceled.abort(new Error('canceled'))
    expect(await last).toBe('canceled')
    vi.advanceTimersByTime(sqlTimeoutMs)
    for (const message of await Promise.all(queued)) expect(message).toContain('none became free')
    for (const message of await Promise.all(running)) expect(message).toContain('took more than')
  })

  it('gives the engine of a client that has stopped reading to the next, at the time limit', async () => {
    const pool = open()
    const stalled = pool.run('a', executionOf(endlessRows), noCalls)
    await stalled.next()
    vi.advanceTimersByTime(1000)
    for (let i = 1; i < sqlEnginesMax; i++)
      drain(pool.run('a', executionOf(endless), noCalls)).catch(() => {})
    const next = drain(pool.run('b', executionOf('select 1'), noCalls))
    await until(() => engines().length === sqlEnginesMax)
    vi.advanceTimersByTime(sqlTimeoutMs - 1000)
    await next
    await expect(stalled.next()).rejects.toThrow('sqlTimeoutMs')
  })
})

describe('a query', () => {
  let broker: RunningBroker
  beforeAll(async () => {
    broker = await startBroker(settings)
  })
  afterAll(() => broker.close())

  async function respond(sql: string, accept: string): Promise<IncomingMessage> {
    const sent = request(httpUrl(broker, '/sql'), { method: 'POST', headers: { accept } })
    const [response] = await once(sent.end(JSON.stringify({ sql })), 'response')
    return response as IncomingMessage
  }

  it('streams a large result over HTTP, with the summary as a trailer', async () => {
    const sql = 'select i from range(100000) t(i)'
    const { rows } = await query(broker, sql)
    expect(rows).toEqual(Array.from({ length: 100_000 }, (_, i) => ({ i })))
    const response = await respond(sql, 'application/x-ndjson')
    expect((await response.toArray()).join('')).toBe(
      rows?.map(row => `${JSON.stringify(row)}\n`).join(''),
    )
    expect(JSON.parse(response.trailers['logloom-summary'] ?? '')).toMatchObject({
      rowCount: 100_000,
    })
  })

  it.each(['application/json', 'text/csv'])('aborts %s after a late error', async accept => {
    const sql =
      "select if(i < 300000, i::text, 'oops')::int, repeat('x', 20) from range(300001) t(i)"
    const response = await respond(sql, accept)
    let text = ''
    response.on('data', (chunk: Buffer) => {
      text += chunk.toString()
    })
    await expect(once(response, 'end')).rejects.toThrow('aborted')
    expect(response.statusCode).toBe(200)
    expect(JSON.parse(text.trimEnd().split('\n').at(-1) ?? '')).toMatchObject({
      error: { code: 'SQL_ERROR', message: expect.stringContaining('oops') },
    })
  })

  it('is canceled by sqlClose, and by a disconnect on either protocol', async () => {
    const raw = await rawClient(broker)
    const { cursor } = await raw.call('sql', { text: endless })
    const pending = raw.request('sqlFetch', { cursor })
    await raw.call('sqlClose', { cursor })
    await pending
    await untilMetric(broker, busy, engines => engines === 0)
    await raw.call('sql', { text: endless })
    const aborted = new AbortController()
    post(broker, { sql: endless }, { signal: aborted.signal }).catch(() => {})
    const unread = await respond(endlessRows, 'text/csv')
    await untilMetric(broker, busy, engines => engines === 3)
    aborted.abort()
    unread.on('error', () => {}).destroy()
    raw.ws.terminate()
    await untilMetric(broker, busy, engines => engines === 0)
  })

  it('ends at sqlTimeoutMs', async () => {
    const strict = await startBroker({ ...settings, sqlTimeoutMs: 100 })
    onTestFinished(() => strict.close())
    expect((await query(strict, endless)).error).toMatchObject({
      sqlState: '57014',
      message: 'the statement took more than 100 ms (sqlTimeoutMs)',
    })
  })

  it('ends with its engine when the broker stops', async () => {
    const sqlMemoryBytes = 131 << 20
    const stopping = await startBroker({ ...settings, sqlMemoryBytes })
    const answer = query(stopping, endless)
    await untilMetric(stopping, busy, engines => engines === 1)
    await query(stopping, 'select 1')
    await stopping.close()
    expect(await answer).toMatchObject({ status: 503, error: { code: 'SHUTTING_DOWN' } })
    await until(() => enginesOf(sqlMemoryBytes).length === 0)
  })
})

describe('the caller', () => {
  let broker: SecureBroker
  const principal = 'User:analyst'
  beforeAll(async () => {
    broker = await SecureBroker.start({ ...settings, sqlPrincipals: [principal] })
    const client = await broker.connect()
    for (const topic of ['open', 'closed'])
      await client.producer().send(topic, { value: '{"n":1}' })
    await client.admin().createAcls([
      { principal, resource: 'topic', name: 'open', operation: 'read' },
      { principal, resource: 'topic', name: 'closed', operation: 'write' },
      ...(['create', 'read', 'write'] as const).map(operation => ({
        principal,
        resource: 'topic' as const,
        name: 'mine',
        operation,
      })),
    ])
  })
  afterAll(() => broker.close())

  const newKey = async () => (await broker.connect()).admin().createToken({ principal })
  const metric = async (series: string): Promise<number> => {
    const headers = { authorization: `Bearer ${broker.adminToken}` }
    return valueOf(await (await fetch(httpUrl(broker, '/metrics'), { headers })).text(), series)
  }

  it('has its own permissions, and its DDL is audited', async () => {
    const { token } = await newKey()
    const run = (sql: string) => query(broker, sql, token)
    expect((await run('select n from open')).rows).toEqual([{ n: 1 }])
    expect((await run('select count(*) from closed')).status).toBe(403)
    expect(
      await metric('logloom_authorization_denied_total{operation="read",resource="topic"}'),
    ).toBe(1)
    expect((await run(`insert into closed (_value) values ('x')`)).status).toBe(200)
    expect((await run(`insert into open (_value) values ('x')`)).status).toBe(403)
    expect((await run('create table theirs (k text primary key)')).status).toBe(403)
    expect(await run('create table mine (k text primary key)')).toMatchObject({
      status: 200,
      rows: [],
    })
    expect(broker.logged.join('\n')).toMatch(/User:analyst.*"op":"createTable".*mine.*"ok"/)
    expect(await run(`insert into mine values ('a'), ('b')`)).toMatchObject({ rowCount: 2 })
  })

  it('finds a missing permission for DROP TABLE before anything is written', async () => {
    const { token } = await newKey()
    const run = (sql: string) => query(broker, sql, token)
    await run('create table if not exists mine (k text primary key)')
    expect((await run(`insert into mine values ('c'); drop table open`)).status).toBe(403)
    expect((await run(`from mine where k = 'c'`)).rows).toEqual([])
  })

  it('waits while it exceeds a quota', async () => {
    const { token } = await newKey()
    const admin = await rawClient(broker, broker.adminToken)
    onTestFinished(() => admin.close())
    const value = JSON.stringify({ n: 2, text: 'x'.repeat(9000) })
    await admin.call('publish', { records: [{ topic: 'open', value }] })
    await admin.call('setQuota', { principal, quota: { consumerByteRate: 1 } })
    let isDone = false
    const answer = query(broker, 'select sum(n) as n from open', token).finally(() => {
      isDone = true
    })
    await until(
      async () => (await metric('logloom_quota_throttle_seconds_total{kind="consume"}')) > 0,
    )
    await query(broker, 'select sum(n) from open', broker.adminToken)
    expect(isDone).toBe(false)
    await admin.call('setQuota', { principal, quota: null })
    expect((await answer).rows).toEqual([{ n: 3 }])
  })

  it('loses a running query when its key is revoked', async () => {
    const { token, tokenId } = await newKey()
    const answer = query(broker, endless, token)
    await until(async () => (await metric(busy)) === 1)
    await (await broker.connect()).admin().revokeToken(tokenId)
    expect(await answer).toMatchObject({ status: 401 })
    expect(await metric(busy)).toBe(0)
  })

  it('loses a running query when it switches to a scoped token', async () => {
    const raw = await rawClient(broker, broker.adminToken)
    onTestFinished(() => raw.close())
    const first = await raw.call('sql', { text: endless })
    const grants = [{ resource: 'topic', name: '*', pattern: 'literal', operations: ['read'] }]
    await raw.call('authenticate', {
      auth: { token: (await raw.call('mintToken', { grants }))['token'] },
    })
    await expect(pagesOf(raw, first)).rejects.toMatchObject({ code: 'AUTHORIZATION_FAILED' })
  })
})

describe('an engine process', () => {
  it('does not outlive a broker that is killed', () =>
    withDirectory(async data => {
      const broker = await startBrokerProcess({ data, args: ['--sql', '--sql-timeout-ms', '10m'] })
      onTestFinished(async () => void (await broker.kill('SIGKILL')))
      const raw = await rawClient(broker)
      await query(broker, 'select 1')
      await raw.call('sql', { text: endless })
      await query(broker, 'select 1')
      const engines = enginesOf(512 << 20, broker.pid)
      expect(engines).toHaveLength(2)
      await broker.kill('SIGKILL')
      await until(() => !processes().some(({ pid }) => engines.includes(pid)))
    }))

  it('does not keep its parent alive while it is idle', async () => {
    const script = `
      const { EngineProcess } = await import('./dist/broker/applications/sql/session/engine-process.js')
      const engine = new EngineProcess({ isConfined: false })
      for (const _ of [1, 2])
        for await (const { rows } of engine.run(${JSON.stringify(executionOf('select 1'))}, {}))
          if (rows) console.log(rows[0][0])`
    const args = ['--input-type=module', '-e', script]
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: packageRoot() })
    expect(stdout).toBe('1\n1\n')
  })

  it('fails only its execution if there are no file descriptors for its pipes', async () => {
    const script = `
      import { closeSync, openSync } from 'node:fs'
      const { EngineProcess } = await import('./dist/broker/applications/sql/session/engine-process.js')
      const { stdout } = process
      const files = []
      try {
        for (;;) files.push(openSync('/dev/null'))
      } catch {}
      for (const file of files.splice(-2)) closeSync(file)
      await new EngineProcess({ isConfined: true }).run({}, {}).next().catch(({ code }) => stdout.write(code))`
    const node = [process.execPath, '--input-type=module', '-e', script]
    const args = ['-c', 'ulimit -n 256; exec "$@"', 'sh', ...node]
    const { stdout } = await promisify(execFile)('/bin/sh', args, { cwd: packageRoot() })
    expect(stdout).toBe('LIMIT_EXCEEDED')
  })

  it("of the command line is outside the terminal's process group", async () => {
    const memoryBytes = 132 << 20
    const engine = new EngineProcess({ isConfined: false, memoryBytes })
    onTestFinished(() => engine.close())
    await drain(engine.run(executionOf('select 1'), noCalls))
    const [pid] = enginesOf(memoryBytes)
    expect(processes().find(each => each.pid === pid)).toMatchObject({ pgid: pid })
  })
})
