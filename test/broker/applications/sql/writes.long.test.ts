// CREATE TABLE, INSERT, UPDATE, DELETE, MERGE and transactions, through a session on a real broker.

import * as fc from 'fast-check'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { EngineProcess } from '../../../../broker/applications/sql/session/engine-process.ts'
import type { Requester } from '../../../../broker/applications/sql/session/read/requester.ts'
import {
  type ExecuteOptions,
  SqlSession,
} from '../../../../broker/applications/sql/session/session.ts'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { type Client, connect } from '../../../../client/index.ts'
import { partitionForKey } from '../../../../wire/batches/partitioner.ts'
import { deletionProtectionKey } from '../../../../wire/deletion-protection.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import {
  openSql,
  resultsOf,
  type TestSql,
} from '../../../support/broker/applications/sql/harness.ts'
import { storageBrokers } from '../../../support/broker/cluster/storage-brokers.ts'
import { testSeed } from '../../../support/seed.ts'

let broker: RunningBroker
let client: Client
let sql: TestSql
let other: TestSql
let engine: EngineProcess

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  client = await connect(broker.url)
  ;[sql, other] = await Promise.all([openSql(broker.url), openSql(broker.url)])
  engine = new EngineProcess({ isConfined: true })
})

afterAll(async () => {
  engine.close()
  await Promise.all([sql.close(), other.close(), client.close()])
  await broker.close()
})

const rows = async (text: string, options?: ExecuteOptions) => (await sql.run(text, options)).rows
const count = async (name: string) => Number((await rows(`select count(*) from ${name}`))[0]?.[0])
const errorOf = (text: string, options?: ExecuteOptions): Promise<LogloomError> =>
  sql.run(text, options).then(
    () => expect.unreachable(`no error from ${text}`),
    (error: LogloomError) => error,
  )
const stateOf = async (text: string, options?: ExecuteOptions) =>
  (await errorOf(text, options)).details['sqlState']
const valueOf = async (table: string, key: string) => (await client.table(table).get(key))?.value
const bulk = { isBulk: true }

/** A session whose commits go through `intercept`. */
function intercepted(intercept: (send: () => ReturnType<Requester>) => ReturnType<Requester>) {
  const request: Requester = (op, fields, signal) =>
    /^(commit|publish)$/.test(op)
      ? intercept(() => sql.request(op, fields, signal))
      : sql.request(op, fields, signal)
  return new SqlSession(request, engine)
}

