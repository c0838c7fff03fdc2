// Snapshots that are completed or abandoned, and restores that are finished or dropped.

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import {
  packPage,
  parseTopics,
  type TopicRow,
  topicRow,
} from '../../../../broker/core/snapshot/rows.ts'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import { isInternalTopicName } from '../../../../wire/topic-name.ts'
import type { RawClient } from '../../../support/broker/gateway/raw-client.ts'
import { adminToken } from '../cluster.ts'
import { type Activity, permanent } from './round.ts'

export const snapshots: Activity = async ({ client, cluster, name, raw }) => {
  const path = join(cluster.nodes.root, name)
  // The restore includes the marks of its replayed dead letter.
  const letters = `${name}.letters`
  const origin = { topic: letters, partition: '0', offset: '0', group: permanent.group }
  const headers = Object.entries(origin).map(
    ([field, text]) => [`__dlq.errors.${field}`, text] as const,
  )
  await client.transaction(tx => tx.send(letters, { value: name, headers }))
  await client.admin().replayDeadLetters(letters)
  const connection = await openConnection(cluster.node('n1').url, { token: adminToken })
  await createSnapshot(connection, path)
  const selection = { topics: [permanent.table, permanent.jobs, letters], prefix: `${name}.` }
  const { topics } = await restoreSnapshot(connection, path, selection)
  await connection.close()
  await rm(path)

  const [row] = (await readPages(raw, 'topics')).flatMap(page => parseTopics(page))
  const page = packPage([topicRow({ ...(row as TopicRow), topic: name })])
  await raw.call('restoreTopic', { restore: name, index: 0, page })
  await raw.call('dropRestore', { restore: name })
  // An internal topic is deleted with its source.
  const restored = topics.map(({ topic }) => topic).filter(topic => !isInternalTopicName(topic))
  return () => Promise.all([letters, ...restored].map(topic => client.admin().deleteTopic(topic)))
}

/** The pages of one kind from a new snapshot, which is then abandoned. */
export async function readPages(raw: RawClient, kind: string): Promise<readonly Uint8Array[]> {
  const { snapshot, pages } = await raw.call('openSnapshot')
  const found: Uint8Array[] = []
  for (let page = 0; page < Number(pages); page++) {
    const response = await raw.call('readSnapshot', { snapshot, page })
    if (response['kind'] === kind) found.push(response['page'] as Uint8Array)
  }
  return found
}
