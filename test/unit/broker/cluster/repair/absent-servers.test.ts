// Segments that are opened while log servers are down, in simulated time.

import { expect, it } from 'vitest'
import { nativeLeaves } from '../../../../../broker/cluster/repair/leaves.ts'
import { lastSegment } from '../../../../../loglets/chain.ts'
import { verbs } from '../../../../../loglets/native/messages.ts'
import { testSeed } from '../../../../support/seed.ts'
import { type RepairCluster, withCluster } from './repair-cluster.ts'

const replicaCounts = ({ chain }: RepairCluster): readonly number[] =>
  chain.segments.flatMap(nativeLeaves).map(({ servers }) => servers.length)

it.each([
  ['native', 3, ['n3'], ['n1']],
  ['native', 5, ['n4', 'n5'], ['n1', 'n2']],
  ['striped:2:native', 5, ['n4', 'n5'], ['n1', 'n2']],
  ['striped:auto:native,replicas=5', 5, ['n4', 'n5'], ['n1', 'n2']],
  ['striped:2,servers=disjoint:native', 6, ['n5', 'n6'], ['n1', 'n2']],
  ['striped:2,servers=disjoint:native', 4, ['n4'], ['n2']],
])('%s on %i nodes continues if %j return after %j have died', (spec, nodes, away, dead) =>
  withCluster({ spec, nodes }, async cluster => {
    for (const id of away) cluster.crash(id)
    await cluster.seal()
    await cluster.append(10)
    for (const id of dead) cluster.crash(id)
    await Promise.all(away.map(id => cluster.start(id)))
    await cluster.append(10)
    await cluster.on(away[0]).log.refresh()
    await cluster.expectReadable(cluster.on(away[0]).log)
    await cluster.trim([...cluster.acked.keys()][5] as number)
    await Promise.all(dead.map(id => cluster.start(id)))
    await cluster.untilRepaired()
  }),
)

it('catches up a returning follower without a new segment, and is not healthy before', () =>
  withCluster({}, async cluster => {
    cluster.crash('n3')
    for (let segments = 0; segments < 2; segments++) {
      await cluster.seal()
      await cluster.append(10)
    }
    await cluster.clock.sleep(15_000)
    await cluster.start('n3')
    await cluster.until(() => cluster.running.some(node => cluster.isHealthy(node)), 1)
    expect(await cluster.missing()).toEqual([])
    await cluster.clock.sleep(10_000)
    expect(replicaCounts(cluster)).toEqual([3, 3, 3])
  }))

it('does not wait for a silent server to create, seal or open a segment', () =>
  withCluster({ spec: 'striped:2:native' }, async cluster => {
    await cluster.append(5)
    for (const verb of [verbs.create, verbs.seal, verbs.tail]) {
      cluster.on('n3').net.handle(verb, () => new Promise(() => {}))
    }
    const startedAt = cluster.world.now
    await cluster.seal()
    await cluster.on('n2').log.refresh()
    await cluster.append(1, 300, cluster.on('n2'))
    expect(cluster.world.now - startedAt).toBeLessThan(100)
  }))

it('separates disjoint stripes again that have had to share a server', () =>
  withCluster({ spec: 'striped:2,servers=disjoint:native', nodes: 4 }, async cluster => {
    const used = (): readonly string[] =>
      nativeLeaves(lastSegment(cluster.chain)).flatMap(({ servers }) => servers.map(s => s.node))
    cluster.crash('n4')
    await cluster.append(4)
    expect(used().toSorted()).toEqual(['n1', 'n1', 'n2', 'n3'])
    await cluster.start('n4')
    await cluster.until(() => new Set(used()).size === 4)
  }))

it('keeps its placements whether or not the monitor knows the absent server', () =>
  withCluster({}, async cluster => {
    cluster.crash('n3')
    await cluster.seal()
    await cluster.append(3)
    await cluster.seal()
    const { version } = cluster.chain
    for (const placesOnAbsent of [false, true]) {
      cluster.placesOnAbsent = placesOnAbsent
      await cluster.clock.sleep(10_000)
    }
    expect(cluster.chain.version).toBe(version)
  }))

it.each(Array.from({ length: 10 }, (_, i) => testSeed * 1000 + i))(
  'loses nothing if half of an even replica set dies or is cut off under load (seed %i)',
  seed =>
    withCluster({ seed, nodes: seed % 2 === 0 ? 3 : 5, isPaxos: true }, async cluster => {
      const { rng } = cluster.world
      const ids = [...cluster.nodes.keys()]
      const away = rng.pick(ids)
      const staying = ids.filter(id => id !== away)
      const failing = Array.from({ length: staying.length / 2 }, () =>
        staying.splice(rng.int(staying.length), 1),
      ).flat()
      cluster.placesOnAbsent = false
      cluster.crash(away)
      await cluster.seal(rng.pick(['native', 'striped:2:native', 'native,sync=1000ms']))
      expect(replicaCounts(cluster).at(-1)).toBe(ids.length - 1)
      const writers = staying.map(id => cluster.append(30, 300, cluster.on(id)))
      const others = failing.map(id => cluster.append(30, 300, cluster.on(id)))
      await cluster.until(() => cluster.acked.size > 5, 1 + rng.next())

      // Both halves reach the returning node, so each can seal its own replicas and write the chain.
      const isCut = rng.chance(0.5)
      for (const id of failing) {
        if (!isCut) cluster.crash(id)
        for (const other of staying) {
          cluster.net.cut(id, other)
          cluster.net.cut(other, id)
        }
      }
      cluster.placesOnAbsent = true
      await cluster.start(away)
      await Promise.all(isCut ? [...writers, ...others] : writers)
      if (isCut) expect(cluster.acked.size).toBe(30 * (ids.length - 1))
      await cluster.until(() => replicaCounts(cluster).every(count => count === ids.length))
      await cluster.on(away).log.refresh()
      await cluster.expectReadable(cluster.on(away).log)

      cluster.net.heal()
      if (!isCut) await Promise.all(failing.map(id => cluster.start(id)))
      await cluster.untilRepaired()
    }),
)
