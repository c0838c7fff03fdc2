// Transactions over tables on a real broker. Conflicts are caused on purpose, by a write inside the first attempt.
//
// Areas: broker/applications/tables

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { systemClock } from '../../../client/base/clock.ts'
import type { Client, RowRange, Table, Transaction } from '../../../client/index.ts'
import {
  collect,
  connectForTest,
  errorWith,
  keysOf,
  numbers,
  range,
  valuesIn,
} from '../../support/client/table/setup.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { broker, client } = useMemoryBroker()

/** How often a transaction runs if `interfere` happens after its first `read`. */
async function attemptsOf(
  one: Client,
  read: (tx: Transaction) => Promise<unknown>,
  interfere: () => Promise<unknown>,
): Promise<number> {
  let attempts = 0
  await one.transaction(async tx => {
    await read(tx)
    if (++attempts === 1) await interfere()
    tx.send('out', { value: 'done' })
  })
  return attempts
}

async function fill(table: Table<number>, keys: Iterable<string>): Promise<void> {
  await Promise.all(Array.from(keys, key => table.put(key, 0)))
}

describe('a transaction over tables', () => {
  it('runs again only if something that it has seen changes', async () => {
    const one = await client()
    const table = await numbers(one)
    const get = (key: string) => (tx: Transaction) => tx.get(table, key)
    const list = (rows: RowRange) => (tx: Transaction) => collect(tx.list(table, rows))
    const first = (rows: RowRange) => (tx: Transaction) => tx.list(table, rows).next()
    const cases = [
      [get('b'), 'b', 'd'],
      [get('c'), 'c', 'b'],
      [list({ from: 'b', to: 'e' }), 'c', 'e'],
      [list({ from: 'b', to: 'e' }), '-b', '-f'],
      [list({ prefix: 'x' }), 'xy', 'y'],
      [list({ limit: 2 }), 'a', 'e'],
      [list({ limit: 2, reverse: true }), 'e', 'c'],
      [list({ limit: 4 }), 'z', undefined],
      [first({}), 'a', 'c'],
      [first({ reverse: true }), 'g', '-d'],
    ] as const
    for (const [read, seen, unseen] of cases)
      for (const change of unseen === undefined ? [seen] : [seen, unseen]) {
        const keys = await keysOf(table.list())
        await Promise.all([...keys.map(key => table.delete(key)), fill(table, 'bdf')])
        const interfere = (): Promise<unknown> =>
          change.startsWith('-') ? table.delete(change.slice(1)) : table.put(change, 1)
        const attempts = await attemptsOf(one, read, interfere)
        expect({ change, attempts }).toEqual({ change, attempts: change === seen ? 2 : 1 })
      }
  })

  it('notices a change to an earlier page that a later page would hide', async () => {
    const one = await client()
    await numbers(one)
    const table = one.table('t')
    // A page holds only some of these.
    await Promise.all(range(6).map(i => table.put(`${i}`, 'x'.repeat(250_000))))
    let attempts = 0
    await one.transaction(async tx => {
      attempts++
      for await (const { key } of tx.list(table))
        if (key === '0' && attempts === 1)
          await Promise.all([table.put('0', ''), table.put('5', '')])
    })
    expect(attempts).toBe(2)
  })

  it('reads its own writes like a sorted map', async () => {
    const one = await client()
    const table = await numbers(one)
    const key = fc.constantFrom('a', 'ab', 'b', 'ba', 'bb', 'c', 'd')
    const rows = fc.record(
      { prefix: key, from: key, to: key, reverse: fc.boolean(), limit: fc.nat(3) },
      { requiredKeys: [] },
    )
    const step = fc.record({
      op: fc.constantFrom('put', 'delete', 'get', 'list'),
      key,
      value: fc.nat(),
      rows,
    })
    const model = new Map<string, number>()
    const listed = ({ prefix = '', from = '', to = 'z', reverse, limit }: RowRange): object[] => {
      const keys = [...model.keys()].filter(k => k.startsWith(prefix) && k >= from && k < to).sort()
      return (reverse ? keys.reverse() : keys)
        .slice(0, limit)
        .map(k => ({ key: k, value: model.get(k) }))
    }
    const property = fc.property(fc.array(step, { maxLength: 12 }), async steps => {
      let attempts = 0
      await one.transaction(async tx => {
        attempts++
        for (const { op, key, value, rows } of steps) {
          if (op === 'get') expect((await tx.get(table, key))?.value).toBe(model.get(key))
          else if (op === 'list')
            expect(await collect(tx.list(table, rows))).toMatchObject(listed(rows))
          else if (op === 'put') {
            tx.put(table, key, value)
            model.set(key, value)
          } else {
            tx.delete(table, key)
            model.delete(key)
          }
        }
      })
      expect(attempts).toBe(1)
      expect(await collect(table.list())).toMatchObject(listed({}))
    })
    await fc.assert(property, { numRuns: 60, endOnFailure: true })
  })

  it('repeats its reads, and does not iterate over writes that it makes meanwhile', async () => {
    const one = await client()
    const table = await numbers(one)
    await fill(table, 'ab')
    const seen: unknown[] = []
    await one.transaction(async tx => {
      const before = await collect(tx.list(table))
      if (seen.length === 0) await Promise.all([table.delete('a'), fill(table, 'bc')])
      expect(await collect(tx.list(table))).toEqual(before)
      seen.push((await tx.get(table, 'a'))?.revision, (await tx.get(table, 'c'))?.revision)
      for await (const { key } of tx.list(table)) tx.put(table, `${key}x`, 1)
    })
    expect(seen).toEqual([0, undefined, undefined, 4])
    expect(await keysOf(table.list())).toEqual(['b', 'bx', 'c', 'cx'])
  })

  it('validates its reads if it throws or writes nothing', async () => {
    const one = await client()
    const table = await numbers(one)
    for (const throws of [true, false]) {
      await fill(table, 'ab')
      const sums: number[] = []
      await one.transaction(async tx => {
        const a = (await tx.get(table, 'a'))?.value ?? 0
        if (sums.length === 0) await Promise.all([table.put('a', 5), table.put('b', -5)])
        sums.push(a + ((await tx.get(table, 'b'))?.value ?? 0))
        if (throws && sums.at(-1) !== 0) throw new Error('the sum is wrong')
      })
      expect(sums).toEqual([-5, 0])
    }
  })

  it('retries neither its own error nor a failed ifRevision', async () => {
    const one = await client()
    const table = await numbers(one)
    await fill(table, 'ab')
    const failures: readonly ((tx: Transaction) => unknown)[] = [
      () => table.put('b', 1, { ifRevision: null }),
      tx => tx.delete(table, 'b', { ifRevision: 0 }),
    ]
    for (const fail of failures) {
      let attempts = 0
      const failing = one.transaction(async tx => {
        attempts++
        await tx.get(table, 'a')
        tx.put(table, 'c', 1)
        await fail(tx)
      })
      await expect(failing).rejects.toMatchObject({ code: 'CONFLICT' })
      expect(attempts).toBe(1)
    }
    await one.transaction(tx => tx.delete(table, 'b', { ifRevision: 1 }))
    expect(await keysOf(table.list())).toEqual(['a'])
  })

  it('applies the conditions and the records of one key in call order', async () => {
    const one = await client()
    const table = await numbers(one)
    const { revision } = await table.put('a', 0)
    for (const [key, ifRevision] of [
      ['a', revision],
      ['b', null],
    ] as const) {
      const twice = one.transaction(tx => {
        for (const value of [1, 2]) tx.put(table, key, value, { ifRevision })
      })
      await expect(twice).rejects.toMatchObject({ code: 'CONFLICT' })
    }
    await one.transaction(async tx => {
      tx.delete(table, 'a')
      tx.put(table, 'a', 3, { ifRevision: null })
      tx.put(table, 'b', 1)
      tx.send('t', { key: 'b', value: '4' })
      await expect(tx.get(table, 'b')).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
      tx.send('t', { key: 'c', value: '1' })
      tx.put(table, 'c', 5)
    })
    const values = await Promise.all(
      ['a', 'b', 'c'].map(async key => (await table.get(key))?.value),
    )
    expect(values).toEqual([3, 4, 5])
  })

  it('stops retrying at the delivery timeout, or when its signal aborts', async () => {
    let skippedMs = 0
    const clock = { ...systemClock, nowMs: () => systemClock.nowMs() + skippedMs }
    const one = await connectForTest(broker().url, { clock, deliveryTimeoutMs: 3_600_000 })
    const table = await numbers(one)
    const abort = new AbortController()
    const endings = [
      [() => (skippedMs += 3_600_000), { code: 'CONFLICT' }],
      [() => abort.abort(new Error('stop')), { message: 'stop' }],
    ] as const
    for (const [end, error] of endings) {
      let attempts = 0
      const work = async (tx: Transaction): Promise<void> => {
        tx.put(table, 'out', (await tx.get(table, 'k'))?.value ?? 0)
        await table.put('k', 1)
        if (++attempts === 3) end()
      }
      await expect(one.transaction(work, { signal: abort.signal })).rejects.toMatchObject(error)
      expect(attempts).toBe(3)
    }
    expect(await table.get('out')).toBeUndefined()
  })

  it('runs again if the table is recreated with the same revisions', async () => {
    const one = await client()
    const table = await numbers(one)
    await fill(table, 'k')
    const recreate = async (): Promise<void> => {
      await one.admin().deleteTopic('t')
      await fill(await numbers(one), 'k')
    }
    expect(await attemptsOf(one, tx => tx.get(table, 'k'), recreate)).toBe(2)
  })

  it('rejects pending reads, late calls and tables of other clients', async () => {
    const one = await client()
    const table = await numbers(one)
    let leaked!: Transaction
    let read: Promise<unknown> | undefined
    const hasty = one.transaction(tx => {
      leaked = tx
      read = tx.get(table, 'k')
      tx.put(table, 'k', 1)
    })
    await expect(hasty).rejects.toMatchObject(errorWith('INVALID_REQUEST', 'still pending'))
    expect(await read).toBeUndefined()
    expect(() => leaked.put(table, 'k', 1)).toThrow('already ended')
    await expect(leaked.get(table, 'k')).rejects.toThrow('already ended')
    await expect((await client()).transaction(tx => tx.get(table, 'k'))).rejects.toThrow(
      'same client',
    )
    expect(await table.get('k')).toBeUndefined()
  })

  it('works at its limits, and names those that it exceeds', async () => {
    const one = await client()
    const table = await numbers(one)
    const text = one.table('t')
    const keys = range(1000).map(i => `k${i}`)
    await fill(table, keys)
    await one.transaction(async tx => {
      await collect(tx.list(table))
      for await (const { key } of tx.list(table)) tx.put(table, key, 1, { ttlMs: 3_600_000 })
    })
    await table.put('one more', 0)
    const large = (tx: Transaction, name: string, count: number): void => {
      for (const i of range(count)) tx.put(one.table(name), `${i}`, 'x'.repeat(250_000))
    }
    const excesses: readonly (readonly [string, (tx: Transaction) => unknown])[] = [
      ['commitCheckedRowsMax', tx => collect(tx.list(table))],
      ['commitWritesMax', tx => [...keys, 'x'].map(key => tx.put(text, key, ''))],
      ['commitTablesMax', tx => range(101).map(i => tx.put(one.table(`t${i}`), 'k', ''))],
      ['tableBatchBytesMax', tx => large(tx, 't', 5)],
      ['frameBytesMax', tx => ['t', 'u', 'v'].map(name => large(tx, name, 4))],
    ]
    const { currentStatus } = one
    for (const [limit, work] of excesses) await expect(one.transaction(work)).rejects.toThrow(limit)
    expect(one.currentStatus).toBe(currentStatus)
    expect(await table.put('last', 0)).toEqual({ revision: 2001 })
  })

  it('is atomic with its records, also if it shares a request', async () => {
    const one = await client()
    const table = await numbers(one)
    const missing = one.table<number>('missing', { as: 'json' })
    const results = await Promise.allSettled(
      range(30).map(i =>
        one.transaction(tx => {
          if (i % 10 !== 9) tx.put(i === 13 ? missing : table, 'k', i)
          if (i % 10 !== 5) tx.send('out', { value: i })
        }),
      ),
    )
    expect(results[13]).toMatchObject({ reason: { code: 'UNKNOWN_TOPIC' } })
    const kept = range(30).filter(i => i !== 13)
    const out = await valuesIn(one, 'out')
    const sorted = (values: readonly unknown[]): number[] =>
      values.map(Number).sort((a, b) => a - b)
    expect(sorted(await valuesIn(one, 't'))).toEqual(kept.filter(i => i % 10 !== 9))
    expect(sorted(out)).toEqual(kept.filter(i => i % 10 !== 5))
    for (const [i, result] of results.entries())
      if (result.status === 'fulfilled')
        for (const { offset } of result.value) expect(out[offset]).toBe(`${i}`)
  })

  it('repartitions its records if partitions were added', async () => {
    const one = await client()
    const table = await numbers(one)
    const send = (): Promise<readonly { partition: number }[]> =>
      one.transaction(async tx => {
        tx.put(table, 'n', ((await tx.get(table, 'n'))?.value ?? 0) + 1)
        for (const key of 'abcdefgh') tx.send('out', { key, value: key })
      })
    await send()
    await (await client()).admin().createPartitions('out', 4)
    expect(new Set((await send()).map(({ partition }) => partition)).size).toBeGreaterThan(1)
    expect((await table.get('n'))?.value).toBe(2)
  })

  it('is fenced by a newer instance of its transactional ID', async () => {
    const [old, young] = [await client(), await client()]
    const increment = async (by: Client): Promise<unknown> => {
      const table = await numbers(by)
      const work = async (tx: Transaction): Promise<void> =>
        tx.put(table, 'n', ((await tx.get(table, 'n'))?.value ?? 0) + 1)
      return by.transaction(work, { transactionalId: 'x' })
    }
    await increment(old)
    await Promise.all([increment(young), increment(young)])
    await expect(increment(old)).rejects.toMatchObject({ code: 'PRODUCER_FENCED' })
    expect(await valuesIn(old, 't')).toEqual(['1', '2', '3'])
  })

  it('commits an offset and a queue ack in the attempt after a conflict', async () => {
    const one = await client()
    const table = await numbers(one)
    await one.producer().send('in', { value: 'job' })
    const common = { topics: 'in', autoOffsetReset: 'earliest' } as const
    const consumer = one.consumer({ ...common, groupId: 'g', autoCommit: false })
    const queue = one.queue({ ...common, group: 'q' })
    for await (const record of consumer) {
      for await (const job of queue) {
        const offsets: unknown[] = []
        const read = async (tx: Transaction): Promise<void> => {
          offsets.push((await one.admin().fetchOffsets('g')).offsets[0]?.offset ?? 0)
          await tx.get(table, 'k')
          tx.commit(record)
          tx.ack(job)
        }
        await attemptsOf(one, read, () => table.put('k', 1))
        expect(offsets).toEqual([0, 0])
        expect(queue.held).toBe(0)
        break
      }
      break
    }
    expect((await one.admin().fetchOffsets('g')).offsets).toMatchObject([{ offset: 1 }])
    expect((await one.admin().describeShareGroup('q')).partitions).toMatchObject([{ lag: 0 }])
    expect(await valuesIn(one, 'out')).toEqual(['done'])
  })
})
