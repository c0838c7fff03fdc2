// An application's rows behave like a sorted map, whatever part of them is stored.

import * as fc from 'fast-check'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import {
  type RowsRange,
  rowsKeyBytesMax,
  StoredRows,
} from '../../../../broker/core/state/rows/rows.ts'
import { SortedMap } from '../../../../broker/core/state/sorted-map.ts'
import { StateHash } from '../../../../broker/core/state/state-hash.ts'
import { allKeys } from '../../../../broker/core/state/store/keys.ts'
import { openLmdbStore } from '../../../../broker/core/state/store/lmdb-store.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import type { StateStore, StoreOp, StorePair } from '../../../../broker/core/state/store/store.ts'
import { runUnsliced } from '../../../../wire/async/time-slice.ts'
import type { KeyRange } from '../../../../wire/bytes/key-range.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const prefix = 40
const everything = { from: new Uint8Array(), limit: Infinity }
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')
const hexPairs = (pairs: readonly StorePair[]): string[][] => pairs.map(pair => pair.map(hex))
const keyOf = (n: number): Uint8Array => Buffer.from(String(n).padStart(8, '0'))
const rowsOver = (store: StateStore, hash = new StateHash()): StoredRows =>
  new StoredRows(store, prefix, hash)

async function openStore(kind: 'lmdb' | 'memory'): Promise<StateStore> {
  if (kind === 'memory') return new MemoryStore()
  const directory = temporaryDirectory()
  const store = await openLmdbStore(directory)
  onTestFinished(() => store.close())
  return store
}

async function commit(rows: StoredRows, store: StateStore): Promise<readonly StoreOp[]> {
  const ops: StoreOp[] = []
  const changes = rows.takeChanges()
  runUnsliced(changes.encode(ops))
  await store.commit(ops)
  changes.done()
  return ops
}

// Few distinct bytes, so that keys collide and are prefixes of each other.
const shortKey = fc.array(fc.constantFrom(0, 1, 0x80, 0xff), { maxLength: 3 })
const padded = (length: number) =>
  fc.tuple(shortKey, fc.constantFrom(0, 0xff)).map(([start, fill]) => {
    const bytes = new Uint8Array(length).fill(fill)
    bytes.set(start)
    return bytes
  })
const key = fc.oneof(
  { arbitrary: shortKey.map(bytes => Uint8Array.from(bytes)), weight: 8 },
  padded(rowsKeyBytesMax),
)
const bound = fc.oneof({ arbitrary: key, weight: 10 }, padded(3000))
const keyRange = fc.record({ from: bound, to: fc.option(bound, { nil: undefined }) })
const write = fc.oneof(
  { arbitrary: fc.record({ put: key, value: fc.uint8Array({ maxLength: 3 }) }), weight: 12 },
  { arbitrary: fc.record({ delete: bound }), weight: 8 },
  fc.record({ deleteRange: keyRange }),
)
const writes = fc.array(write, { maxLength: 25, size: 'max' })
const read = fc.record({ range: keyRange, reverse: fc.boolean(), limit: fc.nat(12) })
const step = fc.record({
  writes,
  command: fc.constantFrom('none', 'accepted', 'rejected'),
  reads: fc.array(read, { maxLength: 3 }),
  /** How much of the commit in progress is written; it is finished only by `all`. */
  stored: fc.oneof(fc.constantFrom('nothing', 'all', 'all'), fc.nat(20)),
})

type Write = typeof write extends fc.Arbitrary<infer T> ? T : never

class Model {
  rows = new Map<string, string>()

  range(range: RowsRange): string[][] {
    const found = [...this.rows].filter(([key]) => contains(range, key))
    found.sort(([a], [b]) => (a < b ? -1 : 1))
    return (range.reverse === true ? found.reverse() : found).slice(0, range.limit)
  }

  write(rows: StoredRows, change: Write): void {
    if ('put' in change) {
      rows.put(change.put, change.value)
      this.rows.set(hex(change.put), hex(change.value))
    } else if ('delete' in change) {
      rows.delete(change.delete)
      this.rows.delete(hex(change.delete))
    } else {
      rows.deleteRange(change.deleteRange)
      for (const key of this.rows.keys())
        if (contains(change.deleteRange, key)) this.rows.delete(key)
    }
  }
}

