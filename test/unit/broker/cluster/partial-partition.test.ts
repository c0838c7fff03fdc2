// Where `striped:auto:native` places its stripes while two nodes cannot reach each other.

import { expect, it } from 'vitest'
import { PartialPartition } from '../../../../broker/cluster/partial-partition.ts'
import {
  NativeLogletProvider,
  type NativeProviderOptions,
} from '../../../../loglets/native/native-provider.ts'
import { decodePlacement } from '../../../../loglets/native/placement.ts'

type Link = readonly [string, string]

/** The stripes that `self` would place after the links have been down for `ms`. */
function layoutOf(size: number, self: string, down: readonly Link[], ms = 5000): readonly string[] {
  const nodes = Array.from({ length: size }, (_, i) => `n${i + 1}`)
  const reachedBy = (from: string): readonly string[] =>
    nodes.filter(to => to === from || !down.some(link => link.includes(from) && link.includes(to)))
  const members = reachedBy(self).map(node => ({ node, reaches: reachedBy(node) }))
  const partition = new PartialPartition()
  for (const now of [0, ms]) partition.observe(members, now)
  const hosts = members.map(({ node }) => ({
    node,
    incarnation: 'aa',
    store: 'bb',
    penalty: Number(partition.affects(node)),
  }))
  const options = { net: { self }, members: () => hosts, serversTotal: () => size }
  const provider = new NativeLogletProvider(options as unknown as NativeProviderOptions)
  const leaves = provider.width({ kind: 'native', options: {} })
  return Array.from({ length: leaves }, (_, leaf) => {
    const request = { leaf, leaves, servers: 'rotating' } as const
    const placed = decodePlacement(provider.place({ kind: 'native', options: {} }, request))
    return `${placed.sequencer.node}: ${placed.servers.map(({ node }) => node).join(' ')}`
  }).sort()
}

it.each(['n1', 'n2', 'n3'])('%s places the stripes on the nodes that all others reach', self => {
  expect(layoutOf(5, self, [['n1', 'n3']])).toEqual([
    'n2: n2 n4 n5',
    'n4: n4 n5 n2',
    'n5: n5 n2 n4',
  ])
})

it('keeps three replicas if too few nodes are fully connected', () => {
  expect(layoutOf(4, 'n1', [['n1', 'n3']])).toEqual(['n2: n2 n4 n1', 'n4: n4 n2 n1'])
})

it('ignores views that have differed only briefly', () => {
  expect(layoutOf(5, 'n2', [['n1', 'n3']], 1000)).toHaveLength(5)
})

it('does not shrink to the only node that reaches a nearly isolated one', () => {
  const down = ['n1', 'n3', 'n4'].map((node): Link => [node, 'n5'])
  for (const self of ['n1', 'n2']) expect(layoutOf(5, self, down)).toHaveLength(4)
})