describe('DDL', () => {
  it('makes a table with a primary key, and a topic without retention otherwise', async () => {
    await sql.run('create table keyed (n int, id text, primary key (id)); create table log (n int)')
    await sql.run('create table if not exists KEYED (other int)')
    expect(await client.admin().describeTopic('keyed')).toMatchObject({ table: true })
    expect((await client.admin().describeTopic('log')).config).toMatchObject({
      'logloom.sql.columns': 'n int',
      'retention.ms': '-1',
    })
    expect(await stateOf('create table log (n int)')).toBe('42P07')
    await sql.run('drop table keyed, public.log; drop table if exists keyed')
    expect(await stateOf('drop table log')).toBe('42P01')
  })

  it.each([
    ['(a int unique)', 'UNIQUE'],
    ['(a int references t (a))', 'foreign keys'],
    ['(a int, b int, primary key (a, b))', 'several columns'],
    ['(a double primary key)', 'cannot be DOUBLE'],
    ['(a int, b int as (a + 1))', 'generated'],
    ['(_offset int)', 'metadata column'],
    ['(a nonsense)', 'nonsense'],
    ['()', 'syntax error'],
  ])('rejects %s', async (list, message) => {
    expect((await errorOf(`create table bad ${list}`)).message).toContain(message)
    expect(await stateOf('from bad')).toBe('42P01')
  })

  it('copies a query, and creates nothing if its rows do not fit', async () => {
    const copy = 'create table copied as select range as n, range::text as _key from range($1)'
    expect((await errorOf(copy, { values: [40_000] })).code).toBe('LIMIT_EXCEEDED')
    expect((await sql.run(copy, { values: [2] })).rowCount).toBe(2)
    expect(await rows('select n, _key from copied')).toEqual([
      ['0', '0'],
      ['1', '1'],
    ])
  })

  it('is seen by its own transaction, and by others after the commit', async () => {
    await sql.run('create table early (id int primary key); begin; from early')
    expect((await sql.run('create table late (id int primary key)')).warnings).toEqual([])
    await sql.run('insert into late values (1); insert into early from late')
    await expect(other.run('from late')).rejects.toThrow('does not exist')
    await sql.run('commit')
    expect([await count('late'), await count('early')]).toEqual([1, 1])
    await sql.run('begin; insert into late select id + 1 from early; drop table early')
    expect((await other.run('from early')).rows).toEqual([['1']])
    await sql.run('savepoint s')
    expect(await stateOf('from early')).toBe('42P01')
    await sql.run('rollback to s')
    expect(await stateOf('create table early (n int)')).toBe('25001')
    await sql.run('rollback to s; commit')
    expect([await count('late'), await stateOf('from early')]).toEqual([2, '42P01'])
  })

  it('behaves like a model of tables, transactions and savepoints', async () => {
    const name = fc.constantFrom('model_a', 'model_b')
    const step = fc.oneof(
      fc.tuple(fc.constantFrom('create', 'drop', 'insert', 'insert'), name),
      fc.tuple(fc.constantFrom('savepoint', 'rollback to'), fc.constant('s')),
    )
    const transaction = fc.tuple(fc.array(step, { size: 'small' }), fc.boolean())
    let committed: Record<string, string[]> = {}
    let id = 0
    const stateIn = async (session: TestSql) => {
      const names = (await session.session.relations()).map(each => each.name)
      const state: Record<string, unknown[]> = {}
      for (const each of names.filter(each => each.startsWith('model_')))
        state[each] = (await session.run(`from ${each} order by 1`)).rows.flat()
      return state
    }
    for (const [steps, isCommitted] of await fc.sample(transaction, {
      numRuns: 30,
      seed: testSeed,
    })) {
      let [state, saved] = [committed, committed]
      await sql.run('begin; savepoint s')
      for (const [verb, table] of steps) {
        const { [table]: ids, ...others } = state
        if (verb === 'savepoint') saved = state
        else if (verb === 'rollback to') state = saved
        else if (verb === 'drop') state = others
        else
          state = {
            ...state,
            [table]: verb === 'insert' ? [...(ids ?? []), `${++id}`] : (ids ?? []),
          }
        const create = `create table if not exists ${table} (id int primary key)`
        const texts: Record<string, string> = {
          create,
          insert: `${create}; insert into ${table} values (${id})`,
          drop: `drop table if exists ${table}`,
        }
        // Reading a table first would forbid replacing it.
        if (verb === 'insert' && committed[table] !== undefined && ids !== undefined)
          await sql.run(
            `drop table ${table}; ${create}; insert into ${table} values (${[...ids, id].join('), (')})`,
          )
        else await sql.run(texts[verb] ?? `${verb} s`)
      }
      expect([await stateIn(sql), await stateIn(other)]).toEqual([state, committed])
      await sql.run(isCommitted ? 'commit' : 'rollback')
      if (isCommitted) committed = state
      expect(await stateIn(other)).toEqual(committed)
    }
  })

  it.each([
    ['a write to it', 'insert into $ values (2)', 'CONFLICT'],
    ['a write to another table that it has read', 'insert into $_log values (2)', 'CONFLICT'],
    ['its replacement', 'drop table $; create table $ (id int primary key)', 'CONFLICT'],
  ])('drops nothing if the commit comes after %s', async (name, text, code) => {
    const on = (each: string): string => each.replaceAll('$', name.replaceAll(' ', '_'))
    await sql.run(
      on('create table $ (id int primary key); create table $_log (id int primary key)'),
    )
    await sql.run(on('begin; from $; from $_log; drop table $; insert into $_log values (1)'))
    await sql.run(on('create table $ (other int)'))
    await other.run(on(text))
    expect((await errorOf('commit')).code).toBe(code)
    expect((await sql.run(on('from $'))).columns).toMatchObject([{ name: 'id' }])
    expect(await rows(on('from $_log where id = 1'))).toEqual([])
  })

  it('rejects the DROP of a protected table before anything commits', async () => {
    await sql.run('create table shielded (n int); create table shielded_log (n int)')
    await sql.run('begin; insert into shielded_log values (1); drop table shielded')
    await client.admin().alterTopic('shielded', { [deletionProtectionKey]: 'true' })
    expect((await errorOf('commit')).code).toBe('TOPIC_PROTECTED')
    expect((await errorOf('begin; drop table shielded')).code).toBe('TOPIC_PROTECTED')
    await sql.run('rollback')
    expect(await count('shielded_log')).toBe(0)
  })
})

