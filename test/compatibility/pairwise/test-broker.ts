// The broker that all cases of one step share. Steps may restart or replace it, so cases must not cache its address.

import { join } from 'node:path'
import { type RunningBroker, type StartBrokerOptions, startBroker } from '../../../broker/index.ts'
import { type Client, connect } from '../../../client/index.ts'
import { createDirectory, removeDirectory } from '../../support/temp-directory.ts'

const settings = {
  port: 0,
  loglet: 'file,sync=1000ms',
  groupInitialRebalanceDelayMs: 0,
  logCleanerTailBytes: 0,
  // The cleaner runs only when a step triggers it, so that the model knows what it has done.
  logCleanerBackoffMs: 86_400_000,
} satisfies StartBrokerOptions

export class TestBroker {
  /** A temporary directory with the data directories. */
  readonly root: string
  running: RunningBroker
  client: Client

  private constructor(root: string, running: RunningBroker, client: Client) {
    this.root = root
    this.running = running
    this.client = client
  }

  static async start(): Promise<TestBroker> {
    const root = createDirectory()
    const running = await startBroker({ ...settings, data: join(root, 'data') })
    return new TestBroker(root, running, await connect(running.url))
  }

  /** `host:port`, for every protocol. */
  get address(): string {
    return `127.0.0.1:${this.running.port}`
  }

  /** Starts it again, by default on the same data directory. */
  async restart(options: StartBrokerOptions = {}): Promise<void> {
    await this.stop()
    this.running = await startBroker({ ...settings, data: this.running.data, ...options })
    this.client = await connect(this.running.url)
  }

  async close(): Promise<void> {
    await this.stop()
    await removeDirectory(this.root)
  }

  private async stop(): Promise<void> {
    await this.client.close()
    await this.running.close()
  }
}
