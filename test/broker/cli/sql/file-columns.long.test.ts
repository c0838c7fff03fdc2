// Whether a statement gets the text or the value of a file's cell. test/broker/applications/sql/differential/ has random
// imports.
//
// Areas: broker/applications/sql

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { EngineProcess } from '../../../../broker/applications/sql/session/engine-process.ts'
import { SqlSession } from '../../../../broker/applications/sql/session/session.ts'
import type { CsvOptions } from '../../../../broker/cli/sql/files/csv-survey.ts'
import { FileEngine } from '../../../../broker/cli/sql/files/file-engine.ts'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import {
  openSql,
  resultsOf,
  type TestSql,
} from '../../../support/broker/applications/sql/harness.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const engine = new EngineProcess({ isConfined: false, threads: 2 })
let broker: RunningBroker
let sql: TestSql
let tables = 0
beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  sql = await openSql(broker.url)
})
afterAll(async () => {
  engine.close()
  await sql.close()
  await broker.close()
})

/** The cells of the last result, and the warnings about the file. `T` is a new name. */
async function run(content: string, text: string, options: CsvOptions = {}): Promise<string> {
  const path = join(temporaryDirectory(), content.startsWith('{') ? 'f.ndjson' : 'f.csv')
  writeFileSync(path, content)
  const warnings: string[] = []
  const files = new FileEngine(engine, { ...options, warn: warning => warnings.push(warning) })
  const query = text.replace(/\bT\b/g, `t${tables++}`).replaceAll('FILE', `'${path}'`)
  try {
    const results = await resultsOf(new SqlSession(sql.request, files), query)
    warnings.push(
      ...results.flatMap(result => result.warnings.filter(each => each.includes('absent'))),
    )
    return [...(results.at(-1)?.rows.flat() ?? []), ...warnings].join(' ')
  } finally {
    await files.reset()
  }
}

const versions = 'id,v\n1,1.1\n2,1.10\n3,10.9\n4,2\n'
const rejection = (message: RegExp, hint: string): object => ({
  message: expect.stringMatching(message),
  hint: expect.stringContaining(hint),
})

it.each([
  'select v from FILE',
  'select #2 from FILE',
  'select y from FILE t(x, y)',
  'select v from FILE where v > 1 order by v limit 4',
  "select columns('v') from FILE",
  'select v from (select columns(*)::text from FILE)',
  'select w from (select * rename (v as w) from FILE)',
  'select r.v from (select f as r from FILE)',
  'select unnest(list(v)) as v from FILE',
  'select unnest([v]) from FILE',
  'select x from FILE, unnest([v]) u(x)',
  'select x from FILE, (values (v)) u(x)',
  'select x from FILE unpivot (x for k in (v))',
  'select value from (unpivot FILE on columns(* exclude (id)))',
  'select arg_max(v, id) from FILE group by id',
  'select v from FILE group by v',
  "select coalesce(v, 'none') from FILE",
  "select format('{}', v) from FILE",
  'select v.trim() from FILE',
  "select v from FILE union select 'x' where false",
  'select a.v from FILE a join FILE b using (v)',
  'with recursive r(x) as (select v from FILE union select x from r) from r',
])('stores the text of %s', async query => {
  const text = `create table T (v text); insert into T ${query}; from T order by v`
  expect(await run(versions, text)).toBe('1.1 1.10 10.9 2')
})

