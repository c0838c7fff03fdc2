// Table handles on a real broker.
//
// Areas: broker/applications/tables

import { describe, expect, it } from 'vitest'
import { topic } from '../../../client/index.ts'
import { LogloomError } from '../../../wire/index.ts'
import {
  collect,
  errorWith,
  keysOf,
  numbers,
  range,
  valuesIn,
} from '../../support/client/table/setup.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { client } = useMemoryBroker()

describe('a table', () => {
  it('puts, gets and deletes rows, with conditions from revision 0', async () => {
    const table = await numbers(await client())
    const conflict = errorWith('CONFLICT', 'row "a" of table t is not at revision 0')
    expect(await table.get('a')).toBeUndefined()
    await expect(table.put('a', 1, { ifRevision: 0 })).rejects.toMatchObject(conflict)
    expect(await table.put('a', 1, { ifRevision: null })).toEqual({ revision: 0 })
    await expect(table.put('a', 2, { ifRevision: null })).rejects.toThrow('"a" of table t exists')
    expect(await table.get('a')).toEqual({ key: 'a', value: 1, revision: 0 })
    expect(await table.put('a', 3, { ifRevision: 0 })).toEqual({ revision: 1 })
    await expect(table.delete('a', { ifRevision: 0 })).rejects.toMatchObject(conflict)
    expect(await table.delete('a', { ifRevision: 1 })).toEqual({ revision: 2 })
    expect(await table.get('a')).toBeUndefined()
    expect(await table.delete('a')).toEqual({ revision: 3 })
  })

  it('is created and listed by the admin client, and never created implicitly', async () => {
    const one = await client()
    const admin = one.admin()
    await expect(one.table('t').put('a', '')).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
    const { topicId } = await admin.createTable('t', { config: { 'min.compaction.lag.ms': '7' } })
    expect(await admin.createTable('t', { ifNotExists: true })).toEqual({
      table: 't',
      topicId,
      created: false,
    })
    expect((await admin.describeTopic('t')).config).toMatchObject({ 'min.compaction.lag.ms': '7' })
    await admin.createTopic('plain')
    await expect(one.table('plain').get('a')).rejects.toMatchObject({ code: 'NOT_A_TABLE' })
    await one.table('t').put('a', 'bc')
    expect(await admin.listTables()).toEqual([{ table: 't', topicId, rows: 1, bytes: 3 }])
  })

  it('reads back what it wrote with each codec', async () => {
    const one = await client()
    await numbers(one)
    const json = one.table('t', { as: 'json' })
    for (const value of [null, '', 'text', 0, false, { a: [1] }]) {
      await json.put('k', value)
      expect((await json.get('k'))?.value).toEqual(value)
    }
    const text = one.table('t')
    for (const value of ['', `\uFEFF${'x'.repeat(100)}`]) {
      await text.put(`\uFEFF${value}`, value)
      expect(await text.get(`\uFEFF${value}`)).toMatchObject({ key: `\uFEFF${value}`, value })
    }
    const serialize = (date: Date): string => date.toISOString()
    const deserialize = (bytes: Uint8Array): Date => new Date(new TextDecoder().decode(bytes))
    const dates = one.table(topic('t', { serialize, deserialize }))
    await dates.put('d', new Date(5))
    expect((await dates.get('d'))?.value).toEqual(new Date(5))
    await expect(json.get('d')).rejects.toMatchObject(
      errorWith('INVALID_REQUEST', '"d" in table t'),
    )
  })

  it('copies binary keys and values', async () => {
    const one = await client()
    await numbers(one)
    const table = one.table('t', { as: 'bytes' })
    const [key, value] = [Uint8Array.of(0xff, 0xff), Uint8Array.of(0xc0)]
    const written = table.put(key, value)
    key.fill(1)
    value.fill(1)
    await written
    expect(await collect(table.list({ prefix: Uint8Array.of(0xff) }))).toStrictEqual([
      { key: Uint8Array.of(0xff, 0xff), value: Uint8Array.of(0xc0), revision: 0 },
    ])
  })

  it('rejects bad input and writes nothing', async () => {
    const one = await client()
    await numbers(one)
    const table = one.table('t')
    const invalid: readonly (readonly [Promise<unknown>, string, string])[] = [
      [table.put('', 'v'), 'INVALID_REQUEST', 'empty'],
      [table.put('a\uD800', 'v'), 'INVALID_REQUEST', 'lone surrogate'],
      [table.get(7 as never), 'INVALID_REQUEST', 'key: expected a string or bytes'],
      [table.put('é'.repeat(513), 'v'), 'LIMIT_EXCEEDED', 'rowKeyBytesMax'],
      [table.put('k', 'v'.repeat(256 * 1024 + 1)), 'LIMIT_EXCEEDED', 'rowValueBytesMax'],
      [table.put('k', null as never), 'INVALID_REQUEST', 'needs a value'],
      [one.table('t', { as: 'json' }).put('k', undefined), 'INVALID_REQUEST', 'needs a value'],
      [table.put('k', 'v', { ifRevision: undefined as never }), 'INVALID_REQUEST', 'undefined'],
      [table.put('k', 'v', { ifRevision: -1 }), 'INVALID_REQUEST', 'ifRevision'],
      [table.put('k', 'v', { revision: 1 } as never), 'INVALID_REQUEST', 'use ifRevision'],
      [table.put('k', 'v', { ttlMs: 0 }), 'INVALID_REQUEST', 'ttlMs'],
      [table.put('k', 'v', { lease: Promise.resolve() as never }), 'INVALID_REQUEST', 'awaited'],
      [table.update('k', 'v' as never), 'INVALID_REQUEST', 'function'],
      [collect(table.list({ limit: -1 })), 'INVALID_REQUEST', 'limit'],
    ]
    await Promise.all(
      invalid.map(([call, code, text]) =>
        expect(call).rejects.toMatchObject(errorWith(code, text)),
      ),
    )
    expect(await table.put('é'.repeat(512), 'v'.repeat(256 * 1024))).toEqual({ revision: 0 })
    expect(await keysOf(table.list({ from: `${'é'.repeat(512)}\0` }))).toEqual([])
  })

  it('lists ranges in byte order, across pages', async () => {
    const table = await numbers(await client())
    const many = range(1100).map(i => `n/${String(i).padStart(4, '0')}`)
    // In UTF-16, the emoji sorts first.
    const keys = ['a', ...many, 'n0', '\uFFFD', '😀']
    await Promise.all(keys.map(key => table.put(key, 0)))
    expect(await keysOf(table.list())).toEqual(keys)
    expect(await keysOf(table.list({ prefix: 'n/', reverse: true }))).toEqual(many.toReversed())
    expect(await keysOf(table.list({ prefix: 'n/', limit: 1001 }))).toEqual(many.slice(0, 1001))
    expect(await keysOf(table.list({ prefix: 'n/', from: 'n/1098', to: 'z' }))).toEqual(
      many.slice(-2),
    )
    expect(await keysOf(table.list({ to: 'n/0001', reverse: true }))).toEqual(['n/0000', 'a'])
    expect(await keysOf(table.list({ from: 'z', to: 'a' }))).toEqual([])
    expect(await keysOf(table.list({ limit: 0 }))).toEqual([])
  })

  it('does not mix up a recreated table with its predecessor', async () => {
    const [one, other] = [await client(), await client()]
    const table = await numbers(one)
    const { revision } = await table.put('k', 1)
    await Promise.all(range(1000).map(i => table.put(`n/${i}`, i)))
    const rows = table.list()
    await rows.next()
    await other.admin().deleteTopic('t')
    expect(await (await numbers(other)).put('k', 2)).toEqual({ revision })
    await expect(table.put('k', 3, { ifRevision: revision })).rejects.toMatchObject({
      code: 'CONFLICT',
    })
    await expect(collect(rows)).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
    await table.put('k', 4, { ifRevision: (await table.put('k', 3)).revision })
  })
})

