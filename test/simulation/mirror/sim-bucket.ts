// A simulated bucket with a metastore, which has outages and can be destroyed.

import { splitByPartition } from '../../../broker/core/state/entry/entry-pieces.ts'
import { BlockLogletProvider } from '../../../loglets/block/block-provider.ts'
import type { BlockStore } from '../../../loglets/block/block-store.ts'
import { isBlockKey } from '../../../loglets/block/keys.ts'
import {
  type MetaStore,
  MetaStoreUnavailableError,
  type WriteResult,
} from '../../../loglets/metastore/metastore.ts'
import { SimBlockStore, type StoreFaults, storeOf } from '../sim-block-store.ts'
import type { Process, World } from '../world.ts'

/** A metastore whose first value may have a higher version, as after a handover. */
export class SimMetaStore implements MetaStore {
  private content: Awaited<ReturnType<MetaStore['read']>> = { value: undefined, version: 0 }

  async read(): ReturnType<MetaStore['read']> {
    return this.content
  }

  async write(value: Uint8Array, expected: number, version = expected + 1): Promise<WriteResult> {
    if (expected !== this.content.version) return { ok: false, ...this.content }
    this.content = { value, version }
    return { ok: true, version }
  }
}

export class SimBucket {
  readonly spec: string
  readonly faults: StoreFaults
  metaStore = new SimMetaStore()
  requests = 0
  /** Only a promotion can reach the metastore. */
  isPartitioned = false
  private readonly world: World
  private readonly store = new SimBlockStore({ blockBytes: 20_000 })
  private usualRefusals: number

  constructor(world: World, name: string) {
    const { rng } = world
    this.world = world
    this.spec = `blocks://${name}`
    this.usualRefusals = rng.pick([0, 0, 0.02])
    this.faults = {
      refused: this.usualRefusals,
      lost: rng.pick([0, 0, 0.02]),
      late: rng.pick([0, 0, 0.02]),
      lateMs: rng.pick([50, 2000]),
      delayMs: rng.pick([0.2, 1, 10]),
    }
  }

  /** Ends all faults. */
  heal(): void {
    this.isPartitioned = false
    this.usualRefusals = 0
    Object.assign(this.faults, { refused: 0, lost: 0, late: 0 })
  }

  async outage(clock: Process, ms: number): Promise<void> {
    this.faults.refused = 1
    await clock.sleep(ms)
    this.faults.refused = this.usualRefusals
  }

  /** Deletes all objects. */
  async destroy(): Promise<void> {
    this.metaStore = new SimMetaStore()
    await this.store.remove([...this.store.objects.keys()])
  }

  get keys(): readonly string[] {
    return [...this.store.objects.keys()]
  }

  /** Deletes some objects, but not the metastore. */
  async loseObjects(): Promise<void> {
    const { rng } = this.world
    // In the order of their creation.
    const { keys } = this
    const blocks = keys.filter(isBlockKey)
    const [loglet = ''] = rng.pick(blocks).split('/')
    const selections = [
      [rng.pick(blocks)],
      blocks.slice(-1),
      keys.slice(0, 1 + rng.int(keys.length)),
      keys.filter(key => key.startsWith(loglet)),
      keys.filter(() => rng.chance(0.2)),
      keys,
    ]
    await this.store.remove(rng.pick(selections))
  }

  /** The objects, as one process sees them. */
  openStore(process: Process): BlockStore {
    const store = storeOf(this.world, process, this.store, this.faults)
    const counted = <T>(request: Promise<T>): Promise<T> => {
      this.requests++
      return request
    }
    return {
      ...store,
      create: (...args) => counted(store.create(...args)),
      get: (...args) => counted(store.get(...args)),
      list: (...args) => counted(store.list(...args)),
    }
  }

  /** The metastore, as one process sees it. A write takes effect even if its response is lost. */
  openMetaStore(process: Process, isPromotion = false): MetaStore {
    const { faults } = this
    const { rng } = this.world
    const request = async <T>(work: () => Promise<T>): Promise<T> => {
      const unavailable = new MetaStoreUnavailableError(`${this.spec} did not respond`)
      this.requests++
      await process.latency(2 * faults.delayMs)
      if (rng.chance(faults.refused) || (this.isPartitioned && !isPromotion)) throw unavailable
      const result = await work()
      await process.latency(2 * faults.delayMs)
      if (rng.chance(faults.lost)) throw unavailable
      return result
    }
    return {
      read: () => request(() => this.metaStore.read()),
      write: (value, version) => request(() => this.metaStore.write(value, version)),
    }
  }
}

/** The provider of one process for all buckets, by their specs. */
export function bucketProvider(
  world: World,
  process: Process,
  buckets: ReadonlyMap<string, SimBucket>,
): BlockLogletProvider<string> {
  return new BlockLogletProvider({
    kind: 'blocks',
    scope: 'cluster',
    parse: address => address,
    open: address => (buckets.get(`blocks://${address}`) as SimBucket).openStore(process),
    clock: process,
    random: world.rng,
    graceMs: 200,
    split: splitByPartition,
  })
}
