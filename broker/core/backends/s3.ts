// The S3 backend: `s3://` loglets and the cluster metastore. Credentials come from the environment.

import { createHash } from 'node:crypto'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import type { OpenStore } from '../../../loglets/block/block-provider.ts'
import type { BlockStore } from '../../../loglets/block/block-store.ts'
import { CachedFiles } from '../../../loglets/block/cached-files.ts'
import { openDiskCache } from '../../../loglets/block/disk-cache.ts'
import { isBlockKey } from '../../../loglets/block/keys.ts'
import { leafSpecOf } from '../../../loglets/durability.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import type { Disk } from '../../../loglets/ports/ports.ts'
import {
  isInBucket,
  locationOf,
  parseS3Address,
  s3LocationOf,
  withoutWriteOptions,
} from '../../../loglets/s3/s3-address.ts'
import type { S3Options } from '../../../loglets/s3/s3-client.ts'
import { S3MetaStore } from '../../../loglets/s3/s3-metastore.ts'
import { S3Stats } from '../../../loglets/s3/s3-stats.ts'
import { openS3Store } from '../../../loglets/s3/s3-store.ts'
import type { UploadWorkerFactory } from '../../../loglets/s3/upload-thread.ts'
import type { Buckets } from '../engine/broker-options.ts'
import type { BrokerLogger } from '../host/logger.ts'
import { packageRoot } from '../host/package-version.ts'
import { loaderFlags } from '../host/plug-n-play.ts'
import { splitByPartition } from '../state/entry/entry-pieces.ts'
import { AwsEnvironment } from './aws-environment.ts'
import type { Backend, StorePolicy } from './backend.ts'
import { objectStoreBackend, type ProbeableStore } from './object-store-backend.ts'

export interface S3BackendOptions {
  /** The disk for the read cache; undefined disables caching. */
  readonly disk: Disk | undefined
  readonly cacheBytesMax: number
  readonly logger: BrokerLogger
  readonly policy: StorePolicy
  readonly aws?: AwsEnvironment | undefined
}

const cacheDir = 'cache'

export interface S3Backend extends Backend {
  readonly stats: S3Stats
  readonly buckets: Buckets
  /** The store of a spec, if it is a writable bucket that can have a quota. Buckets on AWS have none. */
  readonly quotaStore: (spec: string) => BlockStore | undefined
}

export function s3Backend(options: S3BackendOptions): S3Backend {
  const aws = options.aws ?? new AwsEnvironment(options.logger, nodeClock)
  const stats = new S3Stats()
  const s3OptionsOf = (address: string): S3Options => ({
    ...aws.optionsFor(parseS3Address(address)),
    clock: nodeClock,
    random: nodeRandom,
    stats,
    uploadWorker: uploadWorkerFactory(options.logger),
  })
  const quotaStores = new Map<string, ProbeableStore>()
  const ownLocations = new Set<string>()
  const metastores = new Set<S3MetaStore>()
  return {
    ...objectStoreBackend({
      kind: 's3',
      policy: options.policy,
      isOwn: address => ownLocations.has(locationOf(`s3://${address}`)),
      parse: address => {
        parseS3Address(address)
        return address
      },
      properties: ({ address = '' }) => ({
        durability: 'acked records are in the bucket, as durable as its provider guarantees',
        metered: true,
        location: s3LocationOf(address),
      }),
      nameOf: address => `s3://${address}`,
      open: address => openS3Store(s3OptionsOf(address)),
      cached: diskCaches(options),
      flushMsOf: address => parseS3Address(address).flushMs,
      writesHeads: true,
      split: splitByPartition,
    }),
    stats,
    buckets: {
      openStore: spec => openS3Store(s3OptionsOf(spec.slice('s3://'.length))),
      allowWrites: spec => void ownLocations.add(locationOf(spec)),
    },
    quotaStore: spec => {
      if (!isInBucket(spec) || options.policy.isReadOnly()) return undefined
      const address = leafSpecOf(spec).slice('s3://'.length)
      if (!/[?&]endpoint=/.test(address)) return undefined
      const store = quotaStores.get(locationOf(spec)) ?? openS3Store(s3OptionsOf(address))
      quotaStores.set(locationOf(spec), store)
      return store
    },
    metastore: {
      kind: 's3',
      validate: parseS3Address,
      open: address => {
        const metastore = new S3MetaStore(s3OptionsOf(address))
        metastores.add(metastore)
        const dispose = (): Promise<void> => {
          metastores.delete(metastore)
          return metastore.close()
        }
        return Object.assign(metastore, { dispose })
      },
    },
    close: async () => {
      await Promise.all([...metastores, ...quotaStores.values()].map(store => store.close()))
    },
  }
}

function uploadWorkerFactory(logger: BrokerLogger): UploadWorkerFactory {
  return {
    start: workerData => {
      const file = join(packageRoot(), 'dist/loglets/s3/upload-worker.js')
      // Without the process's flags and NODE_OPTIONS, which may preload modules.
      return new Worker(file, { workerData, execArgv: loaderFlags(), env: {} })
    },
    onError: ({ message }) =>
      logger.warn(
        { error: message },
        "the mirror's upload thread failed: the main thread uploads until it is restarted",
      ),
  }
}

/** Addresses that differ only in how they write share one cache. */
function diskCaches({
  disk,
  cacheBytesMax: bytesMax,
  logger,
}: S3BackendOptions): (address: string, store: ProbeableStore) => OpenStore {
  if (disk === undefined || bytesMax === 0) return (_, store) => store
  const onError = (error: Error): void =>
    logger.warn({ error: error.message }, 'cannot write to the S3 disk cache')
  const byDir = new Map<string, CachedFiles>()
  return (address, store) => {
    const name = createHash('sha256').update(withoutWriteOptions(address)).digest('hex')
    const dir = `${cacheDir}/${name.slice(0, 16)}`
    const options = { disk, dir, bytesMax, clock: nodeClock, onError }
    const files = byDir.get(dir) ?? new CachedFiles(options)
    byDir.set(dir, files)
    return openDiskCache({ ...options, files, store, isImmutable: isBlockKey })
  }
}
