// Waits for the work that Kafka does after it has responded. Logloom gets no such time: each of its responses must
// already reflect all earlier ones.

import { findCoordinator } from '../../../../wire/kafka/messages/cluster.ts'
import {
  describeConfigs,
  incrementalAlterConfigs,
  resourceTypes,
} from '../../../../wire/kafka/messages/configs.ts'
import { offsetFetch } from '../../../../wire/kafka/messages/offsets.ts'
import { describeTransactions } from '../../../../wire/kafka/messages/transactions.ts'
import type { Clients } from './clients.ts'
import { Connections, NoResponse, type Target, until } from './connections.ts'

/** For a Kafka that runs many sequences. A few also work with the defaults. */
export const kafkaSettings = {
  'controller.quorum.append.linger.ms': '0',
  // This check also deletes empty groups without offsets, in the middle of a sequence.
  'offsets.retention.check.interval.ms': '86400000',
} as const

/**
 * Leaves Kafka one thread of each kind, so that it handles requests in the order in which they arrive, also across
 * connections. {@link groupBarrier} relies on that. Also makes it create the topics of its coordinators.
 */
export async function prepareKafka(kafka: Target): Promise<void> {
  const connections = new Connections(kafka, true)
  for (const keyType of [0, 1])
    await connections.request(findCoordinator, 3, { key: 'any', keyType })
  connections.close()
  for (const name of ['num.io.threads', 'num.network.threads']) await useOneThread(kafka, name)
}

/** Kafka shrinks a thread pool by at most half at a time. @throws if it keeps more than one thread */
async function useOneThread(kafka: Target, name: string): Promise<void> {
  const resource = { resourceType: resourceTypes.broker, resourceName: '1' }
  const halve = async (): Promise<number> => {
    const connections = new Connections(kafka, true)
    try {
      const query = { resources: [{ ...resource, configNames: [name] }], includeSynonyms: false }
      const { resources: found } = await connections.request(describeConfigs, 4, query)
      const threads = Number(found[0]?.configs[0]?.value)
      const configs = [{ name, operation: 0, value: String(Math.floor(threads / 2)) }]
      const request = { resources: [{ ...resource, configs }], validateOnly: false }
      if (threads > 1) await connections.request(incrementalAlterConfigs, 1, request)
      return threads
    } catch (error) {
      // A network thread that is removed closes its connections.
      if (error instanceof NoResponse) return Number.NaN
      throw error
    } finally {
      connections.close()
    }
  }
  const threads = await until(halve, count => count === 1)
  if (threads !== 1) throw new Error(`Kafka keeps ${name}=${threads}`)
}

const sentinel = 'share.record.lock.duration.ms'

/**
 * Waits until the broker has applied the controller's last change. It applies changes in order, but shows each one
 * before it has created the logs and changed their settings. So two later changes must have become visible.
 */
export async function metadataBarrier({ connections, isKafka, prefix }: Clients): Promise<void> {
  if (!isKafka) return
  const resource = { resourceType: resourceTypes.group, resourceName: `${prefix}barrier` }
  for (const value of ['20001', '20002']) {
    const resources = [{ ...resource, configs: [{ name: sentinel, operation: 0, value }] }]
    await connections.request(incrementalAlterConfigs, 1, { resources, validateOnly: false })
    const query = { resources: [{ ...resource, configNames: [sentinel] }], includeSynonyms: false }
    await until(
      () => connections.request(describeConfigs, 4, query),
      response => response.resources[0]?.configs[0]?.value === value,
    )
  }
}

/** Waits until the markers of the last transaction are written. */
export async function markerBarrier(clients: Clients, transactionalId: string): Promise<void> {
  if (!clients.isKafka) return
  const request = { transactionalIds: [transactionalId] }
  await until(
    () => clients.connections.request(describeTransactions, 0, request),
    ({ transactions }) => transactions[0]?.state.startsWith('Prepare') !== true,
  )
}

/**
 * Waits until the broker has handled the group requests that were sent on other connections. Kafka has then also sent
 * their responses, unless they wait for other members: its coordinator queues a stable read like a write. The first
 * request may overtake the others, and the response to the second may overtake theirs.
 */
export async function groupBarrier(clients: Clients, group: number): Promise<void> {
  const request = { groupId: clients.groupId(group), topics: [], requireStable: true }
  for (let i = 0; i < 3; i++) await clients.connections.request(offsetFetch, 7, request)
}
