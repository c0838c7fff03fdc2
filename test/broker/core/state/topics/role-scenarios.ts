// For each role of a topic, how to make one that holds personal data, and how a user then erases that data.

import { join } from 'node:path'
import { streamState } from '../../../../../broker/applications/streams/state/stream-machine.ts'
import { streamKeys } from '../../../../../broker/applications/streams/state/stream-topics.ts'
import { createSnapshot } from '../../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../../broker/cli/snapshot/snapshot-restore.ts'
import { itemHeader } from '../../../../../broker/core/snapshot/items.ts'
import { commandOf } from '../../../../../broker/core/state/application.ts'
import {
  systemTopics,
  type TopicRole,
} from '../../../../../broker/core/state/topics/topic-roles.ts'
import { operationKeyPrefix } from '../../../../../broker/core/state/undo/operations.ts'
import type { RunningBroker } from '../../../../../broker/index.ts'
import type { Connection } from '../../../../../client/connection/connection.ts'
import type { Client } from '../../../../../client/index.ts'
import { encodeBatch } from '../../../../../wire/index.ts'
import { verifiableConfigKey } from '../../../../../wire/verifiable.ts'
import { importRequest } from '../../../../support/broker/core/snapshot/imports.ts'
import type { FuzzRandom } from '../../../../support/fuzz/random.ts'
import { until } from '../../../../support/until.ts'
import { failAll } from '../../../applications/dead-letters/helpers.ts'

export interface Scene {
  readonly running: RunningBroker
  readonly client: Client
  readonly connection: Connection
  readonly directory: string
  readonly random: FuzzRandom
  /** The text that must leave the disk. */
  readonly secret: string
}

export interface Subject {
  readonly name: string
  /** The group whose lag includes the topic. */
  readonly group?: string
  /** What the user, or the topic's owner, does. Absent if time alone must erase it. */
  readonly erase?: (client: Client, connection: Connection) => Promise<unknown>
}

const forever = { 'retention.ms': '-1' }
const compacted = { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': '1h' }

/** Writes the secret under the key `ann`, among other records. @returns the number of records */
async function fill({ client, random, secret }: Scene, topic: string): Promise<number> {
  const count = 1 + random.below(5)
  const at = random.below(count)
  for (let i = 0; i < count; i++) {
    const record = i === at ? { key: 'ann', value: secret } : { key: `k${i}`, value: 'other' }
    await client.producer().send(topic, record)
  }
  return count
}

/** Creates a topic with the secret, with one of the ways to erase that. */
async function erasable(scene: Scene, name: string) {
  const way = scene.random.pick(['tombstone', 'overwrite', 'trim', 'retention', 'delete'] as const)
  const config = way === 'tombstone' || way === 'overwrite' ? compacted : forever
  await scene.client.admin().createTopic(name, { config })
  const count = await fill(scene, name)
  const erase = (client: Client): Promise<unknown> => {
    const admin = client.admin()
    if (way === 'delete') return admin.deleteTopic(name)
    if (way === 'trim') return admin.deleteRecords(name, 0, count)
    if (way === 'retention') return admin.alterTopic(name, { 'retention.ms': '1h' })
    return client.producer().send(name, { key: 'ann', value: way === 'tombstone' ? null : 'new' })
  }
  return { count, erase }
}

/** Fills a hidden topic through the requests of an import or a restore. */
export async function fillHidden(
  { connection, secret }: Pick<Scene, 'connection' | 'secret'>,
  op: 'importTopic' | 'restoreTopic',
  name: string,
): Promise<void> {
  const fields = importRequest(name, [[0, 1]], { config: forever })
  const { page } = fields
  await connection.call(op, op === 'importTopic' ? fields : { restore: name, index: 0, page })
  const batch = encodeBatch([{ value: secret }], { now: 1 })
  const items = Buffer.concat([itemHeader({ offset: 0, next: 1, timestamp: 1, batch }), batch])
  await connection.call('restoreBatches', {
    restore: name,
    index: 0,
    partition: 0,
    after: 0,
    items,
  })
}

export const scenarios: Record<TopicRole, (scene: Scene) => Promise<Subject>> = {
  ordinary: async scene => ({ name: 'users', erase: (await erasable(scene, 'users')).erase }),

  async canary(scene) {
    const { name } = systemTopics.canary
    await until(() => scene.running.broker.topicByName(name))
    await fill(scene, name)
    return { name }
  },

  async idempotencyKeys(scene) {
    const url = `${scene.running.url.replace('ws', 'http')}/topics/posted/records`
    const headers = { 'idempotency-key': 'k', 'content-type': 'application/json' }
    const response = await fetch(url, { method: 'POST', headers, body: '{"value":"other"}' })
    if (!response.ok) throw new Error(await response.text())
    // Its own records have only hashes.
    const { name } = systemTopics.idempotencyKeys
    await fill(scene, name)
    return { name }
  },

  async replay(scene) {
    const { client, random, running } = scene
    const { count, erase } = await erasable(scene, 'orders')
    await failAll(client, random.pick(['group', 'queue'] as const), 'stopped', count)
    await client.admin().replayDeadLetters('dlq')
    await client.admin().deleteTopic('dlq')
    const name = running.broker.replayTopics('stopped').get('orders')?.name ?? ''
    return { name, group: 'stopped', erase }
  },

  async merkleTree(scene) {
    const config = { ...forever, [verifiableConfigKey]: 'true' }
    await scene.client.admin().createTopic('audit', { config })
    await fill(scene, 'audit')
    const { name } = await until(() => scene.running.broker.internalTopic('audit/0.0'))
    return { name, erase: client => client.admin().deleteTopic('audit') }
  },

  async stream({ client, secret }) {
    await client.stream('chat').create()
    await client.stream('chat').append(secret)
    return { name: '/chat', erase: later => later.stream('chat').delete() }
  },

  async creatingStream({ running: { broker }, secret }) {
    const config = { [streamKeys.state]: 'creating', [streamKeys.contentType]: `text/${secret}` }
    const command = { type: 'createStream', now: broker.now, topic: '/new', config, creator: null }
    await broker.propose(commandOf(streamState, command, { rows: 3 }))
    return { name: '/new' }
  },

  async deletedStream({ client, connection, secret }) {
    await client.stream('old').create()
    await client.stream('old').append(secret)
    // The snapshot is abandoned, so its hold expires.
    await connection.call('openSnapshot', { holdMs: 600_000 })
    await client.stream('old').delete()
    return { name: '/old' }
  },

  async restoring(scene) {
    const { client, connection, directory, random } = scene
    await client.admin().createTopic('customers', { config: forever })
    await fill(scene, 'customers')
    const path = join(directory, 'customers.snapshot')
    await createSnapshot(connection, path)
    const lastOp = random.pick(['restoreState', 'finishRestore'])
    const call: Connection['call'] = (op, ...rest) =>
      op === lastOp ? Promise.reject(new Error('interrupted')) : connection.call(op, ...rest)
    const options = { topics: ['customers'], prefix: 'copy-' }
    await restoreSnapshot({ call } as Connection, path, options).catch((error: Error) => {
      if (error.message !== 'interrupted') throw error
    })
    await client.admin().deleteTopic('customers')
    return { name: 'copy-customers' }
  },

  async importing(scene) {
    await fillHidden(scene, 'importTopic', 'imported')
    return { name: 'imported' }
  },

  async undoing(scene) {
    const restore = `${operationKeyPrefix}1`
    await fillHidden(scene, 'restoreTopic', restore)
    return { name: restore, erase: (_, connection) => connection.call('dropRestore', { restore }) }
  },
}
