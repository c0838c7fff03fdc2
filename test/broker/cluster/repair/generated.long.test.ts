// Random faults, trims, copies and drains. Whenever a node reports that all replicas are in sync, the disks must agree.
//
// Areas: loglets/native

import { expect, it } from 'vitest'
import { nativeLeaves } from '../../../../broker/cluster/repair/leaves.ts'
import { replicaLagMsMax } from '../../../../broker/cluster/repair/replica-tracker.ts'
import { isUnavailable } from '../../../../broker/core/engine/healer.ts'
import { type RepairCluster, withCluster } from './repair-cluster.ts'

const specs = ['native', 'native,segment.bytes=4096', 'striped:auto:native', 'striped:2:native']
const seeds = Array.from({ length: 12 }, (_, i) => i + 1)

/** What clients and operators do during a fault and its repair. */
async function work(cluster: RepairCluster): Promise<void> {
  const { rng } = cluster.world
  await cluster.append(1 + rng.int(15))
  if (rng.chance(0.4)) await cluster.seal(rng.pick(specs))
  if (rng.chance(0.2)) await cluster.trim(rng.pick([...cluster.acked.keys()]))
  const { log } = cluster.on()
  const { index, end } = rng.pick(log.chain.segments)
  if (end !== undefined && rng.chance(0.2)) {
    await log.modify(index, rng.pick(specs)).catch((error: unknown) => {
      if (!isUnavailable(error)) throw error
    })
  }
  await cluster.clock.sleep(rng.pick([10, 2500, 12_000]) * rng.next())
}

const faults: readonly ((cluster: RepairCluster, id: string) => Promise<void>)[] = [
  async function outage(cluster, id) {
    cluster.crash(id)
    await work(cluster)
    await cluster.start(id)
  },
  async function newDisk(cluster, id) {
    cluster.install(id)
    await cluster.start(id)
  },
  async function fullDisk(cluster, id) {
    cluster.disk(id).faults.spaceLeft = cluster.world.rng.int(2000)
    await work(cluster)
    delete cluster.disk(id).faults.spaceLeft
  },
  async function lostFile(cluster, id) {
    const { rng } = cluster.world
    await cluster.seal()
    await cluster.untilRepaired()
    cluster.crash(id)
    const files = cluster.files(id, rng.pick(cluster.chain.segments.slice(0, -1)).index)
    if (files.length > 0) await cluster.disk(id).remove(rng.pick(files))
    await cluster.start(id)
  },
  async function cancelledDrain(cluster, id) {
    await cluster.setDraining([id])
    await work(cluster)
    await cluster.setDraining([])
  },
]

it.each(seeds)('seed %i', seed =>
  withCluster({ seed, nodes: 3 + (seed % 3) }, async cluster => {
    const { rng } = cluster.world
    const ids = [...cluster.nodes.keys()]
    cluster.diskMs = rng.pick([0.2, 5, 20])
    const installedAt = new Map<string, number>()
    void cluster.until(async () => {
      const healthy = cluster.running.filter(node => cluster.isHealthy(node))
      if (healthy.length === 0) return false
      const { now } = cluster.world
      for (const { id } of cluster.chain.segments) installedAt.set(id, installedAt.get(id) ?? now)
      // A move writes its entries again. Only a node that has not learned of the copy yet may take the bound to notice.
      const isDue = (id: string): boolean =>
        now - (installedAt.get(id) ?? now) >= replicaLagMsMax ||
        healthy.some(({ log }) => log.chain.segments.some(segment => segment.id === id))
      const missing = await cluster.missing(replicaLagMsMax)
      expect(missing.filter(replica => isDue(replica.split(/[. ]/)[0] as string))).toEqual([])
      return false
    }, 400)
    for (let round = 0; round < 6; round++) {
      await work(cluster)
      await cluster.untilRepaired()
      await rng.pick(faults)(cluster, rng.pick(ids))
      await work(cluster)
      const restarted = rng.pick([[], [rng.pick(ids)], ids])
      for (const id of restarted) cluster.crash(id)
      await Promise.all(restarted.map(id => cluster.start(id)))
      await cluster.append(1)
      await cluster.until(() =>
        cluster.chain.segments.flatMap(nativeLeaves).every(({ servers }) => servers.length >= 3),
      )
      await cluster.untilRepaired()
    }
  }),
)