it.each([
  ['select v::text, * from FILE where id = 1', '1.1 1 1.10'],
  ["select v, v || '' from FILE where id = 1 group by 1", '1.10 1.1'],
  ["select id from FILE where v = '1.10'", '2'],
  ["select 'v' || v, count(*) over () from FILE order by v desc limit 1", 'v10.9 4'],
  [
    "select id || '', sum(v), 'max ' || max(v) from FILE where id > 3 group by id",
    '4 2.00 max 2.00',
  ],
  [
    'create table T (v text); insert into T select v from FILE order by 1 desc limit 1; from T',
    '10.9',
  ],
  [
    'create table T (v text, n int); insert into T select v, v from FILE where id = 4; from T',
    '2 2',
  ],
  [
    'create table T (v text); insert into T values ((select v from FILE where id = 1)); from T',
    '1.1',
  ],
  [
    "create table T (s struct(v text[], n double)); insert into T select {'v': [v], 'n': v} from FILE limit 1; from T",
    '{"v":["1.1"],"n":1.1}',
  ],
  [
    "create table T (v text primary key); insert into T values ('1.1'), ('1.10'); " +
      'delete from T using FILE where T.v = f.v and id = 1; from T',
    '1.10',
  ],
  [
    "create table T (id int, v text primary key); insert into T values (0, '1.1'); " +
      'merge into T using FILE using (v) when matched then update when not matched then insert; from T order by id',
    '1 1.1 2 1.10 3 10.9 4 2',
  ],
  [
    'create table T as select v as _key, id from FILE; select _key from T order by id',
    '1.1 1.10 10.9 2',
  ],
  [
    'create table T as select * replace (v::text as v) from FILE; select v from T order by id',
    '1.1 1.10 10.9 2',
  ],
])('gives each use of %s what it needs', async (text, expected) => {
  expect(await run(versions, text)).toBe(expected)
})

it('keeps the text for an inferred column, but no local notation of a date', async () => {
  const client = await connect(broker.url)
  await client.producer().send('inferred', { value: { v: '0.9', d: '2025-01-01' } })
  await client.close()
  const text = 'insert into inferred by name from FILE returning v, d'
  expect(await run('v,d\n1.1,31.01.2026\n1.25,1.2.2026\n', text)).toBe(
    '1.1 2026-01-31 1.25 2026-02-01',
  )
})

it.each([
  'create table T (v text); insert into T select max(v) from FILE',
  'create table T (v text); insert into T select coalesce(v, 0) from FILE',
  "create table T (v text); insert into T select * like 'v' from FILE",
  'create table T (v text[]); insert into T select list_transform([v], lambda x: x::text) from FILE',
  'create table T as from FILE',
  'create table T as select to_json(f) as j from FILE',
])('rejects %s, which would change the text', async text => {
  await expect(run(versions, text)).rejects.toMatchObject(rejection(/column "v"/, '"v"::text'))
})

it('warns of numbers that may be versions', async () => {
  expect(await run('v\n3.9\n3.10\n', 'create table T as from FILE')).toMatch(
    /line 3 .* may be a version/,
  )
  expect(await run('v\n3.9\n3.25\n4.0\n', 'create table T as from FILE')).toBe('')
})

it.each([
  "insert into T from FILE where price <> 'n/a'",
  "insert into T from FILE where sku = 'a'",
  "insert into T select sku, trim(price)::double from FILE where price = '1.234'",
  "merge into T using (from FILE where price <> 'n/a') using (sku) when not matched then insert *",
])('applies the decimal separator beside a placeholder in %s', async write => {
  const text = `create table T (sku text primary key, price int); ${write}; select price from T`
  const csv = 'sku;price\na;1.234\nb;n/a\n'
  for (const content of [csv, '{"sku":"a","price":"1.234"}\n{"sku":"b","price":"n/a"}']) {
    expect(await run(content, text, { decimalSeparator: 'comma' })).toBe('1234')
  }
  await expect(run(csv, text)).rejects.toMatchObject(rejection(/line 2 /, '--decimal-separator'))
})

