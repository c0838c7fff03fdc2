// Reads the topics of the Kafka cluster that is imported. No request changes anything there, and after an error the
// caller repeats its whole step. Requests to a leader carry its epoch, so none succeeds after a leader change.

import type { KafkaEndpoint } from '../../../loglets/kafka/address.ts'
import type { KafkaCluster } from '../../../loglets/kafka/cluster.ts'
import type { VersionsMin } from '../../../loglets/kafka/connection.ts'
import { checked, codeOf, KafkaError, permanentError } from '../../../loglets/kafka/errors.ts'
import type { Connection } from '../../../loglets/kafka/port.ts'
import { forEachConcurrentDrained } from '../../../wire/async/map-concurrent.ts'
import { hasCode } from '../../../wire/errors.ts'
import { getOrInsert } from '../../../wire/get-or-insert.ts'
import {
  fetch,
  listOffsets,
  offsetForLeaderEpoch,
  zeroUuid,
} from '../../../wire/kafka/messages/records.ts'
import { sourceCorrupt } from './import-error.ts'
import { type Fetched, readPage, type SourcePage } from './source-batches.ts'

export type SourceCluster = KafkaCluster<KafkaEndpoint>

export interface Leader {
  readonly topic: string
  readonly topicId: string
  readonly index: number
  readonly leaderId: number
  readonly leaderEpoch: number
}

export interface SourcePartition extends Leader {
  readonly start: number
  /** The last stable offset, where the oldest open transaction begins. */
  readonly stable: number
  readonly end: number
}

export interface SourceTopic<Partition extends Leader = SourcePartition> {
  readonly name: string
  /** Zeros before Kafka 2.8's `inter.broker.protocol.version`. */
  readonly id: string
  readonly partitions: readonly Partition[]
}

export interface ReadRange {
  readonly partition: Leader
  readonly from: number
  readonly to: number
  /** Whether the topic is. It may then have no records up to `to`. */
  readonly isCompacted: boolean
}

/** Kafka 2.8 has these, and they have topic ids, OFFSET_NOT_AVAILABLE (KIP-207) and the states of groups. */
export const sourceVersionsMin: VersionsMin = {
  Metadata: 10,
  Fetch: 11,
  ListOffsets: 5,
  ListGroups: 4,
  OffsetFetch: 7,
  SaslHandshake: 1,
  SaslAuthenticate: 1,
}

/** Special timestamps of ListOffsets. */
const [latest, earliest] = [-1, -2]
const [readUncommitted, readCommitted] = [0, 1]
const fetchBytes = 8 << 20
const partitionBytes = 4 << 20
const partitionsPerFetchMax = 200
const leadersReadMax = 4
const fetchWaitMs = 1000
/** A read from tiered storage that times out returns no records and no error (KIP-1018). */
const emptyFetchesMax = 20
/** Later versions name topics only by their ids. */
const fetchByName = { ...fetch, versions: [11, 12] } as const
const listTimeoutMs = 20_000

export const nameOf = ({ topic, index }: Leader): string => `${topic}[${index}]`

/** The topics that the user may describe, without Kafka's internal ones. `names`: null for all. */
export async function listTopics(
  cluster: SourceCluster,
  names: readonly string[] | null,
): Promise<readonly SourceTopic<Leader>[]> {
  const { topics } = await cluster.metadata(names)
  return topics
    .filter(each => !each.isInternal && each.errorCode !== codeOf('UNKNOWN_TOPIC_OR_PARTITION'))
    .map(each => {
      const { topicId, partitions } = checked(`the topic ${each.name}`, each)
      const topic = each.name ?? ''
      const leaders = partitions
        .map(({ index, leaderId, leaderEpoch }) => ({
          topic,
          topicId,
          index,
          leaderId,
          leaderEpoch,
        }))
        .sort((a, b) => a.index - b.index)
      return { name: topic, id: topicId, partitions: leaders }
    })
    .sort((a, b) => (a.name < b.name ? -1 : 1))
}

