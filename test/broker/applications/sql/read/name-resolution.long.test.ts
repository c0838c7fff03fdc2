// The lineage tracker must resolve a name to the column that DuckDB binds it to. Otherwise times are compared as text,
// and a file's `1.10` is stored as `1.1`.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { callScope } from '../../../../../broker/applications/sql/duckdb/lineage/aliases.ts'
import { emptyScope } from '../../../../../broker/applications/sql/duckdb/lineage/scope.ts'
import { functionCall } from '../../../../../broker/applications/sql/duckdb/syntax/nodes.ts'
import { EngineProcess } from '../../../../../broker/applications/sql/session/engine-process.ts'
import { SqlSession } from '../../../../../broker/applications/sql/session/session.ts'
import { FileEngine } from '../../../../../broker/cli/sql/files/file-engine.ts'
import { type RunningBroker, startBroker } from '../../../../../broker/index.ts'
import { connect } from '../../../../../client/index.ts'
import {
  openSql,
  resultsOf,
  type TestSql,
} from '../../../../support/broker/applications/sql/harness.ts'
import { temporaryDirectory } from '../../../../support/test-directory.ts'

const engine = new EngineProcess({ isConfined: false, threads: 1 })
let broker: RunningBroker
let sql: TestSql
let tables = 0

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  sql = await openSql(broker.url)
  const client = await connect(broker.url)
  await client.admin().createTable('e')
  // As text, the times have the opposite order.
  await client.table('e').put('1', '{"id":1,"ts":"2026-01-01T10:00:00+02:00","s":"a","mix":5}')
  await client.table('e').put('2', '{"id":2,"ts":"2026-01-01T09:00:00Z","s":"b","mix":"x"}')
  await client.close()
})

afterAll(async () => {
  engine.close()
  await sql.close()
  await broker.close()
})

/** The first column of the last result, and its warnings. `T` is a new name, and `LATE` holds for row 2 of `e`. */
async function run(text: string): Promise<string> {
  const path = join(temporaryDirectory(), 'f.csv')
  writeFileSync(path, 'id,v\n1,1.1\n2,1.10\n3,10.9\n4,2\n')
  const files = new FileEngine(engine, { warn: () => {} })
  const query = text
    .replace(/\bT\b/g, `t${tables++}`)
    .replaceAll('FILE', `'${path}'`)
    .replaceAll('LATE', "> '2026-01-01T08:30:00Z'")
  try {
    const result = (await resultsOf(new SqlSession(sql.request, files), query)).at(-1)
    return [...(result?.rows.map(([cell]) => cell) ?? []), ...(result?.warnings ?? [])].join(' ')
  } finally {
    await files.reset()
  }
}

