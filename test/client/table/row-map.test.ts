// Areas: broker/applications/tables

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { RowMap } from '../../../client/table/row-map.ts'
import { keyText } from '../../../wire/tables.ts'
import { testSeed } from '../../support/seed.ts'

it('iterates like a sorted Map, while leaves split and become empty', async () => {
  const run = fc.record({
    first: fc.nat(3000),
    count: fc.nat(1500),
    step: fc.integer({ min: 1, max: 3 }),
    isPut: fc.boolean(),
  })
  const property = fc.property(fc.array(run, { maxLength: 10 }), runs => {
    const rows = new RowMap<string, { key: string; value: number }>()
    const model = new Map<string, { key: string; value: number }>()
    for (const [value, { first, count, step, isPut }] of runs.entries())
      for (let i = 0; i < count; i++) {
        const key = String(first + i * step)
        const row = isPut ? { key, value } : undefined
        if (rows.replace(key, row) !== model.get(key))
          throw new Error(`wrong previous row of ${key}`)
        if (row) model.set(key, row)
        else model.delete(key)
      }
    const keys = [...model.keys()].sort()
    expect([...rows.keys()].join()).toBe(keys.join())
    expect(rows.size).toBe(model.size)
    expect([...rows].every(([key, row]) => row === model.get(key) && row === rows.get(key))).toBe(
      true,
    )
  })
  await fc.assert(property, { seed: testSeed, numRuns: 25 })
})

it('finds binary keys by content', () => {
  const rows = new RowMap<Uint8Array, { key: Uint8Array }>()
  for (const key of [Uint8Array.of(255), Uint8Array.of(1, 0), Uint8Array.of(1)])
    rows.replace(keyText(key), { key })
  const visited: number[][] = []
  rows.forEach((_, key) => void visited.push([...key]))
  expect(visited).toEqual([[1], [1, 0], [255]])
  expect([rows.has(Uint8Array.of(1, 0)), rows.has(Uint8Array.of(2))]).toEqual([true, false])
})
