// PostgreSQL's simple and extended query protocol, and the formats of values.

import * as fc from 'fast-check'
import { Client } from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import {
  portalsMax,
  statementsMax,
} from '../../../../../broker/applications/sql/postgres/queries.ts'
import { type RunningBroker, startBroker } from '../../../../../broker/index.ts'
import { metric } from '../../../../support/metrics-page.ts'
import { testSeed } from '../../../../support/seed.ts'
import { endless, endlessRows } from '../server.ts'
import {
  bind,
  cellsOf,
  closePortal,
  describePortal,
  describeStatement,
  execute,
  flush,
  frame,
  i16,
  i32,
  parse,
  query,
  RawPostgres,
  type Reply,
  run,
  summarize,
  sync,
} from './raw-client.ts'

let broker: RunningBroker
const internalErrors: object[] = []
let tables = 0

beforeAll(async () => {
  const logger = {
    info() {},
    warn() {},
    error: (fields: object) => void internalErrors.push(fields),
  }
  broker = await startBroker({
    loglet: 'memory',
    port: 0,
    sql: true,
    sqlTimeoutMs: 600_000,
    logger,
  })
})

afterAll(async () => {
  await broker.close()
  expect(internalErrors).toEqual([])
})

const open = (): Promise<RawPostgres> => RawPostgres.open(broker.port)
const jobs = (): Promise<number> => metric(broker, 'logloom_sql_executions_total{result="ok"}')
const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex')

async function openPg(): Promise<Client> {
  const client = new Client({ host: '127.0.0.1', port: broker.port, user: 'ann' })
  await client.connect()
  onTestFinished(() => client.end())
  return client
}

async function newTable(client: RawPostgres, columns = 'id int primary key'): Promise<string> {
  const name = `t${++tables}`
  expect(await client.exchange(query(`create table ${name} (${columns})`))).toEqual([
    'C CREATE TABLE',
    'Z I',
  ])
  return name
}

async function idsOf(client: RawPostgres, table: string): Promise<string[]> {
  const replies = await client.exchange(query(`select id from ${table} order by id`))
  return replies.slice(1, -2).map(row => row.slice(2))
}

describe('a simple query', () => {
  it('runs its statements as one transaction', async () => {
    const client = await open()
    const t = await newTable(client)
    expect(
      await client.exchange(
        query(`insert into ${t} values (1); from ${t}; from nowhere; select 2`),
      ),
    ).toEqual(['C INSERT 0 1', 'T', 'D 1', 'C SELECT 1', 'E 42P01', 'Z I'])
    await client.exchange(query(`insert into ${t} values (2); insert into ${t} values (3)`))
    expect(await idsOf(client, t)).toEqual(['2', '3'])
  })

  it('parses all statements first, and drops nothing unless they all succeed', async () => {
    const client = await open()
    const t = await newTable(client)
    const typo = `insert into ${t} values (1); commit; discard all; selec 1`
    expect(await client.exchange(query(typo))).toEqual(['E 42601', 'Z I'])
    await client.exchange(query(`drop table ${t}; select typo`))
    expect(await client.exchange(query(`from ${t}`))).toEqual(['T', 'C SELECT 0', 'Z I'])
    await client.exchange(query(`begin; drop table ${t}; select 1`))
    const other = await open()
    expect(await other.exchange(query(`from ${t}`))).toEqual(['T', 'C SELECT 0', 'Z I'])
    await client.exchange(query('rollback'))
    await client.exchange(
      parse(`drop table ${t}`),
      bind(),
      execute(),
      parse('select typo'),
      bind(),
      execute(),
      sync,
    )
    expect(await other.exchange(query(`from ${t}`))).toEqual(['T', 'C SELECT 0', 'Z I'])
    await client.exchange(query(`begin; drop table ${t}`))
    await client.exchange(query('commit'))
    expect(await other.exchange(query(`from ${t}`))).toEqual(['E 42P01', 'Z I'])
  })

  it('reports empty queries, warnings and the transaction status', async () => {
    const client = await open()
    for (const [text, ...replies] of [
      [' ; -- nothing', 'I', 'Z I'],
      ['begin;'.repeat(10_001), 'E 54000', 'Z I'],
      ['commit', 'N 01000', 'C COMMIT', 'Z I'],
      ['begin; savepoint s', 'C BEGIN', 'C SAVEPOINT', 'Z T'],
      ['copy t from stdin', 'E 0A000', 'Z E'],
      ['select 1', 'E 25P02', 'Z E'],
      ['rollback to s', 'C ROLLBACK', 'Z T'],
      ['selec', 'E 42601', 'Z E'],
      ['commit', 'C ROLLBACK', 'Z I'],
    ] as const)
      expect(await client.exchange(query(text)), text).toEqual(replies)
  })

  it('survives invalid UTF-8, function calls and stray COPY data', async () => {
    const client = await open()
    expect(await client.exchange(frame('Q', Buffer.of(0xe9, 0)))).toEqual(['E 22021', 'Z I'])
    expect(await client.exchange(frame('d'), frame('c'), frame('F'))).toEqual(['E 0A000', 'Z I'])
  })
})

