// Requests to a broker that still knows a topic by the id that it had before it was deleted and created again.

import { describe, expect, it } from 'vitest'
import { itemHeader } from '../../../broker/core/snapshot/items.ts'
import { packPage, topicRow } from '../../../broker/core/snapshot/rows.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { ServiceClient } from '../../simulation/service/service-client.ts'
import { type ServiceCluster, simulateServices } from '../../simulation/service/service-cluster.ts'
import type { ServiceNode } from '../../simulation/service/service-node.ts'
import { batchesRequest, importRequest } from '../../support/broker/core/snapshot/imports.ts'

type Request = readonly [op: string, fields: Frame]

/** The response of a broker that has applied the `known` requests, but not yet the `missed` ones. */
async function respond(
  known: readonly Request[],
  missed: readonly Request[],
  request: Request,
): Promise<unknown> {
  let response: unknown
  const run = async (cluster: ServiceCluster): Promise<void> => {
    const [current, lagging] = cluster.nodes as [ServiceNode, ServiceNode]
    const client = new ServiceClient(cluster)
    const connection = await client.open(current)
    for (const each of known) await connection.request(...each)
    await lagging.broker.fresh()
    const log = cluster.machines.nodes.find(({ id }) => id === lagging.name)?.log as VirtualLog
    const readHeads = log.readHeads.bind(log)
    const sendMissed = async (): Promise<void> => {
      for (const each of missed) await connection.request(...each)
    }
    const sent = sendMissed()
    const lag = sent.then(() => cluster.clock.sleep(400))
    log.peekHead = () => undefined
    log.readHeads = (...args) => lag.then(() => readHeads(...args))
    await sent
    response = await (await client.open(lagging)).request(...request)
  }
  await simulateServices(1, {
    workload: cluster => ({ clients: [], faults: async () => {}, verify: () => run(cluster) }),
  })
  return response
}

describe('a lagging broker', () => {
  const topic = 't'
  const create: Request = ['createTopic', { topic }]
  const remove: Request = ['deleteTopic', { topic }]

  it.each<[...Request, Frame]>([
    [...remove, { topicId: 2 }],
    ['alterTopic', { topic, partitions: 5 }, { partitions: 5 }],
    ['openShareGroup', { group: 'g', topics: [topic] }, { group: 'g' }],
  ])('applies %s to the recreated topic', async (op, fields, expected) => {
    expect(await respond([create], [remove, create], [op, fields])).toMatchObject(expected)
  })

  it('returns the first response to a retried publish to the recreated topic', async () => {
    // An id that may have been issued is accepted at sequence 0.
    const producer = { id: 2 ** 48, epoch: 0, sequence: 0 }
    const publish: Request = [
      'publish',
      { records: [{ topic, partition: 0, value: 'v' }], producer },
    ]
    const response = await respond([create], [remove, create, publish], publish)
    expect(response).toMatchObject({ offsets: [{ topic, partition: 0, offset: 0 }] })
  })

  it('imports batches into a partition that another broker has added', async () => {
    const response = await respond(
      [['importTopic', importRequest(topic, [[0, 0]])]],
      [
        [
          'importTopic',
          importRequest(topic, [
            [0, 0],
            [0, 0],
          ]),
        ],
      ],
      ['restoreBatches', batchesRequest(topic, 1, 0, [[0, 2]])],
    )
    expect(response).toMatchObject({ next: 2, taken: 1 })
  })

  it.each([true, false])(
    'restores batches after a drop (already sent before it: %s)',
    async wasSent => {
      const target = { restore: 'r', index: 0 }
      const row = topicRow({ topic, config: {}, createdAt: 1, epochs: [[1, []]], ranges: [[0, 1]] })
      const begin: Request = ['restoreTopic', { ...target, page: packPage([row]) }]
      const items = itemHeader({
        offset: 0,
        next: 1,
        timestamp: 1,
        batch: new Uint8Array(),
        removed: true,
      })
      const send: Request = ['restoreBatches', { ...target, partition: 0, after: 0, items }]
      const response = await respond(
        wasSent ? [begin, send] : [begin],
        [['dropRestore', target], begin],
        send,
      )
      expect(response).toMatchObject({ next: 1, taken: 1 })
    },
  )
})