function contains({ from, to }: KeyRange, key: string): boolean {
  return key >= hex(from) && (to === undefined || key < hex(to))
}

describe.each([
  ['memory', 120],
  ['lmdb', 10],
] as const)('rows in the %s store', (kind, numRuns) => {
  it('equal a sorted map through undone commands and unfinished commits', async () => {
    const store = await openStore(kind)
    const neighbors = [Uint8Array.of(prefix - 1, 0xff), Uint8Array.of(prefix + 1)]
    const property = fc.property(fc.array(step, { maxLength: 12, size: 'max' }), async steps => {
      await store.clear()
      await store.commit(neighbors.map(key => ({ type: 'put', key, value: key })))
      const rows = rowsOver(store)
      const model = new Model()
      let pending: { ops: StoreOp[]; done(): void } | undefined
      for (const { writes, command, reads, stored } of steps) {
        const check = (): void => {
          for (const { range, ...rest } of reads) {
            const found = rows.get(range.from)
            expect(found && hex(found)).toBe(model.rows.get(hex(range.from)))
            const query = { ...range, ...rest }
            expect(hexPairs(rows.range(query))).toEqual(model.range(query))
          }
        }
        const before = new Map(model.rows)
        if (command !== 'none') rows.beginCommand()
        for (const change of writes) model.write(rows, change)
        check()
        if (command !== 'none') rows.endCommand(command === 'accepted')
        if (command === 'rejected') model.rows = before
        if (pending === undefined) {
          const changes = rows.takeChanges()
          check()
          pending = { ops: [], done: () => changes.done() }
          runUnsliced(changes.encode(pending.ops))
        }
        if (stored !== 'nothing')
          await store.commit(stored === 'all' ? pending.ops : pending.ops.slice(0, stored))
        check()
        if (stored !== 'all') continue
        pending.done()
        pending = undefined
        check()
      }
      expect(hexPairs(rows.range(everything))).toEqual(model.range(everything))
      await store.commit(pending?.ops ?? [])
      pending?.done()
      await commit(rows, store)
      expect(hexPairs(rowsOver(store).range(everything))).toEqual(model.range(everything))
      expect(store.range(allKeys)).toHaveLength(model.rows.size + neighbors.length)
    })
    await fc.assert(property, { numRuns })
  })

  it('are read past pages of large values, in both directions', async () => {
    const store = await openStore(kind)
    const rows = rowsOver(store)
    for (let n = 0; n < 6; n++) rows.put(keyOf(n), new Uint8Array(256 << 10).fill(n))
    await commit(rows, store)
    const fills = (reverse: boolean): unknown[] =>
      rows.range({ ...everything, reverse }).map(([, value]) => value.at(-1))
    expect(fills(false)).toEqual([0, 1, 2, 3, 4, 5])
    expect(fills(true)).toEqual([5, 4, 3, 2, 1, 0])
  })
})