describe('concurrent unconditional writes', () => {
  it('keep their order, share requests, and fail only on their own', async () => {
    const one = await client()
    const tables = [await numbers(one, 'even'), await numbers(one, 'odd')]
    const before = await one.snapshot()
    const puts = range(3000).map(i =>
      (i === 1500 ? one.table<number>('missing', { as: 'json' }) : tables[i % 2])?.put('k', i),
    )
    const results = await Promise.allSettled(puts as Promise<{ revision: number }>[])
    expect(results.splice(1500, 1)).toMatchObject([{ reason: { code: 'UNKNOWN_TOPIC' } }])
    const written = range(3000).filter(i => i !== 1500)
    for (const [parity, name] of ['even', 'odd'].entries()) {
      const own = written.filter(i => i % 2 === parity)
      expect(await valuesIn(one, name)).toEqual(own.map(String))
      expect(results.filter((_, at) => (written[at] as number) % 2 === parity)).toEqual(
        own.map((_, revision) => ({ status: 'fulfilled', value: { revision } })),
      )
    }
    expect((await one.snapshot()) - before).toBeLessThan(100)
  })

  it('fail together if they use a missing table or an ended lease', async () => {
    const one = await client()
    const table = await numbers(one)
    const before = await one.snapshot()
    const lease = { id: 'ended' }
    const puts = range(200).flatMap(i => [
      one.table('missing').put('k', ''),
      table.put('k', -1, { lease }),
      table.put('k', i),
    ])
    const results = await Promise.all(puts.map(put => put.catch(({ code }: LogloomError) => code)))
    expect(results).toEqual(
      range(200).flatMap(revision => ['UNKNOWN_TOPIC', 'LEASE_EXPIRED', { revision }]),
    )
    expect((await one.snapshot()) - before).toBeLessThan(100)
  })

  it('stay in order beyond the send window, and can be aborted while they wait', async () => {
    const one = await client()
    await numbers(one)
    const table = one.table('t', { as: 'bytes', keyAs: 'text' })
    const value = new Uint8Array(256 * 1024)
    const abort = new AbortController()
    const puts = range(135).map(() => table.put('k', value))
    const aborted = table.put('never', value, { signal: abort.signal })
    puts.push(table.delete('k'))
    abort.abort(new Error('stop'))
    await expect(aborted).rejects.toThrow('stop')
    expect((await Promise.all(puts)).map(({ revision }) => revision)).toEqual(range(136))
    expect(await keysOf(table.list())).toEqual([])
  })

  it('are flushed by close, like updates and transactions', async () => {
    const one = await client()
    const table = await numbers(one)
    const pending = [
      ...range(20).map(i => table.put(`put/${i}`, i)),
      ...range(3).map(() => table.update('n', (n = 0) => n + 1)),
      one.transaction(tx => tx.put(table, 'tx', 0)),
      one.transaction(tx => tx.send('plain', { value: 'v' })),
    ]
    await Promise.all([one.close(), ...pending])
    await expect(table.put('late', 0)).rejects.toMatchObject({
      code: 'CONNECTION_CLOSED',
      details: { outcome: 'not-written' },
    })
    const after = await numbers(await client())
    expect(await keysOf(after.list())).toHaveLength(22)
    expect((await after.get('n'))?.value).toBe(3)
  })
})

