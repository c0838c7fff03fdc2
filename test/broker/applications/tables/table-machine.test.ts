// What apply decides about commits, whatever the service would have let through.

import { describe, expect, it, vi } from 'vitest'
import type { Check } from '../../../../broker/applications/tables/state/conditions.ts'
import type { Decision } from '../../../../broker/core/state/commands.ts'
import { rangeOfPrefix, tableLimits } from '../../../../wire/tables.ts'
import { batchOf, TableWorld, type TestWrite } from './table-world.ts'

const bytes = (text: string): Buffer => Buffer.from(text)
const put = (key: string, value = 'v'): TestWrite => ({ key: bytes(key), value: bytes(value) })
const remove = (key: string): TestWrite => ({ key: bytes(key), value: null })

function start(...writes: readonly TestWrite[]) {
  const world = new TableWorld()
  const id = world.create('t')
  if (writes.length > 0) world.commit([batchOf(id, ...writes)])
  const conditions = (...checks: readonly Check[]): object => ({
    tables: [{ topicId: id, checks }],
    leases: [],
  })
  return {
    world,
    id,
    conditions,
    commitIf: (check: Check, ...more: readonly TestWrite[]): Decision =>
      world.commit([batchOf(id, ...more)], conditions(check)),
    keys: (): string[] =>
      world.tables
        .range(id, { from: bytes('') }, { limit: 99 })
        .rows.map(row => Buffer.from(row.key).toString()),
  }
}

describe('a check of a range', () => {
  const doctors = { ...rangeOfPrefix(bytes('on/')), count: 2, newest: 1 }

  it('prevents write skew', () => {
    const { commitIf, keys } = start(put('on/ann'), put('on/bob'))
    expect(commitIf(doctors, remove('on/ann'))).toMatchObject({ ok: true })
    expect(commitIf(doctors, remove('on/bob'))).toMatchObject({
      code: 'CONFLICT',
      details: { table: 't', check: 0 },
    })
    expect(keys()).toEqual(['on/bob'])
  })

  it('detects a phantom that leaves the count unchanged, but not a write outside the range', () => {
    const { commitIf } = start(put('on/ann'), put('on/bob'))
    expect(commitIf(doctors, put('on'), put('on0'))).toMatchObject({ ok: true })
    expect(commitIf(doctors, remove('on/ann'), put('on/cy'))).toMatchObject({ ok: true })
    expect(commitIf(doctors, put('x'))).toMatchObject({ code: 'CONFLICT' })
  })

  it('reads one row more than it expects', () => {
    const { world, id } = start(...Array.from({ length: 500 }, (_, i) => put(`on/${i}`)))
    expect(world.tables.covered(id, doctors)).toHaveLength(3)
  })
})

it('a check does not read a large value', async () => {
  const { world, commitIf } = start(put('k', 'x'.repeat(1025)))
  await world.restart()
  const get = vi.spyOn(world.store, 'get')
  expect(commitIf({ key: bytes('k'), revision: 0 }, put('other'))).toMatchObject({ ok: true })
  const sizes = get.mock.results.map(({ value }) => (value as Uint8Array | undefined)?.length ?? 0)
  expect(Math.max(...sizes)).toBe(13)
})

it('a retry gets the first decision, although its check would now have the other outcome', async () => {
  const { world, id, conditions, keys } = start()
  world.run({ type: 'initProducer' })
  const putIfAbsent = (sequence: number): Decision =>
    world.commit([batchOf(id, put('k'))], conditions({ key: bytes('k'), revision: null }), {
      id: 1,
      epoch: 0,
      sequence,
    })
  expect([putIfAbsent(0), putIfAbsent(1)]).toMatchObject([{ ok: true }, { code: 'CONFLICT' }])
  expect(putIfAbsent(0)).toMatchObject({ duplicate: true, offsets: [{ offset: 0 }] })
  world.commit([batchOf(id, remove('k'))])
  await world.restart()
  expect(putIfAbsent(1)).toMatchObject({ code: 'CONFLICT', details: { table: 't', check: 0 } })
  expect(keys()).toEqual([])
})

