// Inferred types where they meet other features. ../differential/ compares their values with a model.

import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { ExecuteOptions } from '../../../../../broker/applications/sql/session/session.ts'
import { type RunningBroker, startBroker } from '../../../../../broker/index.ts'
import { type Client, connect } from '../../../../../client/index.ts'
import { sqlColumnsKey } from '../../../../../wire/sql.ts'
import { openSql, type TestSql } from '../../../../support/broker/applications/sql/harness.ts'

const events = [
  '{"id":1,"a":{"t":99.6,"s":"Oslo","n":null,"l":[1,2]},"items":[{"q":1,"p":2.5},{"q":3}],"bal":"0.40","mix":5,"nul":null}',
  '{"id":2,"a":{"s":"Rome","t":100,"sub":{"x":1,"y":2}},"items":[],"bal":"0","mix":"25"}',
  '{"id":3,"a":{"t":250,"sub":{ "y": 2.0, "x": 1 }},"bal":"1e-30"}',
]
const lateCount = 40_000

let broker: RunningBroker
let client: Client
let sql: TestSql

async function table(name: string, values: readonly string[], definition?: string): Promise<void> {
  const config = definition === undefined ? {} : { [sqlColumnsKey]: definition }
  await client.admin().createTable(name, { config })
  await Promise.all(values.map((value, i) => client.table(name).put(`k${i + 1}`, value)))
}

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  client = await connect(broker.url)
  sql = await openSql(broker.url)
  await table('t', events)
  await table('declared', events, 'id int, a json')
  await table('nested', ['{"id":1,"a":{"mix":"10","any":[]}}', '{"id":2,"a":{"mix":9,"any":1}}'])
  await client.admin().createTopic('late', { partitions: 1 })
  const producer = client.producer()
  const valueOf = (id: number) => ({
    id,
    pad: 'x'.repeat(300),
    ...(id === lateCount - 1000
      ? { n: 1.5, s: 5, a: { v: 0.5 }, extra: true }
      : { n: 1, s: 'a', a: { v: 1 } }),
  })
  await Promise.all(
    Array.from({ length: lateCount }, (_, id) => producer.send('late', { value: valueOf(id) })),
  )
})

afterAll(async () => {
  await Promise.all([sql.close(), client.close()])
  await broker.close()
})

/** Its cells, and its warnings. */
async function shown(text: string, options?: ExecuteOptions): Promise<string> {
  const { rows, warnings } = await sql.run(text, options)
  return [
    rows
      .slice(0, 5)
      .map(row => row.map(String).join())
      .join('; '),
    ...warnings,
  ].join(' ! ')
}

