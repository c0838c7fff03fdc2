import { expect, it } from 'vitest'
import { type Cost, compareCosts, keepLower } from './compare.ts'

function calls(files: Readonly<Record<string, number>>): Cost {
  const total = Object.values(files).reduce((sum, count) => sum + count, 0)
  return { name: 'calls', total, byFile: new Map(Object.entries(files)) }
}

it('reports each change, and accepts a decrease and a growth of 10%', () => {
  const before = [{ name: 'page', total: 50 }, calls({ a: 100 })]
  const after = [{ name: 'page', total: 25 }, calls({ a: 110 })]
  expect(compareCosts('1.0.0', before, after)).toEqual({
    table: [
      'cost      1.0.0       now    change',
      'page       50.0      25.0    -50.0%',
      'calls     100.0     110.0    +10.0%',
    ],
    failures: [],
  })
})

it('fails above 10%, and lists the files that grew most', () => {
  const before = [{ name: 'page', total: 50 }, calls({ same: 50, grown: 30, shrunk: 20 })]
  const after = [
    { name: 'page', total: 55.1 },
    calls({ same: 50, grown: 34, shrunk: 19, added: 9 }),
  ]
  const { table, failures } = compareCosts('1.0.0', before, after)
  expect(table.slice(1)).toEqual([
    'page       50.0      55.1    +10.2%  FAILED',
    'calls     100.0     112.0    +12.0%  FAILED',
  ])
  expect(failures).toEqual([
    'FAILED: the limit is +10%. The largest growth is in "calls".',
    '  +9.00 added',
    '  +4.00 grown',
  ])
})

it('keeps the lower of two measurements of each cost', () => {
  const [small, large] = [
    { name: 'page', total: 1 },
    { name: 'page', total: 2 },
  ]
  const [few, many] = [calls({ a: 3 }), calls({ a: 4 })]
  expect(keepLower([small, many], [large, few])).toEqual([small, few])
  expect(keepLower([large], [])).toEqual([large])
})

it('rejects a cost that was not measured', () => {
  const [some, none] = [[calls({ a: 1 })], [calls({})]]
  expect(() => compareCosts('1.0.0', [], some)).toThrow('not measured')
  expect(() => compareCosts('1.0.0', none, some)).toThrow('not measured')
  expect(() => compareCosts('1.0.0', some, none)).toThrow('not measured')
})
