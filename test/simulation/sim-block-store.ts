// An in-memory object store behind an unreliable connection: delays, responses that are lost after the write took
// effect, writes that arrive long after their client timed out, rejections, and a quota. Its guarantees match a real
// store's: a list sees every write that completed before it began, but is not a snapshot.

import { type BlockStore, StoreError } from '../../loglets/block/block-store.ts'
import { removedKey } from '../../loglets/block/keys.ts'
import type { Process, World } from './world.ts'

export class SimBlockStore implements BlockStore {
  readonly blockBytes: number
  readonly concurrency: number
  readonly objects = new Map<string, Uint8Array>()
  /** Undefined: no quota. */
  bytesMax: number | undefined
  bytes = 0
  private sorted: string[] | undefined

  constructor({ blockBytes = 256 << 10, parallel = 4 } = {}) {
    this.blockBytes = blockBytes
    this.concurrency = parallel
  }

  /** Without the quota. */
  copy(): SimBlockStore {
    const copy = new SimBlockStore({ blockBytes: this.blockBytes, parallel: this.concurrency })
    for (const [key, object] of this.objects) copy.objects.set(key, object)
    copy.bytes = this.bytes
    return copy
  }

  create(key: string, bytes: readonly Uint8Array[]): Promise<boolean> {
    if (this.objects.has(key)) return Promise.resolve(false)
    return this.put(key, bytes).then(() => true)
  }

  put(key: string, bytes: readonly Uint8Array[]): Promise<void> {
    const object = Buffer.concat(bytes)
    const size = this.bytes + object.length - (this.objects.get(key)?.length ?? 0)
    if (this.bytesMax !== undefined && size >= this.bytesMax)
      return Promise.reject(new StoreError('full', 'refused', 'the quota of the store is used up'))
    this.bytes = size
    this.objects.set(key, object)
    this.sorted = undefined
    return Promise.resolve()
  }

  get(
    key: string,
    range?: { readonly from: number; readonly to: number },
  ): Promise<Uint8Array | undefined> {
    const found = this.objects.get(key)?.subarray(range?.from, range?.to)
    return Promise.resolve(found === undefined ? undefined : new Uint8Array(found))
  }

  list(
    prefix: string,
    { after = '', limit }: { readonly after?: string; readonly limit: number },
  ): Promise<readonly string[]> {
    this.sorted ??= [...this.objects.keys()].sort()
    const keys = this.sorted.filter(key => key.startsWith(prefix) && key > after)
    return Promise.resolve(keys.slice(0, limit))
  }

  remove(keys: readonly string[]): Promise<void> {
    for (const key of keys) {
      this.bytes -= this.objects.get(key)?.length ?? 0
      this.objects.delete(key)
    }
    this.sorted = undefined
    return Promise.resolve()
  }
}

/** Ids of the loglets that exist in the store, sorted. */
export function logletsIn({ objects }: SimBlockStore): readonly string[] {
  const keys = [...objects.keys()].filter(key => !key.startsWith('removed/'))
  const ids = new Set(keys.map(key => key.slice(0, key.indexOf('/'))))
  return [...ids].filter(id => !objects.has(removedKey(id))).sort()
}

export interface StoreFaults {
  /** Probability that a request fails before it takes effect, and the client knows that. */
  refused: number
  /** Probability that a request takes effect, but its response is lost. */
  lost: number
  /** Probability that a write reports an unknown outcome, and takes effect up to `lateMs` later. */
  late: number
  lateMs: number
  /** Mean of the exponential one-way delay, ms. */
  delayMs: number
}

/** The store as one process sees it. */
export function storeOf(
  world: World,
  process: Process,
  store: SimBlockStore,
  faults: StoreFaults,
): BlockStore {
  const { rng } = world
  const delay = (): number => -faults.delayMs * Math.log(1 - rng.next())
  const fail = (outcome: 'refused' | 'unknown'): StoreError =>
    new StoreError('unreachable', outcome, 'the store did not answer')

  /** One request. It takes effect even if the process that sent it has died. */
  const request = <T>(work: () => Promise<T>, isWrite: boolean): Promise<T> =>
    new Promise((resolve, reject) => {
      const back = (run: () => void): void => world.at(delay(), () => process.enter(run))
      if (rng.chance(faults.refused)) {
        back(() => reject(fail('refused')))
        return
      }
      if (isWrite && rng.chance(faults.late)) {
        const onError = (error: unknown): void => {
          if (!(error instanceof StoreError)) world.fail(error)
        }
        world.at(rng.next() * faults.lateMs, () => void work().catch(onError))
        back(() => reject(fail('unknown')))
        return
      }
      world.at(delay(), () => {
        const isLost = rng.chance(faults.lost)
        work().then(
          value => back(() => (isLost ? reject(fail('unknown')) : resolve(value))),
          error => back(() => reject(error as Error)),
        )
      })
    })

  return {
    blockBytes: store.blockBytes,
    concurrency: store.concurrency,
    create: (key, bytes) => {
      const sent = bytes.map(part => part.slice())
      return request(() => store.create(key, sent), true)
    },
    get: (key, range) => request(() => store.get(key, range), false),
    list: async (prefix, options) => {
      const before = await request(() => store.list(prefix, options), false)
      if (before.length === 0 || rng.chance(0.5)) return before
      // The listing reached this key before the changes, and continues after them.
      const at = rng.int(before.length)
      const seen = before.slice(0, at)
      const last = before[at] as string
      const limit = options.limit - at
      const now = await request(() => store.list(prefix, { after: last, limit: limit - 1 }), false)
      const isThere = (await request(() => store.get(last), false)) !== undefined
      return [...seen, ...(isThere ? [last] : []), ...now].slice(0, options.limit)
    },
    remove: keys => request(() => store.remove(keys), true),
  }
}
