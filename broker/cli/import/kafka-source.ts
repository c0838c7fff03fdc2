// Reads the topics of the Kafka cluster that is imported. No request changes anything there, and after an error the
// caller repeats its whole step. If the source has leader epochs, requests to a leader carry its epoch, so none
// succeeds after a leader change.

import type { KafkaEndpoint } from '../../../loglets/kafka/address.ts'
import type { KafkaCluster } from '../../../loglets/kafka/cluster.ts'
import type { VersionsMin } from '../../../loglets/kafka/connection.ts'
import {
  checked,
  codeOf,
  hasErrorName,
  KafkaError,
  permanentError,
} from '../../../loglets/kafka/errors.ts'
import type { Connection } from '../../../loglets/kafka/port.ts'
import { forEachConcurrentDrained } from '../../../wire/async/map-concurrent.ts'
import { hasCode } from '../../../wire/errors.ts'
import {
  fetch,
  listOffsets,
  offsetForLeaderEpoch,
  zeroUuid,
} from '../../../wire/kafka/messages/records.ts'
import { isReservedTopicName } from '../../../wire/topic-name.ts'
import { sourceCorrupt } from './import-error.ts'
import { ifSupported } from './optional-request.ts'
import type { ListedTopic } from './selection.ts'
import { type Fetched, readPage, type SourcePage } from './source-batches.ts'

export type SourceCluster = KafkaCluster<KafkaEndpoint>

export interface Leader {
  readonly topic: string
  readonly topicId: string
  readonly index: number
  readonly leaderId: number
  /** -1 if the source has none. */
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
  /** Zeros if the source has no topic ids. */
  readonly id: string
  readonly partitions: readonly Partition[]
}

export interface ReadRange {
  readonly partition: Leader
  readonly from: number
  readonly to: number
  /** Whether the topic is. It may then have no records up to `to`. */
  readonly isCompacted: boolean
  /** Only a few records are needed, so its fetches are small. */
  readonly isSample?: boolean
}

/** The oldest versions that create no topic, have isolation levels, and list all offsets of a group (Kafka 1.0). */
export const sourceVersionsMin: VersionsMin = {
  Metadata: 4,
  ListOffsets: 2,
  OffsetFetch: 2,
  SaslHandshake: 1,
}

/** Special timestamps of ListOffsets. */
const [latest, earliest] = [-1, -2]
const [readUncommitted, readCommitted] = [0, 1]
const fetchBytes = 8 << 20
const partitionBytes = 4 << 20
const sampleBytes = 64 << 10
const throttleMsMax = 30_000
const partitionsPerFetchMax = 200
const leadersReadMax = 4
const fetchWaitMs = 1000
/** A read from tiered storage that times out returns no records and no error (KIP-1018). */
const emptyFetchesMax = 20
/** Later versions name topics only by their ids. */
const fetchByName = { ...fetch, versions: [4, 12] } as const
const listTimeoutMs = 20_000
/** A service may convert a timestamp to a date with a year of four digits. */
const lookupTimestampMax = Date.UTC(9999, 0)

export const nameOf = ({ topic, index }: Leader): string => `${topic}[${index}]`

/** The topics that the user may describe, if they pass `filter`. `names`: null for all. */
export async function listTopics(
  cluster: SourceCluster,
  names: readonly string[] | null,
  filter: (topic: ListedTopic) => boolean,
): Promise<readonly SourceTopic<Leader>[]> {
  const { topics } = await cluster.metadata(names)
  return topics
    .filter(({ errorCode }) => errorCode !== codeOf('UNKNOWN_TOPIC_OR_PARTITION'))
    .filter(
      ({ name, isInternal }) =>
        name !== null && !isReservedTopicName(name) && filter({ name, isInternal }),
    )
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
  // A connection executes them in this order.
  const [starts, stables, ends] = await Promise.all([
    lookUpOffsets(cluster, leaders, earliest),
    lookUpOffsets(cluster, leaders, latest, readCommitted),
    lookUpOffsets(cluster, leaders, latest),
  ])
  return topics.map(topic => ({
    ...topic,
    partitions: topic.partitions.map(leader => {
      const [start, end] = [starts(leader).offset, ends(leader).offset]
      if (start < 0 || end < 0) throw new KafkaError(`${nameOf(leader)}: Kafka returned no offset`)
      // A service without transactions may have no stable offset.
      const stable = stables(leader).offset < 0 ? end : stables(leader).offset
      return { ...leader, start, stable: Math.max(start, stable), end }
    }),
  }))
}

function lookUpOffsets(
  cluster: SourceCluster,
  leaders: readonly Leader[],
  timestamp: number,
  isolationLevel = readUncommitted,
) {
  return askLeaders(cluster, leaders, (connection, own) => {
    const topics = byTopic(
      own,
      leader => leader,
      ({ index, leaderEpoch }) => ({ index, currentLeaderEpoch: leaderEpoch, timestamp }),
    )
    return connection.send(listOffsets, {
      replicaId: -1,
      isolationLevel,
      topics,
      timeoutMs: listTimeoutMs,
    })
  })
}

/** Whether a lookup by some timestamp finds a record in `[from, to)`. Later timestamps never find lower offsets. */
async function findsRecord(
  cluster: SourceCluster,
  { partition, to }: ReadRange,
  from: number,
): Promise<boolean> {
  for (let [low, high] = [0, lookupTimestampMax]; low <= high; ) {
    const middle = low + Math.floor((high - low) / 2)
    const offset = await lookUpTimestamp(cluster, partition, middle)
    if (offset < 0 || offset >= to) high = middle - 1
    else if (offset < from) low = middle + 1
    else return true
  }
  return false
}

