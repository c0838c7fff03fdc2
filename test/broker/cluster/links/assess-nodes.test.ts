// Which nodes are at fault, for generated link matrices, compared with a search of all majorities.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { assessNodes, type LinkMatrix } from '../../../../broker/cluster/links/assess-nodes.ts'
import { majority } from '../../../../loglets/majority.ts'

type Matrix = Omit<LinkMatrix, 'canSend'>
type Quality = ReturnType<Matrix['quality']>

function matrixOf(size: number, qualities: readonly Quality[]): Matrix {
  const nodes = Array.from({ length: size }, (_, i) => String(i))
  const quality = (a: string, b: string): Quality =>
    qualities[Math.min(+a, +b) * size + Math.max(+a, +b)] as Quality
  return { nodes, quality }
}

function matrices(...sizes: readonly number[]): fc.Arbitrary<Matrix> {
  const quality = fc.constantFrom<Quality>('good', 'good', 'good', 'good', 'slow', 'broken')
  const qualities = fc.array(quality, { minLength: 81, maxLength: 81 })
  return fc.tuple(fc.constantFrom(...sizes), qualities).map(pair => matrixOf(...pair))
}

function healthyMajorities({ nodes, quality }: Matrix): readonly (readonly string[])[] {
  return Array.from({ length: 2 ** nodes.length }, (_, bits) =>
    nodes.filter((_, i) => bits & (1 << i)),
  )
    .filter(group => group.length >= majority(nodes.length))
    .filter(group => group.every(a => group.every(b => a === b || quality(a, b) === 'good')))
}

function healthyNodes(
  matrix: Matrix,
  returning: readonly string[] = [],
  servers = matrix.nodes,
): readonly string[] {
  const canSend = (a: string, b: string): boolean => matrix.quality(a, b) !== 'broken'
  const { conditions } = assessNodes({ ...matrix, canSend }, servers, new Set(returning))
  return matrix.nodes.filter(node => conditions.get(node) === 'healthy')
}

it('with up to five nodes, each healthy majority has good links to all sequencers', async () => {
  const property = fc.property(matrices(3, 4, 5), matrix => {
    const served = new Set(healthyMajorities(matrix).flat())
    fc.pre(served.size > 0)
    const expected = [...served].filter(a =>
      [...served].every(b => a === b || matrix.quality(a, b) === 'good'),
    )
    expect(healthyNodes(matrix)).toEqual(expected.sort())
  })
  await fc.assert(property, { seed: 1, numRuns: 1000 })
})

it('with a healthy majority, some nodes are healthy, and no link between them is broken', async () => {
  const property = fc.property(
    matrices(1, 2, 3, 6, 7, 9),
    fc.subarray(['0', '1', '2']),
    (matrix, returning) => {
      fc.pre(healthyMajorities(matrix).length > 0)
      const healthy = healthyNodes(matrix, returning)
      expect(healthy).not.toEqual([])
      expect(
        healthy.filter(a => healthy.some(b => a !== b && matrix.quality(a, b) === 'broken')),
      ).toEqual([])
    },
  )
  await fc.assert(property, { seed: 2, numRuns: 500 })
})

it('whatever the links of a returning minority are, the others stay healthy', async () => {
  const property = fc.property(matrices(3, 5, 7, 9), ({ nodes, quality }) => {
    const returning = nodes.slice(majority(nodes.length))
    const isAffected = (...ends: readonly string[]): boolean =>
      ends.some(end => returning.includes(end))
    const matrix: Matrix = {
      nodes,
      quality: (a, b) => (isAffected(a, b) ? quality(a, b) : 'good'),
    }
    expect(healthyNodes(matrix, returning)).toEqual(
      expect.arrayContaining(nodes.filter(node => !isAffected(node))),
    )
  })
  await fc.assert(property, { seed: 3, numRuns: 500 })
})

it.each(['slow', 'broken'] as const)('prefers a returning node to both ends of a %s link', bad => {
  const quality = (a: string, b: string): Quality => (a === 'c' || b === 'c' ? 'good' : bad)
  expect(healthyNodes({ nodes: ['a', 'b', 'c'], quality }, ['c'])).toEqual(['c'])
})

it('blames no node if all links are slow', () => {
  expect(healthyNodes({ nodes: ['a', 'b', 'c'], quality: () => 'slow' })).toEqual(['a', 'b', 'c'])
})

it.each(['slow', 'broken'] as const)(
  'many brokers with %s links to the log servers do not outvote those',
  bad => {
    const servers = ['a', 'b', 'c']
    const quality = (a: string, b: string): Quality =>
      servers.includes(a) === servers.includes(b) ? 'good' : bad
    expect(healthyNodes({ nodes: [...servers, 'd', 'e', 'f', 'g'], quality }, [], servers)).toEqual(
      servers,
    )
  },
)
