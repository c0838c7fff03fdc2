import { type Client, Pool } from 'pg'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { endless } from '../server.ts'
import { type PostgresServer, startServer } from './server.ts'

describe('node-postgres', () => {
  let server: PostgresServer
  let db: Client
  beforeAll(async () => {
    server = await startServer()
    db = await server.connect()
    await db.query('create table stock (sku text primary key, n int not null check (n >= 0))')
  })
  afterAll(() => server.close())

  it('rejects a wrong token, and a certificate that it does not trust', async () => {
    await expect(server.connect({ password: 'wrong' })).rejects.toMatchObject({ code: '28P01' })
    await expect(server.connect({ ssl: true })).rejects.toThrow(/certificate/)
  })

  it('sends and receives the common types', async () => {
    const samples = {
      boolean: true,
      integer: -(2 ** 31),
      bigint: '9223372036854775807',
      float8: 0.1,
      'numeric(30,10)': '-12345678901234567890.0123456789',
      text: "it's \\ 🍵",
      bytea: Buffer.of(0, 255, 92),
      timestamptz: new Date('2026-01-02T03:04:05.678Z'),
      json: { a: [1] },
      date: null,
    }
    const text = `select ${Object.keys(samples)
      .map((type, i) => `$${i + 1}::${type}`)
      .join()}`
    const values = Object.values(samples)
    expect((await db.query({ text, values, rowMode: 'array' })).rows).toEqual([values])
  })

  it('reuses a prepared statement, also with an array', async () => {
    const text = 'select _key from "Shop.orders" where id = any($1) and item = $2'
    for (const id of [1, 2]) {
      const { rows } = await db.query({ name: 'find', text, values: [[id, 999], 'tea'] })
      expect(rows).toEqual([{ _key: `k${id}` }])
    }
  })

  it('computes with numbers, which it sends as untyped strings', async () => {
    await db.query('create table prices (id int primary key, n smallint, price decimal(12,2))')
    await db.query('insert into prices values (1, 1, 46)')
    const text = 'update prices set n = n + $1 where price > $2 returning n, n * $1 m, price * $3 p'
    for (const n of [3, 5]) {
      const { rows } = await db.query({ name: 'add', text, values: [2, 45.999, 0.5] })
      expect(rows).toEqual([{ n, m: 2 * n, p: '23.000' }])
    }
  })

  it('writes from a pool, and reports constraints', async () => {
    const pool = new Pool({ ...server.config, max: 2 })
    const insert = (sku: string, n: number) =>
      pool.query('insert into stock values ($1, $2)', [sku, n])
    try {
      const results = await Promise.all(['a', 'b', 'c'].map(sku => insert(sku, 1)))
      expect(results.map(({ rowCount }) => rowCount)).toEqual([1, 1, 1])
      await expect(insert('a', 1)).rejects.toMatchObject({ code: '23505' })
      await expect(insert('d', -1)).rejects.toMatchObject({ code: '23514' })
    } finally {
      await pool.end()
    }
  })

  it('reports a conflict, and succeeds on retry', async () => {
    const other = await server.connect()
    const increment = "update stock set n = n + 1 where sku = 'x'"
    await db.query("insert into stock values ('x', 0)")
    await other.query(`begin; ${increment}`)
    await db.query(increment)
    await expect(other.query('commit')).rejects.toMatchObject({ code: '40001' })
    expect((await other.query(`${increment} returning n`)).rows).toEqual([{ n: 2 }])
  })

  it('fetches in pages', async () => {
    const query = {
      text: 'select id::int from "Shop.orders" order by 1',
      rowMode: 'array',
      rows: 100,
    }
    expect((await db.query(query)).rows.flat()).toEqual(Array.from({ length: 250 }, (_, id) => id))
  })

  it('ends a statement after statement_timeout', async () => {
    const other = await server.connect({ statement_timeout: 50 })
    await expect(other.query(endless)).rejects.toMatchObject({ code: '57014' })
  })
})