describe('a query with DDL', () => {
  const exists = (name: string) =>
    client
      .admin()
      .listTopics()
      .then(topics => topics.some(({ topic }) => topic === name))

  it.each([
    ['a syntax error', 'drop table $; creat table x (n int)', {}],
    ['a syntax error after COMMIT', 'drop table $; commit; selec 1', {}],
    ['a syntax error in bulk mode', 'drop table $; drop table a.b.c d', bulk],
    ['an unknown column', 'drop table $; select typo', {}],
    ['a missing table', 'drop table $, missing', {}],
    ['an error inside BEGIN', 'begin; drop table $; select typo; commit', {}],
    [
      'a violation in its successor',
      'drop table $; create table $ (m int not null); insert into $ values (null)',
      {},
    ],
  ])('drops nothing after %s', async (name, text, options) => {
    const on = (each: string): string => each.replaceAll('$', name.replaceAll(' ', '_'))
    await sql.run(on('create table $ as select 1 as n'))
    await errorOf(on(text), options)
    await sql.run('rollback')
    expect(await rows(on('select n from $'))).toEqual([['1']])
  })

  it('leaves no topic behind if a statement or the commit fails', async () => {
    await errorOf('create table unborn as select 1 as n; select typo')
    const session = intercepted(() => Promise.reject(new LogloomError('READ_ONLY', 'injected')))
    await expect(resultsOf(session, 'create table unborn as select 1 as n')).rejects.toThrow(
      /^injected$/,
    )
    await sql.run('begin; savepoint s')
    await errorOf('create table unborn (n int); insert into unborn values (1); select typo')
    await sql.run('rollback to s; commit')
    expect(await exists('unborn')).toBe(false)
  })

  it('replaces a table, also if what it has read changes before the commit', async () => {
    await sql.run(`create table origin (id int primary key); insert into origin values (1);
      create table report (old int); insert into report values (0)`)
    let attempts = 0
    const session = intercepted(async send => {
      if (attempts++ % 3 === 0) await other.run(`insert into origin values (${attempts + 1})`)
      return send()
    })
    await resultsOf(
      session,
      'drop table report; create table report (id int primary key); insert into report from origin',
    )
    expect(await rows('from report order by 1')).toEqual([['1'], ['2']])
    await sql.run('create table brief (n int); insert into brief values (1); drop table brief')
    await sql.run('begin; drop table report; create table kept (n int); rollback')
    expect(await Promise.all(['brief', 'report', 'kept'].map(exists))).toEqual([false, true, false])
  })

  it('matches a quoted name exactly', async () => {
    await sql.run('create table "Cased" (n int); create table "my.topic-1" (n int)')
    await sql.run('drop table if exists "cased", public."CASED"')
    expect((await errorOf('drop table "cased"')).hint).toContain('"Cased"')
    await sql.run('drop table cased, "my.topic-1" cascade')
    expect(await Promise.all(['Cased', 'my.topic-1'].map(exists))).toEqual([false, false])
  })
})

