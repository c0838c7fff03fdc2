// Kafka's clients in the recovery test. They need `test/compatibility/kafka/setup.sh $LOGLOOM_TEST_TOOLS/kafka`.

import type { RecoveryClient } from '../types.ts'
import { type ConsumerMode, consumerClient } from './consumers.ts'
import { type Library, libraries } from './driver.ts'
import { producerClient } from './producers.ts'
import { transactionClients } from './transactions.ts'

const consumerModes: Readonly<Record<Library, readonly ConsumerMode[]>> = {
  java: ['classic', 'consumer', 'share', 'assign'],
  librdkafka: ['classic', 'consumer', 'assign'],
  kafkajs: ['classic'],
}

export const kafkaClients: readonly RecoveryClient[] = libraries.flatMap(library => [
  producerClient(library, 'plain'),
  producerClient(library, 'idempotent'),
  ...transactionClients(library),
  ...consumerModes[library].map(mode => consumerClient(library, mode)),
])