describe('rows', () => {
  async function filled(count: number) {
    const store = new MemoryStore()
    const rows = rowsOver(store)
    for (let n = 0; n < count; n++) rows.put(keyOf(n), keyOf(n))
    await commit(rows, store)
    const range = vi.spyOn(store, 'range')
    const rowsRead = (work: () => void): number => {
      range.mockClear()
      work()
      return range.mock.results.reduce((sum, { value }) => sum + (value as unknown[]).length, 0)
    }
    return { store, rows, rowsRead }
  }

  it.each([false, true])(
    'skip a run of deletions once, not in each read (reverse: %s)',
    async reverse => {
      const count = 3000
      const { rows, rowsRead } = await filled(count)
      const read = rowsRead(() => {
        // Like a queue, or an index of expiry times.
        for (let n = 0; n < count; n++) {
          const [[first]] = rows.range({ ...everything, reverse, limit: 1 }) as [StorePair]
          if (hex(first) !== hex(keyOf(reverse ? count - 1 - n : n)))
            throw new Error(`wrong at ${n}`)
          rows.delete(first)
          // A commit that never ends.
          if (n === count / 2) rows.takeChanges()
        }
      })
      expect(read).toBeLessThan(count * 25)
    },
  )

  it('delete a range without reading it, in one store operation', async () => {
    const { store, rows, rowsRead } = await filled(3000)
    const before = rows.writtenBytes
    expect(rowsRead(() => rows.deleteRange({ from: keyOf(1), to: keyOf(2999) }))).toBe(0)
    expect(rows.writtenBytes - before).toBeLessThan(1000)
    expect(rowsRead(() => expect(rows.range(everything)).toHaveLength(2))).toBeLessThan(10)
    expect(await commit(rows, store)).toHaveLength(1)
    expect(store.rowCount()).toBe(2)
  })

  it('copy what they keep, because records are views of a socket buffer', () => {
    const rows = rowsOver(new MemoryStore())
    const buffer = Uint8Array.of(1, 2, 3, 4)
    rows.put(buffer.subarray(0, 2), buffer.subarray(2))
    buffer.fill(0)
    expect(hexPairs(rows.range(everything))).toEqual([['0102', '0304']])
  })

  it('sort by bytes, unlike JavaScript strings', () => {
    const rows = rowsOver(new MemoryStore())
    const keys = ['\u{1f600}', '\uff5e']
    for (const text of keys) rows.put(Buffer.from(text), new Uint8Array())
    const found = rows.range(everything).map(([key]) => Buffer.from(key).toString())
    expect(found).toEqual(keys.toSorted().reverse())
  })

  it('reject a key that LMDB could not store, also in the memory store', () => {
    const long = new Uint8Array(rowsKeyBytesMax + 1)
    expect(() => rowsOver(new MemoryStore()).put(long, long)).toThrow(/rowsKeyBytesMax/)
  })

  it('mix each key, value and deletion into the state hash', () => {
    const changes: readonly ((rows: StoredRows) => void)[] = [
      () => {},
      rows => rows.put(keyOf(1), keyOf(1)),
      rows => rows.put(keyOf(2), keyOf(1)),
      rows => rows.put(keyOf(1), keyOf(2)),
      rows => rows.put(keyOf(1), Uint8Array.of(1)),
      rows => rows.put(keyOf(1), Uint8Array.of(2)),
      rows => rows.delete(keyOf(1)),
      rows => rows.deleteRange({ from: keyOf(1) }),
    ]
    const digests = changes.map(change => {
      const hash = new StateHash()
      change(rowsOver(new MemoryStore(), hash))
      return hash.digest()
    })
    expect(new Set(digests).size).toBe(changes.length)
  })
})

it('a sorted map keeps its order while leaves split and disappear', async () => {
  const text = (n: number): string => String(n).padStart(4, '0')
  const span = fc.tuple(fc.nat(3000), fc.nat(900))
  const change = fc.record({ span, isSet: fc.boolean(), scanned: span })
  const property = fc.property(fc.array(change, { maxLength: 12, size: 'max' }), changes => {
    const map = new SortedMap<number>()
    const model = new Set<number>()
    for (const { span, isSet, scanned } of changes) {
      const [start, length] = span
      if (!isSet) map.deleteRange(text(start), text(start + length))
      for (let n = start + length - 1; n >= start; n--) {
        if (isSet) map.set(text(n), n)
        model[isSet ? 'add' : 'delete'](n)
      }
      const [from, to] = [scanned[0], scanned[0] + scanned[1]]
      const sorted = [...model].sort((a, b) => a - b)
      const inside = sorted.filter(n => n >= from && n < to)
      const scan = (reverse: boolean): string =>
        [...map.scan(text(from), text(to), reverse)].map(([, n]) => n).join()
      expect([scan(false), scan(true)]).toEqual([inside.join(), inside.reverse().join()])
      expect(map.floor(text(from))?.[1]).toBe(sorted.findLast(n => n <= from))
      expect(map.size).toBe(model.size)
    }
  })
  await fc.assert(property, { numRuns: 30 })
})
