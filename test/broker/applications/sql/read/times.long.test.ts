// Times in strings are compared as times in each clause, and stay the strings that they are.

import { afterAll, beforeAll, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../../../broker/index.ts'
import { type Client, connect } from '../../../../../client/index.ts'
import { openSql, type TestSql } from '../../../../support/broker/applications/sql/harness.ts'

/** In the order of time, which is the reverse of their order as text. */
const [early, middle, late] = [
  '2026-01-31T17:00:00+09:00',
  '2026-01-31T10:00:00.5Z',
  '2026-01-31T09:00:00-05:00',
]
const columns = {
  id: [1, 2, 3],
  ts: [early, middle, late],
  utc: ['2026-01-31T08:00:00Z', '2026-01-31T11:00:00Z', '2026-01-31T13:00:00Z'],
  o: [early, middle, late].map(ts => ({ ts, l: [late, ts] })),
  dmy: ['31/01/2026', '03/02/2026', '01/03/2026'],
  named: ['31 Jan 2026', 'Feb 3, 2026', '1 March 2026'],
  slash: ['2026/01/31 08:00', '2026/02/03 08:00', '2026/03/01 08:00'],
  clock: ['9:00 AM', '12:30 PM', '1:00 PM'],
  unclear: ['01/02/2026', '02/01/2026', '03/01/2026'],
  short: ['1/31/26', '2/3/26', '10/1/26'],
  gaps: [early, 'n/a', late],
  line: ['2026-01-31 08:00 start', '2026-01-31 12:30 run', '2026-01-31 14:00 end'],
  day: ['2026-01-15', '2026-02-01', '2026-03-01'],
  dotted: ['2026.01.15', '2026.02.01', '2026.03.01'],
  year: ['1999', '2001-05-01', '2002-03-01'],
  german: ['3. März 2026', '1. April 2026', '5. Mai 2026'],
  duration: ['1:10:00', '12:00:00', '36:00:00'],
  part: ['1001-1-2', '1001-1-3', '1001-01-02'],
  qty: ['5', '12', '1500'],
}

let broker: RunningBroker
let client: Client
let sql: TestSql

async function createTable(name: string, values: readonly object[]): Promise<void> {
  await client.admin().createTable(name)
  await Promise.all(
    values.map((value, i) => client.table(name).put(String(1000 + i), JSON.stringify(value))),
  )
}

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  client = await connect(broker.url)
  sql = await openSql(broker.url)
  await createTable(
    't',
    [0, 1, 2].map(i =>
      Object.fromEntries(Object.entries(columns).map(([name, values]) => [name, values[i]])),
    ),
  )
  await sql.run('create table declared as select id, ts, dmy, o from t')
})

afterAll(async () => {
  await Promise.all([sql.close(), client.close()])
  await broker.close()
})

async function shown(text: string): Promise<string> {
  const { rows, warnings } = await sql.run(text, {
    values: text.includes('$1') ? ['2026-01-31T12:00:00.000Z'] : [],
  })
  return [...rows.map(row => row.join()), ...warnings].join(' ')
}

