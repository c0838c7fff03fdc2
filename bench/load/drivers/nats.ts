// Drives NATS JetStream through nats.js: acked publishes, and an ordered consumer.

import { jetstream, jetstreamManager } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import { recordSource } from '../records.ts'
import type { Driver } from './driver.ts'

/** Bytes that the pull consumer prefetches. */
const readAheadBytes = 4 << 20
const publishTimeoutMs = 30_000

export async function natsDriver(url: string): Promise<Driver> {
  const connection = await connect({ servers: url })
  const stream = jetstream(connection)
  const manager = await jetstreamManager(connection)
  return {
    sender: ({ topic, records }) => {
      const next = recordSource(records)
      return {
        records: 1,
        send: () => stream.publish(topic, next().value as Buffer, { timeout: publishTimeoutMs }),
      }
    },
    create: async name => {
      await manager.streams.add({ name, subjects: [name], storage: 'file', num_replicas: 1 })
    },
    drop: async name => {
      await manager.streams.delete(name)
    },
    read: async (name, records) => {
      const consumer = await stream.consumers.get(name)
      const messages = await consumer.consume({ max_bytes: readAheadBytes })
      let read = 0
      for await (const { data } of messages) if (data.length > 0 && ++read === records) break
      await messages.close()
    },
  }
}