it.each([
  ['a,$9.5\nb,$10', 'select sum(x)', /line 2 .* "\$9.5"/, '"x"::DECIMAL(18,1)', '19.5'],
  ['a,$9.5\nb,$10', 'select max(x)', /line 2 .* "\$9.5"/, '"x"::DECIMAL(18,1)', '10.0'],
  ['a,2\nb,１．５', 'select sum(x * 2)', /line 3 .* "１．５"/, '"x"::DECIMAL(18,1)', '7.0'],
  ['a,31 Jan 2026\nb,3 Feb 2026', 'select max(x)', /line 2 /, '"x"::DATE', '2026-02-03'],
  [
    'a,31 Jan 2026\nb,3 Feb 2026',
    "select count_if(x >= '2026-02-01')",
    /line 2 /,
    '"x"::DATE',
    '1',
  ],
  ['', 'select sum(x)', /no values below its header/, '"x"::double', ''],
])(
  'explains why %j is text in %s, with a cast that works',
  async (rows, select, message, cast, expected) => {
    const content = `sku,x\n${rows}\n`
    await expect(run(content, `${select} from FILE`)).rejects.toMatchObject(
      rejection(message, cast),
    )
    expect(await run(content, `${select.replace('(x', `(${cast}`)} from FILE`)).toBe(expected)
  },
)

it('orders codes as text, but no numbers beside a placeholder', async () => {
  expect(await run('code\n010\n9\n', 'select max(code) from FILE')).toBe('9')
  await expect(run('n\n10\n9\nn/a\n', 'select min(n) from FILE')).rejects.toMatchObject(
    rejection(/line 4 /, "--null 'n/a'"),
  )
})

it.each([
  "select count(*) from FILE where nullif(n, 'n/a') = 1234",
  'select count(try_cast(n as int)) as n from FILE having n > 0',
  "select count(*) from FILE where n = chr(110) || '/a'",
  "select count(*) from FILE where n > 'a'",
])('accepts %s for numbers beside a placeholder', async text => {
  expect(await run('k;n\na;1.234\nb;n/a\n', text, { decimalSeparator: 'comma' })).toMatch(/^1( |$)/)
})

it.each([
  ['select min(code), min(code::int) from FILE', '007 7'],
  ['select count(distinct code) from FILE where code = 7', '2'],
  ['select code::int from (select distinct code from FILE)', '7 7'],
  ['select code::int from FILE group by code', '7 7'],
])('keeps the leading zeros for the other uses in %s', async (text, expected) => {
  expect(await run('code\n007\n7\n', text)).toBe(expected)
})

const records =
  '{"s":"5","o":{"v":1.5},"l":[{"a":1}]}\n{"s":"true","o":{"v":2,"w":1},"l":[{"b":2}]}'

it.each([
  ['create table T (v text); insert into T select o.v from FILE; from T', '1.5 2'],
  [
    "create table T (v text); insert into T from (select o['v'] from FILE where o.v > 1); from T",
    '1.5 2',
  ],
  ['create table T (j json); insert into T select s from FILE; from T', '"5" "true"'],
  [
    'create table T as select unnest(l) as i from FILE; select _value from T',
    '{"i":{"a":1}} {"i":{"b":2}}',
  ],
  [
    'create table T as select i from FILE, unnest(l) u(i) where i.a = 1; select _value from T',
    '{"i":{"a":1}}',
  ],
  ['select sum(a), sum(b) from (select unnest(l, recursive := true) from FILE)', '1 2'],
  ['select sum(a), sum(b) from (select i.* from FILE, unnest(l) u(i))', '1 2'],
])('keeps the values of a JSON file in %s', async (text, expected) => {
  expect(await run(records, text)).toBe(expected)
})

it('warns if a declared struct adds members to the objects of a file', async () => {
  const text = 'create table T (o struct(v double, w int)); insert into T select o from FILE'
  expect(await run(records, text)).toMatch(/column "o" .* absent member "w"/)
})

it('converts the cells of many chunks', async () => {
  const text = "select sum(n), max(n || '') from FILE"
  expect(await run(`id;n\n${'a;1,5\nb;\n'.repeat(10_000)}`, text)).toBe('15000.0 1,5')
})