it('only the command that deletes overdue rows can check them', () => {
  const { world, id, conditions, commitIf, keys } = start({ ...put('k'), expiresAt: 1500 })
  const check = { key: bytes('k'), revision: 0 }
  world.stamp = 1499
  expect(commitIf(check, put('early'))).toMatchObject({ ok: true })
  world.stamp = 1500
  expect(commitIf(check, put('late'))).toMatchObject({ code: 'CONFLICT' })
  world.commit([batchOf(id, remove('k'))], { ...conditions(check), ignoresExpiry: true })
  expect(keys()).toEqual(['early'])
})

it('keys are ordered by their bytes, not as JavaScript strings', async () => {
  const ordered = ['a', 'a\0', 'a\x7f', 'é', '\uff5e', '😀']
  expect(ordered.toSorted()).not.toEqual(ordered)
  const { world, id, keys } = start(put('😀'), put('a\0'), put('é'))
  await world.persist()
  world.commit([batchOf(id, put('\uff5e'), put('a'), put('a\x7f'))])
  expect(keys()).toEqual(ordered)
})

it('rows keep no views of the entry, which the world overwrites after apply', () => {
  const values = ['small', 'large'.repeat(1000)]
  const { world, id } = start(...values.map((value, i) => put(`k${i}`, value)))
  const { rows } = world.tables.range(id, { from: bytes('') }, { limit: 9 })
  expect(rows.map(row => [row.key, row.value].map(each => Buffer.from(each).toString()))).toEqual(
    values.map((value, i) => [`k${i}`, value]),
  )
})

it('the hash covers keys and values', () => {
  const digests = [put('k'), put('l'), put('k', 'w')].map(write =>
    start(write).world.machine.digest(),
  )
  expect(new Set(digests).size).toBe(3)
})

describe('a commit is rejected without any effect', () => {
  const { rowKeyBytesMax, rowValueBytesMax, commitCheckedRowsMax, commitTablesMax } = tableLimits
  const long = Buffer.alloc(rowKeyBytesMax + 2)
  const checking = (...checks: readonly unknown[]): object => ({
    tables: [{ topicId: 1, checks }],
    leases: [],
  })
  const cases: readonly (readonly [string, string, object | undefined, TestWrite?])[] = [
    ['a long key', 'rowKeyBytesMax', undefined, { key: long.subarray(1), value: null }],
    ['a large value', 'rowValueBytesMax', undefined, put('k', 'x'.repeat(rowValueBytesMax + 1))],
    ['a long checked key', 'rowKeyBytesMax', checking({ key: long.subarray(1), revision: null })],
    [
      'a long bound',
      'rowKeyBytesMax',
      checking({ from: bytes(''), to: long, count: 0, newest: null }),
    ],
    [
      'a large range',
      'commitCheckedRowsMax',
      checking({ from: bytes(''), count: commitCheckedRowsMax + 1, newest: 0 }),
    ],
    [
      'many empty ranges',
      'commitCheckedRowsMax',
      checking(
        ...Array.from({ length: commitCheckedRowsMax + 1 }, () => ({
          from: bytes('z'),
          count: 0,
          newest: null,
        })),
      ),
    ],
    [
      'many tables',
      'commitTablesMax',
      {
        tables: Array.from({ length: commitTablesMax + 1 }, () => ({ topicId: 1, checks: [] })),
        leases: [],
      },
    ],
    ['an unknown table', 'does not exist', { tables: [{ topicId: 7, checks: [] }], leases: [] }],
    ['an unknown lease', 'has ended', { tables: [], leases: ['gone'] }],
    ['a long lease', 'malformed', { tables: [], leases: ['x'.repeat(2000)] }],
    ['no lists', 'malformed', {}],
    ['a nil check', 'malformed', checking(null)],
    ['a key that is text', 'malformed', checking({ key: 'k', revision: null })],
    ['a negative count', 'malformed', checking({ from: bytes(''), count: -1, newest: null })],
  ]
  for (const [name, reason, conditions, write] of cases)
    it(`for ${name}`, () => {
      const { world, id, keys } = start()
      const decision = world.commit(
        [batchOf(id, put('first')), batchOf(id, write ?? put('second'))],
        conditions,
      )
      expect(decision).toMatchObject({
        ok: false,
        message: expect.stringContaining(reason) as unknown,
      })
      expect([keys(), world.machine.topics.partition(id, 0)?.next]).toEqual([[], 0])
    })
})
