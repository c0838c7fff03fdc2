// client.sql against a broker.
//
// Areas: broker/applications/sql

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { type Client, connect } from '../../../client/index.ts'
import { RequestChannel } from '../../../wire/transport/channel.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { until } from '../../support/until.ts'
import { collectWarnings } from '../warnings.ts'

const endlessRows = 'select range as n from range(1000000000000)'
const endlessSum = 'select sum(hash(range)) from range(1000000000000)'

let broker: RunningBroker
let client: Client

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0, sql: true, sqlTimeoutMs: 600_000 })
  client = await connect(broker.url)
})

afterAll(async () => {
  await client.close()
  await broker.close()
})

async function connectTo(url: string): Promise<Client> {
  const other = await connect(url)
  onTestFinished(() => other.close({ timeoutMs: 0 }))
  return other
}

/** The outcomes of the requests of one operation that are sent from now on. */
function watchRequests(): (op: string) => Promise<unknown>[] {
  const spy = vi.spyOn(RequestChannel.prototype, 'request')
  onTestFinished(() => spy.mockRestore())
  const { calls, results } = spy.mock
  return op => results.filter((_, i) => calls[i]?.[0] === op).map(({ value }) => value)
}

describe('an awaited query', () => {
  it('binds parameters, and returns typed values', async () => {
    const { rows, columns } = await client.sql(
      `select $1::bigint a, $2::bigint a, $3::timestamptz t, $4::blob b, $5::json j, $6::int[] l, $7::text s,
       $8::double d, $9::int z, 1.10::decimal(4,2) m, $10::boolean "__proto__"`,
      [
        2 ** 40,
        2n ** 60n + 1n,
        new Date(1),
        Uint8Array.of(0, 255),
        { a: [1] },
        [1, 2],
        "'; --",
        1e300,
        null,
        true,
      ],
    )
    expect(rows.map(row => Object.entries(row))).toEqual([
      [
        ['a', 2 ** 40],
        ['a_1', 2n ** 60n + 1n],
        ['t', '1970-01-01T00:00:00.001Z'],
        ['b', Uint8Array.of(0, 255)],
        ['j', { a: [1] }],
        ['l', [1, 2]],
        ['s', "'; --"],
        ['d', 1e300],
        ['z', null],
        ['m', '1.10'],
        ['__proto__', true],
      ],
    ])
    expect(columns[1]).toEqual({ name: 'a_1', type: 'BIGINT' })
  })

  it('keeps the strings of a list that is cast through JSON', async () => {
    const list = ['a,b', 'c"d', 'e\nf', 'null', null]
    expect((await client.sql('select $1::json::text[] list', [list])).rows).toEqual([{ list }])
  })

  it('reads again at the position of an earlier result', async () => {
    const producer = client.producer()
    await producer.send('orders', { value: { total: 2 } })
    const text = 'select sum(total) as total from orders'
    const before = await client.sql<{ total: number }>(text)
    await producer.send('orders', { value: { total: 3 } })
    expect(before).toMatchObject({ rows: [{ total: 2 }], rowCount: 1, recordsRead: 1 })
    expect((await client.sql(text)).rows).toEqual([{ total: 5 }])
    expect((await client.sql(text, [], { asOf: before.position })).rows).toEqual(before.rows)
  })

  it('warns of unreadable records, unless onWarning takes over', async () => {
    const values = ['{"n":1}', '{"n":']
    await client.producer().sendBatch(values.map(value => ({ topic: 'broken', value })))
    const emitted = collectWarnings()
    const { warnings, recordsUnreadable } = await client.sql('select n from broken')
    const handled: string[] = []
    await client.sql('select n from broken', [], { onWarning: text => handled.push(text) })
    expect([recordsUnreadable, warnings.length]).toEqual([1, 1])
    expect([emitted, handled]).toEqual([[`sql: ${warnings[0]}`], warnings])
  })

  it('fails above its size limit, and names streaming', async () => {
    await expect(client.sql(`select repeat('x', 100000) from range(1000)`)).rejects.toMatchObject({
      code: 'LIMIT_EXCEEDED',
      hint: expect.stringContaining('for await'),
    })
  })

  it('rejects invalid arguments before it sends anything', async () => {
    const sent = watchRequests()
    await expect(client.sql(['select 1'] as never)).rejects.toThrow('sql expects a string')
    await expect(client.sql('select 1', [], { asof: 1 } as never)).rejects.toThrow('use asOf')
    await expect(client.sql('select 1', [], { asOf: -1 })).rejects.toThrow('asOf must be')
    expect(sent('sql')).toEqual([])
  })
})

