// Starts an in-memory broker for each test of a file.

import { afterEach, beforeEach } from 'vitest'
import { type RunningBroker, startBroker } from '../../broker/index.ts'
import { type Client, connect } from '../../client/index.ts'

export interface MemoryBroker {
  /** The current test's broker. */
  readonly broker: () => RunningBroker
  /** Creates a client that is closed after the test. */
  readonly client: (url?: string) => Promise<Client>
}

/** Call this once at the top of a file. The broker detects disconnected group members quickly. */
export function useMemoryBroker(): MemoryBroker {
  let broker: RunningBroker
  const clients: Client[] = []
  beforeEach(async () => {
    broker = await startBroker({ loglet: 'memory', port: 0, groupSweepIntervalMs: 20 })
  })
  afterEach(async () => {
    await Promise.all(clients.splice(0).map(client => client.close()))
    await broker.close()
  })
  return {
    broker: () => broker,
    client: async (url = broker.url) => {
      const made = await connect(url)
      clients.push(made)
      return made
    },
  }
}
