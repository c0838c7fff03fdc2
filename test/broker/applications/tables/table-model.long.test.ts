// The table machine against a model that folds each topic into a Map, through restarts and checkpoints.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import type { Check } from '../../../../broker/applications/tables/state/conditions.ts'
import type { KeyRange } from '../../../../wire/tables.ts'
import { testSeed } from '../../../support/seed.ts'
import { batchOf, TableWorld, type TestWrite } from './table-world.ts'

interface ModelRow extends TestWrite {
  readonly value: Uint8Array
  readonly revision: number
}

interface ModelTable {
  readonly id: number
  /** By key in hex, which sorts bytewise. */
  readonly rows: Map<string, ModelRow>
  next: number
}

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')
const leaseIds = ['a', 'ab', 'never-granted']
const key = fc
  .array(fc.constantFrom(0, 1, 0xff), { minLength: 1, maxLength: 2 })
  .map(bytes => Buffer.from(bytes))
const range = fc.record(
  { from: fc.oneof(key, fc.constant(Buffer.alloc(0))), to: key },
  { requiredKeys: ['from'] },
)
const value = fc
  .tuple(fc.constantFrom(0, 3, 1024, 1025, 2000), fc.nat(255))
  .map(([n, fill]) => Buffer.alloc(n, fill))
const write = fc.record(
  {
    key,
    value: fc.option(value, { freq: 3 }),
    expiresAt: fc.integer({ min: 1000, max: 1040 }),
    lease: fc.constantFrom(...leaseIds),
  },
  { requiredKeys: ['key', 'value'] },
)
const plainWrite = fc.record({ key, value: fc.option(value, { freq: 3 }) })
const table = fc.nat(1)
const step = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.record({
      type: fc.constant('commit'),
      table,
      writes: fc.array(fc.oneof(write, plainWrite, plainWrite), { minLength: 1, maxLength: 4 }),
      isChecked: fc.boolean(),
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({
      type: fc.constant('read'),
      table,
      keys: fc.oneof(key, range),
      limit: fc.integer({ min: 1, max: 5 }),
      reverse: fc.boolean(),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ type: fc.constant('endLease'), id: fc.constantFrom('a', 'ab') }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      type: fc.constantFrom('tick', 'persist', 'restart', 'checkpoint', 'recreate'),
      table,
    }),
  },
)
type Step = typeof step extends fc.Arbitrary<infer S> ? S : never

class Run {
  readonly world = new TableWorld()
  /** Gets the same entries, and never restarts. */
  readonly twin = new TableWorld()
  readonly live = new Set(['a', 'ab'])
  readonly tables: ModelTable[]
  /** The last read, and what it saw. */
  seen: { table: ModelTable; keys: Uint8Array | KeyRange; rows: ModelRow[] } | undefined

  constructor() {
    for (const id of this.live)
      this.both(w => w.lease({ type: 'grantLease', id, ttlMs: 2000, owner: null, token: null }))
    this.tables = [0, 1].map(i => this.create(i))
  }

  both<T>(action: (world: TableWorld) => T): T {
    action(this.twin)
    return action(this.world)
  }

  create(index: number): ModelTable {
    return { id: this.both(w => w.create(`t${index}`)), rows: new Map(), next: 0 }
  }

  covered({ rows }: ModelTable, keys: Uint8Array | KeyRange): ModelRow[] {
    const isCovered = (key: string): boolean =>
      keys instanceof Uint8Array
        ? key === hex(keys)
        : key >= hex(keys.from) && (!keys.to || key < hex(keys.to))
    return [...rows.keys()]
      .filter(isCovered)
      .sort()
      .map(key => rows.get(key) as ModelRow)
  }

  isOverdue({ expiresAt = Number.POSITIVE_INFINITY, lease }: ModelRow): boolean {
    return expiresAt <= this.world.stamp || (lease !== undefined && !this.live.has(lease))
  }

  /** @returns the outcome of a checked commit */
  commit(target: ModelTable, writes: readonly TestWrite[], isChecked: boolean): string | undefined {
    const seen = isChecked ? this.seen : undefined
    const conditions = seen && {
      tables: [{ topicId: seen.table.id, checks: [checkOf(seen.keys, seen.rows)] }],
      leases: [],
    }
    const decision = this.both(w => w.commit([batchOf(target.id, ...writes)], conditions))
    // The specification: exactly the rows that were read are still there, and none is overdue.
    const now = seen === undefined ? [] : this.covered(seen.table, seen.keys)
    const holds =
      now.length === (seen?.rows.length ?? 0) &&
      now.every((row, i) => row === seen?.rows[i] && !this.isOverdue(row))
    expect(decision).toMatchObject(
      holds ? { offsets: [{ offset: target.next }] } : { code: 'CONFLICT' },
    )
    for (const each of holds ? writes : []) {
      const revision = target.next++
      if (each.value === null) target.rows.delete(hex(each.key))
      else target.rows.set(hex(each.key), { ...each, value: each.value, revision })
    }
    return seen && (holds ? 'held' : 'conflict')
  }

