// A broker with the table `t`, and recorders for its watches.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import type { PartitionState } from '../../../../broker/core/state/topics/topics.ts'
import {
  type RunningBroker,
  type StartBrokerOptions,
  startBroker,
} from '../../../../broker/index.ts'
import {
  type Client,
  type ClientOptions,
  connect,
  type Table,
  type WatchOptions,
} from '../../../../client/index.ts'
import { storedBroker } from '../../../support/broker/data-copies.ts'
import { TcpProxy } from '../../../support/tcp-proxy.ts'
import { until } from '../../../support/until.ts'

export interface World {
  readonly broker: RunningBroker
  readonly client: Client
  readonly table: Table
}

/** Broker settings and a table configuration with which everything but the last batch is compacted at once. */
export const eagerCleaner = { logCleanerBackoffMs: 10, logCleanerTailBytes: 0 }
export const eagerCompaction = { 'delete.retention.ms': '0', 'min.cleanable.dirty.ratio': '0' }

export async function openClient(url: string, options?: ClientOptions): Promise<Client> {
  const client = await connect(url, options)
  onTestFinished(() => client.close())
  return client
}

export async function startWorld(settings: StartBrokerOptions = {}): Promise<World> {
  const broker = await startBroker({ loglet: 'memory', port: 0, ...settings })
  onTestFinished(() => broker.close())
  return withTable(broker)
}

/** The client is the super user's. */
export async function startSecuredWorld(): Promise<World> {
  const broker = await storedBroker({ settings: { authentication: 'required' } })
  return withTable(broker, { token: readFileSync(join(broker.data, 'admin.token'), 'utf8').trim() })
}

async function withTable(broker: RunningBroker, options?: ClientOptions): Promise<World> {
  const client = await openClient(broker.url, options)
  await client.admin().createTable('t')
  return { broker, client, table: client.table('t') }
}

export async function tableBehindProxy({
  broker,
}: World): Promise<{ proxy: TcpProxy; remote: Table }> {
  const proxy = await TcpProxy.start(broker.port)
  onTestFinished(() => proxy.close())
  return { proxy, remote: (await openClient(proxy.url)).table('t') }
}

export function partitionOf({ broker }: Pick<World, 'broker'>): PartitionState {
  return broker.broker.topicByName('t')?.partitions[0] as PartitionState
}

/** Compacts all records so far and removes their tombstones. Needs {@link eagerCleaner}. Writes the key `~`. */
export async function compactAll(world: World): Promise<void> {
  const partition = partitionOf(world)
  const end = partition.next
  await world.client.admin().alterTopic('t', eagerCompaction)
  await world.table.put('~', '')
  await until(() => {
    world.broker.broker.enforceRetention()
    return partition.compaction.to >= end && partition.compaction.tombstones === 0
  })
}

/** Returns a function that awaits the watch's next state, as `key=value` texts with `-key` for a delete. */
export function watchAsText(
  table: Table,
  options?: WatchOptions,
): () => Promise<{ rows: string[]; changes: string[]; isSnapshot: boolean } | undefined> {
  const states = table.watch(options)
  return async () => {
    const { value: state } = await states.next()
    if (!state) return undefined
    const rows = [...state.rows].map(([key, { value }]) => `${key}=${value}`)
    const changes = state.changes.map(({ type, key, value }) =>
      type === 'put' ? `${key}=${value}` : `-${key}`,
    )
    return { rows, changes, isSnapshot: state.isSnapshot }
  }
}