/** -1 if no record is that late, or the topic's format has no timestamps. */
async function lookUpTimestamp(
  cluster: SourceCluster,
  leader: Leader,
  timestamp: number,
): Promise<number> {
  try {
    return (await lookUpOffsets(cluster, [leader], timestamp))(leader).offset
  } catch (error) {
    if (hasErrorName(error, 'UNSUPPORTED_FOR_MESSAGE_FORMAT')) return -1
    throw error
  }
}

/** Where the records of each earlier leader end in the log of the current one (KIP-320); -1 if it does not know. */
export async function endsOfEpochs(
  cluster: SourceCluster,
  epochs: ReadonlyMap<Leader, number>,
): Promise<(leader: Leader) => number> {
  const send = () =>
    askLeaders(cluster, [...epochs.keys()], (connection, own) => {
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
  const results = await ifSupported(cluster, send)
  return leader => results?.(leader).endOffset ?? -1
}

/**
 * Reads the committed records. The pages of a range arrive in order, and the next fetch waits for `onPage`, which can
 * end its range early. No two ranges may be in the same partition.
 */
export async function readRanges<Range extends ReadRange>(
  cluster: SourceCluster,
  ranges: readonly Range[],
  onPage: (range: Range, page: SourcePage, from: number) => Promise<void> | 'done' | undefined,
): Promise<void> {
  const cursors = ranges.flatMap(range =>
    range.from < range.to ? { range, from: range.from } : [],
  )
  const byLeader = Map.groupBy(cursors, ({ range }) => leaderIdOf(range.partition))
  await forEachConcurrentDrained([...byLeader], leadersReadMax, async ([leaderId, own]) => {
    /** Consecutive responses without a batch for the first partition, which is sure to get one if there is one. */
    let emptyFetches = 0
    for (let left = own; left.length > 0; left = left.filter(each => each.from < each.range.to)) {
      const asked = left.slice(0, partitionsPerFetchMax)
      const fetched = await fetchFrom(cluster.connectionTo(leaderId, 'fetch'), asked)
      if (typeof fetched === 'number') {
        await cluster.clock.sleep(Math.min(fetched, throttleMsMax))
        continue
      }
      const first = { ...(asked[0] as Cursor) }
      for (const cursor of asked) {
        const { range, from } = cursor
        const wasEmpty = cursor === asked[0] && emptyFetches > 0
        const page = await pageOf(cluster, range, from, fetched(range.partition), wasEmpty)
        if (page.next === from) continue
        cursor.from = page.next
        if ((await onPage(range, page, from)) === 'done') cursor.from = range.to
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
  readonly highWatermark: number
  readonly lastStableOffset: number
  readonly preferredReadReplica: number
}

interface Cursor {
  readonly range: ReadRange
  readonly from: number
}

/** @returns the results, or the throttle time in ms if a quota has left the response without records */
async function fetchFrom(
  connection: Connection,
  cursors: readonly Cursor[],
): Promise<((leader: Leader) => FetchResult) | number> {
  const topics = byTopic(
    cursors,
    ({ range }) => range.partition,
    ({ range, from }) => {
      const { index, leaderEpoch } = range.partition
      const maxBytes = range.isSample ? sampleBytes : partitionBytes
      return { index, currentLeaderEpoch: leaderEpoch, fetchOffset: from, maxBytes }
    },
  )
  const request = { maxWaitMs: fetchWaitMs, minBytes: 1, maxBytes: fetchBytes, topics }
  const api = topics.some(({ topicId }) => topicId === zeroUuid) ? fetchByName : fetch
  const response = checked(
    'a fetch',
    await connection.send(api, { ...request, isolationLevel: readCommitted }),
  )
  // Kafka omits the topics from such a response, and Event Hubs the records.
  const isEmpty = response.topics.every(({ partitions }) =>
    partitions.every(({ errorCode, records }) => errorCode === 0 && records.length === 0),
  )
  if (isEmpty && response.throttleTimeMs > 0) return response.throttleTimeMs
  const names = new Map(topics.map(({ topicId, name }) => [topicId, name]))
  // From version 13, the response has ids in place of names.
  return indexResults(
    response.topics.map(each => ({ ...each, name: each.name || (names.get(each.topicId) ?? '') })),
  )
}

/**
 * After two empty responses, the rest of the range is taken for a gap, if it can be one and no lookup finds a record
 * there. `wasEmpty`: there was one already.
 */
async function pageOf(
  cluster: SourceCluster,
  range: ReadRange,
  from: number,
  fetched: FetchResult,
  wasEmpty: boolean,
): Promise<SourcePage> {
  const { records, highWatermark, lastStableOffset, preferredReadReplica } = fetched
  const { partition, isCompacted, to } = range
  if (records.length === 0 && ![-1, partition.leaderId].includes(preferredReadReplica))
    throw permanentError(
      `Kafka redirects reads of ${nameOf(partition)} to node ${preferredReadReplica}, but an import reads only ` +
        'from leaders: unset replica.selector.class',
    )
  // Redpanda begins a transaction with a batch that has an offset, but that it never returns.
  const canBeGap = lastStableOffset >= to && (isCompacted || highWatermark > lastStableOffset)
  if (records.length === 0 && wasEmpty && canBeGap && !(await findsRecord(cluster, range, from)))
    return { batches: [], next: to, isCompacted, isAssumed: true }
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
    [...Map.groupBy(leaders, leaderIdOf)].map(async ([id, own]) =>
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
  return [...Map.groupBy(items, item => leaderOf(item).topic)].map(([name, own]) => {
    return { name, topicId: leaderOf(own[0] as Item).topicId, partitions: own.map(rowOf) }
  })
}
