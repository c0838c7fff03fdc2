// Takes and restores snapshots as protocol.md 13 describes, with the archive in memory.

import { itemHeader } from '../../../broker/core/snapshot/items.ts'
import {
  packPage,
  parseTopics,
  type TopicRow,
  topicRow,
  unpackNumbers,
} from '../../../broker/core/snapshot/rows.ts'
import { readBatchHeader } from '../../../wire/batches/batch.ts'
import { check, checkEqual, checkFields } from './checks.ts'
import type { Item, Response, TopicPartition } from './responses.ts'
import { ServiceClient } from './service-client.ts'
import type { ServiceCluster } from './service-cluster.ts'

const holdMs = 4000

export interface ArchivedPartition extends TopicPartition {
  /** The topic's index in the archive. */
  readonly index: number
  readonly start: number
  readonly end: number
  readonly items: Item[]
}

export interface Archive {
  readonly position: number
  readonly nextProducerId: number
  /** Only for a snapshot of the past. */
  readonly asOfTime?: number
  readonly topics: readonly TopicRow[]
  readonly partitions: readonly ArchivedPartition[]
  readonly pages: readonly Response<'readSnapshot'>[]
}

/** Starts again until one snapshot is complete. */
export async function takeSnapshot(cluster: ServiceCluster): Promise<Archive> {
  for (;;) {
    const archive = await trySnapshot(cluster)
    if (archive !== undefined) return archive
  }
}

/** Undefined if the hold has expired, or the broker with the pages was lost. */
async function trySnapshot(cluster: ServiceCluster): Promise<Archive | undefined> {
  const client = new ServiceClient(cluster, { isSticky: true })
  // Abandoned attempts count toward the limit until they expire.
  const opened = await client.write('openSnapshot', { holdMs, security: true }, ['LIMIT_EXCEEDED'])
  const { snapshot, position: asOf, nextProducerId } = opened
  const pages: Response<'readSnapshot'>[] = []
  while (pages.length < opened.pages) {
    const page = await client.tryRead('readSnapshot', { snapshot, page: pages.length }, [
      'SNAPSHOT_EXPIRED',
    ])
    if (page === undefined) return undefined
    pages.push(page)
  }
  const topics = pages.flatMap(({ kind, page }) => (kind === 'topics' ? parseTopics(page) : []))
  const partitions = emptyPartitions(topics)
  // Time for the retention and compaction that the hold must prevent.
  await cluster.clock.latency(400)
  const reader = new ServiceClient(cluster)
  for (const { topic, partition, start, end, items } of partitions) {
    for (let from = start; from < end; ) {
      const fields = { topic, partition, from, asOf, stored: true }
      const response = await reader.tryRead('fetch', fields, ['OFFSET_TRIMMED', 'UNKNOWN_TOPIC'])
      if (response === undefined) {
        await client.expectRejection('renewSnapshot', { snapshot }, 'SNAPSHOT_EXPIRED')
        return undefined
      }
      items.push(...response.items)
      from = response.next
    }
  }
  if (!(await client.tryWrite('renewSnapshot', { snapshot, holdMs }, ['SNAPSHOT_EXPIRED'])))
    return undefined
  await client.write('closeSnapshot', { snapshot })
  await reader.expectRejection('renewSnapshot', { snapshot }, 'SNAPSHOT_EXPIRED')
  return { position: asOf, nextProducerId, topics, partitions, pages }
}

export function emptyPartitions(topics: readonly TopicRow[]): readonly ArchivedPartition[] {
  return topics.flatMap(({ topic, ranges }, index) =>
    ranges.map(
      ([start, end], partition): ArchivedPartition => ({
        topic,
        index,
        partition,
        start,
        end,
        items: [],
      }),
    ),
  )
}