describe('statements', () => {
  it('enforces constraints, and supports upserts, RETURNING and MERGE', async () => {
    await sql.run(`
      create table stock (sku text primary key, n int not null default 5 check (n >= 0));
      insert into stock values ('a', 1), ('b', default)`)
    expect(await valueOf('stock', 'b')).toBe('{"sku":"b","n":5}')
    expect(await stateOf("insert into stock values ('c', 1), ('a', 1)")).toBe('23505')
    expect(await stateOf("update stock set sku = 'a' where sku = 'b'")).toBe('23505')
    expect(await stateOf('update stock set n = n - 2')).toBe('23514')
    expect(await stateOf("insert into stock select 'c', null")).toBe('23502')
    const upsert = 'on conflict do update set n = stock.n + excluded.n + ? returning *'
    for (const [source, n] of [
      ['values (?, 1)', '12'],
      ['select ?, 1', '23'],
    ])
      expect(await rows(`insert into stock ${source} ${upsert}`, { values: ['a', 10] })).toEqual([
        ['a', n],
      ])
    expect(
      await rows("update stock s set n = (select sum(n) from stock) where s.sku = 'b' returning *"),
    ).toEqual([['b', '28']])
    const merged = await sql.run(`
      merge into stock using (values ('a'), ('z')) v(sku) on stock.sku = v.sku
      when matched then delete when not matched then insert values (v.sku, 0)`)
    expect(merged).toMatchObject({ command: 'MERGE', rowCount: 2 })
    expect(await sql.run("delete from stock where sku = 'b'")).toMatchObject({
      rowCount: 1,
      recordsRead: 1,
    })
    expect(await rows('from stock')).toEqual([['z', '0']])
    await client.table('stock').put('bad', '{"n":-1}')
    expect((await sql.run('truncate stock')).rowCount).toBe(2)
  })

  it('writes the result of a PIVOT, and expands the columns of a MERGE', async () => {
    await sql.run('create table wide (id int primary key, a int)')
    const pivot = (id: number) => `pivot (select ${id} as id, 'a' as k, 1 as v) on k using sum(v)`
    await sql.run(`insert into wide ${pivot(1)} on conflict do nothing returning id`)
    await sql.run(
      `merge into wide using (${pivot(2)}) using (id) when not matched then insert by name`,
    )
    await sql.run(`merge into wide using (select 2 as id) x cross join (select 5 as a) y on wide.id = x.id
      when matched and case when y.a > 0 then true end then update set *`)
    expect(await rows('from wide order by id')).toEqual([
      ['1', '1'],
      ['2', '5'],
    ])
  })

  it('reads back every value exactly', async () => {
    const values = {
      'decimal(38,10)': "'1234567890123456789012345678.0123456789'",
      bigint: '9223372036854775807',
      hugeint: "'-170141183460469231731687303715884105727'",
      double: "'NaN'",
      float: '0.1',
      blob: String.raw`'\x00\xFF"'`,
      timestamptz: "'2026-01-02 03:04:05.678901+02'",
      timestamp_ns: "'2026-01-02 03:04:05.123456789'",
      date: "'infinity'",
      interval: "'1 month 2 days 3 microseconds'",
      text: `'é "\\ ' || chr(10) || chr(0)`,
      json: `'{"a":[1.0,12345678901234567890]}'`,
      'struct(d decimal(20,2), b blob, l double[])':
        "{d: 123456789012345678.91, b: 'x', l: ['-inf'::double, null]}",
    }
    const entries = Object.entries(values)
    const typed = `select ${entries.map(([type, value]) => `(${value})::${type}`).join()}`
    await sql.run(
      `create table typed (${entries.map(([type], i) => `c${i} ${type}`).join()}); insert into typed ${typed}`,
    )
    expect(await rows('from typed')).toEqual(await rows(typed))
  })

  it("keeps the other fields and the expiry of the SDK's rows, also under a new key", async () => {
    await client.admin().createTable('users')
    const users = client.table('users')
    await users.put('ann', '{"n":1,"big":12345678901234567890.10,"tags":[ 1 ]}', {
      ttlMs: 3_600_000,
    })
    const { expiresAt } = (await users.get('ann')) ?? {}
    await sql.run("update users set n = n + 1, _key = 'al' where _key = 'ann'")
    const merge = `
      merge into users using (values ('al', 'bob'), ('none', 'di')) v(old, new) on _key = old
      when matched then update set _key = new when not matched then insert (_key, n) values (new, 9)
      returning _key, n`
    expect((await rows(merge)).map(String).sort()).toEqual(['bob,2', 'di,9'])
    expect([await valueOf('users', 'al'), await valueOf('users', 'di')]).toEqual([
      undefined,
      '{"n":9}',
    ])
    expect(await users.get('ann')).toBeUndefined()
    expect(await users.get('bob')).toMatchObject({
      value: '{"n":2,"big":12345678901234567890.10,"tags":[ 1 ]}',
      expiresAt,
    })
    expect((await errorOf('update users set n = n * 1.1')).message).toContain('would change')
    await sql.run("insert into users (_key, n) values ('bob', 7), ('cy', 3) on conflict do nothing")
    await sql.run("insert into users (_key, _value) values ('raw', 'text')")
    expect([await valueOf('users', 'cy'), await valueOf('users', 'raw')]).toEqual([
      '{"n":3}',
      'text',
    ])
    expect((await errorOf("update users set n = 1 where _key = 'raw'")).message).toContain(
      'not a JSON object',
    )
    await users.put('held', '{"n":0}', { lease: await client.lease({ ttlMs: 3_600_000 }) })
    expect((await errorOf("update users set n = 1 where _key = 'held'")).message).toContain('lease')
  })

  it('rejects a fraction for an inferred integer, unless it is cast', async () => {
    await client.admin().createTable('whole_numbers')
    await client.table('whole_numbers').put('a', '{"n":1,"h":100000000000000000000}')
    const update = 'update whole_numbers set'
    const insert = 'insert into whole_numbers (_key, n)'
    for (const text of [
      `${update} n = $1`,
      `${update} n = n::bigint / 2`,
      `${update} h = 1.5`,
      `${update} n = x from (select 1::bigint a, 1.5 x)`,
      `${update} (h, n) = (case when n is distinct from 0 then [1, 2][1] end, 1e-30) where true`,
      `merge into whole_numbers using (select 'b' _key, 1.5 n) using (_key) when not matched then insert by name`,
      `merge into whole_numbers using (select 1.5 x) on false when not matched then insert values ('b', x, 1)`,
      `${insert} values ('b', 1) union all select 'c', 1.5`,
      `${insert} values ('b', $1)`,
      `${insert} select 'b', $1`,
      `${insert} select 'b', 1.5`,
      `${insert} values ('a', 1) on conflict do update set n = excluded.n / 2`,
    ])
      expect((await errorOf(text, { values: ['1.5'] })).message, text).toMatch(
        /would (be rounded|change)/,
      )
    await sql.run(`
      ${update} n = '4.0', h = 1.2::hugeint; ${update} n = (n * 1.1)::bigint;
      ${insert} select 'b', cast(x as bigint) from (values (2.2)) v(x) where x::text <> 'a'`)
    expect(await rows('select n, h from whole_numbers order by _key')).toEqual([
      ['4', '1'],
      ['2', null],
    ])
  })

  it('rounds a number to a declared integer, but never a string', async () => {
    await sql.run(
      'create table rounded (id int primary key, n int); insert into rounded values (1, 1.5)',
    )
    for (const text of [
      'insert into rounded values (2, $1)',
      'insert into rounded select 2, $1',
      "update rounded set n = id || '.5'",
      'update rounded set n = coalesce($1, n)',
      'delete from rounded where n = $1',
      "from rounded where n in (0, '1.5')",
    ])
      expect((await errorOf(text, { values: ['1.5'] })).message, text).toMatch(
        /would (be rounded|change)/,
      )
    expect(await rows("from rounded where n = '1.5'::int")).toEqual([['1', '2']])
  })

  it('takes numbers in string parameters as PostgreSQL does', async () => {
    await sql.run(`create table balances (id text primary key, n int, d decimal(12,2));
      insert into balances values ('1', 1, 46), ('46.004', 1, 0)`)
    const run = async (text: string, ...values: string[]) => (await sql.run(text, { values })).rows
    expect(await run('select id from balances where d > $1', '45.999')).toEqual([['1']])
    expect(await run('select id from balances where d in ($1, $2)', '46.004', '4e-3')).toEqual([])
    const update = 'update balances set n = n + ?, d = d * ? where id = ? and d < ?'
    await run(update, '-3', '1.005', '1', '46.001')
    expect(await rows("select n, d from balances where id = '1'")).toEqual([['-2', '46.23']])
    expect(await run('select $1 + 1, $1 || 1', '2')).toEqual([['3', '21']])
    await run('update balances set d = $1 where id <> $2', '1.239', '1.239')
    expect(await rows('select distinct d from balances')).toEqual([['1.24']])
    const both = 'select id from balances where id = $1 and d < $2'
    expect(await run(both, '1', '1.244')).toEqual([['1']])
    expect(await run(both, '46.004', '46.004')).toEqual([['46.004']])
  })

  it('hints at text extraction when a nested JSON string is compared', async () => {
    const error = await errorOf(`from (select '{"city":"Oslo"}'::json a) where a.city = 'Oslo'`)
    expect(error.hint).toContain("->>'b'")
  })

  it('writes an unchanged field over a new _value, and returns the row by its name', async () => {
    await client.admin().createTable('docs')
    await client.table('docs').put('a', '{"n":1,"m":2}')
    for (const text of [
      `update docs set _value = '{"n":5,"x":0}', n = n`,
      `insert or replace into docs (_key, _value, n) values ('a', '{"n":6,"x":0}', 1)`,
      `insert or replace into docs by name select 'a' _key, '{"n":7,"x":0}' _value, 1 n`,
    ]) {
      await sql.run(text)
      expect(await valueOf('docs', 'a')).toBe('{"n":1,"x":0}')
    }
    const row = '{"_key":"a","n":2,"x":0}'
    const returning = 'update docs set n = 2 returning docs, to_json(docs), docs.n'
    const { columns } = await sql.session.describe(returning)
    expect(await sql.run(returning)).toMatchObject({ columns, rows: [[row, row, '2']] })
    expect(await rows('update docs d set n = 2 returning d')).toEqual([[row]])
    for (const text of [
      'n = 3 returning _value',
      "_value = '{}' returning *",
      'n = 3 returning _revision',
    ])
      expect((await errorOf(`update docs set ${text}`)).message).toContain('RETURNING cannot')
  })

  it('rejects an upsert that would drop one of two rows with the same key', async () => {
    await sql.run('create table counts (id int primary key, n int)')
    const add = 'on conflict do update set n = counts.n + excluded.n'
    for (const text of [
      `insert into counts values (1, 1), (1, 2) ${add}`,
      `insert into counts select 1, 1 from range(2) ${add} returning n`,
      'insert or replace into counts values (1, 1), (1, 2)',
    ])
      expect(await stateOf(text), text).toBe('21000')
    await sql.run(`
      insert into counts values (1, 1), (1, 2) on conflict do nothing;
      insert into counts values (1, 5), (2, 5) ${add} where false returning n`)
    expect(await rows('select n from counts order by id')).toEqual([['1'], ['5']])
  })

  it.each([
    ['timestamptz', "'2026-01-02 03:04:05.6+02'"],
    ['timestamp', "'2026-01-02 03:04:05'"],
    ['date', "'2026-01-02'"],
    ['decimal(5,2)', '1.5'],
    ['uuid', "'F0000000-0000-0000-0000-00000000000A'"],
    ['ubigint', '18446744073709551615'],
  ])('finds a row by its %s key', async (type, key) => {
    await sql.run(
      `drop table if exists by_key; create table by_key (id ${type} primary key, n int)`,
    )
    await sql.run(`insert into by_key values (${key}, 1)`)
    await sql.run(`update by_key set n = 2 where id = ${key}`)
    expect(await rows(`select n from by_key where id = ${key}`)).toEqual([['2']])
  })

  it('writes no text to a topic whose values have a schema', async () => {
    await client.producer().send('encoded', { value: Uint8Array.of(0, 0, 0, 0, 1, 2) })
    const error = await errorOf(`insert into encoded (_value) values ('{"n":1}')`)
    expect(error.message).toContain('have a schema')
  })

  it('appends to a plain topic, partitioned by key', async () => {
    await client
      .admin()
      .createTopic('events', { partitions: 5, config: { 'max.message.bytes': '300' } })
    await sql.run(
      `insert into events (_key, _value, _headers) select 'k' || range, '{"n":1}', '{"h":"v"}' from range(100)`,
    )
    await sql.run("insert into events (_key, n, _timestamp) values ('k0', 2, '2020-01-01')")
    const found = await rows("select _key, _partition, _headers->>'h' from events where n = 1")
    expect(found).toHaveLength(100)
    for (const [key, ...rest] of found)
      expect(rest).toEqual([String(partitionForKey(Buffer.from(key ?? ''), 5)), 'v'])
    expect(await rows('select _timestamp from events where n = 2')).toEqual([
      ['2020-01-01T00:00:00Z'],
    ])
    expect(await stateOf('delete from events')).toBe('0A000')
  })

  it('rejects writes in a CTE, at an earlier position and in a read-only transaction', async () => {
    await sql.run('create table guarded (id int primary key)')
    const insert = 'insert into guarded values (1)'
    for (const outer of ['from w', 'insert into guarded values (2)'])
      expect(await stateOf(`with w as (${insert} returning *) ${outer}`)).toBe('0A000')
    expect(await stateOf(insert, { asOf: (await sql.run('select 1')).position })).toBe('25006')
    expect(
      await stateOf(`start transaction isolation level serializable, read only; ${insert}`),
    ).toBe('25006')
    expect(await stateOf('select 1')).toBe('25P02')
    expect((await sql.run('commit')).command).toBe('ROLLBACK')
    expect(await count('guarded')).toBe(0)
  })
})

