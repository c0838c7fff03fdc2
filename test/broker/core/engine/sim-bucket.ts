// Brokers on simulated storage backends that fail only on request. Everything runs on the simulator's clock.

import { Broker } from '../../../../broker/broker.ts'
import type { BrokerOptions } from '../../../../broker/core/engine/broker-options.ts'
import { checkStore } from '../../../../broker/core/engine/check-store.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { BlockLogletProvider } from '../../../../loglets/block/block-provider.ts'
import { type BlockStore, StoreError } from '../../../../loglets/block/block-store.ts'
import { type Chain, decodeChain } from '../../../../loglets/chain.ts'
import { MemoryMetaStore } from '../../../../loglets/metastore/memory.ts'
import type { MetaStore } from '../../../../loglets/metastore/metastore.ts'
import { LogletRegistry } from '../../../../loglets/registry.ts'
import type { OwnershipOptions } from '../../../../loglets/virtual-log/ownership.ts'
import { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { decodeBatchSync, encodeBatch, readBatchHeader } from '../../../../wire/index.ts'
import { SimBlockStore } from '../../../simulation/sim-block-store.ts'
import { SimDisk } from '../../../simulation/sim-disk.ts'
import { SimStore, tinyCheckpointSizes } from '../../../simulation/sim-store.ts'
import { Process, World } from '../../../simulation/world.ts'

export interface Request {
  readonly kind: 'create' | 'get' | 'list' | 'remove' | 'read' | 'write'
  /** An object's key, or `metastore`. */
  readonly key: string
  readonly process: Process
}

export interface SimBroker {
  readonly broker: Broker
  readonly log: VirtualLog
  readonly process: Process
  readonly warnings: readonly string[]
}

export interface SimBrokerOptions extends Partial<BrokerOptions> {
  /** The spec of a new log. */
  readonly spec?: string
  readonly ownership?: OwnershipOptions
  /** See `Chain.location`. */
  readonly location?: string
  /** If present, the start checks for missing objects. */
  readonly acceptLoss?: string
}

export const bucketSpec = 's3://bucket'

export class SimBucket {
  readonly world: World
  readonly driver: Process
  /** Each value that the brokers have written to the metastore. */
  readonly versions: Uint8Array[] = []
  readonly metaStore = new MemoryMetaStore()
  readonly requests: Request[] = []
  /** Called before a request takes effect. It may kill or pause the process, or throw. */
  onRequest: (request: Request) => void = () => {}
  /** Whether a request never reaches the store. It is called after `onRequest`. */
  isDropped: (request: Request) => boolean = () => false
  private readonly stores = new Map<string, SimBlockStore>()

  constructor(seed = 1, world = new World(seed)) {
    this.world = world
    this.driver = new Process(this.world)
  }

  static run(main: (bucket: SimBucket) => Promise<void>, seed?: number): Promise<void> {
    const bucket = new SimBucket(seed)
    return bucket.world.run(() => main(bucket), 300_000).finally(() => bucket.world.release())
  }

  storeOf(spec = bucketSpec): SimBlockStore {
    const store = this.stores.get(spec) ?? new SimBlockStore()
    this.stores.set(spec, store)
    return store
  }

  /** Copies all stores, and the metastore as of a version. */
  async copyFrom(other: SimBucket, version?: number): Promise<void> {
    for (const [spec, store] of other.stores) this.stores.set(spec, store.copy())
    for (const [i, value] of other.versions.slice(0, version).entries())
      await this.metaStore.write(value, i)
  }

  async chain(): Promise<Chain> {
    return decodeChain((await this.metaStore.read()).value as Uint8Array)
  }

  /** Starts a broker with an empty disk. */
  async start({
    spec = bucketSpec,
    ownership,
    location,
    acceptLoss,
    ...options
  }: SimBrokerOptions = {}): Promise<SimBroker> {
    const { world } = this
    const process = new Process(world)
    const ports = { clock: process, random: world.rng }
    const providers = ['s3', 'etcd'].map(
      kind =>
        new BlockLogletProvider({
          ...ports,
          kind,
          scope: 'cluster',
          properties: () => ({ metered: kind === 's3', lowCapacity: kind === 'etcd' }),
          parse: address => `${kind}://${address}`,
          open: address => this.connect(process, this.storeOf(address)),
          graceMs: 200,
        }),
    )
    const metaStore: MetaStore = {
      read: () =>
        this.send({ kind: 'read', key: 'metastore', process }, () => this.metaStore.read()),
      write: (value, version) =>
        this.send({ kind: 'write', key: 'metastore', process }, async () => {
          const result = await this.metaStore.write(value, version)
          if (result.ok) this.versions.push(value)
          return result
        }),
    }
    const registry = new LogletRegistry(providers)
    const check = { ...ports, registry, readChain: () => this.chain(), applied: 0, isAlone: false }
    let needsStoreCheck = false
    const onDeferred = (): void => {
      needsStoreCheck = true
    }
    const log = await VirtualLog.open({
      acceptedLoss:
        acceptLoss === undefined
          ? undefined
          : await checkStore({ ...check, acceptLoss, onDeferred }),
      location,
      ...ports,
      metaStore,
      registry,
      initialSpec: spec,
      ownership,
    })
    const warnings: string[] = []
    const warn = (_: unknown, message: string): void => void warnings.push(message)
    const broker = await Broker.open({
      ...ports,
      log,
      disk: process.disk(new SimDisk(), () => 0),
      defer: process.defer,
      store: new SimStore(new MemoryStore(), process),
      checkpointsDir: 'checkpoints',
      checkpointSizes: tinyCheckpointSizes,
      nodeId: 'n1',
      needsStoreCheck,
      onFatal: error => world.fail(error),
      logger: { info: () => {}, warn, error: warn },
      ...options,
      // After a trim, the default window would add a restore point to the entries and objects that tests count.
      settings: { historyMs: 0, ...options.settings },
    })
    return { broker, log, process, warnings }
  }

  async until(holds: () => boolean | Promise<boolean>): Promise<void> {
    while (!(await holds())) await this.driver.sleep(50)
  }

  private connect(process: Process, store: SimBlockStore): BlockStore {
    const send = <T>(kind: Request['kind'], key: string, work: () => Promise<T>): Promise<T> =>
      this.send({ kind, key, process }, work)
    return {
      blockBytes: store.blockBytes,
      concurrency: store.concurrency,
      create: (key, bytes) => send('create', key, () => store.create(key, bytes)),
      get: (key, range) => send('get', key, () => store.get(key, range)),
      list: (prefix, options) => send('list', prefix, () => store.list(prefix, options)),
      remove: keys => send('remove', keys[0] ?? '', () => store.remove(keys)),
    }
  }

  /** A request takes effect even if its process dies or pauses in `onRequest`. */
  private async send<T>(request: Request, work: () => Promise<T>): Promise<T> {
    this.requests.push(request)
    this.onRequest(request)
    if (this.isDropped(request)) return new Promise(() => {})
    const result = await work()
    await request.process.sleep(1)
    return result
  }
}

export function accessDenied(): StoreError {
  return new StoreError('denied', 'refused', 'access is denied')
}

/** Appends one record per value to the topic `t`, which is created if necessary. */
export async function produce({ broker }: SimBroker, ...values: readonly string[]): Promise<void> {
  if (broker.topicByName('t') === undefined) await createTopics(broker, 't')
  const topicId = broker.topicByName('t')?.id as number
  for (const value of values) {
    const batch = encodeBatch([{ value }], { now: 0 })
    const header = readBatchHeader(batch)
    await broker.propose({ type: 'produce', topicId, partition: 0, batch, header })
  }
}

export async function createTopics(broker: Broker, ...topics: readonly string[]): Promise<void> {
  await Promise.all(
    topics.map(topic =>
      broker.propose({ type: 'createTopic', topic, partitions: 1, config: {}, ifNotExists: false }),
    ),
  )
}

/** The retained records of the topic `t`, as `OFFSET:VALUE`. */
export async function readAll({ broker }: SimBroker): Promise<readonly string[]> {
  const topic = broker.topicByName('t')
  const { items } = await broker.read(topic?.id ?? -1, 0, topic?.partitions[0]?.start ?? 0, 1 << 20)
  return items.map(item =>
    item.kind === 'gap'
      ? item.gap
      : `${item.offset}:${Buffer.from(decodeBatchSync(item.batch)[0]?.value ?? []).toString()}`,
  )
}
