// A write that depends on a row keeps its expiry, and a row reads back as it was written.
//
// Areas: broker/applications/tables

import { describe, expect, it } from 'vitest'
import type { Client, Table } from '../../../client/index.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { client } = useMemoryBroker()

type Options = { ttlMs?: number | null }
type Update = (one: Client, table: Table<number>, options: Options) => Promise<unknown>

const revisionOf = async (table: Table<number>) => (await table.get('k'))?.revision ?? null
const updates: Record<string, Update> = {
  update: (_, table, options) => table.update('k', () => 2, options),
  'put with ifRevision': async (_, table, options) =>
    table.put('k', 2, { ...options, ifRevision: await revisionOf(table) }),
  'tx.put with ifRevision': async (one, table, options) => {
    const ifRevision = await revisionOf(table)
    await one.transaction(tx => tx.put(table, 'k', 2, { ...options, ifRevision }))
  },
  'tx.put after tx.get': (one, table, options) =>
    one.transaction(async tx => {
      await tx.get(table, 'other')
      await tx.get(table, 'k')
      tx.put(table, 'k', 7, options)
      tx.put(table, 'k', 2)
    }),
  'tx.put after tx.list': (one, table, options) =>
    one.transaction(async tx => {
      for await (const { key } of tx.list(table)) tx.put(table, key, 2, options)
    }),
}

async function newTable() {
  const one = await client()
  await one.admin().createTable('t')
  return { one, table: one.table<number>('t', { as: 'json' }) }
}

describe.each(Object.entries(updates))('%s', (_, update) => {
  it('keeps the expiry time, unless an option changes it', async () => {
    const { one, table } = await newTable()
    await table.put('k', 1, { ttlMs: 600_000 })
    const expiresAt = (await table.get('k'))?.expiresAt as number
    await update(one, table, {})
    expect(await table.get('k')).toMatchObject({ value: 2, expiresAt })
    await update(one, table, { ttlMs: 6_000_000 })
    expect((await table.get('k'))?.expiresAt).toBeGreaterThan(expiresAt)
    await update(one, table, { ttlMs: null })
    expect(await table.get('k')).not.toHaveProperty('expiresAt')
  })

  it("keeps another client's lease", async () => {
    const { one, table } = await newTable()
    const holder = await client()
    const lease = await holder.lease({ ttlMs: 600_000 })
    await holder.table('t').put('k', '1', { lease })
    await update(one, table, {})
    expect(await table.get('k')).toMatchObject({ value: 2, leased: true })
    await lease.end()
    expect(await table.get('k')).toBeUndefined()
  })
})

it('replaces the expiry with a plain put, and after a delete', async () => {
  const { one, table } = await newTable()
  await Promise.all(['a', 'b'].map(key => table.put(key, 1, { ttlMs: 600_000 })))
  await table.put('a', 2)
  await one.transaction(async tx => {
    await tx.get(table, 'b')
    tx.delete(table, 'b')
    tx.put(table, 'b', 2)
  })
  expect((await Array.fromAsync(table.list())).map(row => row.expiresAt)).toEqual([
    undefined,
    undefined,
  ])
})

it.each([1, true, { n: 1 }, ['a'], new Date(0), '\ud800'])(
  'rejects %j, which text would not read back',
  async value => {
    const { one } = await newTable()
    const text = one.table('t')
    const error = { code: 'INVALID_REQUEST', hint: expect.stringContaining("as: 'json'") }
    await expect(text.put('k', value as string)).rejects.toMatchObject(error)
    await expect(text.update('k', () => value as string)).rejects.toMatchObject(error)
    await expect(one.transaction(tx => tx.put(text, 'k', value as string))).rejects.toMatchObject(
      error,
    )
    expect(await text.get('k')).toBeUndefined()
  },
)