describe('the extended protocol', () => {
  it('describes a portal without a job of its own', async () => {
    const client = await open()
    const before = await jobs()
    expect(
      await client.exchange(parse('select $1'), bind(['a']), describePortal(), execute(), sync),
    ).toEqual(['1', '2', 'T', 'D a', 'C SELECT 1', 'Z I'])
    expect((await jobs()) - before).toBe(1)
  })

  it('describes statements, and runs them by name with binary values', async () => {
    const client = await open()
    const t = await newTable(client, 'id int primary key, day date')
    await client.exchange(query(`insert into ${t} values (7, '2000-01-03')`))
    client.send(
      parse(`select day from ${t} where id = any($1) and day > $2`, 's'),
      describeStatement('s'),
      flush,
    )
    const [, types] = await client.replies('TE')
    expect(types?.body).toEqual(Buffer.concat([i16(2), i32(1007), i32(1082)]))
    const array = Buffer.concat([1, 1, 23, 2, 1, 4, 7, -1].map(i32))
    client.send(bind([array, i32(1)], { statement: 's', format: 1 }), execute(), sync)
    expect(cellsOf((await client.replies())[1] as Reply)).toEqual([i32(2)])
    expect(await client.exchange(parse('', 's'), sync)).toEqual(['E 42P05', 'Z I'])
    expect(await client.exchange(bind([], { statement: 's' }), sync)).toEqual(['E 08P01', 'Z I'])
    expect(await client.exchange(bind([], { statement: 'x' }), sync)).toEqual(['E 26000', 'Z I'])
    expect(await client.exchange(parse('selec'), sync)).toEqual(['E 42601', 'Z I'])
    expect(await client.exchange(parse('select 1; select 2'), sync)).toEqual(['E 42601', 'Z I'])
    expect(await client.exchange(parse(''), bind(), describePortal(), execute(), sync)).toEqual([
      '1',
      '2',
      'n',
      'I',
      'Z I',
    ])
  })

  it('commits a pipeline at Sync, and skips to Sync after an error', async () => {
    const client = await open()
    const t = await newTable(client)
    const insert = (id: number): Buffer => run(`insert into ${t} values (${id})`)
    expect(await client.exchange(insert(1), insert(1), insert(2), query('select 1'), sync)).toEqual(
      ['1', '2', 'C INSERT 0 1', '1', '2', 'E 23505', 'Z I'],
    )
    expect((await client.exchange(insert(2), execute('unknown'), sync)).slice(3)).toEqual([
      'E 34000',
      'Z I',
    ])
    client.send(insert(3), insert(4), flush)
    await client.replies('C')
    expect(await idsOf(await open(), t)).toEqual([])
    expect((await client.exchange(sync)).at(-1)).toBe('Z I')
    expect(await idsOf(client, t)).toEqual(['3', '4'])
  })

  it('reports a conflict at Sync as 40001, but retries lone statements', async () => {
    const [first, second] = [await open(), await open()]
    const t = await newTable(first, 'id int primary key, n int')
    await first.exchange(query(`insert into ${t} values (1, 0)`))
    const increment = run(`update ${t} set n = n + 1 where id = 1`, 1)
    first.send(increment, flush)
    await first.replies('C')
    await second.exchange(increment, sync)
    expect(await first.exchange(sync)).toEqual(['E 40001', 'Z I'])
    for (let round = 0; round < 4; round++)
      for (const replies of await Promise.all(
        [first, second].map(each => each.exchange(increment, sync)),
      ))
        expect(replies).toEqual(['1', '2', 'C UPDATE 1', 'Z I'])
    expect(await first.exchange(query(`select n from ${t}`))).toContain('D 9')
  })

  it('suspends portals, also around other statements, until their transaction ends', async () => {
    const client = await open()
    await client.exchange(query('begin'))
    expect(await client.exchange(run('from range(5000)', 2, 'p'), sync)).toEqual([
      '1',
      '2',
      'D 0',
      'D 1',
      's',
      'Z T',
    ])
    expect(await client.exchange(query('select 7'))).toContain('D 7')
    const rest = await client.exchange(execute('p', 4997), execute('p', 1), sync)
    expect([rest[0], ...rest.slice(4996)]).toEqual([
      'D 2',
      'D 4998',
      's',
      'D 4999',
      'C SELECT 5000',
      'Z T',
    ])
    await client.exchange(query('commit'))
    expect(await client.exchange(execute('p'), sync)).toEqual(['E 34000', 'Z I'])
  })

  it('applies statement_timeout to each Execute, but not to a suspended portal', async () => {
    const client = await open()
    const ms = 599_999
    await client.exchange(query(`begin; set local statement_timeout = ${ms}`))
    // Fake timers would also stop those of the broker.
    const [set, clear] = [vi.spyOn(globalThis, 'setTimeout'), vi.spyOn(globalThis, 'clearTimeout')]
    onTestFinished(() => void vi.restoreAllMocks())
    await client.exchange(run('from range(3)', 1, 'p'), sync)
    const timers = set.mock.results.filter((_, i) => set.mock.calls[i]?.[1] === ms)
    expect(timers.map(({ value }) => clear.mock.calls.flat().includes(value))).toEqual([true])
    await client.exchange(query('set local statement_timeout = 10'))
    expect(await client.exchange(run(endless), sync)).toEqual(['1', '2', 'E 57014', 'Z E'])
  })

  it('keeps the writes of a pipeline whose results are not read to their end', async () => {
    const client = await open()
    const t = await newTable(client)
    const insert = (ids: string): Buffer => run(`insert into ${t} values ${ids} returning id`, 1)
    expect(await client.exchange(insert('(1), (2)'), sync)).toEqual(['1', '2', 'D 1', 's', 'Z I'])
    await client.exchange(insert('(3), (4)'), run(endlessRows, 1, 'p'), closePortal('p'), sync)
    expect(await idsOf(client, t)).toEqual(['1', '2', '3', '4'])
  })

  it('rejects a prepared statement whose columns have changed, before it writes', async () => {
    const client = await open()
    const t = await newTable(client)
    const statements = [`from ${t}`, `insert into ${t} (id) values (1) returning *`]
    for (const text of statements)
      await client.exchange(parse(text, text), describeStatement(text), sync)
    await client.exchange(query(`drop table ${t}; create table ${t} (id bigint primary key)`))
    for (const statement of statements)
      expect(await client.exchange(bind([], { statement }), execute(), sync)).toEqual([
        '2',
        'E 0A000',
        'Z I',
      ])
    expect(await idsOf(client, t)).toEqual([])
  })

  it('bounds statements, portals and their memory', async () => {
    const errorOf = async (...messages: Buffer[]): Promise<string | undefined> => {
      const client = await open()
      client.send(...messages, flush, sync)
      return (await client.replies()).find(({ type }) => type === 'E')?.body.toString()
    }
    const many = (length: number, make: (name: string) => Buffer): Buffer[] =>
      Array.from({ length }, (_, i) => make(`n${i}`))
    expect(await errorOf(...many(statementsMax, name => parse('', name)))).toBeUndefined()
    expect(await errorOf(...many(statementsMax + 1, name => parse('', name)))).toMatch(
      /C54000.*statementsMax/,
    )
    expect(
      await errorOf(parse(''), ...many(portalsMax + 1, portal => bind([], { portal }))),
    ).toMatch('portalsMax')
    expect(await errorOf(...many(17, name => parse(`--${'x'.repeat(1 << 20)}`, name)))).toMatch(
      'sessionBytesMax',
    )
    expect(await errorOf(run(endlessRows, 1, 'p'), run('select 1'))).toMatch(
      /unread rows.*sessionBytesMax/,
    )
  })
})