describe('fields', () => {
  it.each([
    [
      'takes no unnamed column for the receiver of a function',
      'select upper(s) from (select s, lower(s) from e) order by 1',
      'A B',
    ],
    [
      'tells two references to a CTE apart',
      'with c as (select id, ts from e) select * from c a, c b order by 4, 2',
      '1 2 1 2',
    ],
    [
      'prefers a column to an alias in QUALIFY',
      'select id, 0 as ts from e qualify row_number() over () > 0 and ts LATE',
      '2',
    ],
    [
      'finds an alias in QUALIFY among unknown columns',
      "select id, ts as t from (select id, ts, columns('^s$') from e) qualify count(*) over () > 0 and t LATE",
      '2',
    ],
    [
      'prefers a key of GROUP BY to an alias in HAVING',
      'select min(id), count(*) as ts from e group by ts having ts LATE',
      '2',
    ],
    [
      'prefers a column to an alias inside an aggregate in HAVING',
      'select count(*) as ts from e having count(*) filter (ts LATE) = 1',
      '2',
    ],
    [
      'prefers an alias to a column elsewhere in HAVING',
      'select count(*) as mix from e having abs(mix) = 2',
      '2',
    ],
    ['prefers a whole row to an alias', "select id, 0 as e from e where e['ts'] LATE", '2'],
    [
      "prefers a table's column to a member of a lambda parameter",
      'select id from e where list_transform([1], lambda e: e.ts LATE)[1]',
      '2',
    ],
    [
      'takes the name of RENAME for an alias',
      'select * rename (ts as t) from (select id, ts from e) where t LATE',
      '2',
    ],
    [
      "renames only the named table's column",
      'select id from (select * rename (a.ts as p, e.ts as q) from (select 0 as ts) a, e) order by q',
      '1 2',
    ],
    [
      'counts the column of WITH ORDINALITY',
      'select id from (select * from unnest([7]) with ordinality, (select ts, id from e) order by 3 limit 1)',
      '1',
    ],
    [
      'moves a key of USING whose left column is excluded',
      'select id from (select * exclude (a.id) from (select id, ts from e) a join (select id from e) b using (id) ' +
        'order by 1 limit 1)',
      '1',
    ],
    [
      'passes a key of USING to a lateral table',
      'select a.id from e a join e b using (ts), (values (ts)) c(u) where u LATE',
      '2',
    ],
    [
      'takes a string in UNPIVOT for a column',
      "select id from e unpivot (u for k in ('ts')) order by u",
      '1 2',
    ],
    [
      'warns only of the columns that a pattern selects',
      "select columns('^i.*') from e order by id",
      '1 2',
    ],
    [
      'resolves a name in WHEN NOT MATCHED in the source',
      'create table T (id int primary key, ts int); merge into T using e on T.id = e.id ' +
        'when not matched and ts LATE then insert (id) values (id); select id from T',
      '2',
    ],
  ])('%s', async (_, text, expected) => {
    expect(await run(text)).toBe(expected)
  })

  it('does not drop both sides of a rewritten USING key if one is excluded', async () => {
    const join = 'from (select ts from e) a join (select ts, id from e) b using (ts) order by id'
    await expect(run(`select * exclude (a.ts) ${join}`)).rejects.toThrow('cannot exclude only one')
    expect(await run(`select * exclude (a.ts, b.ts) ${join}`)).toBe('1 2')
    expect(await run(`select * exclude (b.ts) ${join}`)).toMatch(/^2026\S+ 2026\S+$/)
  })

  it("knows all of DuckDB's aggregate functions", async () => {
    const { rows } = await sql.run(
      "select function_name, bool_or(function_type = 'aggregate') from system.main.duckdb_functions() " +
        "where function_type in ('aggregate', 'scalar') group by 1",
    )
    const scope = { ...emptyScope, preferredAliases: [{ name: 'a' }] }
    const wrong = rows.filter(
      ([name, isAggregate]) =>
        String(callScope(scope, functionCall(String(name))) !== scope) !== String(isAggregate),
    )
    expect(rows.length).toBeGreaterThan(100)
    expect(wrong).toEqual([])
  })
})

describe('columns of files', () => {
  it.each([
    "select w from (select columns('v') as w from FILE)",
    'select (select f.v from (select 1 as n) f) from FILE f',
    'select q from (select * rename (a.v as p, f.v as q) from (select 0 as v) a, FILE f)',
    'select #3 from (select * exclude (a.id) from (select id, 0 as n from FILE) a join FILE b using (id))',
  ])('stores the text of %s', async query => {
    const text = `create table T (v text); insert into T ${query}; select distinct v from T order by v`
    expect(await run(text)).toBe('1.1 1.10 10.9 2')
  })

  it.each([
    [
      'prefers a column to an alias inside a lambda',
      "select v || '' as v from FILE where list_transform([1], lambda x: v + x)[1] > 11",
      '10.9',
    ],
    [
      'prefers a key of GROUP BY to an alias in HAVING',
      "select min(v || ''), count(*) as v from FILE group by v having v > 10.5",
      '10.9',
    ],
    [
      'takes a key of USING from the left side, even among unknown columns',
      'create table T (v text); insert into T select v from (select columns(lambda c: true) from (select 2 as v)) ' +
        'join FILE using (v); from T',
      '2',
    ],
  ])('%s', async (_, text, expected) => {
    expect(await run(text)).toBe(expected)
  })

  it('does not replace a position after unknown columns by another column', async () => {
    const text =
      "select v || '', columns(lambda c: true), v from (select id, -id as n, v from FILE) order by 3"
    await expect(run(text)).rejects.toThrow('cannot be converted')
  })
})
