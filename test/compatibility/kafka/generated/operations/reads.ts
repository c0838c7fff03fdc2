// Steps that read without a fetch session, look up offsets and delete records.

import {
  fetch as fetchApi,
  listOffsets as listOffsetsApi,
} from '../../../../../wire/kafka/messages/records.ts'
import { deleteRecords as deleteRecordsApi } from '../../../../../wire/kafka/messages/topics.ts'
import type { Clients, TopicPartition } from '../clients.ts'
import { timeoutMs } from '../connections.ts'
import { consume, findPartition } from './consumed.ts'

export interface Position {
  readonly at: TopicPartition
  /** See {@link Clients.offsetAt}. */
  readonly percent: number
}

export interface ReadStep {
  readonly version: number
  /** 0 for `read_uncommitted`, 1 for `read_committed`. */
  readonly isolationLevel: number
}

export interface Fetch extends ReadStep {
  readonly positions: readonly Position[]
  readonly maxBytes: number
  readonly partitionMaxBytes: number
}

/** More than a sequence has batches. */
const fetchesMax = 300

/**
 * Fetches until no partition has more, like a consumer. Markers count toward the byte limits, and the brokers share
 * them between partitions differently. So the batches per response are compared only for one partition without markers.
 */
export async function fetch(clients: Clients, step: Fetch) {
  const { isolationLevel, maxBytes, partitionMaxBytes, version } = step
  const readers = []
  for (const { at, percent } of step.positions) {
    const fetchOffset = await clients.brokerOffset(at, clients.offsetAt(at, percent))
    readers.push({ at, fetchOffset, batches: [] as object[], last: {} })
  }
  const batchCounts: number[] = []
  let exceedsLimit = false
  for (let active = readers; active.length > 0 && batchCounts.length < fetchesMax; ) {
    const topics = clients.byTopic(active, ({ fetchOffset }, index) => {
      return { index, fetchOffset, maxBytes: partitionMaxBytes }
    })
    const request = { maxWaitMs: 0, minBytes: 0, maxBytes, isolationLevel, topics }
    const response = await clients.connections.request(fetchApi, version, request, 'consumer')
    if (response.errorCode !== 0) return { errorCode: response.errorCode }
    const total = { bytes: 0, batches: 0 }
    active = active.filter(reader => {
      const data = findPartition(clients, reader.at, response)
      if (data === undefined) return false
      const { batchCount, batches, bounds, bytes, errorCode, next } = consume(
        clients,
        reader.at,
        data,
      )
      reader.last = { errorCode, ...bounds }
      reader.batches.push(...batches)
      reader.fetchOffset = next ?? reader.fetchOffset
      total.bytes += bytes
      total.batches += batchCount
      if (batchCount > 1 && bytes > partitionMaxBytes) exceedsLimit = true
      const end = isolationLevel === 0 ? data.highWatermark : data.lastStableOffset
      return errorCode === 0 && reader.fetchOffset < end
    })
    if (total.batches > 1 && total.bytes > maxBytes) exceedsLimit = true
    batchCounts.push(total.batches)
  }
  const isExact =
    readers.length === 1 && readers.every(({ at }) => !clients.partition(at).hasMarkers)
  return {
    partitions: readers.map(({ at, batches, last }) => ({ name: at.join('/'), ...last, batches })),
    batchCounts: isExact ? batchCounts.join() : null,
    isStalled: batchCounts.length === fetchesMax,
    exceedsLimit,
  }
}

const maxTimestamp = -3

/** A negative `time` is a sentinel; any other is relative to the first timestamp of the sequence. */
export async function listOffsets(
  clients: Clients,
  step: ReadStep & { readonly at: TopicPartition; readonly time: number },
) {
  const { at, isolationLevel, time, version } = step
  // The order of append times, and of markers among them, depends on the clock.
  if (time === maxTimestamp && clients.partition(at).hasAppendTime) return undefined
  const timestamp = time < 0 ? time : clients.time + time
  const topics = clients.byTopic([{ at }], (_, index) => ({ index, timestamp }))
  const request = { replicaId: -1, isolationLevel, topics }
  const response = await clients.connections.request(listOffsetsApi, version, request)
  const found = response.topics[0]?.partitions[0]
  if (found === undefined) return {}
  // Records have timestamps in the future, so an earlier one is a marker's.
  if (clients.isKafka && isolationLevel === 1) await noteHiddenRecords(clients, at, found.offset)
  const isMarker = found.timestamp >= 0 && found.timestamp < clients.time
  if (isMarker) return { ...found, timestamp: -1, offset: -1, leaderEpoch: -1 }
  const offset = clients.comparableOffset(at, found.offset)
  if (offset >= 0 && offset < clients.partition(at).start)
    clients.facts.add('the record is deleted')
  return { ...found, offset }
}

async function noteHiddenRecords(
  clients: Clients,
  at: TopicPartition,
  offset: number,
): Promise<void> {
  if (!clients.partition(at).hasMarkers) return
  const fetchOffset =
    offset < 0 ? await clients.brokerOffset(at, clients.offsetAt(at, 100)) : offset
  const topics = clients.byTopic([{ at }], (_, index) => ({ index, fetchOffset, maxBytes: 1 }))
  const request = { maxWaitMs: 0, minBytes: 0, maxBytes: 1, isolationLevel: 1, topics }
  const data = findPartition(clients, at, await clients.connections.request(fetchApi, 12, request))
  if (data === undefined) return
  if (data.lastStableOffset < data.highWatermark)
    clients.facts.add('the partition has an open transaction')
  if (offset >= 0 && consume(clients, at, data).batches.length === 0)
    clients.facts.add('the record is aborted')
}

/** A negative `percent` deletes up to the high watermark. */
export async function deleteRecords(
  clients: Clients,
  step: Position & { readonly version: number },
) {
  const { at, percent, version } = step
  const offset = percent < 0 ? -1 : await clients.brokerOffset(at, clients.offsetAt(at, percent))
  const request = { topics: clients.byTopic([step], (_, index) => ({ index, offset })), timeoutMs }
  const response = await clients.connections.request(deleteRecordsApi, version, request)

  const { errorCode, lowWatermark = -1 } = response.topics[0]?.partitions[0] ?? {}
  const start = clients.comparableOffset(at, lowWatermark)
  if (errorCode === 0) clients.partition(at).start = start
  return { errorCode, lowWatermark: start }
}