/** Restores the topics with `prefix` before their names. It is interrupted at random, and then resumed or dropped. */
export async function restoreSnapshot(
  cluster: ServiceCluster,
  original: Archive,
  restore: string,
  prefix = `${restore}.`,
): Promise<void> {
  const { rng } = cluster
  const topics = original.topics.map(row => ({ ...row, topic: prefix + row.topic }))
  const archive = { ...original, topics }
  const mayDrop = rng.chance(0.5)
  const client = new ServiceClient(cluster, { waitsForOutcome: mayDrop })
  const finish = { restore, topics: archive.topics.length }
  const topic = topics[0]?.topic
  for (let interruptions = mayDrop ? 1 : rng.int(3); interruptions > 0; interruptions--) {
    const isComplete = await sendTopics(client, archive, restore, 1 + rng.int(4))
    await client.expectRejection('describeTopic', { topic }, 'UNKNOWN_TOPIC')
    const { restores } = await client.read('describeRestore')
    checkFields(
      'describeRestore',
      restores.filter(each => each.restore === restore),
      [finish],
    )
    if (!mayDrop) continue
    await client.expectRejection('createTopic', { topic }, 'TOPIC_RESTORING')
    if (!isComplete) await client.expectRejection('finishRestore', finish, 'RESTORE_INCOMPLETE')
    await client.write('dropRestore', { restore })
    checkEqual('a dropped restore', (await client.read('describeRestore', { restore })).topics, [])
  }
  await sendTopics(client, archive, restore, Infinity)
  await client.write('restoreState', { restore, nextProducerId: archive.nextProducerId })
  for (const { kind, page } of archive.pages) {
    if (kind !== 'topics') await client.write('restoreState', { restore, kind, page })
  }
  const { asOfTime } = archive
  await client.write('finishRestore', { ...finish, ...(asOfTime !== undefined && { asOfTime }) })
  checkFields('dropRestore after the end', await client.write('dropRestore', { restore }), {
    topics: 0,
  })
}

/** Creates the topics, and sends the missing batches in up to `requestsMax` requests. @returns whether that was all */
async function sendTopics(
  client: ServiceClient,
  archive: Archive,
  restore: string,
  requestsMax: number,
): Promise<boolean> {
  for (const [index, row] of archive.topics.entries()) {
    const page = packPage([topicRow(row)])
    await client.write('restoreTopic', { restore, index, page })
  }
  const { topics } = await client.read('describeRestore', { restore })
  let requests = 0
  for (const { index, partition, items } of archive.partitions) {
    const restored = unpackNumbers(topics[index]?.next, archive.partitions.length)[partition] ?? 0
    // The size differs between runs, so a resumed request can overlap the restored batches.
    const size = Math.min(requestsMax, 5)
    for (let at = 0; at < items.length; at += size) {
      const chunk = items.slice(at, at + size)
      const next = endOf(chunk.at(-1))
      if (next <= restored) continue
      if (requests++ === requestsMax) return false
      const fields = {
        restore,
        index,
        partition,
        after: endOf(items[at - 1]),
        items: encode(chunk),
      }
      // A lagging broker does not know the topic yet.
      checkFields(
        'restoreBatches',
        await client.write('restoreBatches', fields, ['UNKNOWN_TOPIC']),
        { next },
      )
    }
  }
  return true
}

function endOf(item: Item | undefined): number {
  if (item === undefined) return 0
  if ('gap' in item) return item.next
  return item.offset + ('batch' in item ? readBatchHeader(item.batch).span : 1)
}

function encode(items: readonly Item[]): Uint8Array {
  let timestamp = 0
  const parts = items.flatMap(item => {
    if ('batch' in item) {
      timestamp = item.timestamp
      return [itemHeader({ ...item, next: endOf(item) }), item.batch]
    }
    check(
      'gap' in item && (item.gap === 'compacted' || item.gap === 'aborted'),
      `a complete snapshot has ${JSON.stringify(item)}`,
    )
    return [itemHeader({ ...item, timestamp, batch: new Uint8Array(), removed: true })]
  })
  return Buffer.concat(parts)
}