describe('nested fields', () => {
  it.each([
    // As in 0.9.1.
    [
      "select a, a->>'t', a->'n', json_keys(a)[1] from t where id = 1",
      '{"t":99.6,"s":"Oslo","n":null,"l":[1,2]},99.6,null,t',
    ],
    [`select id from t where a.s = '"Oslo"' and a like '%Oslo%'`, '1'],
    ['select a.sub.x, count(*) from t group by a.sub order by 1', '1,2; null,1'],
    // With types.
    ['select max(a.t), count(a.n), max(a.S), max(a.l[1]) from t', '250,0,Rome,1'],
    ['select max(a.t), count(a.n) from declared', '250,0'],
    ['select sum(i.q * i.p), sum(a.n), sum(nul) from t, unnest(items) u(i)', '2.5,null,null'],
    [
      'select items.len(), items[2:], [i.q for i in items] from t where id = 1',
      '2,[{"q":3}],[1,3]',
    ],
    [`select id from t where a.sub = '{"y":2,"x":1}' order by 1`, '2; 3'],
    ['select x, y from (select sub.* from (select a.sub from t where id = 2))', '1,2'],
    [
      'select column_type from (describe select a.sub, items from t)',
      'STRUCT(x BIGINT, y DOUBLE); STRUCT(q BIGINT, p DOUBLE)[]',
    ],
    ['pivot (select a from t where id < 3 and bal <> 0) on a.s using sum(a.t)', '99.6'],
    ['select bal = 0, count(*) from t where id < 3 group by bal = 0 order by 1', 'false,1; true,1'],
    ['select max(mix::int) from t', '25'],
    ["select a.t::text, 'v' || a.t, nullif(bal, 7) from t where id = 2", '100,v100,0'],
    ["select nullif(bal, 0), nullif(a->>'t', 100) from t where id = 1", '0.40,99.6'],
    [
      `select id, a.sub->>'y' from t where a.sub = json_object('y', 2, 'x', 1) order by 1`,
      '2,2; 3,2.0',
    ],
    ['select count(*) from (select a from t except select a from declared)', '0'],
    ["select id from t where exists (from (values ('O%')) v(p) where a.s like p)", '1'],
    [
      "select len(coalesce(items, '[]')), lower(lag(a, 1, null) over (order by id).s) from t order by id",
      '2,null; 0,oslo; 0,rome',
    ],
    [
      'select max(b.t) from (select * rename (a as b) from t union all by name select null b)',
      '250',
    ],
    ['select count(*) as items from t having items > 1 and max(len(items)) = 2', '3'],
    ['select coalesce(a.n, a.s, a.t) from t order by id', '"Oslo"; "Rome"; 250'],
    ['select max from (summarize select id from t)', '3'],
    ["select '' in [a.s], '' in a.s from t where id = 1", 'false,true'],
    // Through lists, structs, maps and whole rows.
    [
      'select x[1].l[1], upper(x[1].s), x[1].n is null from (select list(a order by id) x from t)',
      '1,OSLO,true',
    ],
    ['select max(e.a.t) from (select arg_max(t, id) e from t group by id)', '250'],
    ['select max(a.t) from (select unnest(t) from t)', '250'],
    ["select max(x.t), count(x.n) from t, unnest(array[a, a]) u(x) where x.s <> 'Bern'", '100,0'],
    ['select max(t) from (select unnest(list(a), recursive := true) from t)', '250'],
    ['select list_max([x.t for x in list(a) if x.t > 0]), flatten(list(a.l)) from t', '250,[1,2]'],
    ['select map(list(id), list(a))[3].t + 1, arg_max(a, id, 2)[2].s from t', '251,Rome'],
    ["select count(distinct {'s': a.sub}) from t", '2'],
    ['select list(a order by id)[2] from t', '{"s":"Rome","t":100,"sub":{"x":1,"y":2}}'],
    ["select id from t order by a->'t'", '1; 2; 3'],
    ["select max(a->'t'), min(lower(a->'s')) from t where (a->'t') > '99'", '250,oslo'],
    ['select id from (from t where id < 3) join (select 0 bal) using (bal)', '2'],
    ['select arg_min(id, (a.mix::int, id)) from nested', '2'],
    ['select arg_min(id, (a.any, id)) from nested', '2'],
  ])('answers %s', async (text, expected) => {
    expect(await shown(text)).toBe(expected)
  })

  it('names columns as the statement spells them', async () => {
    const { columns } = await sql.run(
      'select a.t, max(a.l[1]), bal = 0 from t where id < 3 group by all',
    )
    expect(columns.map(({ name }) => name)).toEqual(['t', 'max(a.l[1])', '(bal = 0)'])
  })

  it.each([
    ['select mix from t', /mix of "t" has numbers and strings/],
    ['select a.tt from t', /no record that was read has a value in field a.tt/],
  ])('warns of %s', async (text, warning) => {
    expect((await sql.run(text)).warnings.join()).toMatch(warning)
  })

  it.each([
    ['select max(mix) from t', /numbers and strings/],
    ['select mix from t order by 1', /numbers and strings/],
    ['select list_max(list(mix)) from t', /numbers and strings/],
    ['select arg_min(id, (a.mix, id)) from nested', /numbers and strings/],
    ["select id from nested order by {'m': a.mix}", /numbers and strings/],
    ['select list_min(list(a.mix)) from nested', /numbers and strings/],
    ['select id from nested order by [a.mix]', /numbers and strings/],
    ['select id from t full join (select 0 bal) using (bal)', /rounded/],
    ["select max(columns('^a$')) from t", /ordered as text/],
    ["select a['' || 'l'][1] from t", /start at 0/],
    ['select a.l[1] from declared', /start at 0/],
    ["select len(a->'l') from t", /with its quotes/],
    ['select a.l[0] from t', /first item is \[1\]/],
    ['select id from t where bal = 0', /1e-30 \(too many digits/],
    [
      "insert into t (_key, a) values ('k1', '{}') on conflict do update set bal = excluded.a.s || '!'",
      /with its quotes/,
    ],
    ["update t set a = struct_update(a, s := 'x')", /absent members/],
  ])('rejects %s', async (text, message) => {
    await expect(sql.run(text)).rejects.toThrow(message)
  })

  it('writes by their types, and keeps what it does not name', async () => {
    await table('w', events.slice(0, 2))
    await sql.run(`delete from w where bal = 0;
      update w set nul = a.t > 99.5, items = list_filter(items, lambda i: i.q > 1) where a.t < 100;
      merge into w using t on w.id = t.id and t.a.t < 100 when matched then update set bal = t.a.s`)
    expect(await shown('select _value from w')).toBe(
      '{"id":1,"a":{"t":99.6,"s":"Oslo","n":null,"l":[1,2]},"items":[{"q":3}],"bal":"Oslo","mix":5,"nul":true}',
    )
  })
})

it('keeps the items and the mixed values that an update passes on', async () => {
  await table('u', ['{"l":[{"s":"ab"},{"s":"c","q":2}],"m":5}', '{"l":[],"m":"7"}', '{}'])
  await sql.run(`update u set m = coalesce(m, 'none'),
    l = list_append(list_filter(list_reverse(l), lambda x: x.s like 'a%'), {'q': 1})`)
  expect(await shown('select _value from u order by _key')).toBe(
    '{"l":[{"s":"ab"},{"q":1}],"m":5}; {"l":[{"q":1}],"m":"7"}; {"l":[{"q":1}],"m":"none"}',
  )
})

describe('a field of strings and objects', () => {
  beforeAll(() =>
    table('packages', [
      '{"author":{"name":"Ann"},"v":1,"l":[{"n":2},"x"]}',
      '{"author":"Bob","v":"2"}',
    ]),
  )

  it.each([
    [
      "select author.name, author->>'name', author from packages order by _key",
      'Ann,Ann,{"name":"Ann"}; null,null,"Bob"',
    ],
    [
      "select _key from packages where author = 'Bob' and author like 'B%' and author in (select 'Bob')",
      'k2',
    ],
    ["select _key from packages join (select 'Bob' author) using (author)", 'k2'],
    ["select author from packages intersect select 'Bob'", 'Bob'],
    ["select if(json_valid(author), author->>'name', author) from packages order by 1", 'Ann; Bob'],
    ['select coalesce(author.name, author::text) from packages order by 1', 'Ann; Bob'],
    ['select sum(x.n) from packages, unnest(l) u(x)', '2'],
  ])('answers %s', async (text, expected) => {
    expect((await shown(text)).split(' ! ')[0]).toBe(expected)
  })

  it('is the stored JSON in a JSON export, and text in CSV', async () => {
    const text = 'select author, v from packages order by _key'
    expect(await shown(text, { textFormat: 'json' })).toBe('{"name":"Ann"},1; "Bob","2"')
    expect(await shown(text, { textFormat: 'csv' })).toMatch(/^{"name":"Ann"},1; Bob,2 !/)
  })
})

it('reads around a lone surrogate, but neither returns nor stores its replacement', async () => {
  await table('cut', [JSON.stringify({ s: 'a\ud83d', c: '', o: { s: 'a\ud83d', n: 1 } })])
  expect(await shown("select o.n from cut where s like 'a%'")).toBe('1')
  for (const text of [
    'select s from cut',
    'select o from cut',
    'update cut set c = s',
    'create table cut2 as from cut',
    "update cut set c = 'y' returning s",
  ]) {
    await expect(sql.run(text), text).rejects.toThrow(/key "k1" has a lone surrogate/)
  }
  await sql.run("update cut set c = 'x' where o.n = 1")
  expect(await shown('select _value from cut')).toBe(
    JSON.stringify({ s: 'a\ud83d', c: 'x', o: { s: 'a\ud83d', n: 1 } }),
  )
})

it('warns if a copy may round a long fraction', async () => {
  await table('long', ['{"d":1234567890.1234567891}'])
  expect(await shown('create table rounded as select d from long')).toMatch(
    /1234567891 at key "k1"/,
  )
})

describe('a record outside the sample', () => {
  it('spells the name of an object differently', async () => {
    await table(
      'cased',
      Array.from({ length: 1100 }, (_, i) => `{"a":{"${i === 600 ? 'O' : 'o'}":{}}}`),
    )
    await expect(sql.run('select count(a.o) from cased')).rejects.toThrow(/"[oO]" and "[oO]"/)
  })

  it.each([
    ['in', 300],
    ['outside', 550],
  ])('spells a member of a map differently, %s the sample', async (name, at) => {
    const members = (i: number): string =>
      `"${i === at ? 'N' : 'n'}":1,"a${i}":0,"b${i}":0${i === at ? ',"Late":1' : ''}`
    const values = Array.from({ length: 1100 }, (_, i) => `{"m":{${members(i)}},${members(i)}}`)
    await client.admin().createTopic(`map_${name}`, { partitions: 1 })
    const producer = client.producer()
    await Promise.all(values.map(value => producer.send(`map_${name}`, { value })))
    for (const field of ['m.n', 'n']) {
      await expect(sql.run(`select sum(${field}) from map_${name}`)).rejects.toThrow(/"n" and "N"/)
    }
    expect(await shown(`select sum(coalesce(m.n, m.N)) from map_${name}`)).toBe('1100')
    expect(await shown(`select sum(m.late) from map_${name}`)).toBe('1')
  })

  it('has an object where the others have a string', async () => {
    await table(
      'rare',
      Array.from({ length: 3100 }, (_, i) => (i === 2999 ? '{"a":{"n":1}}' : '{"a":"x"}')),
    )
    expect(await shown("select count(a->>'n') from rare")).toBe('1')
    expect(await shown('select count(a.n) from rare')).toBe('1')
  })

  it('has an object where the others mix strings and booleans', async () => {
    const valueOf = (id: number): unknown => (id === 39_000 ? { n: 1 } : id % 2 === 0 && 'x')
    await client.admin().createTopic('mix', { partitions: 1 })
    const producer = client.producer()
    await Promise.all(
      Array.from({ length: lateCount }, (_, id) =>
        producer.send('mix', { value: { id, pad: 'x'.repeat(300), a: valueOf(id) } }),
      ),
    )
    expect(await shown('select count(a.n) from mix')).toBe('1')
    expect(await shown('select a from mix where id between 38998 and 39000 order by id')).toBe(
      '"x"; false; {"n":1}',
    )
    const { rowCount, warnings } = await sql.run('select pad, a from mix')
    expect(rowCount).toBe(lateCount)
    expect(warnings.join()).toMatch(/as text, but has the value {"n":1} at .* offset 39000/)
  })

  it('has a field inside one that the sample lacks', async () => {
    const values = Array.from(
      { length: 1100 },
      (_, i) => ({ 550: '{"l":[]}', 551: '{"l":[{"n":1}]}' })[i] ?? '{"id":0}',
    )
    await client.admin().createTopic('inner', { partitions: 1 })
    const producer = client.producer()
    await Promise.all(values.map(value => producer.send('inner', { value })))
    expect(await shown('select sum(l[1].n) from "inner"')).toBe('1')
  })

  it('has a field whose name would otherwise mean something else', async () => {
    expect(await shown('select id, id < 0 as extra from late where extra')).toBe('39000,false')
    expect(await shown('select (select count(extra) from late) from (select 1 extra)')).toBe('1')
  })

  it('widens the types of a small result', async () => {
    expect(await shown('select sum(n), min(a.v), count(extra) from late')).toBe('40000.5,0.5,1')
    const { columns } = await sql.run('select * exclude (s) from late where n > 1')
    expect(columns.map(({ name }) => name)).toContain('extra')
  })

  it('is a warning or an error with its offset after rows were sent', async () => {
    const { rowCount, warnings } = await sql.run('select * exclude (n) from late')
    expect(rowCount).toBe(lateCount)
    expect(warnings.join()).toMatch(/"extra" at partition 0, offset 39000.*field s .* value 5 at/)
    for (const field of ['n', 'a.v'])
      await expect(sql.run(`select pad, ${field} from late`)).rejects.toMatchObject({
        message: expect.stringMatching(
          /BIGINT, but has the value \d.5 at partition 0, offset 39000/,
        ),
        hint: expect.stringContaining(sqlColumnsKey),
      })
  })

  it('keeps the columns that a client was told', async () => {
    const text = 'select * exclude (s, n) from late where id = 39000'
    const { columns: described } = await sql.session.describe(text)
    const { columns, warnings } = await sql.run(text, { described })
    expect(columns).toEqual(described)
    expect(warnings.join()).toMatch(/"extra" at/)
  })

  it('is part of an export, and of a copy', async () => {
    const { rowCount, columns } = await sql.run('select * exclude (s) from late', {
      isExhaustive: true,
    })
    expect([rowCount, columns.some(({ name }) => name === 'extra')]).toEqual([lateCount, true])
    await sql.run('create table copy as select * exclude (pad) from late where id > 38000', {
      isBulk: true,
    })
    expect(await shown('select _value from copy where extra')).toBe(
      '{"id":39000,"n":1.5,"s":5,"a":{"v":0.5},"extra":true}',
    )
  })

  it('can be one that the transaction has written', async () => {
    const insert = `insert into late (_value) values ('{"id":-1,"a":{"v":"x"}}')`
    await sql.run(`begin; ${insert}`)
    await expect(sql.run('select max(a.v) from late')).rejects.toThrow(/numbers and strings/)
    await sql.run('rollback')
  })
})

it('matches a declared name without case, and reports an inferred one with several spellings', async () => {
  const values = ['{"userId":1,"o":{"A":2}}', '{"USERID":5,"userid":null}', '{"userid":3}']
  await table('carts', values, 'userid int, o struct(a int)')
  expect(await shown('select userid, o.a from carts order by _key')).toBe('1,2; null,null; 3,null')
  await table('spelled', ['{"Total":1}', '{"total":20}'])
  await expect(sql.run('select sum(total) from spelled')).rejects.toThrow(/"Total" and "total"/)
  await expect(sql.run('select r.total from (select s r from spelled s)')).rejects.toThrow(
    /spellings/,
  )
  await table('trades', ['{"e":1,"E":20}'])
  expect(await shown('select e from trades')).toMatch(/^1 ! .*"e" and "E"/)
  await expect(sql.run('select "E" from trades')).rejects.toThrow(/spellings/)
  expect(await shown('select sum(coalesce(total, total_1)) from spelled')).toBe('21')
  await expect(sql.run('delete from spelled where total is null')).rejects.toThrow(/spellings/)
})

it.each([
  ['unnested', 'create table unnested as select unnest(items) as i from t'],
  ['joined', 'create table joined as select i from t, unnest(items) u(i) where i.q > 0'],
  ['inserted', 'create table inserted (i json); insert into inserted select unnest(items) from t'],
])('adds no members to the items that it stores in %s', async (name, text) => {
  await sql.run(text)
  expect(await shown(`select _value from ${name} order by i.q`)).toBe(
    '{"i":{"q":1,"p":2.5}}; {"i":{"q":3}}',
  )
})

it('stores the members of unnested items as columns', async () => {
  await sql.run('create table starred as select i.* from t, unnest(items) u(i)')
  await sql.run('insert into starred select unnest(i) from (select unnest(items) as i from t)')
  await sql.run('insert into starred select unnest(items).q, unnest(items).p from t')
  expect(await shown('select sum(q), sum(p) from starred')).toBe('12,7.5')
})
