// Creates, opens and removes the loglets of one kind of object store. The store's adapter parses and opens addresses. A
// store stays open while any of its loglets is open.

import { abortable } from '../../wire/async/abortable.ts'
import { CachePool } from '../cache/cache-pool.ts'
import {
  type InspectableProvider,
  type Inspection,
  type Loglet,
  LogletLostError,
  type LogletParams,
  type LogletProperties,
  type LogletProvider,
  LogletSpecError,
  LogletUnavailableError,
  type PlaceRequest,
  type StoredBlock,
} from '../contract.ts'
import type { SplitEntry } from '../pieces.ts'
import { scaleToMemoryLimit } from '../ports/node-memory-limit.ts'
import type { Clock, Random } from '../ports/ports.ts'
import { BlockLoglet } from './block-loglet.ts'
import { type BlockStore, StoreError } from './block-store.ts'
import { inspectLoglet } from './inspect.ts'
import { successorPrefix } from './keys.ts'
import { readLastBlock } from './last-block.ts'
import { graceMsDefault } from './markers.ts'
import { PartCache } from './part-cache.ts'
import { EntryRing } from './recent-entries.ts'
import { createLoglet, listLoglets, removeLoglet, resumeRemovals } from './removal.ts'
import { RetryingStore } from './retrying-store.ts'
import { sealAfterLastKey } from './seal.ts'
import { type Sequencing, SequencingServer } from './sequencing.ts'

export type OpenStore = BlockStore & { close?(): Promise<void> }

export interface BlockProviderOptions<T>
  extends Pick<LogletProvider, 'kind' | 'scope' | 'properties'> {
  /** @throws {LogletSpecError} */
  readonly parse: (address: string) => T
  readonly open: (address: T) => OpenStore
  /** Checks that the store is reachable and usable; see {@link LogletProvider}. */
  readonly probe?: (address: T) => Promise<void>
  readonly clock: Clock
  readonly random: Random
  /** In a cluster, routes all appends through one node. Without it, each process writes directly. */
  readonly sequencing?: Sequencing
  /** Delay between marking and deleting objects. Must be equal in all processes that use the store. Default 5000. */
  readonly graceMs?: number
  /** Size of the read cache, and of the buffer for recent entries. All loglets share both. Default 64 MiB. */
  readonly cacheBytesMax?: number
  /** Default: a pool of its own. */
  readonly caches?: CachePool
  /** For a store with range reads: whether large blocks get a copy of their heads (`stored-heads.ts`). */
  readonly writesHeads?: boolean
  /** For a store with range reads: how to split entries, so that blocks are grouped by key (`group-entries.ts`). */
  readonly split?: SplitEntry | undefined
  /** The flush interval of an address (`flush-interval.ts`), if it has one. */
  readonly flushMsOf?: (address: T) => number | undefined
}

interface SharedStore {
  readonly store: OpenStore
  readonly closing: AbortController
  /** Undefined while the store was only listed and inspected, which must not write. */
  removing?: Promise<void>
  refCount: number
}

/** It must release the store unless it throws. */
type StoreWork<R> = (store: BlockStore, release: () => Promise<void>) => Promise<R>

/** A grouped block is one entry of up to 8 MiB, and a few readers must not evict each other's. */
const cacheBytesDefault = (): number => Math.max(32 << 20, scaleToMemoryLimit(64 << 20))
/** The read-ahead of a handle that bypasses the shared cache. */
const privateCacheBytes = (): number => cacheBytesDefault() / 2

export class BlockLogletProvider<T> implements LogletProvider, InspectableProvider {
  readonly kind: string
  readonly scope: LogletProvider['scope']
  readonly volatile = false
  readonly addressed = true
  /** Chooses the preferred sequencer; another node takes over while it is down. */
  readonly place?: (params: LogletParams, request: PlaceRequest) => string
  private readonly options: BlockProviderOptions<T>
  private readonly server: SequencingServer | undefined
  private readonly caches: CachePool
  private readonly cache: PartCache
  private readonly ring: EntryRing
  private readonly graceMs: number
  private readonly stores = new Map<string, SharedStore>()

  constructor(options: BlockProviderOptions<T>) {
    this.options = options
    this.kind = options.kind
    this.scope = options.scope
    const { caches = new CachePool(), cacheBytesMax = cacheBytesDefault() } = options
    this.caches = caches
    this.cache = new PartCache(cacheBytesMax, caches)
    this.ring = new EntryRing(cacheBytesMax, caches)
    this.graceMs = options.graceMs ?? graceMsDefault.value
    const { sequencing, kind } = options
    if (sequencing === undefined) return
    this.server = new SequencingServer(kind, sequencing)
    this.place = (_, { leaf }) => {
      const nodes = sequencing
        .members()
        .map(({ node }) => node)
        .sort()
      const own = Math.max(0, nodes.indexOf(sequencing.self))
      return nodes[(own + leaf) % nodes.length] ?? sequencing.self
    }
  }

  /** Returns the memory of its caches to the pool. Close its loglets first. */
  close(): void {
    this.cache.close()
    this.ring.clear()
  }

  validate(params: LogletParams): void {
    this.options.parse(addressOf(params))
    const [option] = Object.keys(params.options)
    if (option !== undefined) throw new LogletSpecError(`${this.kind} has no option ${option}`)
  }

  properties(params: LogletParams): LogletProperties {
    return this.options.properties?.(params) ?? {}
  }

  async prove(params: LogletParams): Promise<void> {
    try {
      await this.options.probe?.(this.options.parse(addressOf(params)))
    } catch (error) {
      throw asLogletError(error)
    }
  }

  list(params: LogletParams): Promise<readonly string[]> {
    return this.withReadOnlyStore(params, async (store, release) => {
      const ids = await listLoglets(store)
      await release()
      return ids
    })
  }

