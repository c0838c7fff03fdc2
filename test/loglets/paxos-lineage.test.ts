// The quorums of a Paxos metastore's members, and the comparison of its histories.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { majority } from '../../loglets/majority.ts'
import { isMemberQuorum } from '../../loglets/metastore/cluster-metastore.ts'
import {
  extendLineage,
  type History,
  haveDiverged,
  skippedInstances,
} from '../../loglets/metastore/paxos/lineage.ts'

const options = { seed: 107, numRuns: 300 }
const empty: History = { instance: 0, id: '' }

/** The histories after each record of these processes. */
function extend(from: History, proposers: readonly string[], firstStep = 1): readonly History[] {
  let last = from
  return proposers.map((proposer, i) => {
    const instance = last.instance + (i === 0 ? firstStep : 1)
    const head = { instance, id: `${proposer}/${instance}` }
    last = { ...head, lineage: extendLineage(last, head) }
    return last
  })
}

const proposers = (prefix: string, maxLength: number): fc.Arbitrary<string[]> =>
  fc.array(fc.constantFrom(`n1/${prefix}`, `n2/${prefix}`), {
    minLength: 1,
    maxLength,
    size: 'max',
  })

it.each([1, 2, 3, 4, 5, 6, 7])(
  'quorums of %i members overlap each other and each majority',
  size => {
    const members = Array.from({ length: size }, (_, i) => `${i}`)
    const sets = Array.from({ length: 2 ** size }, (_, bits) =>
      members.filter(i => (bits >> Number(i)) & 1),
    )
    const quorums = sets.filter(set => isMemberQuorum(members, member => set.includes(member)))
    const majorities = sets.filter(set => set.length >= majority(size))
    expect(quorums).toEqual(expect.arrayContaining(majorities))
    const disjoint = quorums.filter(a => quorums.some(b => !a.some(member => b.includes(member))))
    expect(disjoint).toEqual([])
  },
)

it('no two records of one history contradict each other', async () => {
  await fc.assert(
    fc.property(proposers('a', 100), proposers('b', 100), (before, after) => {
      const first = extend(empty, before)
      const all = [empty, ...first, ...extend(first.at(-1) as History, after, skippedInstances)]
      expect(all.filter(a => all.some(b => haveDiverged(a, b)))).toEqual([])
    }),
    { ...options, numRuns: 30 },
  )
})

it('two recent forks contradict each other', async () => {
  await fc.assert(
    fc.property(
      proposers('a', 100),
      proposers('a', 30),
      proposers('b', 30),
      (shared, one, other) => {
        const fork = extend(empty, shared).at(-1) as History
        const [a, b] = [extend(fork, one), extend(fork, other)]
        expect(a.every(x => b.every(y => haveDiverged(x, y)))).toBe(true)
      },
    ),
    options,
  )
})

it('a forced recovery contradicts the records that it has skipped, however long ago', async () => {
  await fc.assert(
    fc.property(proposers('a', 100), proposers('a', 200), (absent, later) => {
      const fork = extend(empty, ['n1/a']).at(-1) as History
      const recovered = extend(fork, later, skippedInstances).at(-1) as History
      expect(extend(fork, absent).every(each => haveDiverged(each, recovered))).toBe(true)
    }),
    options,
  )
})