it('reads on a read-only broker, and rejects its writes', async () => {
  const { start } = await storageBrokers()
  const writable = await openSql((await start()).url)
  onTestFinished(() => writable.close())
  await writable.run('create table t (id int primary key); insert into t values (1)')
  const readOnly = await openSql((await start({ readOnly: true })).url)
  onTestFinished(() => readOnly.close())
  for (const text of ['delete from t', 'drop table t', 'create table u (n int)'])
    await expect(readOnly.run(text)).rejects.toMatchObject({ code: 'READ_ONLY' })
  expect((await readOnly.run('from t')).rows).toEqual([['1']])
})

describe('transactions', () => {
  it('reads its own writes, which others see only after the commit', async () => {
    await sql.run(
      'create table a (id int primary key); create table b (id int); insert into a values (1), (2)',
    )
    await sql.run(`
      begin; delete from a where id = 1; insert into a values (3); insert into b from a;
      savepoint s; insert into b from b`)
    expect(await count('b')).toBe(4)
    await errorOf('insert into a values (3)')
    await sql.run('rollback to savepoint s')
    expect((await other.run('from b')).rows).toEqual([])
    await sql.run('commit')
    expect(await rows('from a join b using (id) order by 1')).toEqual([['2'], ['3']])
  })

  it('writes nothing and reports no count if a later statement of the text fails', async () => {
    await sql.run('create table whole (id int primary key)')
    const events = sql.session.execute('insert into whole values (1); insert into whole values (1)')
    await expect(events.next()).rejects.toThrow('duplicate key')
    await sql.run('insert into whole values (2)', { isPipelined: true })
    expect((await other.run('from whole')).rows).toEqual([])
    await sql.session.sync()
    expect(await rows('from whole')).toEqual([['2']])
  })

  it.each([
    ['write skew', 2, 'from $ where id = 1', 'update $ set n = 1 where id = 1'],
    ['an absent key', 2, 'from $ where id = -1', 'insert into $ values (-1, 0)'],
    ['a phantom', 2, 'select count(*) from $', 'insert into $ values (-1, 0)'],
    ['a phantom in a large table', 1500, 'select count(*) from $', 'insert into $ values (-1, 0)'],
  ])('rejects %s', async (name, size, read, write) => {
    const on = (text: string): string => text.replace('$', name.replaceAll(' ', '_'))
    await sql.run(on('create table $ (id int primary key, n int)'))
    await sql.run(on(`insert into $ select range, 0 from range(${size})`), bulk)
    const transaction = `begin; ${on(read)}; ${on('update $ set n = n + 1 where id = 0')}`
    await sql.run(transaction)
    await other.run(on(write))
    expect((await errorOf('commit')).code).toBe('CONFLICT')
    await sql.run(`${transaction}; commit`)
    expect(await rows(on('select n from $ where id = 0'))).toEqual([['1']])
  })

  it('keeps exact balances under racing transfers', async () => {
    await sql.run(
      'create table accounts (id int primary key, n int); insert into accounts values (0, 100), (1, 100)',
    )
    const transfer =
      'update accounts set n = n - $2 where id = $1; update accounts set n = n + $2 where id = 1 - $1'
    await Promise.all(
      [sql, other].map(async (each, id) => {
        for (let i = 0; i < 4; i++) await each.run(transfer, { values: [id, 1 + 2 * id] })
      }),
    )
    expect(await rows('select n from accounts order by id')).toEqual([['108'], ['92']])
  })

  it('retries after a conflict, and shows only the last attempt', async () => {
    await sql.run('create table hot (id int primary key, n int); insert into hot values (0, 0)')
    let attempts = 0
    const session = intercepted(async send => {
      if (attempts++ === 0) await other.run('update hot set n = 10')
      return send()
    })
    expect(await resultsOf(session, 'update hot set n = n + 1 returning n')).toMatchObject([
      { rows: [['11']] },
    ])
  })

  it('resolves a lost response, or reports that the outcome is unknown', async () => {
    await sql.run('create table once (n int)')
    const errors = ['CONNECTION_CLOSED', undefined, 'TIMEOUT', 'AUTHORIZATION_FAILED'] as const
    let attempts = 0
    const session = intercepted(async send => {
      const [response, code] = [await send(), errors[attempts++]]
      if (code === undefined) return response
      throw new LogloomError(code, 'injected')
    })
    await resultsOf(session, 'insert into once values (1)')
    await expect(resultsOf(session, 'insert into once values (2)')).rejects.toMatchObject({
      code: 'OUTCOME_UNKNOWN',
    })
    expect(await rows('from once')).toEqual([['1'], ['2']])
  })
})

