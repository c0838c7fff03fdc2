// The replicas and sequencers of a new loglet depend on its spec and on the cluster size.

import { describe, expect, it } from 'vitest'
import { decodePlacement } from '../../../loglets/native/placement.ts'
import { TestCluster } from './cluster.ts'

describe('a new native loglet', () => {
  it.each([
    [1, 'native', 1],
    [3, 'native', 3],
    [4, 'native', 3],
    [5, 'native', 5],
    [7, 'native', 5],
    [5, 'native,replicas=3', 3],
    [3, 'native,replicas=5', 3],
  ])('in a cluster of %i with the spec %s has %i replicas', async (nodes, spec, replicas) => {
    const cluster = await TestCluster.of(nodes)
    const [placement] = cluster.at(0).registry.place(spec) ?? []
    expect(decodePlacement(placement).servers).toHaveLength(replicas)
    await cluster.close()
  })
})

describe('striped:auto:native', () => {
  const layoutOf = async (nodes: number, spec: string): Promise<readonly string[]> => {
    const cluster = await TestCluster.of(nodes)
    const placement = cluster.at(0).registry.place(spec) ?? []
    await cluster.close()
    return placement
      .map(decodePlacement)
      .map(({ sequencer, servers }) => `${sequencer.node}: ${servers.map(s => s.node).join(' ')}`)
  }

  it('has a stripe per server, with three replicas in rotation', async () => {
    expect(await layoutOf(5, 'striped:auto:native')).toEqual([
      'n1: n1 n2 n3',
      'n2: n2 n3 n4',
      'n3: n3 n4 n5',
      'n4: n4 n5 n1',
      'n5: n5 n1 n2',
    ])
  })

  it('takes the replica count from the spec, up to the number of servers', async () => {
    expect(await layoutOf(2, 'striped:auto:native,replicas=1')).toEqual(['n1: n1', 'n2: n2'])
    expect(await layoutOf(6, 'striped:auto:native,replicas=5')).toContain('n4: n4 n5 n6 n1 n2')
    expect(await layoutOf(1, 'striped:auto:native')).toEqual(['n1: n1'])
  })
})
