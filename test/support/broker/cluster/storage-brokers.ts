// Brokers with `storage` in this process, on an S3 mock. Everything is removed when the test ends.

import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { onTestFinished, vi } from 'vitest'
import {
  type RunningBroker,
  type StartBrokerOptions,
  startBroker,
} from '../../../../broker/index.ts'
import { type Client } from '../../../../client/index.ts'
import { connectToAnyRelease } from '../../../compatibility/upgrade/connect-any-release.ts'
import { type FakeS3, fakeS3Env, startFakeS3 } from '../../loglets/s3/fake-s3.ts'
import { createDirectory } from '../../temp-directory.ts'
import { temporaryDirectory } from '../../test-directory.ts'

export interface StorageBroker extends RunningBroker {
  /** The errors passed to `onFatal`. */
  readonly fatal: readonly Error[]
}

export interface StorageBrokers {
  readonly s3: FakeS3
  readonly root: string
  /** The spec of a prefix; brokers use `log` by default. */
  readonly spec: (prefix?: string) => string
  /** Starts a broker, by default on a new directory. */
  readonly start: (options?: StartBrokerOptions) => Promise<StorageBroker>
  /** Writes a secret file, and returns its path. */
  readonly secretFile: (name: string, text: string) => Promise<string>
}

export const clusterSecret = 'a secret for the storage tests'

export async function storageBrokers(): Promise<StorageBrokers> {
  for (const [name, value] of Object.entries(fakeS3Env)) vi.stubEnv(name, value)
  const s3 = await startFakeS3()
  const root = temporaryDirectory()
  const started: RunningBroker[] = []
  onTestFinished(async () => {
    await Promise.all(started.map(broker => broker.close()))
    await s3.close()
    vi.unstubAllEnvs()
  })
  const spec = (prefix = 'log'): string => `s3://logs/${prefix}?endpoint=${s3.endpoint}`
  return {
    s3,
    root,
    spec,
    start: async options => {
      const fatal: Error[] = []
      const data = createDirectory(root)
      const onFatal = (error: Error): void => void fatal.push(error)
      const broker = await startBroker({ storage: spec(), port: 0, data, onFatal, ...options })
      started.push(broker)
      return { ...broker, fatal }
    },
    secretFile: async (name, text) => {
      await writeFile(join(root, name), text, { mode: 0o600 })
      return join(root, name)
    },
  }
}

/** Copies the objects of the default prefix. */
export function copyPrefix({ s3 }: StorageBrokers, to: string): void {
  for (const [key, value] of new Map(s3.objects))
    s3.objects.set(key.replace(/^log\//, `${to}/`), value)
}

export async function withClient<T>(
  { url }: Pick<RunningBroker, 'url'>,
  use: (client: Client) => Promise<T>,
  token?: string,
): Promise<T> {
  const client = await connectToAnyRelease(url, token === undefined ? {} : { token })
  try {
    return await use(client)
  } finally {
    await client.close()
  }
}

export function send(broker: Pick<RunningBroker, 'url'>, value: string): Promise<unknown> {
  return withClient(broker, client => client.producer().send('t', { value }))
}

export function readAll(broker: Pick<RunningBroker, 'url'>, token?: string): Promise<unknown[]> {
  const read = async (client: Client): Promise<unknown[]> => {
    const values: unknown[] = []
    for await (const { value } of client.read('t', { from: 'beginning', until: 'end' }))
      values.push(value)
    return values
  }
  return withClient(broker, read, token)
}