export async function withOffsets(
  cluster: SourceCluster,
  topics: readonly SourceTopic<Leader>[],
): Promise<readonly SourceTopic[]> {
  const leaders = topics.flatMap(({ partitions }) => partitions)
  const list = (timestamp: number, isolationLevel: number) =>
    askLeaders(cluster, leaders, (connection, own) => {
      const topics = byTopic(
        own,
        leader => leader,
        ({ index, leaderEpoch }) => {
          return { index, currentLeaderEpoch: leaderEpoch, timestamp }
        },
      )
      return connection.send(listOffsets, {
        replicaId: -1,
        isolationLevel,
        topics,
        timeoutMs: listTimeoutMs,
      })
    })
  // A connection executes them in this order.
  const [starts, stables, ends] = await Promise.all([
    list(earliest, readUncommitted),
    list(latest, readCommitted),
    list(latest, readUncommitted),
  ])
  return topics.map(topic => ({
    ...topic,
    partitions: topic.partitions.map(leader => {
      const start = starts(leader).offset
      const stable = Math.max(start, stables(leader).offset)
      return { ...leader, start, stable, end: ends(leader).offset }
    }),
  }))
}

/** Where the records of each earlier leader end in the log of the current one (KIP-320); -1 if it does not know. */
export async function endsOfEpochs(
  cluster: SourceCluster,
  epochs: ReadonlyMap<Leader, number>,
): Promise<(leader: Leader) => number> {
  const results = await askLeaders(cluster, [...epochs.keys()], (connection, own) => {
    const topics = byTopic(
      own,
      leader => leader,
      leader => {
        const leaderEpoch = epochs.get(leader) as number
        return { index: leader.index, currentLeaderEpoch: leader.leaderEpoch, leaderEpoch }
      },
    )
    return connection.send(offsetForLeaderEpoch, { replicaId: -1, topics })
  })
  return leader => results(leader).endOffset
}

/** Reads the committed records. The pages of a range arrive in order, and the next fetch waits for `onPage`. */
export async function readRanges<Range extends ReadRange>(
  cluster: SourceCluster,
  ranges: readonly Range[],
  onPage: (range: Range, page: SourcePage, from: number) => Promise<void> | void,
): Promise<void> {
  const cursors = ranges.flatMap(range =>
    range.from < range.to ? { range, from: range.from } : [],
  )
  const byLeader = groupBy(cursors, ({ range }) => leaderIdOf(range.partition))
  await forEachConcurrentDrained([...byLeader], leadersReadMax, async ([leaderId, own]) => {
    /** Consecutive responses without a batch for the first partition, which is sure to get one if there is one. */
    let emptyFetches = 0
    for (let left = own; left.length > 0; left = left.filter(each => each.from < each.range.to)) {
      const asked = left.slice(0, partitionsPerFetchMax)
      const fetched = await fetchFrom(cluster.connectionTo(leaderId, 'fetch'), asked)
      // Kafka has throttled the request, and delays the next one itself.
      if (fetched === undefined) continue
      const first = { ...(asked[0] as Cursor) }
      for (const cursor of asked) {
        const { range, from } = cursor
        const wasEmpty = cursor === asked[0] && emptyFetches > 0
        const page = await pageOf(range, from, fetched(range.partition), wasEmpty)
        if (page.next === from) continue
        cursor.from = page.next
        await onPage(range, page, from)
      }
      emptyFetches = asked[0]?.from === first.from ? emptyFetches + 1 : 0
      if (emptyFetches >= emptyFetchesMax)
        throw new KafkaError(
          `${nameOf(first.range.partition)}: Kafka returned no records at offset ${first.from}`,
        )
    }
  })
}

interface FetchResult extends Fetched {
  readonly lastStableOffset: number
  readonly preferredReadReplica: number
}

interface Cursor {
  readonly range: ReadRange
  readonly from: number
}

