// Publishes to core NATS over WebSocket. NATS sends no acks, so a load must wait for the deliveries instead.

import { recordSource } from '../records.ts'
import { openNatsSocket } from '../subscribers.ts'
import type { Driver } from './driver.ts'

export async function natsWebSocketDriver(url: string): Promise<Driver> {
  const socket = await openNatsSocket(url, '', () => {})
  // Like nats.js, it sends what is published in one tick as one message. The server then reads it together.
  let pending = ''
  const flush = (): void => {
    socket.send(pending)
    pending = ''
  }
  return {
    sender: ({ topic, records }) => {
      const next = recordSource(records)
      return {
        records: 1,
        send: async () => {
          const text = next().value as string
          if (pending === '') queueMicrotask(flush)
          pending += `PUB ${topic} ${text.length}\r\n${text}\r\n`
        },
      }
    },
  }
}
