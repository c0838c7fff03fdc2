// A producer that writes consecutive numbers to the topic `orders` until it is stopped.

import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../client/index.ts'
import { until } from '../../support/until.ts'

export interface Writer {
  /** Resolves after a few more acks. */
  progress(): Promise<void>
  /** Resolves with the acked values. Rejects if a write has failed. */
  stop(): Promise<readonly string[]>
}

export function keepWriting(url: string | readonly string[]): Writer {
  const values: string[] = []
  const stopping = new AbortController()
  const writing = connect(url).then(async client => {
    const producer = client.producer({ deliveryTimeoutMs: 300_000 })
    try {
      while (!stopping.signal.aborted) {
        const value = String(values.length)
        await producer.send('orders', { value })
        values.push(value)
        await sleep(5)
      }
    } finally {
      await client.close()
    }
  })
  return {
    progress: async () => {
      const wanted = values.length + 5
      await Promise.race([writing, until(() => values.length >= wanted)])
    },
    stop: async () => {
      stopping.abort()
      await writing
      return values
    },
  }
}
