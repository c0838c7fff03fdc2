// The S3 backend: `s3://` loglets and the cluster metastore. Credentials come from the environment.

import { createHash } from 'node:crypto'
import type { OpenStore } from '../../loglets/block/block-provider.ts'
import { openDiskCache } from '../../loglets/block/disk-cache.ts'
import { isBlockKey } from '../../loglets/block/keys.ts'
import { nodeClock, nodeRandom } from '../../loglets/ports/node-clock.ts'
import type { Disk } from '../../loglets/ports/ports.ts'
import { readS3Credentials } from '../../loglets/s3/credentials.ts'
import { parseS3Address } from '../../loglets/s3/s3-address.ts'
import type { S3Options } from '../../loglets/s3/s3-client.ts'
import { S3MetaStore } from '../../loglets/s3/s3-metastore.ts'
import { openS3Store } from '../../loglets/s3/s3-store.ts'
import type { BrokerLogger } from '../host/logger.ts'
import type { Backend, WritePolicy } from './backend.ts'
import { objectStoreBackend, type ProbeableStore } from './object-store-backend.ts'

export interface S3BackendOptions {
  /** The disk for the read cache; undefined disables caching. */
  readonly disk: Disk | undefined
  readonly cacheBytesMax: number
  readonly logger: BrokerLogger
  readonly policy: WritePolicy
}

const cacheDir = 'cache'

export function s3Backend({ disk, cacheBytesMax, logger, policy }: S3BackendOptions): Backend {
  const cached = (address: string, store: ProbeableStore): OpenStore => {
    if (disk === undefined || cacheBytesMax === 0) return store
    const name = createHash('sha256').update(address).digest('hex').slice(0, 16)
    return openDiskCache({
      store,
      disk,
      dir: `${cacheDir}/${name}`,
      bytesMax: cacheBytesMax,
      clock: nodeClock,
      isImmutable: isBlockKey,
      onError: error => logger.warn({ error: error.message }, 'cannot write to the S3 disk cache'),
    })
  }
  const metastores: S3MetaStore[] = []
  return {
    ...objectStoreBackend({
      kind: 's3',
      policy,
      parse: address => {
        parseS3Address(address)
        return address
      },
      nameOf: address => `s3://${address}`,
      open: address => openS3Store(s3OptionsOf(address)),
      cached,
    }),
    metastore: {
      kind: 's3',
      validate: parseS3Address,
      open: address => {
        const metastore = new S3MetaStore(s3OptionsOf(address))
        metastores.push(metastore)
        return metastore
      },
    },
    close: async () => {
      await Promise.all(metastores.map(metastore => metastore.close()))
    },
  }
}

function s3OptionsOf(address: string): S3Options {
  return {
    address: parseS3Address(address),
    credentials: () => readS3Credentials(process.env),
    clock: nodeClock,
    random: nodeRandom,
  }
}