  async inspect(
    id: string,
    params: LogletParams,
    written: number,
    signal?: AbortSignal,
  ): Promise<Inspection> {
    signal?.throwIfAborted()
    const { clock } = this.options
    return this.withReadOnlyStore(params, async (shared, release) => {
      const store = new RetryingStore(shared.uncached ?? shared, clock, signal)
      // As in a read, a corrupt header may be a temporary fault of the store.
      const inspected = inspectLoglet({ id, store, clock, graceMs: this.graceMs }, written).catch(
        (error: Error) => Promise.reject(new LogletUnavailableError(error.message, error)),
      )
      const found = await abortable(inspected, signal)
      await release()
      return found
    })
  }

  markSuccessor(id: string, params: LogletParams, successor: string): Promise<void> {
    return this.withStore(params, async (store, release) => {
      await store.create(successorPrefix(id) + successor, [])
      await release()
    })
  }

  readSuccessor(id: string, params: LogletParams): Promise<string | undefined> {
    return this.withReadOnlyStore(params, async (store, release) => {
      const [key] = await this.retrying(store).list(successorPrefix(id), { limit: 1 })
      await release()
      return key?.slice(successorPrefix(id).length)
    })
  }

  readLastBlock(id: string, params: LogletParams): Promise<StoredBlock | undefined> {
    return this.withReadOnlyStore(params, async (store, release) => {
      const block = await readLastBlock(this.retrying(store.uncached ?? store), id)
      await release()
      return block
    })
  }

  fence(id: string, params: LogletParams): Promise<void> {
    const { random } = this.options
    return this.withStore(params, async (store, release) => {
      await sealAfterLastKey({ id, store: this.retrying(store), random })
      await release()
    })
  }

  create(id: string, params: LogletParams): Promise<Loglet> {
    return this.withStore(params, async (store, release) => {
      await createLoglet(this.retrying(store), id, this.options.random)
      return this.createHandle(id, params, store, release, true)
    })
  }

  open(id: string, params: LogletParams): Promise<Loglet> {
    return this.withStore(params, async (store, release) => {
      const loglet = this.createHandle(id, params, store, release, false)
      try {
        await loglet.markers.refresh()
        if (!loglet.markers.isGone) return loglet
        throw new LogletLostError(`loglet ${id} does not exist in ${addressOf(params)}`, 'unknown')
      } catch (error) {
        await loglet.close()
        throw error
      }
    })
  }

  remove(id: string, params: LogletParams): Promise<void> {
    return this.withStore(params, async (store, release) => {
      await removeLoglet(this.retrying(store), id, this.options.clock, this.graceMs)
      await release()
    })
  }

  private retrying(store: BlockStore): BlockStore {
    return new RetryingStore(store, this.options.clock)
  }

  private createHandle(
    id: string,
    params: LogletParams,
    store: BlockStore,
    release: () => Promise<void>,
    isNew: boolean,
  ): BlockLoglet {
    const { kind, clock, random, sequencing } = this.options
    const { parse, flushMsOf, writesHeads = false, split } = this.options
    const { isUncached = false } = params
    const ownCache = isUncached ? new PartCache(privateCacheBytes(), this.caches) : undefined
    const loglet = new BlockLoglet({
      kind,
      id,
      store: isUncached ? (store.uncached ?? store) : store,
      clock,
      random,
      cache: ownCache ?? this.cache,
      cachePrefix: `${addressOf(params)} ${id}`,
      ring: this.ring,
      flushMs: flushMsOf?.(parse(addressOf(params))) ?? 0,
      isNew,
      ...(sequencing === undefined ? {} : { sequencing }),
      preferred: params.placement ?? '',
      graceMs: this.graceMs,
      writesHeads,
      split,
      onClosed: async () => {
        stop?.()
        ownCache?.close()
        await release()
      },
    })
    const stop = this.server?.add(id, loglet)
    return loglet
  }

  /** Like {@link withReadOnlyStore}, and resumes the removals that were interrupted there. */
  private withStore<R>(params: LogletParams, work: StoreWork<R>): Promise<R> {
    return this.withReadOnlyStore(params, (store, release) => {
      const shared = this.stores.get(addressOf(params)) as SharedStore
      const [{ clock }, { signal }] = [this.options, shared.closing]
      const retrying = new RetryingStore(store, clock, signal)
      shared.removing ??= resumeRemovals(retrying, clock, this.graceMs, signal).catch(() => {})
      return work(store, release)
    })
  }

  /** Runs `work` with the store at an address. */
  private async withReadOnlyStore<R>(params: LogletParams, work: StoreWork<R>): Promise<R> {
    const address = addressOf(params)
    const shared = this.stores.get(address) ?? this.openStore(address)
    shared.refCount++
    let isReleased = false
    const release = async (): Promise<void> => {
      if (isReleased) return
      isReleased = true
      shared.refCount--
      if (shared.refCount > 0) return
      this.stores.delete(address)
      shared.closing.abort()
      await shared.removing
      await shared.store.close?.()
    }
    try {
      return await work(shared.store, release)
    } catch (error) {
      await release()
      throw asLogletError(error)
    }
  }

  private openStore(address: string): SharedStore {
    const { options, stores } = this
    const store = options.open(options.parse(address))
    const shared = { store, closing: new AbortController(), refCount: 0 }
    stores.set(address, shared)
    return shared
  }
}

function asLogletError(error: unknown): unknown {
  return error instanceof StoreError ? new LogletUnavailableError(error.message, error) : error
}

function addressOf({ kind, address }: LogletParams): string {
  if (address === undefined) throw new LogletSpecError(`${kind} needs an address`)
  return address
}
