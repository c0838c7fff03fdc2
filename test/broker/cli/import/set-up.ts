// A Kafka model and a broker for one case.

import { onTestFinished } from 'vitest'
import { HiddenTopic } from '../../../../broker/cli/import/hidden-topic.ts'
import type { Migration, MigrationOptions } from '../../../../broker/cli/import/migration.ts'
import { startBroker } from '../../../../broker/index.ts'
import type { Connection } from '../../../../client/connection/connection.ts'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import type { Frame } from '../../../../wire/frames/frame.ts'
import { zeroUuid } from '../../../../wire/kafka/messages/records.ts'
import { FuzzRandom } from '../../../support/fuzz/random.ts'
import { ImporterProcess } from './importer-process.ts'
import type { ModelCluster, ModelGroup, ModelTopic } from './model-cluster.ts'
import { ModelPartition } from './model-partition.ts'
import { makeRepeatable } from './repeatable.ts'
import { Scheduler } from './scheduler.ts'
import type { World } from './world.ts'

interface Setup {
  readonly world: World
  readonly broker: Connection
  readonly addTopic: (name: string, policy: string, ...logs: ModelPartition[]) => ModelTopic
  /** `before` runs before each broker request. @returns the error of the command, if any */
  readonly run: (
    command: (migration: Migration) => Promise<void>,
    before?: (op: string, fields?: Frame) => unknown,
    options?: Partial<MigrationOptions>,
  ) => Promise<unknown>
}

export async function setUp(
  groups: readonly ModelGroup[] = [],
  cluster: Partial<ModelCluster> = {},
): Promise<Setup> {
  makeRepeatable()
  const running = await startBroker({ loglet: 'memory', port: 0 })
  const broker = await openConnection(running.url, {})
  onTestFinished(() => broker.close().then(() => running.close()))
  const topics = new Map<string, ModelTopic>()
  let lastId = 0
  const world: World = {
    kafka: {
      id: 'c',
      nodeIds: [1],
      version: '4',
      topics,
      groups,
      staleMetadata: new Map(),
      ...cluster,
    },
    clock: new Scheduler(),
    random: new FuzzRandom(1),
    reach: () => {},
    storedEnds: new Map(),
    changed: new Set(),
    hasFaults: false,
  }
  return {
    world,
    broker,
    addTopic: (name, policy, ...partitions) => {
      const config = { 'cleanup.policy': policy, 'delete.retention.ms': '0', 'retention.ms': '-1' }
      const hasId = ['2.8', '4'].includes(world.kafka.version)
      const topic = {
        name,
        id: hasId ? String(++lastId).padStart(32, '0') : zeroUuid,
        partitions,
        config,
      }
      topics.set(name, topic)
      return topic
    },
    run: (command, before, options) => {
      const call: Connection['call'] = async (op, ...rest) => {
        await before?.(op, rest[0])
        return broker.call(op, ...rest)
      }
      // Otherwise time would jump to a test's first event before the command has sent a request.
      world.clock.at(0, () => {})
      return world.clock.run(
        new ImporterProcess(world, { call } as Connection, options).run(command),
      )
    },
  }
}

export function logOf(keys: readonly (string | null)[], isTransactional = false): ModelPartition {
  const log = new ModelPartition(1)
  const transaction = isTransactional ? log.transactionOf(2) : undefined
  for (const [offset, key] of keys.entries()) {
    const records = [{ offset, timestamp: 1, key, value: 'v', headers: [] }]
    log.append({ records, producerId: transaction?.producerId ?? -1, transaction })
  }
  return log
}

/** The start and the next offset of each partition in the copy of the topic `t`. */
export const endsOf = async (broker: Connection): Promise<unknown> =>
  (await new HiddenTopic(broker, 'c', 't').describe())?.partitions.map(({ start, next }) => [
    start,
    next,
  ])

export function append(log: ModelPartition, keys: string): ModelPartition {
  for (const key of keys)
    log.append({
      producerId: -1,
      records: [{ offset: log.end, timestamp: 1, key, value: 'v', headers: [] }],
    })
  return log
}

/** The idle group `g`, at this offset of `t[0]`. */
export const groupAt = (offset: number): ModelGroup => ({
  name: 'g',
  type: 'classic',
  coordinatorId: 1,
  movingUntil: 0,
  subscription: [],
  pending: undefined,
  offsets: [{ topic: 't', partition: 0, offset, metadata: '' }],
})
