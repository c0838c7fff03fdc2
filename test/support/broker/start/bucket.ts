// A fake S3 bucket for in-process brokers, and helpers for remote storage tests.

import { onTestFinished, vi } from 'vitest'
import type { RunningBroker } from '../../../../broker/index.ts'
import { bucket, type FakeS3, fakeS3Env, startFakeS3 } from '../../loglets/s3/fake-s3.ts'
import { withClient } from '../cluster/storage-brokers.ts'

export interface Bucket extends FakeS3 {
  readonly spec: string
}

/** The bucket is stopped after the test. */
export async function startBucket(): Promise<Bucket> {
  for (const [name, value] of Object.entries(fakeS3Env)) vi.stubEnv(name, value)
  const s3 = await startFakeS3()
  onTestFinished(async () => {
    vi.unstubAllEnvs()
    await s3.close()
  })
  return Object.assign(s3, { spec: `s3://${bucket}/log?endpoint=${s3.endpoint}` })
}

export function write(
  broker: Pick<RunningBroker, 'url'>,
  ...values: readonly string[]
): Promise<void> {
  return withClient(broker, async client => {
    const producer = client.producer()
    for (const value of values) await producer.send('orders', { value })
  })
}

export function read(broker: Pick<RunningBroker, 'url'>): Promise<readonly unknown[]> {
  return withClient(broker, client =>
    Array.fromAsync(
      client.read('orders', { from: 'beginning', until: 'end' }),
      ({ value }) => value,
    ),
  )
}
