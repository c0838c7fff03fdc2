// Replicas that are missing, behind or corrupt are reported, and repaired by copying only what they lack.
//
// Areas: loglets/native

import { describe, expect, it } from 'vitest'
import type { LeafSurvey } from '../../../../broker/cluster/repair/inventories.ts'
import { nativeLeaves } from '../../../../broker/cluster/repair/leaves.ts'
import { RepairCalls } from '../../../../broker/cluster/repair/repair-calls.ts'
import { replicaLagMsMax } from '../../../../broker/cluster/repair/replica-tracker.ts'
import type { LogDir } from '../../../../loglets/file/log-dir.ts'
import { DiskError } from '../../../simulation/sim-disk.ts'
import { type RepairCluster, withCluster } from './repair-cluster.ts'

const smallFiles = 'native,segment.bytes=4096'

async function replace(cluster: RepairCluster, id: string, diskBytes?: number): Promise<void> {
  cluster.install(id, diskBytes)
  await cluster.start(id)
}

/** Flips a bit in the first entry of the node's first file. */
function flipBit(cluster: RepairCluster, id: string): void {
  cluster.disk(id).corrupt(cluster.files(id, 0)[0] as string, 200, byte => byte ^ 1)
}

const serversOf = ({ chain }: RepairCluster): readonly string[] =>
  chain.segments.flatMap(nativeLeaves).map(({ servers }) =>
    servers
      .map(({ node }) => node)
      .sort()
      .join(),
  )

describe('a missing replica', () => {
  it.each([
    ['native', 3],
    ['striped:auto:native', 5],
    ['striped:2:striped:3:native', 3],
  ])('of %s is the only one that is written', (spec, nodes) =>
    withCluster({ spec, nodes }, async cluster => {
      await cluster.append(101, 4000)
      await cluster.untilRepaired()
      const before = cluster.copiedBytes('n1')
      const lost = cluster.storedBytes('n3')
      const kept = cluster.files('n1', 0)
      await replace(cluster, 'n3')
      await cluster.untilRepaired()
      expect(cluster.copiedBytes('n3') / lost).toBeCloseTo(1, 1)
      expect(cluster.storedBytes('n3') / lost).toBeCloseTo(1, 1)
      expect(cluster.files('n1', 0)).toEqual(kept)
      expect(cluster.copiedBytes('n1')).toBe(before)
    }),
  )

  it('fits on disks that are 80% full, and waits for space otherwise', () =>
    withCluster({ diskBytes: 4 << 20 }, async cluster => {
      await cluster.append(52, 64 << 10)
      await replace(cluster, 'n3', 3 << 20)
      await cluster.until(() =>
        /^free up space on node n3.*3\.\d+ Mi?B left/.test(cluster.problems('n2')),
      )
      expect(cluster.copiedBytes('n3')).toBe(0)
      await replace(cluster, 'n3')
      await cluster.untilRepaired()
    }))

  it('is resumed after a restart of all nodes', () =>
    withCluster({ spec: 'native,segment.bytes=1000000' }, async cluster => {
      await cluster.append(40, 256 << 10)
      await replace(cluster, 'n3')
      await cluster.seal()
      cluster.diskMs = 300
      await cluster.until(
        () => cluster.files('n3').filter(path => path.endsWith('.backfill')).length > 1,
      )
      for (const id of cluster.nodes.keys()) cluster.crash(id)
      cluster.diskMs = 0.2
      await Promise.all([...cluster.nodes.keys()].map(id => cluster.start(id)))
      await cluster.untilRepaired()
      expect(cluster.copiedBytes('n3')).toBeGreaterThan(0)
      expect(cluster.copiedBytes('n3')).toBeLessThan(40 * (256 << 10))
    }))

  it('is added to a hundred segments with a few changes of the chain', () =>
    withCluster({}, async cluster => {
      cluster.crash('n3')
      for (let i = 0; i < 100; i++) {
        await cluster.append(1)
        await cluster.seal()
      }
      const { version } = cluster.chain
      await cluster.start('n3')
      await cluster.until(() => serversOf(cluster).every(servers => servers === 'n1,n2,n3'))
      await cluster.untilRepaired()
      expect(cluster.chain.version - version).toBeLessThan(10)
    }))

  it('keeps the end that a power failure has cut, so that the segment can be trimmed', () =>
    withCluster({ spec: 'native,sync=1000ms' }, async cluster => {
      await cluster.append(1)
      await cluster.clock.sleep(50)
      for (const id of cluster.nodes.keys()) cluster.crash(id)
      await Promise.all([...cluster.nodes.keys()].map(id => cluster.start(id)))
      await cluster.append(1)
      expect(cluster.chain.segments[0]?.holes).toHaveLength(1)
      for (const id of ['n1', 'n2', 'n3']) {
        await replace(cluster, id)
        await cluster.untilRepaired()
      }
      await cluster.trim(cluster.chain.segments[1]?.start as number)
      expect(cluster.chain.segments[0]?.index).toBeGreaterThan(0)
    }))
})

