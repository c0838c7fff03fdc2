// A table accepts a put exactly if SQL can read the row with the table's declared columns.

import { afterAll, beforeAll, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { type Client, connect } from '../../../../client/index.ts'
import { openSql, type TestSql } from '../../../support/broker/applications/sql/harness.ts'

let broker: RunningBroker
let client: Client
let sql: TestSql
let tables = 0

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  client = await connect(broker.url)
  sql = await openSql(broker.url)
})

afterAll(async () => {
  await Promise.all([sql.close(), client.close()])
  await broker.close()
})

const succeeds = (work: Promise<unknown>): Promise<boolean> => work.then(Boolean, () => false)
const values =
  `null · 1 · -1 · 1.5 · 1.2345 · 300 · 16777217 · "x" · "7" · true · "2026-01-31" · "2026-01-31T08:00:00.5+02:00"
  · "08:00:00" · [1] · ["x"] · [[1,2]] · {"A":1,"b":[true]} · {"a":"x"}`.split(/\s+·\s+/)

it.each([
  'int not null default 5 check (n in (1, 2) or true)',
  'utinyint',
  'double precision',
  'float(10)',
  'numeric',
  'decimal(4, 1)',
  'boolean',
  'date',
  'time',
  'timestamp(0)',
  'timestamp with time zone',
  'varchar(3)[]',
  'integer[2][]',
  'struct("a" int, b bool[])',
])('agrees with a scan about the values of %s', async type => {
  const name = `t${tables++}`
  await sql.run(`create table ${name} (id text, "N" ${type}, constraint pk primary key (id))`)
  const producer = client.producer()
  const accepted = await Promise.all(
    values.map((value, i) => succeeds(client.table(name).put(`${i}`, `{"n": ${value}}`))),
  )
  const rejected = values.flatMap((value, i) =>
    accepted[i] ? [] : { key: `${i}`, value: `{"n": ${value}}` },
  )
  expect((await sql.run(`from ${name}`)).rowCount).toBe(values.length - rejected.length)
  for (const record of rejected) {
    await producer.send(name, record)
    await expect(sql.run(`from ${name} where id = '${record.key}'`)).rejects.toThrow(
      'has the value',
    )
  }
  await producer.close()
})

it('checks the key, and names the row and the column to any client', async () => {
  await sql.run('create table stock (id int primary key, n int)')
  await expect(client.table('stock').put('tea', '{}')).rejects.toThrow(
    'column id of stock is INTEGER',
  )
  const url = `http://127.0.0.1:${broker.port}/tables/stock/rows/1`
  const response = await fetch(url, { method: 'PUT', body: '{"n":"x"}' })
  expect(await response.text()).toMatch(/column n of stock is INTEGER, but row .*1.* has the value/)
  expect((await sql.run('from stock')).rows).toEqual([])
})