describe('values', () => {
  // OID, text format, and binary format.
  const samples: readonly (readonly [number, string, string])[] = [
    [16, 't', '01'],
    [17, '\\x00ff', '00ff'],
    [21, '-2', 'fffe'],
    [23, '70000', '00011170'],
    [20, '9223372036854775807', '7fffffffffffffff'],
    [700, '1.5', '3fc00000'],
    [701, '-Infinity', 'fff0000000000000'],
    [1700, '-12345.678900', '0003 0001 4000 0006 0001 0929 1a85'],
    [1700, '0.00001', '0001 fffe 0000 0005 03e8'],
    [1700, '100000000', '0001 0002 0000 0000 0001'],
    [1700, '0.00', '0000 0000 0000 0002'],
    [25, 'é', 'c3a9'],
    [1082, '1999-12-31', 'ffffffff'],
    [1082, '0001-12-31 BC', 'fff4dbf8'],
    [1082, 'infinity', '7fffffff'],
    [1083, '00:00:01.5', '000000000016e360'],
    [1114, '1999-12-31 23:59:59.999999', 'ffffffffffffffff'],
    [1114, '-infinity', '8000000000000000'],
    [1184, '2000-01-02 00:00:00.000001+00', '000000141dd76001'],
    [1186, '1 year 2 mons -3 days -00:00:01.5', 'ffffffffffe91ca0 fffffffd 0000000e'],
    [2950, '00112233-4455-6677-8899-aabbccddeeff', '00112233445566778899aabbccddeeff'],
    [114, '{"a":1}', '7b2261223a317d'],
  ]

  it('convert between the text and the binary format, both ways', async () => {
    const client = await open()
    const oids = samples.map(([oid]) => oid)
    const texts = samples.map(([, text]) => text)
    const binaries = samples.map(([, , binary]) => hex(binary))
    client.send(parse(`select ${samples.map((_, i) => `$${i + 1} as c`).join()}`, '', oids))
    const echo = async (values: readonly (string | Buffer)[], format: number) => {
      client.send(bind(values, { format }), describePortal(), execute(), sync)
      const replies = await client.replies()
      expect(replies.filter(({ type }) => type === 'E').map(({ body }) => String(body))).toEqual([])
      const [{ body }, row] = replies.slice(-4) as [Reply, Reply]
      expect(oids.map((_, i) => body.readInt32BE(10 + 20 * i))).toEqual(oids)
      return cellsOf(row)
    }
    expect(await echo(texts, 1)).toEqual(binaries)
    expect((await echo(binaries, 0)).map(String)).toEqual(texts)
  })

  it.each([
    [23, hex('0001'), '22P03'],
    [1700, hex('0001 0000 0000 0000 ffff'), '22P03'],
    [1700, '1e40', '22000'],
    [600, hex('00'), '0A000'],
    [17, '\\xzz', '22000'],
    [1007, '{{1},{2}}', '22000'],
  ])('are rejected if invalid: type %i, %o', async (oid, value, sqlState) => {
    const replies = await (await open()).exchange(
      parse('select $1', '', [oid]),
      bind([value]),
      execute(),
      sync,
    )
    expect(replies.slice(-2)).toEqual([`E ${sqlState}`, 'Z I'])
  })

  it('take their types from the statement if node-postgres sends none', async () => {
    const client = await openPg()
    await client.query(
      'create table v (id int primary key, s text, b blob, l text[], sent timestamptz, d date)',
    )
    const row = {
      id: 1,
      s: '{a}',
      b: Buffer.of(0, 255),
      l: ['x,"y\\', null, 'NULL'],
      sent: new Date(1e12 + 7),
    }
    await client.query('insert into v values ($1, $2, $3, $4, $5, $6)', [
      ...Object.values(row),
      '2026-01-02 +09',
    ])
    const { rows } = await client.query('select * replace (d::text as d) from v where b = $1', [
      '\\x00ff',
    ])
    expect(rows).toEqual([{ ...row, d: '2026-01-02' }])
  })

  it('can be arrays in ANY and ALL', async () => {
    const client = await openPg()
    for (const [condition, array, expected] of [
      ['i = any($1)', [3, 1, null], '1,3'],
      ['i=ANY ( $1 ) or i = 0 and i = any($1)', [], null],
      ['i <> all($1)', [0, 2], '1,3'],
      ['i != all($1)', [], '0,1,2,3'],
      ['i <> all($1)', [0, null], null],
      ['i = any($1)', null, null],
      ['i = any($1::int[])', [2], '2'],
      ['i >= any($1::int[])', [2, 3], '2,3'],
    ] as const) {
      const text = `select string_agg(i, ',' order by i) as found from range(4) t(i) where ${condition}`
      expect((await client.query(text, [array])).rows, condition).toEqual([{ found: expected }])
    }
  })

  it('come with the SQLSTATE and the hint of an error', async () => {
    await expect((await openPg()).query('from nowhere where 1 = $1', [1])).rejects.toMatchObject({
      code: '42P01',
      hint: expect.stringContaining('SHOW TABLES'),
    })
  })
})

