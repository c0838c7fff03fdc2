// Rows with long lists are packed in steps, to the same bytes as a single call, so earlier releases can read them.

import { describe, expect, it } from 'vitest'
import { listOf, packLongRow } from '../../../../broker/core/state/store/long-row.ts'
import { runUnsliced } from '../../../../wire/async/time-slice.ts'
import { packFrame } from '../../../../wire/frames/frame.ts'

const numbers = (length: number): Map<number, number> =>
  new Map(Array.from({ length }, (_, i) => [i, i * 2 ** 20]))
const toRow = (value: number): unknown => [value, `member ${value}`, null]

describe('a row with long lists', () => {
  it.each([0, 1, 15, 16, 32, 33, 1000, 2 ** 16])(
    'has the bytes of the whole row, with %d items',
    size => {
      const fields = { id: 7, name: 'g', e: 2 ** 40 }
      const [few, many] = [numbers(3), numbers(size)]
      const lists = { m: listOf(few, toRow), c: listOf(many, toRow) }
      const whole = { ...fields, m: [...few.values()].map(toRow), c: [...many.values()].map(toRow) }
      const packed = runUnsliced(packLongRow(fields, lists))
      expect(Buffer.compare(packed, packFrame(whole))).toBe(0)
    },
  )

  it('takes a step for every few items', () => {
    let steps = 0
    const packing = packLongRow({}, { c: listOf(numbers(1000), toRow) })
    while (packing.next().done !== true) steps++
    expect(steps).toBeGreaterThan(20)
  })
})
