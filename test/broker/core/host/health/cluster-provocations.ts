// Provokes the findings about the nodes and replicas of a cluster.

import { featureLevel } from '../../../../../broker/core/state/feature-level.ts'
import { peerUrlOf } from '../../../../simulation/operator/sim-machine.ts'
import { storageBrokers } from '../../../../support/broker/cluster/storage-brokers.ts'
import { until } from '../../../../support/until.ts'
import { overHttp, type Provocations } from './provocation.ts'
import { firstNode, prepareNodes } from './real-brokers.ts'
import { continueWithoutEntries } from './rollback.ts'
import { onNodes, type SimNodes } from './sim-nodes.ts'
import { corrupt } from './simulated.ts'

export const clusterProvocations = {
  NODE_UNREACHABLE: onNodes(nodes => nodes.kill('n3')),

  LINK_BROKEN: onNodes(({ peers }) =>
    peers.links.impair(['n2'], ['n3'], { filter: 'drop to port' }),
  ),

  LINK_SLOW: onNodes(({ peers, names }) => peers.links.impairBoth('n3', names, { delayMs: 200 })),

  LINK_DISTANT: onNodes(async nodes => {
    await nodes.kill(...nodes.names)
    nodes.peers.links.impairBoth('n3', nodes.names, { delayMs: 120 })
    for (const name of nodes.names) nodes.machine(name).start()
  }),

  NODE_SUSPECT: onNodes(async nodes => {
    for (let i = 0; i < 2; i++) {
      await nodes.clock.sleep(5000)
      await nodes.kill('n3')
      nodes.machine('n3').start(500)
    }
  }),

  DISK_SLOW: onNodes(async nodes => {
    nodes.machine('n3').device.syncMs = 500
    while (!nodes.reports('DISK_SLOW')) await nodes.write('x').then(() => nodes.clock.sleep(200))
  }),

  DISK_SUSPECT: onNodes(async nodes => {
    nodes.machine('n3').isDiskHung = true
    await nodes.clock.sleep(10_000)
    nodes.machine('n3').isDiskHung = false
  }),

  METASTORE_UNAVAILABLE: onNodes(nodes => nodes.kill('n2', 'n3')),

  NODE_REMOVED: onNodes(async nodes => {
    await nodes.request('drainNode', { node: 'n1' }, 'n2')
    await nodes.clock.sleep(10_000)
    await nodes.request('removeNode', { node: 'n1' }, 'n2')
  }, 4),

  MEMBERSHIP_CHANGING: onNodes(nodes =>
    nodes.request('addNode', { node: 'n4', peerUrl: peerUrlOf('n4') }),
  ),

  QUORUM_LOST: onNodes(nodes => replaceDisks(nodes, 'n2', 'n3')),

  NODE_RECOVERING: onNodes(nodes => replaceDisks(nodes, 'n3')),

  LOSS_ACCEPTED: onNodes(async nodes => {
    await nodes.kill('n2', 'n3')
    nodes.flags.set('n2', { assumeLoss: true })
    nodes.machine('n2').start()
  }),

  UNDER_REPLICATED: onNodes(nodes => replaceDisks(nodes, 'n3')),

  REPAIR_RUNNING: onNodes(nodes => replaceDisks(nodes, 'n3')),

  SEGMENT_TRUNCATED: onNodes(nodes => continueWithoutEntries(nodes, { commitMs: 0 })),

  REPLICA_DAMAGED: onNodes(async nodes => {
    await nodes.write('a damaged record')
    await nodes.request('sealLog', {})
    corrupt(nodes.machine('n1').disk, 'a damaged record')
  }),

  REPLICAS_MISPLACED: onNodes(async nodes => {
    for (const name of nodes.names) await nodes.restart(name, { label: ['ssd'] })
    await nodes.request('switchLog', { spec: 'native,on=ssd' })
    await nodes.restart('n3', {})
  }),

  RACKS_INSUFFICIENT: onNodes(nodes => nodes.restart('n3', { rack: 'a' })),

  CLUSTER_MOVED: overHttp(async () => {
    const storage = (await storageBrokers()).spec()
    const nodes = await prepareNodes()
    await nodes.startAll(() => ({ loglet: storage }))
    await until(() => firstNode(nodes).broker.levels.has(featureLevel))
    await firstNode(nodes).broker.storeCheckpoint()
    await nodes.stop('n3')
    await nodes.start('n3', { storage })
    return firstNode(nodes)
  }),
} satisfies Provocations

async function replaceDisks(nodes: SimNodes, ...names: readonly string[]): Promise<void> {
  await nodes.write('x'.repeat(100_000))
  // Meanwhile, the nodes bind their metastore votes to their data directories.
  await nodes.clock.sleep(5000)
  await nodes.kill(...names)
  for (const name of names) nodes.startEmpty(name)
}