it('responds to mutated and reordered messages without an internal error', async () => {
  const oids = [0, 16, 17, 20, 23, 701, 1007, 1009, 1082, 1083, 1114, 1186, 1700, 2950, 3802]
  const bytes = fc.uint8Array({ maxLength: 24, size: 'max' }).map(each => Buffer.from(each))
  const valid = fc.oneof(
    fc.constantFrom(
      query('begin'),
      query('rollback'),
      query(''),
      run('begin'),
      parse('', 's'),
      bind(),
      flush,
      sync,
    ),
    fc.constantFrom(
      describePortal(),
      describeStatement('s'),
      execute(),
      execute('', -1),
      closePortal(''),
    ),
    fc
      .tuple(fc.constantFrom(...oids.slice(1)), fc.oneof(bytes, fc.string()))
      .map(([oid, value]) => Buffer.concat([sync, parse('', '', [oid]), bind([value])])),
  )
  const mutated = fc.tuple(valid, fc.nat(), fc.nat(255)).map(([message, at, byte]) => {
    const copy = Buffer.from(message)
    copy[at % copy.length] = byte
    return copy
  })
  const random = fc
    .tuple(fc.constantFrom(...'QPBDECF'.split('')), bytes)
    .map(([type, body]) => frame(type, body))
  const sequence = fc.array(fc.oneof(valid, valid, mutated, random), { maxLength: 20 })
  const sqlStates = new Set<string>()
  const fuzzed = await startBroker({ loglet: 'memory', port: 0, sql: true, messageTimeoutMs: 100 })
  onTestFinished(() => fuzzed.close())
  await fc.assert(
    fc.property(sequence, async messages => {
      const client = await RawPostgres.open(fuzzed.port)
      // The padding completes most messages with a wrong length, and is itself invalid, which ends the connection.
      client.send(...messages, sync, Buffer.alloc(1 << 16))
      for (const reply of await client.replies(''))
        if (reply.type === 'E') sqlStates.add(summarize(reply))
    }),
    { seed: testSeed, numRuns: 100 },
  )
  expect([...sqlStates]).toEqual(expect.arrayContaining(['E 08P01', 'E 22P03', 'E 26000']))
  expect(sqlStates).not.toContain('E XX000')
  expect(await (await RawPostgres.open(fuzzed.port)).exchange(query('begin'))).toContain('Z T')
})