describe('large writes', () => {
  it('are rejected whole, even from an endless query', async () => {
    await sql.run(
      'create table rows (id bigint primary key, n int); create table records (n bigint)',
    )
    for (const text of [
      'insert into rows select range, 0 from range(1001)',
      'insert into records from range(1e15::bigint)',
    ])
      expect(await errorOf(text)).toMatchObject({
        code: 'LIMIT_EXCEEDED',
        hint: expect.stringContaining('--bulk'),
      })
    expect([await count('rows'), await count('records')]).toEqual([0, 0])
    await sql.run('insert into rows select range, 0 from range(1000); update rows set n = 1')
    expect(await rows('select sum(n) from rows')).toEqual([['1000']])
  })

  it('neither lose nor duplicate a row if a change of keys stops early', async () => {
    await sql.run('create table moved (id int primary key, n int)')
    await sql.run('insert into moved select range, range from range(1200)', bulk)
    const expectIntact = async () =>
      expect(await rows('select count(*), count(distinct n) from moved')).toEqual([
        ['1200', '1200'],
      ])
    for (const text of [
      'update moved set id = id + 1',
      'merge into moved using (select 1) on true when matched then update set id = id + 1 when not matched then insert values (0, 0)',
    ])
      expect(await errorOf(text, bulk)).toMatchObject({
        code: 'LIMIT_EXCEEDED',
        details: { rowsWritten: 0 },
      })
    // Cycles, chains and single moves.
    for (const id of ['(id + 400) % 1200', 'id + 400', '-1 - id']) {
      let commits = 0
      const session = intercepted(send =>
        commits++ === 0 ? send() : Promise.reject(new LogloomError('READ_ONLY', 'injected')),
      )
      await expect(resultsOf(session, `update moved set id = ${id}`, bulk)).rejects.toThrow(
        /had written .* injected/,
      )
      await expectIntact()
    }
    await sql.run('update moved set id = n + 10000', bulk)
    expect(await rows('select count(*), min(id - n) from moved')).toEqual([['1200', '10000']])
  })

  it('commit in parts in bulk mode, and count the rows before an error', async () => {
    await sql.run('create table many (id int primary key, n int); create table appended (n int)')
    await sql.run('insert into many select range, 0 from range(35000)', bulk)
    expect((await sql.run('update many set n = n + 1', bulk)).rowCount).toBe(35_000)
    await sql.run(
      'insert into many select range % 2048, 1 from range(4096) on conflict do update set n = n + 1',
      bulk,
    )
    await sql.run(
      'insert into appended select n from many; delete from many where id >= 3000',
      bulk,
    )
    expect(await rows('select count(*), sum(n) from appended')).toEqual([
      ['35000', String(35_000 + 4096)],
    ])
    const error = await errorOf('insert into many select 5499 - range, 0 from range(3000)', bulk)
    expect(error.details).toMatchObject({
      sqlState: '23505',
      rowsWritten: (await count('many')) - 3000,
    })
    expect(error.message).toMatch(/had written [1-9]\d+ rows/)
  })
})

