// Fetch requests of a raw client, and a summary of their responses.

import type { RequestOf } from '../../../wire/kafka/codec/api.ts'
import { fetch } from '../../../wire/kafka/messages/records.ts'
import { describeBatches } from '../../support/kafka/batches.ts'
import type { Loose, Side, Topic } from '../../support/kafka/side.ts'

export type FetchOptions = Loose<RequestOf<typeof fetch>> & {
  readonly version?: number
  readonly partitionBytes?: number
}

export interface FetchedPartition {
  readonly errorCode: number
  readonly start: number
  readonly stable: number
  readonly end: number
  /** The base offsets of the batches with records. */
  readonly offsets: readonly number[]
  /** The offset after the last batch, if there is one. */
  readonly next: number | undefined
  readonly preferredReadReplica?: number
}

export interface Fetched {
  readonly errorCode: number
  readonly sessionId: number
  readonly partitions: Readonly<Record<number, FetchedPartition>>
}

/** Fetches from an offset for each partition. By default it uses version 12, no session and no wait. */
export async function fetchFrom(
  side: Side,
  topic: Topic,
  offsets: Readonly<Record<number, number>>,
  { partitionBytes = 1 << 20, version = 12, ...options }: FetchOptions = {},
): Promise<Fetched> {
  const wanted = Object.entries(offsets).map(([index, fetchOffset]) => ({
    index: Number(index),
    fetchOffset,
    maxBytes: partitionBytes,
  }))
  const defaults = { maxWaitMs: 0, minBytes: 1, maxBytes: 1 << 20, sessionEpoch: -1 }
  const request = { ...defaults, topics: [{ ...topic, partitions: wanted }], ...options }
  const { errorCode, sessionId, topics } = await side.request(fetch, request, version)
  const partitions: Record<number, FetchedPartition> = {}
  for (const data of topics.flatMap(each => each.partitions)) {
    const batches = describeBatches(data.records as unknown as Uint8Array)
    if (batches.some(batch => batch['isCrcRight'] !== true)) throw new Error('corrupt batch')
    const last = batches.at(-1)
    partitions[data.index] = {
      errorCode: data.errorCode,
      start: data.logStartOffset,
      stable: data.lastStableOffset,
      end: data.highWatermark,
      offsets: batches
        .filter(each => !('markerType' in each))
        .map(each => Number(each['baseOffset'])),
      next: last && Number(last['baseOffset']) + Number(last['lastOffsetDelta']) + 1,
      ...(data.preferredReadReplica >= 0 && { preferredReadReplica: data.preferredReadReplica }),
    }
  }
  return { errorCode, sessionId, partitions }
}

/** A consumer with a fetch session. It sends only the offsets that it is given. */
export class SessionClient {
  side: Side
  sessionId = 0
  sessionEpoch = 0
  private readonly topic: Topic
  private readonly defaults: FetchOptions

  constructor(side: Side, topic: Topic, defaults: FetchOptions = {}) {
    this.side = side
    this.topic = topic
    this.defaults = defaults
  }

  async fetch(offsets: Record<number, number> = {}, options: FetchOptions = {}): Promise<Fetched> {
    const session = { sessionId: this.sessionId, sessionEpoch: this.sessionEpoch++ }
    const all = { ...this.defaults, ...session, ...options }
    const fetched = await fetchFrom(this.side, this.topic, offsets, all)
    this.sessionId = fetched.sessionId
    return fetched
  }
}

/** Offset 0 for each of `count` partitions. */
export function fromStart(count: number): Record<number, number> {
  return Object.fromEntries(Array.from({ length: count }, (_, index) => [index, 0]))
}