describe('an iterated query', () => {
  it('yields all rows in order, once, and then has a summary', async () => {
    const query = client.sql<{ n: number }>(`select range n, repeat('x', 200) from range(20000)`)
    const numbers: number[] = []
    for await (const { n } of query) numbers.push(n)
    expect(numbers).toEqual(Array.from({ length: 20_000 }, (_, i) => i))
    expect(query.summary).toMatchObject({ command: 'SELECT', rowCount: 20_000 })
    await expect(query).rejects.toThrow('not both')
    expect(() => query.batches()).toThrow('not both')
  })

  it('throws the error of the statement', async () => {
    await expect(client.sql('from nowhere').batches().next()).rejects.toMatchObject({
      code: 'SQL_ERROR',
      details: { sqlState: '42P01' },
    })
  })

  it('fetches one page ahead of the loop, and is cancelled by break', async () => {
    const sent = watchRequests()
    let pages = 0
    for await (const { rows } of client.sql(endlessRows).batches()) {
      pages++
      await Promise.all(sent('sqlFetch'))
      await client.snapshot()
      expect(sent('sqlFetch')).toHaveLength(pages)
      if (rows.length > 0) break
    }
    await until(() => sent('sqlClose').length === 1)
    await sent('sqlClose')[0]
  })

  it('is cancelled by its signal, also before the first response', async () => {
    const sent = watchRequests()
    const stop = new AbortController()
    const first = client.sql(endlessSum, [], { signal: stop.signal })[Symbol.asyncIterator]().next()
    await until(() => sent('sql').length === 1)
    stop.abort(new Error('enough'))
    await expect(first).rejects.toThrow('enough')
    await until(() => sent('sqlClose').length === 1)
    await expect(client.sql('select 1', [], { signal: stop.signal })).rejects.toThrow('enough')
    expect(sent('sql')).toHaveLength(1)
  })
})

describe('a query that nobody awaits', () => {
  it('runs, and close waits for its write', async () => {
    await client.sql('create table notes (id int primary key)')
    const other = await connectTo(broker.url)
    void other.sql('insert into notes values ($1)', [7])
    await other.close()
    expect((await client.sql('from notes')).rows).toEqual([{ id: 7 }])
    await expect(other.sql('select 1')).rejects.toThrow('the client is closed')
  })

  it('fails as an unhandled rejection', async () => {
    const program = `import { connect } from 'logloom/client'
      const client = await connect(${JSON.stringify(broker.url)})
      client.sql('from nowhere')`
    await expect(
      promisify(execFile)(process.execPath, ['--input-type=module', '-e', program]),
    ).rejects.toMatchObject({ code: 1, stderr: expect.stringContaining('SQL_ERROR') })
  })
})

describe('a lost connection', () => {
  it.each([
    ['select 1', { code: 'CONNECTION_CLOSED', details: { outcome: 'not-written' } }],
    ['create table once (id int)', { code: 'OUTCOME_UNKNOWN' }],
  ])('tells whether %s may have written, and does not repeat it', async (text, error) => {
    const proxy = await TcpProxy.start(Number(new URL(broker.url).port))
    onTestFinished(() => proxy.close())
    const other = await connectTo(proxy.url)
    const sent = watchRequests()
    proxy.dropResponses()
    const outcome = other.sql(text).catch((error: unknown) => error)
    await until(() => sent('sql').length === 1)
    proxy.cut()
    proxy.restore()
    expect(await outcome).toMatchObject(error)
    await other.snapshot()
    expect(sent('sql')).toHaveLength(1)
  })

  it('fails an unfinished query when the client closes', async () => {
    const other = await connectTo(broker.url)
    const outcome = other.sql(endlessSum).catch((error: unknown) => error)
    await other.close()
    expect(await outcome).toMatchObject({ code: 'CONNECTION_CLOSED' })
  })
})

it('names the remedy if the broker runs without --sql', async () => {
  const off = await startBroker({ loglet: 'memory', port: 0 })
  onTestFinished(() => off.close())
  await expect((await connectTo(off.url)).sql('select 1')).rejects.toMatchObject({
    code: 'SQL_UNAVAILABLE',
    hint: expect.stringContaining('--sql'),
  })
})
