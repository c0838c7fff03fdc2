// Sets up the external storage backends (ZooKeeper, etcd, S3, Kafka) with this broker's credentials.

import type { Engines } from '../../../loglets/backends.ts'
import { BlockLogletProvider } from '../../../loglets/block/block-provider.ts'
import type { Sequencing } from '../../../loglets/block/sequencing.ts'
import { CachePool } from '../../../loglets/cache/cache-pool.ts'
import type { LogletProvider } from '../../../loglets/contract.ts'
import type { MetaStoreProvider } from '../../../loglets/metastore/metastore.ts'
import { nodeDisk } from '../../../loglets/ports/node-disk.ts'
import { LogletRegistry } from '../../../loglets/registry.ts'
import type { S3Stats } from '../../../loglets/s3/s3-stats.ts'
import type { Settings } from '../config/settings.ts'
import type { DataDirectory } from '../host/data-directory.ts'
import type { Finding } from '../host/health.ts'
import { aboveWatermark } from '../host/log-space.ts'
import type { BrokerLogger } from '../host/logger.ts'
import { budgetBytes } from '../load/memory-budget.ts'
import type { AwsEnvironment } from './aws-environment.ts'
import type { StorePolicy, WriteFence } from './backend.ts'
import { checkCredentials } from './credentials.ts'
import { etcdBackend } from './etcd.ts'
import { kafkaBackend } from './kafka.ts'
import type { ModuleMonitors } from './module-monitors.ts'
import { type S3Backend, s3Backend } from './s3.ts'
import { zookeeperBackend } from './zookeeper.ts'

export interface BackendUnresponsiveTime {
  readonly engine: string
  readonly ms: number
}

export interface OpenBackends extends Pick<S3Backend, 'buckets' | 'quotaStore'> {
  readonly registers: readonly MetaStoreProvider[]
  /** Called once. With `sequencing`, one broker writes on behalf of the cluster if the backend benefits from that. */
  createLogletProviders(sequencing: Sequencing | undefined): readonly LogletProvider[]
  /** Opens the same backends again. They reject each write, and have no disk cache. */
  openReadOnly(): OpenBackends
  /** From now on, writes and deletions on object stores are subject to the fence. */
  setFence(fence: WriteFence | undefined): void
  /** For `health`. */
  findings(): readonly Finding[]
  /** How long each kind of backend has been unresponsive; 0 for unused ones. */
  unresponsiveTimes(): readonly BackendUnresponsiveTime[]
  readonly s3Stats: S3Stats
  /** Closes all connections. Close the log first. Idempotent. */
  close(): Promise<void>
}

export interface OpenBackendsOptions {
  readonly settings: Settings
  readonly logger: BrokerLogger
  /** Undefined without a data directory, or without a broker. */
  readonly directory?: DataDirectory | undefined
  /** Custom backends, which override built-in ones of the same kind. */
  readonly custom?: Engines | undefined
  /** Backends that share it resolve their S3 credentials only once. */
  readonly aws?: AwsEnvironment | undefined
  /** The broker's pool. Without a broker, the backends have the whole memory budget. */
  readonly caches?: CachePool
  readonly moduleMonitors?: readonly ModuleMonitors[]
}

/** Connects lazily, when a loglet or metastore is first used. @throws INVALID_CONFIG for unreadable credentials */
export function openBackends(options: OpenBackendsOptions): OpenBackends {
  const { settings, logger, directory, custom, aws } = options
  const { caches = new CachePool(budgetBytes(settings.memoryBudgetBytes)) } = options
  checkCredentials(settings)
  const disk = directory === undefined ? undefined : aboveWatermark(nodeDisk(directory.path))
  let writeFence: WriteFence | undefined
  const policy: StorePolicy = {
    fence: () => writeFence,
    isReadOnly: () => settings.readOnly || directory?.origin.isCopy === true,
  }
  const s3 = s3Backend({ disk, cacheBytesMax: settings.tierCacheBytes, logger, policy, aws })
  const builtIn = [
    zookeeperBackend(settings, logger),
    etcdBackend(settings, policy),
    kafkaBackend(settings, caches, logger),
    s3,
  ]
  const monitored = [...builtIn, ...(options.moduleMonitors ?? [])]
  const providers: LogletProvider[] = []
  return {
    registers: merged(
      builtIn.flatMap(({ metastore }) => metastore ?? []),
      custom?.registers,
    ),
    createLogletProviders: sequencing => {
      const own = builtIn.map(backend => backend.createLogletProvider(sequencing, caches))
      providers.push(...own)
      const others = custom?.loglets.map(provider => inheritProperties(provider, own))
      return merged(own, others)
    },
    openReadOnly: () =>
      openBackends({ settings: { ...settings, readOnly: true }, logger, custom, aws, caches }),
    setFence: fence => {
      writeFence = fence
    },
    findings: () =>
      monitored.flatMap(backend => backend.monitors()).flatMap(monitor => monitor.findings()),
    unresponsiveTimes: () =>
      monitored.map(backend => ({
        engine: backend.kind,
        ms: Math.max(0, ...backend.monitors().map(({ unresponsiveMs }) => unresponsiveMs)),
      })),
    s3Stats: s3.stats,
    buckets: s3.buckets,
    quotaStore: s3.quotaStore,
    close: async () => {
      await Promise.all(builtIn.map(backend => backend.close()))
      for (const provider of providers)
        if (provider instanceof BlockLogletProvider) provider.close()
    },
  }
}

/** For a chain whose segments on the nodes' own disks are not opened, and so need no provider. */
export function backendRegistry(providers: readonly LogletProvider[]): LogletRegistry {
  const reason = 'only storage backends can be read here'
  return new LogletRegistry(providers, { file: reason, memory: reason, native: reason })
}

/** A provider that replaces a built-in one has that one's properties, unless it declares its own. */
function inheritProperties(custom: LogletProvider, own: readonly LogletProvider[]): LogletProvider {
  const replaced = own.find(({ kind }) => kind === custom.kind)
  if (replaced === undefined || !custom.addressed || 'properties' in custom) return custom
  const get = (_: unknown, key: keyof LogletProvider): unknown => {
    const owner = key === 'properties' ? replaced : custom
    return typeof owner[key] === 'function' ? owner[key].bind(owner) : owner[key]
  }
  return new Proxy<LogletProvider>(replaced, { get })
}

/** Merges built-in and custom providers, keeping one of each kind. */
function merged<T extends { readonly kind: string }>(
  builtIn: readonly T[],
  custom: readonly T[] = [],
): readonly T[] {
  const kinds = new Set(custom.map(({ kind }) => kind))
  return [...builtIn.filter(({ kind }) => !kinds.has(kind)), ...custom]
}
