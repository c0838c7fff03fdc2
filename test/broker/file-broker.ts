// Gives each test a client and a broker with small segment files, which can be restarted on the same directory.

import { join } from 'node:path'
import { afterEach } from 'vitest'
import { type RunningBroker, type StartBrokerOptions, startBroker } from '../../broker/index.ts'
import { type Client, connect } from '../../client/index.ts'
import { filesBelow } from '../support/files-below.ts'
import { temporaryDirectory } from '../support/test-directory.ts'

export interface FileBroker {
  /** The broker of the current test. */
  readonly broker: () => RunningBroker
  readonly client: () => Client
  readonly start: (options?: Partial<StartBrokerOptions>) => Promise<Client>
  readonly stop: () => Promise<void>
  /** Total size of the loglet files. */
  readonly logBytes: () => Promise<number>
}

/** Call once, at the top of a test file. */
export function useFileBroker(settings: Partial<StartBrokerOptions>): FileBroker {
  let broker: RunningBroker | undefined
  let client: Client | undefined
  let directory: string | undefined
  const start = async (options: Partial<StartBrokerOptions> = {}): Promise<Client> => {
    directory ??= temporaryDirectory()
    const own = { data: directory, port: 0, loglet: 'file,segment.bytes=65536' }
    broker = await startBroker({ ...own, ...settings, ...options })
    client = await connect(broker.url)
    return client
  }
  const stop = async (): Promise<void> => {
    await client?.close()
    await broker?.close()
    client = undefined
    broker = undefined
  }
  afterEach(async () => {
    await stop()
    directory = undefined
  })
  return {
    broker: () => broker as RunningBroker,
    client: () => client as Client,
    start,
    stop,
    logBytes: async () => {
      const files = await filesBelow(join(directory as string, 'loglets'))
      return files.reduce((sum, f) => sum + (f.name.endsWith('.log') ? f.stats.size : 0), 0)
    },
  }
}
