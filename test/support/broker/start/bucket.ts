// A fake S3 bucket for in-process brokers, and helpers for remote storage tests.

import { onTestFinished, vi } from 'vitest'
import type { RunningBroker } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import { bucket, type FakeS3, fakeS3Env, startFakeS3 } from '../../loglets/s3/fake-s3.ts'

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

export async function write(
  { url }: Pick<RunningBroker, 'url'>,
  ...values: readonly string[]
): Promise<void> {
  const client = await connect(url)
  const producer = client.producer()
  for (const value of values) await producer.send('orders', { value })
  await client.close()
}

export async function read({ url }: Pick<RunningBroker, 'url'>): Promise<readonly unknown[]> {
  const client = await connect(url)
  const values: unknown[] = []
  try {
    for await (const { value } of client.read('orders', { from: 'beginning', until: 'end' }))
      values.push(value)
    return values
  } finally {
    await client.close()
  }
}
