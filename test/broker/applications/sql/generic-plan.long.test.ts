// A generic plan must change no result and no error, and must read no more than a plan for the statement's values.

import * as fc from 'fast-check'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { keyLengthMax } from '../../../../broker/applications/sql/duckdb/memo.ts'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import type { LogloomError } from '../../../../wire/errors.ts'
import type { SqlParameter } from '../../../../wire/sql.ts'
import {
  openSql,
  resultsOf,
  type TestSql,
} from '../../../support/broker/applications/sql/harness.ts'
import { testSeed } from '../../../support/seed.ts'

const uuid = '0000000a-0000-4000-8000-000000000001'
const keyTypes = {
  ints: 'int',
  bigs: 'bigint',
  texts: 'text',
  uuids: 'uuid',
  decimals: 'decimal(6,2)',
}

let broker: RunningBroker
let sql: TestSql

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  sql = await openSql(broker.url)
  const others = 'i as n, i::text as s, i / 4 as d, i::text::json as j from range(1, 9) t(i)'
  const columns = 'n int, s text, d decimal(6,2), j json'
  for (const [name, type] of Object.entries(keyTypes)) {
    const id = type === 'uuid' ? `('${uuid.slice(0, -1)}' || i)::uuid` : 'i'
    await sql.run(`create table ${name} (id ${type} primary key, ${columns})`)
    await sql.run(`insert into ${name} select ${id}, ${others}`)
  }
  await sql.run(`create table events (id int, ${columns}); insert into events select i, ${others}`)
})

afterAll(async () => {
  await sql.close()
  await broker.close()
})

const values: readonly SqlParameter[] = [
  1,
  2,
  5,
  0,
  -1,
  1.5,
  2 ** 40,
  2n ** 70n,
  '1',
  '2',
  '01',
  ' 1',
  '1.0',
  '1.5',
  '0.251',
  '1e0',
  '99999999999',
  'é',
  "o'k",
  '',
  'a\0b',
  uuid,
  uuid.toUpperCase(),
  null,
  true,
]
const literalOf = (value: SqlParameter): string =>
  typeof value === 'string' ? `'${value.replace("'", "''").replace('\0', '')}'` : String(value)
const operand = fc
  .tuple(
    fc.nat(values.length - 1),
    fc.boolean(),
    fc.constantFrom('', '', '', '', '::int', '::text', ' + 1'),
  )
  .map(
    ([i, isLiteral, suffix]) =>
      (isLiteral ? literalOf(values[i] as SqlParameter) : `$${i + 1}`) + suffix,
  )

function statementsOn(relation: string): fc.Arbitrary<string> {
  const isTopic = relation === 'events'
  const column = fc.constantFrom(
    'id',
    'id',
    'id',
    'n',
    's',
    'd',
    'j',
    '_key',
    ...(isTopic ? ['_offset', '_offset', '_partition'] : []),
  )
  const comparison = fc.oneof(
    {
      weight: 4,
      arbitrary: fc
        .tuple(column, fc.constantFrom('=', '=', '=', '<', '>=', '<>'), operand)
        .map(parts => parts.join(' ')),
    },
    fc.tuple(operand, column).map(([value, name]) => `${value} = ${name}`),
    fc.tuple(column, operand, operand).map(([name, a, b]) => `${name} in (${a}, ${b})`),
  )
  const condition = fc
    .tuple(
      fc.array(comparison, { minLength: 1, maxLength: 2 }),
      fc.constantFrom(' and ', ' and ', ' or '),
    )
    .map(([parts, conjunction]) => parts.join(conjunction))
  return fc
    .tuple(condition, operand, operand)
    .chain(([where, a, b]) =>
      fc.constantFrom(
        `select id, n from ${relation} where ${where}`,
        `select count(*), max(s) = ${a} from ${relation} where ${where}`,
        `select a.id from ${relation} a where exists (from ints b where a.n = ${a} and b.id = a.n) and ${where.replaceAll('_key', 'a._key')} order by 1`,
        `insert into ${relation} (id, n) values (${a}, ${b}) returning id, n`,
        ...(isTopic
          ? [`select n from events where ${where} order by _offset desc limit 1`]
          : [
              `update ${relation} set d = ${a} where ${where} returning id, d`,
              `delete from ${relation} where ${where} returning id`,
            ]),
      ),
    )
}

async function outcomeOf(text: string) {
  try {
    const [, result] = await resultsOf(sql.session, `begin; ${text}`, { values })
    const { columns, rows = [], rowCount, recordsRead = 0 } = result ?? {}
    return { result: { columns, rows: rows.map(String).sort(), rowCount }, recordsRead }
  } catch (error) {
    return { result: (error as LogloomError).details['sqlState'], recordsRead: 0 }
  } finally {
    await sql.run('rollback')
  }
}

it('gives the outcome of a plan for the values', async () => {
  const statements = fc.constantFrom(...Object.keys(keyTypes), 'events').chain(statementsOn)
  let narrowed = 0
  await fc.assert(
    fc.asyncProperty(statements, async text => {
      const generic = await outcomeOf(text)
      // Nothing is kept of a long statement.
      const custom = await outcomeOf(text.replace(' ', ' '.repeat(keyLengthMax)))
      expect(generic.result).toEqual(custom.result)
      if (generic.recordsRead === 1) narrowed++
      expect(generic.recordsRead).toBeLessThanOrEqual(custom.recordsRead)
    }),
    { seed: testSeed, numRuns: Number(process.env['LOGLOOM_TEST_STATEMENTS'] ?? 600) },
  )
  expect(narrowed).toBeGreaterThan(0)
})