describe('a replica that is behind', () => {
  it('fetches what the sequencer has skipped, without a new segment', () =>
    withCluster({ spec: 'native,segment.bytes=1000000' }, async cluster => {
      await cluster.seal()
      cluster.crash('n3')
      await cluster.append(36, 1 << 20)
      const { version } = cluster.chain
      await cluster.start('n3')
      await cluster.until(() => cluster.running.some(node => cluster.isHealthy(node)), 5)
      expect(await cluster.missing()).toEqual([])
      await cluster.untilRepaired()
      expect(cluster.chain.version).toBe(version)
      expect(cluster.copiedBytes('n3')).toBeGreaterThan(4 << 20)
    }))

  it('is not in sync once its full disk has refused an entry', () =>
    withCluster({}, async cluster => {
      cluster.disk('n3').faults.spaceLeft = 0
      await cluster.append(3)
      await cluster.clock.sleep(1500)
      for (const { replication } of cluster.running) {
        expect(replication.counts()).toMatchObject([{ replicas: 3, inSync: 2 }])
        expect(replication.laggingSegments()).toEqual([{ index: 0, nodes: ['n3'] }])
      }
      // It misses the seal, and the creation of the next segment.
      await cluster.seal()
      await cluster.append(3)
      await cluster.seal()
      delete cluster.disk('n3').faults.spaceLeft
      await cluster.untilRepaired()
    }))

  it('is not in sync once its node has not responded for the bound', () =>
    withCluster({}, async cluster => {
      await cluster.seal()
      cluster.nodes.get('n3')?.process.pause()
      await cluster.append(3)
      await cluster.clock.sleep(replicaLagMsMax)
      expect(cluster.problems('n2')).toContain('on n3 are not checked yet')
    }))

  it('deletes the segments that were trimmed while it was down', () =>
    withCluster({ spec: smallFiles }, async cluster => {
      await cluster.append(50)
      await cluster.seal()
      await cluster.append(50)
      cluster.crash('n3')
      await cluster.trim(95)
      await cluster.start('n3')
      await cluster.until(() => cluster.storedBytes('n3') < 10_000)
    }))

  it('does not change the health under load and across reconfigurations', () =>
    withCluster({ spec: 'striped:auto:native' }, async cluster => {
      cluster.diskMs = 30
      for (let i = 1; i < 600; i++) {
        await cluster.append(1, 10)
        if (i % 100 === 0) await cluster.seal()
        expect(cluster.running.filter(node => !cluster.isHealthy(node))).toHaveLength(0)
      }
    }))
})

type Damage = (cluster: RepairCluster, paths: readonly string[]) => unknown

const fileDamages: readonly [string, Damage][] = [
  ['the first file is deleted', (cluster, [path = '']) => cluster.disk('n3').remove(path)],
  ['a middle file is deleted', (cluster, [, path = '']) => cluster.disk('n3').remove(path)],
  ['the last file is deleted', (cluster, paths) => cluster.disk('n3').remove(paths.at(-1) ?? '')],
  [
    'its folder is deleted',
    (cluster, [path = '']) => cluster.disk('n3').remove(path.replace(/\/[^/]+$/, '')),
  ],
  [
    'a file is truncated',
    async (cluster, [path = '']) => (await cluster.disk('n3').open(path)).truncate(1000),
  ],
]

describe.each(['open', 'sealed'])('a corrupt replica of a segment that is %s', state => {
  const withEntries = (test: (cluster: RepairCluster) => Promise<void>): Promise<void> =>
    withCluster({ spec: smallFiles }, async cluster => {
      await cluster.append(45)
      if (state === 'sealed') await cluster.seal()
      await cluster.clock.sleep(3000)
      await test(cluster)
    })

  it.each<[string, Damage]>([
    ['a bit is flipped', cluster => flipBit(cluster, 'n3')],
    ...fileDamages,
  ])('is found by a verification on another node if %s', (_, damage) =>
    withEntries(async cluster => {
      const { replication } = cluster.on('n1')
      await damage(cluster, cluster.files('n3', 0))
      expect(await replication.verify()).toMatchObject([
        { kind: 'replica', detail: expect.stringContaining('node n3') },
      ])
      await cluster.untilRepaired()
      expect(await replication.verify()).toEqual([])
    }),
  )

  it.each(fileDamages)('is not in sync after a restart if %s', (_, damage) =>
    withEntries(async cluster => {
      cluster.crash('n3')
      await damage(cluster, cluster.files('n3', 0))
      await cluster.start('n3')
      await cluster.append(1)
      await cluster.until(() => cluster.running.some(node => cluster.isHealthy(node)), 5)
      expect(await cluster.missing(1000)).toEqual([])
    }),
  )

  it('is found by the scrub, also in a backfill file', () =>
    withEntries(async cluster => {
      const before = cluster.copiedBytes('n3')
      for (const copied of [300, 600]) {
        flipBit(cluster, 'n3')
        await cluster.untilRepaired()
        expect(cluster.copiedBytes('n3')).toBe(before + copied)
      }
    }))

  it('is repaired if the disk cannot read one of its files', () =>
    withEntries(async cluster => {
      const disk = cluster.disk('n3')
      const [, bad] = cluster.files('n3', 0)
      const open = disk.open.bind(disk)
      const read = (): Promise<never> => Promise.reject(new DiskError('EIO', 'bad sector'))
      disk.open = async (path, options) => ({
        ...(await open(path, options)),
        ...(path === bad && { read }),
      })
      cluster.crash('n3')
      await cluster.start('n3')
      await cluster.append(1)
      await cluster.until(async () => (await cluster.on().replication.verify()).length === 0, 1000)
      expect(cluster.copiedBytes('n3')).toBeGreaterThan(3000)
    }))

  it('stays degraded while no replica has the entry, until that is trimmed', () =>
    withEntries(async cluster => {
      for (const id of cluster.nodes.keys()) flipBit(cluster, id)
      expect(await cluster.on().replication.verify()).toHaveLength(3)
      await cluster.until(() => cluster.problems('n2').includes('`logloom log trim 1 --force`'))
      await cluster.trim(1)
      await cluster.untilRepaired()
    }))
})