  async take(step: Step): Promise<string | undefined> {
    const { world } = this
    if (step.type === 'endLease') {
      this.live.delete(step.id)
      this.both(w => w.lease({ type: 'endLease', id: step.id }))
      return undefined
    }
    const target = this.tables[step.table] as ModelTable
    if (step.type === 'commit') return this.commit(target, step.writes, step.isChecked)
    if (step.type === 'read') {
      const { keys, limit, reverse } = step
      const rows = this.covered(target, keys)
      this.seen = { table: target, keys, rows }
      if (keys instanceof Uint8Array)
        expect(describeRow(world.tables.get(target.id, keys))).toBe(describeRow(rows[0]))
      else {
        const page = world.tables.range(target.id, keys, { limit, reverse })
        expect(page.rows.map(describeRow)).toEqual(
          (reverse ? rows.toReversed() : rows).slice(0, limit).map(describeRow),
        )
        expect(page.more).toBe(rows.length > limit)
      }
    } else if (step.type === 'tick') this.both(w => (w.stamp += 10))
    else if (step.type === 'persist') await world.persist()
    else if (step.type === 'recreate') {
      this.both(w => w.run({ type: 'deleteTopic', topicId: target.id }))
      this.tables[step.table] = this.create(step.table)
      this.seen = undefined
    } else await world.restart({ fromCheckpoint: step.type === 'checkpoint' })
    return undefined
  }

  compare(): void {
    const { machine, tables, stamp } = this.world
    const total = { rows: 0, bytes: 0 }
    for (const model of this.tables) {
      const all = { from: Buffer.alloc(0) }
      const rows = this.covered(model, all)
      const bytes = rows.reduce((sum, row) => sum + row.key.length + row.value.length, 0)
      const expiring = rows.filter(row => (row.expiresAt ?? row.lease) !== undefined).length
      expect({
        rows: tables.range(model.id, all, { limit: 100 }).rows.map(describeRow),
        overdue: tables
          .overdue(model.id, stamp, 100)
          .map(row => hex(row.key))
          .sort(),
        hasOverdue: tables.overdue(model.id, stamp, 1).length,
        isExpiring: [...tables.expiringTables()].includes(model.id),
        stats: tables.stats(model.id),
      }).toMatchObject({
        rows: rows.map(describeRow),
        overdue: rows.filter(row => this.isOverdue(row)).map(row => hex(row.key)),
        hasOverdue: Number(rows.some(row => this.isOverdue(row))),
        isExpiring: expiring > 0,
        stats: { rows: rows.length, bytes },
      })
      total.rows += rows.length
      total.bytes += bytes
    }
    expect(tables.total).toEqual(total)
    expect(machine.digest()).toBe(this.twin.machine.digest())
  }
}

function checkOf(keys: Uint8Array | KeyRange, rows: readonly ModelRow[]): Check {
  const newest = rows.length === 0 ? null : Math.max(...rows.map(row => row.revision))
  return keys instanceof Uint8Array
    ? { key: keys, revision: newest }
    : { ...keys, count: rows.length, newest }
}

function describeRow(row: ModelRow | undefined): string | undefined {
  return (
    row &&
    [
      hex(row.key),
      row.revision,
      row.value.length,
      row.value.at(-1),
      row.expiresAt,
      row.lease,
    ].join()
  )
}

it('rows, indexes, counters and checks match the model, and restarts keep the hash', async () => {
  const outcomes = new Set<string | undefined>()
  await fc.assert(
    fc.property(fc.array(step, { minLength: 30, maxLength: 60 }), async steps => {
      const run = new Run()
      for (const each of steps) {
        outcomes.add(await run.take(each))
        run.compare()
      }
      // Deleting every row leaves no index entry or separate value: only the counters of each table.
      for (const id of ['a', 'ab']) run.world.lease({ type: 'endLease', id })
      for (const { id, rows } of run.tables)
        run.world.commit([
          batchOf(
            id,
            { key: Buffer.of(9), value: null },
            ...[...rows.values()].map(({ key }) => ({ key, value: null })),
          ),
        ])
      await run.world.persist()
      expect(
        run.world.store.range({ low: Buffer.of(33), high: Buffer.of(34), limit: 9 }),
      ).toHaveLength(2)
    }),
    { numRuns: 40, seed: testSeed },
  )
  expect([...outcomes]).toEqual(expect.arrayContaining(['held', 'conflict']))
})
