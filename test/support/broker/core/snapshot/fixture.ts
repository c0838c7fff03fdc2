// The fixture for snapshot tests: brokers, clients and a temporary directory, cleaned up after each test.

import { join } from 'node:path'
import { afterEach, beforeEach } from 'vitest'
import {
  type RunningBroker,
  type StartBrokerOptions,
  startBroker,
} from '../../../../../broker/index.ts'
import { type Client, connect } from '../../../../../client/index.ts'
import { temporaryDirectory } from '../../../test-directory.ts'

export interface SnapshotFixture {
  readonly directory: string
  /** Path for a snapshot that does not exist yet. */
  readonly snapshot: string
  /** Closed after the test, in reverse order. */
  readonly open: { close(): Promise<unknown> }[]
  readonly broker: (options?: StartBrokerOptions) => Promise<RunningBroker>
  readonly clientOf: (url: string) => Promise<Client>
}

/** Sets up a new fixture for each test in the calling file. */
export function useSnapshotFixture(): SnapshotFixture {
  const open: SnapshotFixture['open'] = []
  let directory = ''
  beforeEach(() => {
    directory = temporaryDirectory()
  })
  afterEach(async () => {
    for (const each of open.splice(0).reverse()) await each.close()
  })
  return {
    get directory() {
      return directory
    },
    get snapshot() {
      return join(directory, 'one.snapshot')
    },
    open,
    broker: async (options = {}) => {
      const running = await startBroker({ port: 0, ...options })
      open.push(running)
      return running
    },
    clientOf: async url => {
      const client = await connect(url)
      open.push(client)
      return client
    },
  }
}