describe('a draining node', () => {
  it('is replaced, and deletes its replicas afterwards', () =>
    withCluster({ spec: 'striped:2:native' }, async cluster => {
      await cluster.append(20)
      const old = [...cluster.nodes.keys()]
      await cluster.setDraining(old)
      await Promise.all(['n4', 'n5', 'n6'].map(id => replace(cluster, id)))
      await cluster.until(() =>
        old.every(id => !cluster.isPlaced(id) && cluster.storedBytes(id) === 0),
      )
      expect(new Set(serversOf(cluster))).toEqual(new Set(['n4,n5,n6']))
      await cluster.untilRepaired()
    }))

  it('is not dropped while it has the only intact copy of an entry', () =>
    withCluster({}, async cluster => {
      await cluster.append(20)
      await cluster.clock.sleep(1000)
      flipBit(cluster, 'n1')
      flipBit(cluster, 'n2')
      await cluster.setDraining(['n3'])
      await cluster.until(() => !cluster.isPlaced('n3'), 5)
      expect(await cluster.missing()).toEqual([])
    }))
})

it('deletes an unused copy only for a chain that is newer than its confirmation', () =>
  withCluster({}, async cluster => {
    await cluster.append(5)
    await cluster.seal()
    await replace(cluster, 'n4')
    const { net, replication } = cluster.on('n1')
    const calls = new RepairCalls(net, new AbortController().signal)
    const leaf = (await replication.survey())[0] as LeafSurvey
    const server = { node: 'n4', store: cluster.nodes.get('n4')?.store ?? '' }
    const { version } = cluster.chain
    await calls.backfill(leaf, server, { wanted: leaf.required, version })
    cluster.crash('n4')
    await cluster.start('n4')
    await calls.collect(server, leaf.id, version)
    expect(cluster.files('n4', 0)).not.toEqual([])
    await cluster.seal()
    await cluster.until(() => cluster.files('n4', 0).length === 0)
  }))

describe('a log directory', () => {
  const options = { spec: 'striped:2:native', dirs: ['a'] }
  const unit = 16

  it.each(['data', 'a'])('is drained without a copy on other nodes: %s', dir =>
    withCluster(options, async cluster => {
      await cluster.seal()
      await cluster.append(2 * unit)
      await cluster.untilRepaired()
      const before = cluster.copiedBytes('n3')
      ;(cluster.on('n3').dirs.get(dir) as LogDir).isCordoned = true
      await cluster.seal()
      await cluster.on().replication.moveOut(cluster.chain.segments[1]?.id ?? '', 'n3', dir)
      expect(cluster.files('n3', 1, dir)).toEqual([])
      expect(Math.round((cluster.copiedBytes('n3') - before) / 300)).toBe(unit)
      expect(await cluster.missing()).toEqual([])
      cluster.crash('n3')
      await cluster.start('n3')
      await cluster.untilRepaired()
    }),
  )

  it('that is lost has its replicas restored on another node if its own has no space', () =>
    withCluster({ ...options, nodes: 4, diskBytes: 4 << 20 }, async cluster => {
      await cluster.seal()
      // Larger entries would start on the writer's own stripe, and make the replicas unequal.
      await cluster.append(2 * unit, 12_500)
      await cluster.seal()
      await cluster.untilRepaired()
      cluster.crash('n3')
      cluster.nodes.get('n3')?.disks.delete('a')
      cluster.disk('n3').faults.spaceLeft = 350_000
      await cluster.start('n3')
      await cluster.untilRepaired()
      expect(cluster.copiedBytes('n4')).toBeGreaterThan(150_000)
    }))

  it('that is lost has its replicas restored in another one', () =>
    withCluster(options, async cluster => {
      await cluster.seal()
      await cluster.append(2 * unit)
      await cluster.untilRepaired()
      cluster.crash('n3')
      cluster.nodes.get('n3')?.disks.delete('a')
      await cluster.start('n3')
      await cluster.untilRepaired()
      expect(Math.round(cluster.copiedBytes('n3') / 300)).toBe(unit)
    }))
})
