// Random writes to rows that the SDK has stored, after each of which the table must have exactly the keys and bytes of
// a model. `LOGLOOM_TEST_SEQUENCES` sets the number of tables.

import { afterAll, beforeAll, expect, it } from 'vitest'
import { quoteString } from '../../../../broker/applications/sql/session/lexer.ts'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { type Client, connect } from '../../../../client/index.ts'
import type { LogloomError } from '../../../../wire/errors.ts'
import { openSql, type TestSql } from '../../../support/broker/applications/sql/harness.ts'
import { FuzzRandom } from '../../../support/fuzz/random.ts'
import { testSeed } from '../../../support/seed.ts'
import {
  columnNames,
  columns,
  type KeyType,
  keyTypes,
  type Members,
  randomAssignment,
  randomRow,
  textOf,
} from './write-model.ts'

const sequences = Number(process.env['LOGLOOM_TEST_SEQUENCES'] ?? keyTypes.length)
const steps = 20

let broker: RunningBroker
let client: Client
let sql: TestSql

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  client = await connect(broker.url)
  sql = await openSql(broker.url)
})

afterAll(async () => {
  await Promise.all([sql.close(), client.close()])
  await broker.close()
})

/** By the index of the key. */
type Rows = Map<number, { key: string; value: Members }>

/** Changes `rows`, and adds to `values`. @returns a statement, and whether it must fail */
function randomWrite(
  random: FuzzRandom,
  { spellings, json, type, count = 6 }: KeyType,
  rows: Rows,
  values: string[],
  id: number,
): { text: string; fails: boolean } {
  const form = random.pick(
    'update update insert upsert replace merge copy move swap delete'.split(' '),
  )
  const value = (text: string): string => {
    const plain = random.oneIn(2) ? quoteString(text) : `$${values.push(text)}`
    // DuckDB takes no subquery in DO UPDATE.
    return form !== 'upsert' && random.oneIn(4) ? `(select ${plain})` : plain
  }
  const keyOf = (index: number): string => `${value(random.pick(spellings(index)))}::${type}`
  const [index, other] = [random.below(count), random.below(count)]
  const [row, key] = [rows.get(index), keyOf(index)]
  if (form === 'delete') {
    rows.delete(index)
    return { text: `delete from t where id = ${key}`, fails: false }
  }
  if (form === 'move' || form === 'swap') {
    const [target, to] = [rows.get(other), keyOf(other)]
    const fails = form === 'move' && row !== undefined && target !== undefined && index !== other
    const moved = [[row, other, target], ...(form === 'swap' ? [[target, index, row]] : [])] as [
      typeof row,
      number,
      typeof row,
    ][]
    if (index !== other && row !== undefined) rows.delete(index)
    if (index !== other && form === 'swap') rows.delete(other)
    for (const [from, at, replaced] of index === other ? [] : moved)
      if (from !== undefined) {
        const spelling = replaced?.key ?? spellings(at)[0] ?? ''
        rows.set(at, { key: spelling, value: from.value.set('id', json(at)) })
      }
    const condition = form === 'move' ? `id = ${key}` : `id in (${key}, ${to})`
    return { text: `update t set id = if(id = ${key}, ${to}, ${key}) where ${condition}`, fails }
  }

  const assignments = columnNames
    .filter(() => random.oneIn(2))
    .map(column => randomAssignment(random, column, id))
    .filter(({ isDerived }) => !isDerived || /update|upsert|merge/.test(form))
  if (assignments.length === 0) return { text: 'from t limit 0', fails: false }
  const isValid = assignments.every(({ apply }) => apply !== undefined)
  // Whether a value is rejected if no row takes it depends on its form.
  if (!isValid && row === undefined && /update|upsert|merge/.test(form))
    return { text: 'from t limit 0', fails: false }
  const isAssigned = row !== undefined || /insert|replace|copy/.test(form)
  if (row === undefined && form !== 'update') {
    const fields = columnNames.map(name => [name, 'null'] as const)
    const members: Members = new Map([['id', json(index)], ...fields])
    rows.set(index, { key: spellings(index)[0] as string, value: members })
  }
  for (const { apply } of isAssigned ? assignments : []) apply?.(rows.get(index)?.value as Members)

  const names = ['id', ...assignments.map(({ column }) => column)].join()
  const expressions = assignments.map(each => each.sql(value))
  const set = assignments.map(({ column }, i) => `${column} = ${expressions[i]}`).join()
  const select = `select ${key} as id, ${assignments.map(({ column }, i) => `${expressions[i]} as ${column}`).join()}`
  const source = random.pick([
    `(${names}) values (${key}, ${expressions.join()})`,
    `by name ${select}`,
  ])
  const texts: Record<string, string> = {
    update: `update t set ${set} where id = ${key}`,
    insert: `insert into t ${source}`,
    replace: `insert or replace into t ${source}`,
    upsert: `insert into t (id) values (${key}) on conflict do update set ${set}`,
    merge: `merge into t using (select ${key} as k) on id = k
      when matched then update set ${set} when not matched then insert (id) values (k)`,
    copy: `merge into t using (${select}) using (id)
      when matched then update by name when not matched then insert by name`,
  }
  return {
    text: texts[form] as string,
    fails: !isValid || (form === 'insert' && row !== undefined),
  }
}

it.each(Array.from({ length: sequences }, (_, i) => i))(
  'stores what the model does (%i)',
  async i => {
    const random = new FuzzRandom(testSeed * 1_000_000 + i)
    const keyType = keyTypes[i % keyTypes.length] as KeyType
    await sql.run(
      `drop table if exists t; create table t (id ${keyType.type} primary key, ${columns})`,
    )
    const table = client.table('t')
    let rows: Rows = new Map()
    // With many records, keys are searched in ranges instead of the whole table.
    if (random.oneIn(2)) {
      const [key = ''] = keyType.spellings(0)
      await Promise.all(Array.from({ length: 600 }, () => table.put(key, '{}')))
      await table.delete(key)
    }
    for (let step = 0; step < steps; step++) {
      for (let index = 0; index < (keyType.count ?? 6); index++) {
        if (!random.oneIn(step === 0 ? 2 : 8)) continue
        const key = rows.get(index)?.key ?? random.pick(keyType.spellings(index))
        const value = randomRow(random)
        rows.set(index, { key, value })
        await table.put(key, textOf(value))
      }
      const isBulk = random.oneIn(4)
      const [next, values] = [structuredClone(rows), [] as string[]]
      const writes = Array.from({ length: isBulk ? 1 : 1 + random.below(3) }, (_, n) =>
        randomWrite(random, keyType, next, values, 3 * step + n),
      )
      const text = writes.map(write => write.text).join(';\n')
      const context = `${text}\n${JSON.stringify({ seed: testSeed, step, isBulk, values })}`
      const error = await sql.run(text, { values, isBulk }).then(
        () => undefined,
        (cause: LogloomError) => cause.message,
      )
      if (writes.some(({ fails }) => fails))
        expect(error, context).toMatch(/would (change|be rounded)|duplicate key/i)
      else {
        expect(error, context).toBeUndefined()
        rows = next
      }
      const stored: Record<string, unknown> = {}
      for await (const { key, value } of table.list()) stored[key] = value
      expect(stored, context).toEqual(
        Object.fromEntries(Array.from(rows.values(), ({ key, value }) => [key, textOf(value)])),
      )
    }
  },
)
