// Only Kafka's Java producer is paced.

import { expect, it, onTestFinished } from 'vitest'
import { apiVersions } from '../../../wire/kafka/messages/cluster.ts'
import { produce } from '../../../wire/kafka/messages/records.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { batchOf } from '../../support/kafka/batches.ts'
import { makeTopic } from '../../support/kafka/steps.ts'
import { startKafkaBroker } from './start-kafka-broker.ts'

it('sends a throttle time to a Java producer whose pool is exhausted, and to no other client', async () => {
  const server = await startKafkaBroker()
  const [other, java] = [sideOf(server), sideOf(server)]
  onTestFinished(async () => {
    other.close()
    java.close()
    await server.close()
  })
  const { name } = await makeTopic(java, 'paced', 1)
  const records = batchOf()
  const send = async (side: typeof java, length: number): Promise<number> => {
    const partitions = Array.from({ length }, () => ({ index: 0, records }))
    const request = { transactionalId: null, acks: -1, timeoutMs: 60_000 }
    const response = await side.prepare(produce, { ...request, topics: [{ name, partitions }] }, 9)
    return response.throttleTimeMs
  }
  const version = { clientSoftwareVersion: '4.0.0' }
  await other.prepare(apiVersions, { ...version, clientSoftwareName: 'librdkafka' }, 3)
  await java.prepare(apiVersions, { ...version, clientSoftwareName: 'apache-kafka-java' }, 3)
  for (let pauses = 0; pauses < 3; ) {
    for (const batches of [1000, 1048]) {
      expect(await send(other, batches)).toBe(0)
      if ((await send(java, batches)) === 25) pauses++
    }
  }
})
