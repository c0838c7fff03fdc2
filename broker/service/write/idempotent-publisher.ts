// Idempotency keys for protocols without producer ids: the first write with a key takes effect, and retries get its
// response.
//
// The records and a marker for their key are written in one log entry, on condition that the marker partition has not
// grown in the meantime. So both are written or neither, whichever broker gets the retry and whatever crashes in
// between.
//
//   __idempotency[p]   … key a │ key b │ ◄── next: the write with key c expects this offset
//
// A marker's value is the hash of the body, which is all that release 0.2.0 writes and compares. From `integrityLevel`,
// a header names the topic; a marker without it matches any topic.
//
// A broker reads the existing markers once, then follows new ones. It caches only the newest, within the limits below.

import { createHash } from 'node:crypto'
import { LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { evictOldest } from '../../../wire/lru.ts'
import { readPage } from '../../core/engine/read/read-range.ts'
import { userKey } from '../../core/security/subject.ts'
import { integrityLevel } from '../../core/state/feature-level.ts'
import type { PartitionState, TopicState } from '../../core/state/topics/topics.ts'
import type { Caller } from '../caller.ts'
import type { ServiceContext } from '../context.ts'
import { formatItems, readFormat } from '../read/items.ts'
import type { PublishRequest } from '../requests.ts'
import { publish } from './publish.ts'

export const keyTopic = '__idempotency'
const keyPartitions = 16
/** After this time, a key may be reused. */
export const keyLifetimeMs = 24 * 3_600_000
/** Keys cached per partition; the oldest are evicted. */
const keysPerPartitionMax = 8192
const keyCharactersMax = 255
const readBytes = 1 << 20

interface KeyEntry {
  /** The marker's offset. */
  readonly offset: number
  readonly bodyHash: string
  readonly topic: string | undefined
  /** The response, if this process did the write. */
  readonly reply: Frame | undefined
}

/** A marker as it is read. A gap has only an offset. */
interface StoredMarker {
  readonly offset?: number
  readonly key?: Uint8Array | null
  readonly value?: Uint8Array | null
  readonly headers?: { readonly topic?: Uint8Array }
}

interface MarkerPartition {
  /** By hash of the key, oldest first. */
  readonly keys: Map<string, KeyEntry>
  /** The id of the marker topic; undefined before the first read. */
  topicId: number | undefined
  /** The next offset to read. */
  next: number
  /** Serializes the writes of this partition, because each expects the offset after the previous one. */
  lastWrite: Promise<unknown>
}

export class IdempotentPublisher {
  private readonly context: ServiceContext
  private readonly partitions: readonly MarkerPartition[]

  constructor(context: ServiceContext) {
    this.context = context
    this.partitions = Array.from({ length: keyPartitions }, () => ({
      keys: new Map(),
      topicId: undefined,
      next: 0,
      lastWrite: Promise.resolve(),
    }))
  }

  /**
   * Like `publish`, but at most once per principal, subject and key. `replayed` means that the write had already taken
   * effect; the response then has no offsets if that was on another broker or before a restart.
   * @throws IDEMPOTENCY_KEY_REUSED if the key was used with a different body or topic; LOG_LOST if the log has lost
   * a part of the entry with that write
   */
  async publish(
    request: PublishRequest,
    caller: Caller,
    key: string,
    { topic, body }: { readonly topic: string; readonly body: Uint8Array },
  ): Promise<{ readonly reply: Frame | undefined; readonly replayed: boolean }> {
    if (key === '' || key.length > keyCharactersMax)
      throw new LogloomError(
        'INVALID_REQUEST',
        `an Idempotency-Key must have 1 to ${keyCharactersMax} characters, got ${key.length}`,
      )
    const id = hash(`${userKey(caller.principal)}\n${key}`)
    const partition = Number.parseInt(id.slice(0, 2), 16) % keyPartitions
    const markers = this.partitions[partition] as MarkerPartition
    const work = markers.lastWrite.then(() =>
      this.publishNext(request, caller, { id, partition, bodyHash: hash(body), target: topic }),
    )
    markers.lastWrite = work.catch(() => {})
    return work
  }

  private async publishNext(
    request: PublishRequest,
    caller: Caller,
    write: { id: string; partition: number; bodyHash: string; target: string },
  ): Promise<{ readonly reply: Frame | undefined; readonly replayed: boolean }> {
    const { id, partition, bodyHash, target } = write
    const markers = this.partitions[partition] as MarkerPartition
    const topic = await this.topic()
    for (;;) {
      await this.catchUp(topic, partition, markers)
      const before = markers.keys.get(id)
      if (before !== undefined) {
        const isSameTopic = (before.topic ?? target) === target
        if (isSameTopic && before.bodyHash === bodyHash) {
          const marker = { topicId: topic.id, partition, offset: before.offset }
          if (await this.context.broker.isLost(marker, 'entry')) throw writeLost(target)
          return { reply: before.reply, replayed: true }
        }
        throw new LogloomError(
          'IDEMPOTENCY_KEY_REUSED',
          'the Idempotency-Key was used for a request ' +
            (isSameTopic ? 'with a different body' : `to topic ${before.topic}`),
        )
      }
      const { next } = markers
      const { records = [] } = request
      const topicHeader = this.context.broker.levels.has(integrityLevel) && {
        headers: { topic: target },
      }
      const marker = { topic: topic.name, partition, key: id, value: bodyHash, ...topicHeader }
      const expect = [{ topic: topic.name, partition, offset: next }]
      try {
        const reply = await publish(
          this.context,
          { ...request, records: [...records, marker], markerTopic: topic.name, expect },
          caller,
        )
        const offsets = (reply['offsets'] as readonly unknown[]).slice(0, -1)
        const response = { ...reply, offsets }
        this.cache(markers, id, { offset: next, bodyHash, topic: target, reply: response })
        markers.next = next + 1
        return { reply: response, replayed: false }
      } catch (error) {
        // Another broker has written a marker in the meantime, perhaps for this key.
        if ((error as LogloomError).code !== 'OFFSET_CONFLICT') throw error
      }
    }
  }

  /** Reads the markers that other brokers have written. */
  private async catchUp(
    topic: TopicState,
    partition: number,
    markers: MarkerPartition,
  ): Promise<void> {
    const { broker, topics } = this.context
    const state = topics.partition(topic, partition)
    if (markers.topicId !== topic.id) markers.next = this.oldestToCache(state)
    markers.topicId = topic.id
    const format = readFormat({ format: 'records' })
    while (markers.next < state.next) {
      const range = { topicId: topic.id, partition, from: markers.next, bytesMax: readBytes }
      // Read past the last stable offset, because the next marker is expected at the very end.
      const result = await readPage(broker, { ...range, uncommitted: true })
      const { items, next } = await formatItems(result, markers.next, format)
      for (const item of items) {
        const { offset = 0, key, value, headers } = item as StoredMarker
        if (!key || !value) continue
        const target = headers?.topic && text(headers.topic)
        this.cache(markers, text(key), {
          offset,
          bodyHash: text(value),
          topic: target,
          reply: undefined,
        })
      }
      markers.next = next
    }
  }

  /** The offset of the oldest marker to cache. Lost offsets do not count toward the limit. */
  private oldestToCache(state: PartitionState): number {
    const from = this.context.broker.shiftOffset(state, state.next, -keysPerPartitionMax)
    return Math.max(state.start, from)
  }

  private cache({ keys }: MarkerPartition, id: string, entry: KeyEntry): void {
    keys.set(id, entry)
    if (keys.size > keysPerPartitionMax) evictOldest(keys)
  }

  private async topic(): Promise<TopicState> {
    const { broker, topics } = this.context
    const found = broker.topicByName(keyTopic)
    if (found !== undefined) return found
    const config = { 'retention.ms': String(keyLifetimeMs) }
    await broker.propose({
      type: 'createTopic',
      topic: keyTopic,
      partitions: keyPartitions,
      config,
      ifNotExists: true,
    })
    return topics.find(keyTopic)
  }
}

function writeLost(topic: string): LogloomError {
  return new LogloomError(
    'LOG_LOST',
    'the write with this Idempotency-Key was applied, but its log entry is now lost or corrupt',
    { topic, outcome: 'unknown' },
    { hint: 'check for its records, and send the missing ones with a new key' },
  )
}

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString()

function hash(of: string | Uint8Array): string {
  return createHash('sha256').update(of).digest('hex').slice(0, 32)
}
