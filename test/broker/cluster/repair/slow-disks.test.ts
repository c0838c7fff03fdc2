// A cluster whose disks take longer than the least timeouts still fails over, and then stays in one segment.

import { expect, it } from 'vitest'
import { withCluster } from './repair-cluster.ts'

it.each([
  [400, 'native'],
  [1000, 'striped:auto:native'],
])('fails over while a disk operation takes up to %i ms on %s', (diskMs, spec) =>
  withCluster({ spec, isPaxos: true }, async cluster => {
    await cluster.seal()
    cluster.diskMs = diskMs
    cluster.crash('n1')
    const appendOnAll = (count: number): Promise<unknown> =>
      Promise.all(cluster.running.map(node => cluster.append(count, 10, node)))
    await appendOnAll(2)
    const { length } = cluster.chain.segments
    await appendOnAll(40)
    expect(cluster.chain.segments).toHaveLength(length)
  }),
)
