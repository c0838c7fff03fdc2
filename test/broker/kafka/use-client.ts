// A broker with the topic `orders` and a raw client, shared by all tests of a file.

import { afterAll, beforeAll } from 'vitest'
import { createTopics } from '../../../wire/kafka/messages/topics.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import type { Side } from '../../support/kafka/side.ts'
import { type KafkaTestBroker, startKafkaBroker } from './start-kafka-broker.ts'

export function useClient(): () => Side {
  let listener: KafkaTestBroker
  let client: Side

  beforeAll(async () => {
    listener = await startKafkaBroker()
    client = sideOf(listener)
    const topic = { name: 'orders', numPartitions: 1, replicationFactor: 1 }
    const topics = [{ ...topic, assignments: [], configs: [] }]
    await client.request(createTopics, { topics, timeoutMs: 5000, validateOnly: false }, 7)
  })

  afterAll(async () => {
    client.close()
    await listener.close()
  })

  return () => client
}
