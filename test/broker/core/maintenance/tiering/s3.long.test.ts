// Tiered storage on a real bucket: old segments are moved there, read back (also after a restart during an outage), and
// deleted with their topic.

import { readdir, rm } from 'node:fs/promises'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import type { Client } from '../../../../../client/index.ts'
import { nodeClock, nodeRandom } from '../../../../../loglets/ports/node-clock.ts'
import { parseS3Address } from '../../../../../loglets/s3/s3-address.ts'
import { openS3Store, type S3Store } from '../../../../../loglets/s3/s3-store.ts'
import { backendProgram } from '../../../../harness/installed.ts'
import { type MinioServer, startMinio } from '../../../../support/backends/minio-server.ts'
import { until } from '../../../../support/until.ts'
import { useFileBroker } from '../../../file-broker.ts'

const minio = backendProgram('minio')
const records = 2000

async function write(client: Client, topic: string): Promise<void> {
  const producer = client.producer()
  for (let i = 0; i < records; i++) producer.enqueue(topic, { value: `${i} ${'x'.repeat(1000)}` })
  await producer.close()
}

async function countOf(client: Client, topic: string): Promise<number> {
  let next = 0
  for await (const { value } of client.read(topic, { from: 'beginning', until: 'end' }))
    expect(String(value).split(' ')[0]).toBe(`${next++}`)
  return next
}

describe.skipIf('skip' in minio)('tierTo on MinIO', () => {
  const files = useFileBroker({
    tierAfterMs: 1000,
    reclaimBytesMin: 0,
    // The default window would keep the deleted records for an hour.
    historyMs: 0,
    retentionCheckIntervalMs: 200,
  })
  let server: MinioServer
  let bucket: S3Store
  beforeAll(async () => {
    if ('path' in minio) server = await startMinio(minio.path)
    const { accessKeyId, secretAccessKey } = server.credentials
    vi.stubEnv('AWS_ACCESS_KEY_ID', accessKeyId)
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', secretAccessKey)
    bucket = openS3Store({
      address: parseS3Address(server.address('old')),
      credentials: async () => server.credentials,
      clock: nodeClock,
      random: nodeRandom,
    })
  })
  afterAll(async () => {
    vi.unstubAllEnvs()
    await bucket.close()
    await server.close()
  })

  it('keeps records readable, through an outage and a restart, and frees the bucket', async () => {
    const tierTo = `s3://${server.address('old')}`
    const client = await files.start({ tierTo })
    await write(client, 't')
    const hasMoved = async (from: Client): Promise<boolean> =>
      (await from.admin().describeLog()).segments.some(({ spec }) => spec === tierTo)
    await until(() => hasMoved(client))
    await until(async () => (await files.logBytes()) < 500_000)
    expect(await countOf(client, 't')).toBe(records)

    const { data } = files.broker()
    await files.stop()
    await server.kill()
    await rm(`${data}/cache`, { recursive: true, force: true })
    const again = await files.start({ tierTo })
    await again.producer().send('new', { value: 'written meanwhile' })
    await server.restart()
    expect(await countOf(again, 't')).toBe(records)
    expect(await readdir(`${data}/cache`)).toHaveLength(1)

    const sizeOf = async (): Promise<number> => {
      let bytes = 0
      for (const key of await bucket.list('', { limit: 1000 }))
        bytes += (await bucket.get(key))?.length ?? 0
      return bytes
    }
    expect(await sizeOf()).toBeGreaterThan(records * 1000)
    await again.admin().deleteTopic('t')
    await until(async () => (await sizeOf()) < 100_000)
  })
})
