// Bugs that the jobs scenario found, and that need a lagging broker.

import { expect, it } from 'vitest'
import { dueKey } from '../../../broker/applications/jobs/state/rows.ts'
import { packPage, topicRow } from '../../../broker/core/snapshot/rows.ts'
import { packFrame } from '../../../wire/frames/frame.ts'
import { ServiceClient } from '../service/service-client.ts'
import { type ServiceCluster, simulateServices } from '../service/service-cluster.ts'
import type { ServiceNode } from '../service/service-node.ts'

const [restore, topic] = ['r', 'work']

/** Drops a restore and starts it again, and sends a schedule to the lagging broker. @returns the restored queues */
async function restoreTwice(cluster: ServiceCluster): Promise<unknown> {
  const client = new ServiceClient(cluster)
  const isLagging = ({ name }: ServiceNode): boolean => name === cluster.machines.nodes[0]?.id
  const lagging = await client.open(cluster.nodes.find(isLagging) as ServiceNode)
  const current = await client.open(cluster.nodes.find(node => !isLagging(node)) as ServiceNode)
  const row = topicRow({ topic, config: {}, createdAt: 1, epochs: [[1, []]], ranges: [[0, 0]] })
  const start = { restore, index: 0, page: packPage([row]) }
  await current.request('restoreTopic', start)
  await cluster.converge()
  await current.request('dropRestore', { restore })
  await current.request('restoreTopic', start)
  const schedule = Buffer.from(packFrame({ value: Buffer.from('v') }))
  const items = [[dueKey({ dueAt: 2 ** 46, sequence: 0 }), schedule]]
  const page = packFrame({ application: 'jobs', index: 0, items })
  await lagging.request('restoreState', { restore, kind: 'topicState', page })
  await current.request('finishRestore', { restore, topics: 1 })
  return (await current.request('describeJobs', { topic })).queues
}

it.each([1, 2, 3])(
  'restores jobs through a broker that has not seen a drop, seed %i',
  async seed => {
    let queues: unknown
    await simulateServices(seed, {
      hasLaggingBroker: true,
      workload: cluster => ({
        clients: [],
        // Time for the feature level to be finalized.
        faults: () => cluster.clock.sleep(5000),
        verify: async () => {
          queues = await restoreTwice(cluster)
        },
      }),
    })
    expect(queues).toMatchObject([{ scheduled: 1 }])
  },
)
