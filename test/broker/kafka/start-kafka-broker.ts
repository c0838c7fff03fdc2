// Starts an in-memory broker and creates Kafka clients for it.

import { type Admin, Kafka, type KafkaConfig, logLevel } from 'kafkajs'
import { type RunningBroker, type StartBrokerOptions, startBroker } from '../../../broker/index.ts'
// A broker imports it on the first request, and under load vitest needs longer for that than KafkaJS waits.
import '../../../broker/kafka/adapter.ts'

export interface KafkaTestBroker {
  readonly broker: RunningBroker
  /** Creates a kafkajs client with default settings, overridden by `config`. */
  readonly kafka: (config?: Partial<KafkaConfig>) => Kafka
  readonly close: () => Promise<void>
}

export async function startKafkaBroker(options: StartBrokerOptions = {}): Promise<KafkaTestBroker> {
  const broker = await startBroker({ loglet: 'memory', port: 0, ...options })
  const brokers = [`127.0.0.1:${broker.port}`]
  return {
    broker,
    kafka: config =>
      new Kafka({
        brokers,
        clientId: 'test',
        logLevel: logLevel.NOTHING,
        retry: { retries: 2 },
        ...config,
      }),
    close: () => broker.close(),
  }
}

export async function withAdmin<T>(kafka: Kafka, work: (admin: Admin) => Promise<T>): Promise<T> {
  const admin = kafka.admin()
  await admin.connect()
  try {
    return await work(admin)
  } finally {
    await admin.disconnect()
  }
}
