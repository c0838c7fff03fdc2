// The store and loglet conformance suites on a real MinIO server, with and without the disk cache.

import { afterAll, beforeAll, describe, it } from 'vitest'
import { openDiskCache } from '../../../loglets/block/disk-cache.ts'
import { isBlockKey } from '../../../loglets/block/keys.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import { nodeDisk } from '../../../loglets/ports/node-disk.ts'
import { parseS3Address } from '../../../loglets/s3/s3-address.ts'
import { openS3Store, type S3Store } from '../../../loglets/s3/s3-store.ts'
import { backendProgram } from '../../harness/installed.ts'
import { type MinioServer, startMinio } from '../../support/backends/minio-server.ts'
import { runStoreConformance } from '../../support/loglets/block/store-conformance.ts'
import { suiteDirectory } from '../../support/test-directory.ts'

const minio = backendProgram('minio')

describe.skipIf('skip' in minio)('on MinIO', () => {
  let server: MinioServer
  const directory = suiteDirectory()
  beforeAll(async () => {
    if ('path' in minio) server = await startMinio(minio.path)
  })
  afterAll(() => server.close())

  const open = (root: string): S3Store =>
    openS3Store({
      address: parseS3Address(server.address(root)),
      credentials: async () => server.credentials,
      clock: nodeClock,
      random: nodeRandom,
    })
  runStoreConformance('S3', open, { describe, it })
  runStoreConformance(
    'S3 behind a cache',
    root =>
      openDiskCache({
        store: open(root),
        disk: nodeDisk(directory),
        dir: root,
        bytesMax: 1 << 20,
        clock: nodeClock,
        isImmutable: isBlockKey,
      }),
    { describe, it },
  )
})