it.each([
  'ts > $1',
  '$1 < o.ts',
  'ts > $1::text',
  'ts > $1::timestamptz',
  'ts > utc',
  "utc > '2026-01-31 12:00'",
  "utc > '2026-01-31T12'",
  "ts not between '2026-01-31' and $1",
  "ts in ('2026-01-31 14:00', 'never', null)",
  "ts = any(['2026-01-31 14:00'])",
  "ts in ['2026-01-31 14:00']",
  "list_has_any([ts], ['2026-01-31 14:00'])",
  "case ts when '2026-01-31 14:00' then true end",
  'ts > all (select utc from t)',
  'ts = (select max(ts) from t)',
  '(id, ts) in (select max(id), max(ts) from t)',
  '(ts, id) > ($1, 0)',
  "(_value->>'ts') > $1",
  "(_value->'o'->>'ts') > $1",
  "(o->>'$.l[1]') > $1",
  "coalesce(trim(ts), '1970-01-01') > $1",
  "nullif(gaps, 'n/a') > $1",
  'len(list_filter(o.l, lambda x: x > $1)) = 2',
  "dmy > '2026-02-15'",
  "dmy > '04/02/2026'",
  "dmy::date = '2026-03-01'",
  "named > date '2026-02-15'",
  "slash >= '2026/03'",
  "slash > '2026/02/31'",
  "substr(slash, 1, 10) = '2026-03-01'",
  "substr(slash, 6, 2) > '02'",
  'substr(slash, 6, 2) = 3',
  "slash[1:10] = '2026-03-01'",
  "named = '20260301'",
  "clock > '12:45'",
  'extract(hour from ts) = 14',
  'ts - utc = interval 1 hour',
  "date_trunc('month', named) = '2026-03-01'",
  "unclear = '03/01/2026'",
  "short = '10/1/26'",
  "day not between '2026-01' and '2026-03'",
  "day > '2026-03'",
  "dotted >= '2026.03'",
  "left(slash, 7) > '2026-02'",
  "left(day, 7) between '2026-03' and '2026-03'",
  "year >= '2002-01-01'",
  "duration > '30:00'",
  "clock >= '13'",
  "id = 3 and ts > '0' and ts >= strftime(date '2026-01-05', '%Y')",
  "german = '5. Mai 2026'",
  // As text.
  "part = '1001-01-02'",
  "ts::text < '2026-01-31T10:00'",
  "ts like '%T09%'",
  "line > '2026-01-31 13:00'",
])('finds the last row with %s', async condition => {
  expect(await shown(`select id from t where ${condition}`)).toBe('3')
})

it.each([
  'select max(ts) from t',
  'select max(ts) from declared',
  'select max(o.ts) from declared',
  'select ts from declared where ts > $1',
  'select max(ts, 2)[1] from t',
  'select arg_max(ts, dmy) from t',
  "select max({'ts': ts, 'o': o}).o.ts from t",
  'select max(e.ts) from (select arg_max(t, id) e from t group by id)',
  'select distinct max(ts) over () from t',
  'select quantile_disc(ts, 0.9) from t',
  'select greatest(ts, o.l[1], null) from t where id = 1',
  'select list_max(o.l) from t where id = 1',
  'select max(e.value.ts) from (select unnest(map_entries(map {id: o})) e from t)',
  'select list_sort(list(ts))[3] from t',
  'select list(distinct ts order by ts desc)[1] from t',
  'select array(select ts from t order by ts desc)[1]',
  'select last(ts order by named) from t',
  'select ts from t qualify row_number() over (order by ts desc) = 1',
  'select max(ts) ts from t group by id having ts > $1',
  'select ts from t order by all desc limit 1',
  'select distinct ts from t order by ts desc limit 1',
  'select distinct on (id > 0) ts from t order by ts desc',
  'select o.ts from t group by all order by count(*), o.ts desc limit 1',
  'select ts from t union select utc from t order by 1 desc limit 1',
  'select unnest(o.l) x from t order by x desc limit 1',
  'from (select trim(ts) from t) order by 1 desc limit 1',
  'select ts x from t order by trim(x) desc limit 1',
  "select columns('^ts') from t order by ts desc limit 1",
  "from (select ts from t) join (select '2026-01-31 14:00' ts) using (ts)",
  "select ts from t natural join (select timestamp '2026-01-31 14:00' ts)",
  "select t.ts from (select '2026-02-01' ts) asof join t using (ts)",
  'select max(v) from (unpivot t on ts, utc into name k value v)',
  'select max(v) from t unpivot (v for k in (ts, utc))',
  'select "true" from (pivot (select id > 0 k, ts from t) on k using max(ts))',
  `with recursive r as (select id, o from t where id = 1 union all select t.id, t.o from r join t on t.id = r.id + 1)
    select max(o.ts) from r`,
])('returns the stored string of the latest time for %s', async text => {
  expect(await shown(text)).toBe(late)
})