describe('a bulk write that meets concurrent writes', () => {
  const size = 2100
  let tables = 0
  /** `interfere` runs before each commit, with the number of earlier ones. */
  async function race(text: string, interfere: (commits: number) => string | undefined) {
    const name = `raced_${tables++}`
    const on = (each: string): string => each.replaceAll('$', name)
    await sql.run(on('create table $ (id int primary key, n int)'))
    await sql.run(on(`insert into $ select range, 0 from range(${size})`), bulk)
    let commits = 0
    const session = intercepted(async send => {
      const write = interfere(commits++)
      if (write !== undefined) await other.run(on(write), bulk)
      return send()
    })
    const outcome = resultsOf(session, on(text), bulk).then(results => results[0])
    const counts = () => rows(on('select n, count(*) from $ group by n order by n'))
    return { outcome, counts }
  }
  const source = `(select range::int as id from range(${size}))`

  it.each([
    'update $ set n = n + 100',
    'update $ set n = n + 100 + (select max(n) from $)',
    `update $ set n = n + 100 from ${source} s where s.id = $.id`,
    'update $ set n = n + 100, id = id + 10000',
    `insert into $ select id, 7 from ${source} on conflict do update set n = $.n + 100`,
    `merge into $ using ${source} s on s.id = $.id when matched then update set n = n + 100 when not matched then insert values (s.id, 7)`,
  ])('applies each row once, to its current version: %s', async text => {
    const { outcome, counts } = await race(`${text} returning n`, commits =>
      commits === 0 ? 'update $ set n = 1 where id % 100 = 5' : undefined,
    )
    const result = await outcome
    expect(await counts()).toEqual([
      ['100', String(size - 21)],
      ['101', '21'],
    ])
    expect([result?.rowCount, result?.rows.length, result?.columns.length]).toEqual([size, size, 1])
    expect(result?.rows.filter(([n]) => n === '101')).toHaveLength(21)
  })

  it('leaves a row that no longer matches, or is gone', async () => {
    const { outcome, counts } = await race('delete from $ where n = 0', commits =>
      commits === 0 ? 'update $ set n = 1 where id = 5; delete from $ where id = 6' : undefined,
    )
    expect((await outcome)?.rowCount).toBe(size - 2)
    expect(await counts()).toEqual([['1', '1']])
  })

  it('updates a row that was inserted while an upsert ran', async () => {
    const upsert = 'insert into $ values (-1, 7), (-2, 7) on conflict do update set n = $.n + 100'
    const { outcome, counts } = await race(upsert, commits =>
      commits === 0 ? 'insert into $ values (-1, 1)' : undefined,
    )
    expect((await outcome)?.rowCount).toBe(2)
    expect((await counts()).slice(1).flat()).toEqual(['7', '1', '101', '1'])
  })

  it('writes all other rows if one keeps changing, and names its key', async () => {
    const { outcome, counts } = await race(
      'update $ set n = n + 100',
      () => 'update $ set n = n - 1 where id = 5',
    )
    await expect(outcome).rejects.toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining("'5'"),
      hint: expect.not.stringContaining('again'),
      details: { keys: ['5'], rowsWritten: size - 1, sqlState: '55000' },
    })
    expect((await counts()).at(-1)).toEqual(['100', String(size - 1)])
  })

  it.each([
    ['insert into twice select range from range(1500)', 1, bulk],
    ['insert into twice values (-1); insert into twice values (-2)', 1, bulk],
    ['insert into twice values (-3); commit; insert into twice values (-4)', 1, {}],
  ])('never advises a repeat after a part has committed: %s', async (text, passed, options) => {
    await sql.run('create table if not exists twice (id int primary key)')
    let commits = 0
    const failure = new LogloomError('READ_ONLY', 'injected', {}, { hint: 'wait; then try again' })
    const session = intercepted(send => (commits++ < passed ? send() : Promise.reject(failure)))
    await expect(resultsOf(session, text, options)).rejects.toMatchObject({
      retriable: false,
      hint: expect.stringMatching(/^wait; a repeat would apply those writes twice/),
    })
  })
})
