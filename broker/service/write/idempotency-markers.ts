// A broker's cache of the markers of idempotency keys (idempotent-publisher.ts).
//
// It reads the existing markers once, then follows new ones. It keeps only the newest, within the limits below.

import { setRecent } from '../../../wire/lru.ts'
import type { ServiceResponse } from '../../../wire/responses/responses.ts'
import type { BrokerCore } from '../../core/api.ts'
import { readPage } from '../../core/engine/read/read-range.ts'
import { partitionOf } from '../../core/engine/read/reader.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import { formatItems, readFormat } from '../read/items.ts'
import { UnreadableMarkers } from './unreadable-markers.ts'

export const keyPartitions = 16
/** Keys cached per partition; the oldest are evicted. */
const keysPerPartitionMax = 8192
/** How long a reservation holds without a marker. */
export const reservationMs = 1000
/** About as many markers as `formatItems` decodes at once. The rest of a larger page would be read again. */
const readBytes = 64 << 10

export type Reply = ServiceResponse<'publish'>

/** What a retry is compared by. */
export interface Fingerprint {
  readonly topic: string | undefined
  readonly bodyHash: string
  /** Undefined if that is `bodyHash`, or unknown. */
  readonly recordsHash: string | undefined
}

interface KeyEntry extends Fingerprint {
  /** The marker's offset. */
  readonly offset: number
  /** The response, if this process did the write. */
  readonly reply: Reply | undefined
}

/** A marker or a reservation as it is read. A gap has no key or value. */
interface StoredMarker {
  readonly gap?: string
  readonly offset?: number
  readonly next?: number
  readonly key?: Uint8Array | null
  readonly value?: Uint8Array | null
  readonly headers?: { readonly topic?: Uint8Array; readonly records?: Uint8Array }
}

export interface MarkerPartition {
  readonly partition: number
  /** By hash of the key, oldest first. */
  readonly keys: Map<string, KeyEntry>
  unreadable: UnreadableMarkers
  /** The id of the marker topic; undefined before the first read. */
  topicId: number | undefined
  /** The next offset to read. */
  next: number
  /** The latest reservation, if no marker has followed it. `until` is a monotonic time. */
  reservation?: { readonly serverId: string; readonly until: number } | undefined
  /** Serializes the writes of this partition, because each expects the offset after the previous one. */
  lastWrite: Promise<unknown>
}

export class IdempotencyMarkers {
  readonly partitions: readonly MarkerPartition[] = Array.from(
    { length: keyPartitions },
    (_, partition) => ({
      partition,
      keys: new Map(),
      unreadable: new UnreadableMarkers(),
      topicId: undefined,
      next: 0,
      lastWrite: Promise.resolve(),
    }),
  )
}

/** The server id of the broker that has reserved the partition, if any. */
export function holderOf({ reservation }: MarkerPartition, now: number): string | undefined {
  return reservation !== undefined && reservation.until > now ? reservation.serverId : undefined
}

/** Adds a marker, which ends the reservation. */
export function cache(markers: MarkerPartition, id: string, entry: KeyEntry): void {
  markers.reservation = undefined
  setRecent(markers.keys, id, entry, keysPerPartitionMax)
}

/** Reads the markers that other brokers have written. */
export async function catchUp(
  broker: BrokerCore,
  topic: TopicState,
  markers: MarkerPartition,
): Promise<void> {
  const { partition } = markers
  const state = partitionOf(topic, partition)
  // Lost offsets do not count toward the limit.
  const oldest = Math.max(state.start, broker.shiftOffset(state, state.next, -keysPerPartitionMax))
  if (markers.topicId !== topic.id) markers.unreadable = new UnreadableMarkers()
  markers.unreadable.removeBelow(oldest)
  if (markers.topicId !== topic.id || markers.next < oldest) markers.next = oldest
  markers.topicId = topic.id
  // Following a busy writer might never end.
  for (const end = state.next; markers.next < end; ) {
    const range = { topicId: topic.id, partition, from: markers.next, bytesMax: readBytes }
    // Read past the last stable offset, because the next marker is expected at the very end.
    const result = await readPage(broker, { ...range, uncommitted: true })
    const format = readFormat({ format: 'records' })
    const { items, next } = await formatItems(result, markers.next, format)
    for (const item of items) {
      const { gap, offset = 0, next: gapEnd = 0, key, value, headers } = item as StoredMarker
      if (gap === 'lost' || gap === 'corrupt') markers.unreadable.add(broker, state, offset, gapEnd)
      if (!value) continue
      if (!key) {
        markers.reservation = { serverId: text(value), until: broker.clock.now() + reservationMs }
        continue
      }
      const entry = {
        offset,
        topic: headers?.topic && text(headers.topic),
        bodyHash: text(value),
        recordsHash: headers?.records && text(headers.records),
        reply: undefined,
      }
      cache(markers, text(key), entry)
    }
    markers.next = next
  }
}

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString()
