// Chooses few combinations of rows, one row per dimension, that together contain every pair of rows.
//
// Greedy: each combination starts from a pair that is still missing and is completed with the rows that add the most
// new pairs. The seed breaks ties, so the same seed always gives the same table.

import { FuzzRandom } from '../../support/fuzz/random.ts'

/** A row of a dimension. Names are unique across all dimensions. */
export interface Row {
  readonly name: string
}

/** Whether two rows of different dimensions can be combined. */
export type IsPossible = (a: Row, b: Row) => boolean

/** All pairs of the items, in order. */
export function pairsOf<T>(items: readonly T[]): (readonly [T, T])[] {
  return items.flatMap((a, i) => items.slice(i + 1).map(b => [a, b] as const))
}

/** Combinations with one row of each dimension, in their order. @throws if a possible pair cannot be completed */
export function pairwise(
  dimensions: readonly (readonly Row[])[],
  isPossible: IsPossible,
  seed: number,
): Row[][] {
  const random = new FuzzRandom(seed)
  const keyOf = ([a, b]: readonly [Row, Row]): string => `${a.name} × ${b.name}`
  const missing = new Map(
    pairsOf(dimensions)
      .flatMap(([left, right]) => left.flatMap(a => right.map(b => [a, b] as const)))
      .filter(([a, b]) => isPossible(a, b))
      .map(pair => [keyOf(pair), pair]),
  )
  const table: Row[][] = []
  // The iteration skips the pairs that earlier combinations have removed.
  for (const [key, pair] of missing) {
    const choices = dimensions.map(rows => {
      const fixed = pair.find(row => rows.includes(row))
      return fixed === undefined ? rows : [fixed]
    })
    let best: { readonly rows: Row[]; readonly score: number } | undefined
    for (const rows of product(choices)) {
      const pairs = pairsOf(rows)
      if (!pairs.every(([a, b]) => isPossible(a, b))) continue
      const score = pairs.filter(each => missing.has(keyOf(each))).length + random.u32() / 2 ** 32
      if (best === undefined || score > best.score) best = { rows, score }
    }
    if (best === undefined) throw new Error(`no possible combination contains ${key}`)
    table.push(best.rows)
    for (const each of pairsOf(best.rows)) missing.delete(keyOf(each))
  }
  return table
}

function product([first, ...others]: readonly (readonly Row[])[]): Row[][] {
  if (first === undefined) return [[]]
  const rests = product(others)
  return first.flatMap(row => rests.map(rest => [row, ...rest]))
}