it.each([
  ['select max(unclear) from t', /day or its month first.*strptime/],
  ["from t where unclear = '2026-01-02'", /day or its month first/],
  ["from t where ts > '01/02/2026'", /day or its month first/],
  ["from t where ts > 'yesterday'", /is not one/],
  ["from t where ts > '12:00'", /only one has a date/],
  ['from t where ts > 5', /is not one/],
  ['select short::date from t', /two-digit year/],
  ['from t where gaps > $1', /'n\/a' is compared with a time/],
  ["select max(columns('ts')) from t", /times in "ts" as text/],
  ['from t full join declared using (ts)', /times in "ts" as text/],
  ['select sum(qty) from t', /field qty of "t" is read as text/],
])('rejects %s', async (text, message) => {
  await expect(shown(text)).rejects.toThrow(message)
})

it('updates, deletes and upserts by time, and stores the same strings', async () => {
  await shown(`create table w (id int primary key, ts text, copy text); insert into w (id, ts) select id, ts from t;
    update w set copy = ts where ts > $1; delete from w where ts = '2026-01-31 08:00';
    insert into w (id, ts) select id, utc from t where id > 1
      on conflict do update set ts = excluded.ts where excluded.ts > w.ts`)
  expect(await shown('from w order by ts')).toBe(`2,${columns.utc[1]}, 3,${late},${late}`)
})

it('uses the formats of records outside the sample', async () => {
  const usual = { a: middle, o: { b: '' }, c: '01/02/2026', d: null }
  const unusual = { a: late, o: { b: '2026/01/31 14:00' }, c: '01/31/2026', d: late }
  await createTable(
    'large',
    Array.from({ length: 1100 }, (_, i) => (i === 550 ? unusual : usual)),
  )
  expect(await shown('select max(a) from large')).toBe(late)
  expect(await shown('select count(*) from large where a = o.b')).toBe('1')
  expect(await shown("select count(*) from large where c < '2026-01-03'")).toBe('1099')
  expect(await shown("select d from large where d between '2026/01/31' and '2026-02-01'")).toBe(
    late,
  )
})

it('orders ordinary text with a date in it as text', async () => {
  const titles = ['1984', '2046', '300', '4 July 1776', '5/6/2026', 'Up']
  await createTable(
    'films',
    titles.map(title => ({ title })),
  )
  expect(await shown('select title from films order by 1')).toBe(titles.join(' '))
})

it.each([
  ['names', ['April 2026', 'Black Friday', 'May 2026', 'Welcome']],
  ['people', ['1/2/34', 'Ann', 'Bob']],
  ['streets', ['12 Main 2001', '4 Oak Street', 'Unit 5']],
  ['months', ['May 2026', 'June 2026', 'N/A', 'Never', 'TBD']],
  ['zones', [early, middle, late]],
])('pages through %s in the order of ORDER BY', async (name, values) => {
  await createTable(
    name,
    [...values, ...values].map(x => ({ x })),
  )
  const pages: string[] = []
  for (let i = 0; i <= values.length; i++) {
    pages.push(
      await shown(`select x from ${name} where x > '${pages.at(-1) ?? ''}' order by x limit 1`),
    )
  }
  expect(pages).toEqual([...values, ''])
})

it('compares a time that is extracted from text', async () => {
  const times = [early, early, middle, middle, late]
  await createTable(
    'logs',
    times.map((ts, id) => ({ id, line: `${ts} event ${id}` })),
  )
  for (const part of [
    "regexp_extract(line, '^[^ ]+')",
    "split(line, ' ')[1]",
    "split_part(line, ' ', 1)",
  ]) {
    expect(await shown(`select id from logs where ${part} > $1`), part).toBe('4')
  }
})
