// Mistakes and their undo while clients run, on a standalone broker or on three nodes. Brokers crash in each stage of
// the restores. The window is short, so that trims, relocation, tiering and erasure race with them.

import { openAdapter } from '../../kafka/kafka-client.ts'
import type { RunResult } from '../../log-scenario.ts'
import { repeat, ServiceClient } from '../../service/service-client.ts'
import type { ServiceCluster, Workload } from '../../service/service-cluster.ts'
import { Rng } from '../../world.ts'
import { eraseIntervalMs, simulateHistory, type Variant } from '../history-cluster.ts'
import { WindowOperator } from '../window-operator.ts'
import { GroupMistakes } from './group-mistakes.ts'
import { RestoreFaults } from './restore-faults.ts'
import { TableMistakes } from './table-mistakes.ts'
import { TopicMistakes } from './topic-mistakes.ts'
import { UndoOperator } from './undo-operator.ts'

const windowsMs = [2500, 4000, eraseIntervalMs / 2]
const faultsMsMax = 30_000
const expiring = { topic: 'expiring', partitions: 1, config: { 'retention.bytes': '100B' } }

export function restoresScenario(seed: number): Promise<RunResult> {
  const rng = new Rng(seed)
  const variant: Variant = {
    isStandalone: seed % 2 === 1,
    isTiered: rng.chance(0.3),
    erases: rng.chance(0.3),
    forcesTrims: false,
    appendsInFlightMax: rng.pick([1, 4]),
  }
  return simulateHistory(seed, variant, cluster => restoresWorkload(cluster, variant))
}

function restoresWorkload(cluster: ServiceCluster, { isStandalone }: Variant): Workload {
  const { clock, rng } = cluster
  const client = new ServiceClient(cluster)
  const window = new WindowOperator(cluster)
  const faults = new RestoreFaults(cluster)
  const operator = (): UndoOperator => new UndoOperator(cluster, window, faults)
  const topic = new TopicMistakes(cluster, operator(), 'orders')
  const table = new TableMistakes(cluster, operator())
  const group = new GroupMistakes(cluster, operator())
  const mistakes = { areDone: false }
  const makeMistakes = async (): Promise<void> => {
    await Promise.all([topic.run(3), table.run(2), group.run(2)])
    mistakes.areDone = true
  }
  // The dead bytes make the cleaner relocate and trim.
  const writeGarbage = async (): Promise<void> => {
    await client.write('publish', { records: [{ topic: expiring.topic, value: '.'.repeat(1500) }] })
  }
  return {
    onStart(node) {
      openAdapter(node)
      faults.observe(node)
    },
    async setUp() {
      await window.set(rng.pick(windowsMs))
      await client.write('createTopic', { ...expiring, ifNotExists: true })
    },
    clients: [
      makeMistakes,
      () => repeat(cluster, 500, writeGarbage),
      () => repeat(cluster, 300, async () => faults.checkLiveBatches()),
    ],
    async faults() {
      while (!mistakes.areDone && clock.now() < faultsMsMax) {
        await clock.latency(5000)
        if (rng.chance(0.1)) await cluster.rebuildState()
        else await cluster.injectFault()
        window.observeClocks()
      }
    },
    async verify() {
      cluster.count(isStandalone ? 'standalone' : 'cluster')
      await Promise.all([topic.verify(), table.verify()])
      faults.checkLiveBatches()
      // The reports of restores are kept for an hour. Brokers whose clocks disagree accept no jump.
      if (window.skewMs > 0) return
      for (const node of cluster.machines.nodes) node.wallMs += 3 * 3_600_000
      while ((await client.read('listRestores')).restores.length > 0) await clock.sleep(500)
    },
  }
}