describe('update', () => {
  it('loses no increment between clients', async () => {
    const tables = [await numbers(await client()), await numbers(await client())]
    const updates = tables.flatMap(table =>
      range(15).map(() => table.update('n', (n = 0) => n + 1)),
    )
    const values = (await Promise.all(updates)).map(row => row?.value ?? 0)
    expect(values.toSorted((a, b) => a - b)).toEqual(range(30).map(i => i + 1))
  })

  it('runs once per call and in order within a client, even if one call throws', async () => {
    const table = await numbers(await client())
    const seen: (number | undefined)[] = []
    const updates = range(5).map(i =>
      table.update('n', n => {
        seen.push(n)
        if (i === 2) throw new Error('no')
        return i
      }),
    )
    expect((await Promise.allSettled(updates))[2]).toMatchObject({ reason: { message: 'no' } })
    expect(seen).toEqual([undefined, 0, 1, 1, 3])
  })

  it('writes nothing for undefined, and removes a TTL only with ttlMs: null', async () => {
    const table = await numbers(await client())
    expect(await table.update('k', () => undefined)).toBeUndefined()
    await table.update('k', () => 1, { ttlMs: 3_600_000 })
    expect(await table.update('k', () => undefined)).toMatchObject({ value: 1, revision: 0 })
    expect(await table.get('k')).toHaveProperty('expiresAt')
    await table.update('k', () => 2, { ttlMs: null })
    expect(await table.get('k')).toEqual({ key: 'k', value: 2, revision: 1 })
  })

  it('can be aborted while it is queued, without letting later ones overtake', async () => {
    const table = await numbers(await client())
    const abort = new AbortController()
    let finish!: (value: number) => void
    const blocked = new Promise<number>(resolve => (finish = resolve))
    const first = table.update('n', () => blocked)
    const second = table.update('n', () => -1, { signal: abort.signal })
    const third = table.update('n', (n = 0) => n + 1)
    abort.abort(new Error('stop'))
    await expect(second).rejects.toThrow('stop')
    await table.put('other', 0)
    finish(10)
    expect((await Promise.all([first, third])).map(row => row?.value)).toEqual([10, 11])
  })
})
