// A broker in this process that reclaims space eagerly, with the calls that the tests of restores share.

import { join } from 'node:path'
import type { StartBrokerOptions } from '../../../../../broker/index.ts'
import { openConnection } from '../../../../../client/connection/open-connection.ts'
import type {
  Admin,
  Client,
  RestoreDescription,
  RestoreOptions,
} from '../../../../../client/index.ts'
import type { SnapshotFixture } from '../../core/snapshot/fixture.ts'

const eager = { reclaimBytesMin: 1024, retentionCheckIntervalMs: 50, historyMs: 0 }

export async function setUpUndo(scene: SnapshotFixture, options: StartBrokerOptions = {}) {
  const running = await scene.broker({ data: join(scene.directory, 'data'), ...eager, ...options })
  const client = await scene.clientOf(running.url)
  const connection = await openConnection(running.url, {})
  scene.open.push(connection)
  const admin = client.admin()
  const history = () => admin.describeHistory()
  const lastEvent = async () => (await history()).events[0]?.id ?? 0
  const fill = async (topic: string, count: number, config = {}): Promise<void> => {
    await admin.createTopic(topic, { partitions: 4, config, ifNotExists: true })
    const producer = client.producer()
    await Promise.all(
      Array.from({ length: count }, (_, i) =>
        producer.send(topic, { key: `k${i}`, value: `${i}`.padEnd(100) }),
      ),
    )
  }
  const restore = (o: RestoreOptions) => admin.restore(o)
  const recordsOf = async (name: string) =>
    (await admin.listTopics()).find(({ topic }) => topic === name)?.records
  const trimPoint = () => running.broker.describeLog().trim
  return {
    running,
    client,
    connection,
    admin,
    history,
    lastEvent,
    fill,
    restore,
    recordsOf,
    trimPoint,
  }
}

/** Undoes the latest event in the way that the history lists. */
export async function undoLatest(
  admin: Admin,
  options: Pick<RestoreOptions, 'dryRun'> = {},
): Promise<RestoreDescription> {
  const [event] = (await admin.describeHistory({ limit: 1 })).events
  if (event?.restore === undefined) throw new Error(`no undo is listed: ${JSON.stringify(event)}`)
  return admin.restore({ before: event.id, ...event.restore, ...options })
}

export function readRecords(client: Client, topic: string) {
  return Array.fromAsync(
    client.read(topic, { from: 'beginning', until: 'end', as: 'text', onTrimmed: 'skip' }),
    ({ partition, offset, key, value }) => ({ partition, offset, key, value }),
  )
}

export async function valuesOf(client: Client, topic: string): Promise<readonly unknown[]> {
  return (await readRecords(client, topic)).map(({ value }) => value)
}
