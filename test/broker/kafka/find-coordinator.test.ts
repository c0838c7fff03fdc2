// FindCoordinator while a group has no coordinator. The recovery `failover/3` runs the real clients through a crash.

import { expect, it, onTestFinished, vi } from 'vitest'
import { ClusterMetadata } from '../../../broker/kafka/cluster-metadata.ts'
import { kafkaError } from '../../../broker/kafka/errors.ts'
import { apiVersions, findCoordinator } from '../../../wire/kafka/messages/cluster.ts'
import { requestOnce } from '../../support/broker/kafka/side-of.ts'
import type { Side } from '../../support/kafka/side.ts'
import { makeTopic } from '../../support/kafka/steps.ts'
import { connect } from './cluster-view.ts'
import { fetchFrom } from './raw-fetch.ts'
import { startKafkaBroker } from './start-kafka-broker.ts'

it('waits for the failover only for librdkafka, on a connection without fetches', async () => {
  const server = await startKafkaBroker()
  onTestFinished(server.close)
  const connectAs = async (clientSoftwareName: string): Promise<Side> => {
    const side = connect(server.broker.port)
    await side.request(apiVersions, { clientSoftwareName, clientSoftwareVersion: '2.16.0' }, 3)
    return side
  }
  const producer = await connectAs('confluent-kafka-python')
  const consumer = await connectAs('librdkafka')
  const java = await connectAs('apache-kafka-java')
  await fetchFrom(consumer, await makeTopic(java, 'orders', 1), { 0: 0 }, {})
  const find = async (side: Side): Promise<number> =>
    (await requestOnce(side, findCoordinator, { key: 'billing', keyType: 0 }, 2)).errorCode

  const coordinator = vi.spyOn(ClusterMetadata.prototype, 'coordinator').mockReturnValue(undefined)
  onTestFinished(() => coordinator.mockRestore())
  const delayed = find(producer)
  await expect.poll(() => coordinator.mock.calls.length).toBeGreaterThan(0)
  expect(await find(java)).toBe(kafkaError.coordinatorNotAvailable)
  expect(await find(consumer)).toBe(kafkaError.coordinatorNotAvailable)
  coordinator.mockRestore()
  expect(await delayed).toBe(0)
})