async function fetchFrom(
  connection: Connection,
  cursors: readonly Cursor[],
): Promise<((leader: Leader) => FetchResult) | undefined> {
  const topics = byTopic(
    cursors,
    ({ range }) => range.partition,
    ({ range, from }) => {
      const { index, leaderEpoch } = range.partition
      return { index, currentLeaderEpoch: leaderEpoch, fetchOffset: from, maxBytes: partitionBytes }
    },
  )
  const request = { maxWaitMs: fetchWaitMs, minBytes: 1, maxBytes: fetchBytes, topics }
  const api = topics.some(({ topicId }) => topicId === zeroUuid) ? fetchByName : fetch
  const response = checked(
    'a fetch',
    await connection.send(api, { ...request, isolationLevel: readCommitted }),
  )
  if (response.topics.length === 0 && response.throttleTimeMs > 0) return undefined
  const names = new Map(topics.map(({ topicId, name }) => [topicId, name]))
  // From version 13, the response has ids in place of names.
  return indexResults(
    response.topics.map(each => ({ ...each, name: each.name || (names.get(each.topicId) ?? '') })),
  )
}

/** After two empty responses, compaction has removed the rest of the range. `wasEmpty`: there was one already. */
async function pageOf(
  range: ReadRange,
  from: number,
  fetched: FetchResult,
  wasEmpty: boolean,
): Promise<SourcePage> {
  const { records, lastStableOffset, preferredReadReplica } = fetched
  const { partition, isCompacted, to } = range
  if (records.length === 0 && ![-1, partition.leaderId].includes(preferredReadReplica))
    throw permanentError(
      `Kafka redirects reads of ${nameOf(partition)} to node ${preferredReadReplica}, but an import reads only ` +
        'from leaders: unset replica.selector.class',
    )
  if (records.length === 0 && wasEmpty && isCompacted && lastStableOffset >= to)
    return { batches: [], next: to, isCompacted }
  try {
    return await readPage(fetched, from, to)
  } catch (error) {
    if (!hasCode(error, ['BATCH_CORRUPT', 'UNSUPPORTED_CODEC'])) throw error
    throw sourceCorrupt(`${nameOf(partition)} from offset ${from}`, (error as Error).message)
  }
}

interface Result {
  readonly index: number
  readonly errorCode: number
}

interface TopicResults<R> {
  readonly name: string
  readonly partitions: readonly R[]
}

async function askLeaders<R extends Result>(
  cluster: SourceCluster,
  leaders: readonly Leader[],
  ask: (
    connection: Connection,
    own: readonly Leader[],
  ) => Promise<{ readonly topics: readonly TopicResults<R>[] }>,
): Promise<(leader: Leader) => R> {
  const responses = await Promise.all(
    [...groupBy(leaders, leaderIdOf)].map(async ([id, own]) =>
      ask(cluster.connectionTo(id, 'offsets'), own),
    ),
  )
  return indexResults(responses.flatMap(({ topics }) => topics))
}

/** The lookup throws a partition's error. */
function indexResults<R extends Result>(topics: readonly TopicResults<R>[]): (leader: Leader) => R {
  const results = new Map(
    topics.flatMap(({ name, partitions }) =>
      partitions.map(each => [`${name}[${each.index}]`, each]),
    ),
  )
  return leader => checked(nameOf(leader), results.get(nameOf(leader)))
}

function leaderIdOf(leader: Leader): number {
  if (leader.leaderId < 0) throw new KafkaError(`${nameOf(leader)} has no leader`)
  return leader.leaderId
}

/** The `topics` of a request. */
function byTopic<Item, Row>(
  items: readonly Item[],
  leaderOf: (item: Item) => Leader,
  rowOf: (item: Item) => Row,
): { name: string; topicId: string; partitions: Row[] }[] {
  return [...groupBy(items, item => leaderOf(item).topic)].map(([name, own]) => {
    return { name, topicId: leaderOf(own[0] as Item).topicId, partitions: own.map(rowOf) }
  })
}

function groupBy<Item, Key>(items: readonly Item[], keyOf: (item: Item) => Key): Map<Key, Item[]> {
  const groups = new Map<Key, Item[]>()
  for (const item of items) getOrInsert(groups, keyOf(item), () => []).push(item)
  return groups
}
