// Builds a storage backend from an object store: a block loglet provider with health monitoring.

import {
  BlockLogletProvider,
  type BlockProviderOptions,
  type OpenStore,
} from '../../../loglets/block/block-provider.ts'
import { type BlockStore, StoreError } from '../../../loglets/block/block-store.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import type { Backend, StorePolicy } from './backend.ts'
import { BackendMonitor } from './backend-monitor.ts'
import { withFence } from './fenced-store.ts'

export type ProbeableStore = BlockStore & { probe(): Promise<void>; close(): Promise<void> }

export interface ObjectStoreBackendOptions<T>
  extends Pick<
    BlockProviderOptions<T>,
    'kind' | 'parse' | 'properties' | 'flushMsOf' | 'writesHeads' | 'split'
  > {
  readonly policy: StorePolicy
  /** Whether a copied data directory may write there nevertheless. */
  readonly isOwn?: (address: T) => boolean
  /** The store's name in operator-facing messages. */
  readonly nameOf: (address: T) => string
  readonly open: (address: T) => ProbeableStore
  /** Puts a cache in front of the store. */
  readonly cached?: (address: T, store: ProbeableStore) => OpenStore
}

export function objectStoreBackend<T>({
  kind,
  policy,
  isOwn,
  nameOf,
  open,
  cached = (_, store) => store,
  ...blockOptions
}: ObjectStoreBackendOptions<T>): Pick<Backend, 'kind' | 'createLogletProvider' | 'monitors'> {
  const monitors = new Map<string, BackendMonitor>()
  return {
    kind,
    createLogletProvider: (sequencing, caches) =>
      new BlockLogletProvider({
        ...blockOptions,
        kind,
        scope: 'cluster',
        caches,
        open: address => {
          const name = nameOf(address)
          const monitor = new BackendMonitor(name, nodeClock)
          monitors.set(name, monitor)
          const isReadOnly = (): boolean => policy.isReadOnly() && isOwn?.(address) !== true
          return cached(
            address,
            withStorePolicy(withFence(monitoredStore(open(address), monitor), policy), isReadOnly),
          )
        },
        probe: async address => {
          const store = open(address)
          try {
            await store.probe()
          } finally {
            await store.close()
          }
        },
        clock: nodeClock,
        random: nodeRandom,
        ...(sequencing === undefined ? {} : { sequencing }),
      }),
    monitors: () => [...monitors.values()],
  }
}

/** Blocks writes from a copied data directory. Even readers write: they store index pages and resume removals. */
function withStorePolicy(store: ProbeableStore, isReadOnly: () => boolean): ProbeableStore {
  const write = <R>(work: () => Promise<R>): Promise<R> =>
    isReadOnly()
      ? Promise.reject(new StoreError('denied', 'refused', 'this data directory is a copy'))
      : work()
  return {
    ...store,
    create: (key, bytes, signal) => write(() => store.create(key, bytes, signal)),
    remove: keys => write(() => store.remove(keys)),
  }
}

/** Reports the outcome of every request to the monitor. */
function monitoredStore(store: ProbeableStore, monitor: BackendMonitor): ProbeableStore {
  const watch = <R>(work: Promise<R>): Promise<R> =>
    monitor.watch(work, error => error instanceof StoreError)
  return {
    ...store,
    create: (key, bytes, signal) => watch(store.create(key, bytes, signal)),
    get: (key, range, signal) => watch(store.get(key, range, signal)),
    list: (prefix, options) => watch(store.list(prefix, options)),
    remove: keys => watch(store.remove(keys)),
    close: () => {
      monitor.stop()
      return store.close()
    },
  }
}
