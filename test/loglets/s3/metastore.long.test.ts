// The S3 metastore against a real MinIO server.

import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { metaStoreKey } from '../../../loglets/block/keys.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import { probeConditionalWrites } from '../../../loglets/s3/conditional-put.ts'
import { parseS3Address } from '../../../loglets/s3/s3-address.ts'
import { S3Client, type S3Options } from '../../../loglets/s3/s3-client.ts'
import { S3MetaStore } from '../../../loglets/s3/s3-metastore.ts'
import { backendProgram } from '../../harness/installed.ts'
import { type MinioServer, startMinio } from '../../support/backends/minio-server.ts'
import { testMetaStoreContract, text } from '../../support/loglets/metastore-contract.ts'

const minio = backendProgram('minio')

describe.skipIf('skip' in minio)('the S3 metastore on MinIO', () => {
  let server: MinioServer
  beforeAll(async () => {
    if ('path' in minio) server = await startMinio(minio.path)
  })
  afterAll(() => server.close())

  const newPrefix = (): S3Options => ({
    address: parseS3Address(server.address(nodeRandom.hex(4))),
    credentials: async () => server.credentials,
    clock: nodeClock,
    random: nodeRandom,
  })

  function open(options = newPrefix()): S3MetaStore {
    const store = new S3MetaStore(options)
    onTestFinished(() => store.close())
    return store
  }

  testMetaStoreContract(open)

  it('lets one of several processes win, even if all write the same', async () => {
    const options = newPrefix()
    const stores = Array.from({ length: 5 }, () => open(options))
    for (let version = 0; version < 10; version++) {
      const results = await Promise.all(stores.map(store => store.write(text('same'), version)))
      expect(results.filter(result => result.ok)).toHaveLength(1)
    }
  })

  it('does not recreate a deleted object, although MinIO accepts If-Match for an absent key', async () => {
    const options = newPrefix()
    const [store, client] = [open(options), new S3Client(options)]
    onTestFinished(() => client.close())
    expect((await probeConditionalWrites(client, nodeRandom)).checksAbsentKeys).toBe(false)
    await store.write(text('one'), 0)
    await client.send({ method: 'DELETE', key: metaStoreKey, permission: 's3:DeleteObject' })
    expect(await store.write(text('two'), 1)).toMatchObject({ ok: false, version: 0 })
  })
})
