// Idempotency keys, for HTTP and `publishIdempotent`: the first write with a key takes effect, and retries get its
// response.
//
// The records and a marker for each key are written in one log entry, on condition that the marker partitions have not
// grown in the meantime. So both are written or neither, whichever broker gets the retry and whatever crashes in
// between.
//
//   __idempotency[p]   … key a │ key b │ ◄── next: the write with key c expects this offset
//
// A marker's value is the hash of the HTTP body, which is all that release 0.2.0 writes and compares, or else the hash
// of the records. From `integrityLevel`, a header names the topic; a marker without it matches any topic. The marker of
// an HTTP request then has the hash of its records in another header, so that the protocols recognize each other.
//
// A write with many keys would lose every race against another broker's small writes. So after a conflict it appends a
// reservation, a record without a key, and other brokers wait for its markers. One that has waited for long replaces
// the reservation with its own. Reservations affect only who goes first.
//
// A broker reads the existing markers once, then follows new ones. It caches only the newest, within the limits below.

import { createHash } from 'node:crypto'
import { forEachConcurrentDrained } from '../../../wire/async/map-concurrent.ts'
import { mapSliced } from '../../../wire/async/time-slice.ts'
import { hasCode, invalidRequest, LogloomError } from '../../../wire/errors.ts'
import { setRecent } from '../../../wire/lru.ts'
import type { ServiceResponse } from '../../../wire/responses/responses.ts'
import { readPage } from '../../core/engine/read/read-range.ts'
import { userKey } from '../../core/security/subject.ts'
import { integrityLevel } from '../../core/state/feature-level.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { Caller } from '../caller.ts'
import type { ServiceContext } from '../context.ts'
import { formatItems, readFormat } from '../read/items.ts'
import type { PublishedRecord, Requests } from '../requests.ts'
import { publish } from './publish.ts'

export const keyTopic = '__idempotency'
const keyPartitions = 16
/** After this time, a key may be reused. */
export const keyLifetimeMs = 24 * 3_600_000
/** Keys cached per partition; the oldest are evicted. */
const keysPerPartitionMax = 8192
const keyCharactersMax = 255
/** A write with one marker partition reserves it only after this many conflicts. */
const singleConflictsMax = 3
/** How long a reservation holds without a marker, and how often a waiting write checks it. */
const reservationMs = 1000
const reservationPollMs = 5
/** About as many markers as `formatItems` decodes at once. The rest of a larger page would be read again. */
const readBytes = 64 << 10

type Reply = ServiceResponse<'publish'>

/** The records of one idempotency key. */
export interface IdempotentWrite {
  readonly key: string
  readonly topic: string
  readonly records: readonly PublishedRecord[]
  /** The body of an HTTP request. */
  readonly body?: Uint8Array
  /** What a retry must repeat, if `records` have additions that may differ. */
  readonly comparedRecords?: readonly PublishedRecord[]
}

export interface WriteResult {
  /** Undefined for a write that took effect on another broker or before a restart. */
  readonly reply: Reply | undefined
  /** True if the write had already taken effect. */
  readonly replayed: boolean
}

/** What a retry is compared by. */
interface Fingerprint {
  readonly topic: string | undefined
  readonly bodyHash: string
  /** Undefined if that is `bodyHash`, or unknown. */
  readonly recordsHash: string | undefined
}

interface HashedWrite extends Fingerprint {
  readonly topic: string
  /** The hash of the user and the key. */
  readonly id: string
  readonly markers: MarkerPartition
  readonly records: readonly PublishedRecord[]
}

interface KeyEntry extends Fingerprint {
  /** The marker's offset. */
  readonly offset: number
  /** The response, if this process did the write. */
  readonly reply: Reply | undefined
}

/** A marker or a reservation as it is read. A gap has only an offset. */
interface StoredMarker {
  readonly offset?: number
  readonly key?: Uint8Array | null
  readonly value?: Uint8Array | null
  readonly headers?: { readonly topic?: Uint8Array; readonly records?: Uint8Array }
}

interface MarkerPartition {
  readonly partition: number
  /** By hash of the key, oldest first. */
  readonly keys: Map<string, KeyEntry>
  /** The id of the marker topic; undefined before the first read. */
  topicId: number | undefined
  /** The next offset to read. */
  next: number
  /** The latest reservation, if no marker has followed it. `until` is a monotonic time. */
  reservation?: { readonly serverId: string; readonly until: number } | undefined
  /** Serializes the writes of this partition, because each expects the offset after the previous one. */
  lastWrite: Promise<unknown>
}

export class IdempotentPublisher {
  private readonly partitions: readonly MarkerPartition[] = Array.from(
    { length: keyPartitions },
    (_, partition) => ({
      partition,
      keys: new Map(),
      topicId: undefined,
      next: 0,
      lastWrite: Promise.resolve(),
    }),
  )

  /**
   * Like `publish`, but each write takes effect at most once per principal, subject and key. The new writes are atomic
   * and keep their order.
   * @throws IDEMPOTENCY_KEY_REUSED if a key was used with a different body or topic; LOG_LOST if the log has lost
   * a part of the entry with that write
   */
  async publish(
    context: ServiceContext,
    writes: readonly IdempotentWrite[],
    caller: Caller,
  ): Promise<readonly WriteResult[]> {
    const user = userKey(caller.principal)
    const hashed = await mapSliced(writes, write => this.hashWrite(user, write))
    const used = [...new Set(hashed.map(({ markers }) => markers))]
    const work = Promise.all(used.map(({ lastWrite }) => lastWrite)).then(() =>
      publishWithRetry(context, caller, hashed, used),
    )
    const settled = Promise.allSettled([work]).then(() => {})
    for (const markers of used) markers.lastWrite = settled
    return work
  }

  private hashWrite(user: string, write: IdempotentWrite): HashedWrite {
    const { key, topic, records, body, comparedRecords = records } = write
    if (key === '' || key.length > keyCharactersMax) {
      throw invalidRequest(
        `an Idempotency-Key must have 1 to ${keyCharactersMax} characters, got ${key.length}`,
      )
    }
    const id = hash(`${user}\n${key}`)
    const partition = Number.parseInt(id.slice(0, 2), 16) % keyPartitions
    const markers = this.partitions[partition] as MarkerPartition
    const recordsHash = hashRecords(comparedRecords)
    return body === undefined
      ? { id, markers, topic, records, bodyHash: recordsHash, recordsHash: undefined }
      : { id, markers, topic, records, bodyHash: hash(body), recordsHash }
  }
}

/** The `publishIdempotent` operation (protocol.md 3.3). */
export async function publishIdempotent(
  context: ServiceContext,
  { records }: Requests['publishIdempotent'],
  caller: Caller,
): Promise<ServiceResponse<'publishIdempotent'>> {
  // Each record comes with a marker.
  const limit = Math.floor(context.settings.recordsPerPublishMax / 2)
  if (records.length > limit) {
    const message = `publishIdempotent: ${records.length} records, the limit is ${limit} (half of recordsPerPublishMax)`
    throw new LogloomError('LIMIT_EXCEEDED', message, { limit, actual: records.length })
  }
  const writes = records.map(({ idempotencyKey, traceHeaders, ...record }) => ({
    key: idempotencyKey,
    topic: record.topic,
    records: [{ ...record, headers: [...record.headers, ...traceHeaders] }],
    comparedRecords: [record],
  }))
  const results = await context.idempotentPublisher.publish(context, writes, caller)
  return {
    results: results.map(({ reply, replayed }) => {
      const [first] = reply?.offsets ?? []
      if (reply === undefined || first === undefined) return { replayed }
      const { lsn, timestamp, sealedAndRetried } = reply
      const result = { partition: first.partition, offset: first.offset, lsn, timestamp, replayed }
      return sealedAndRetried === undefined ? result : { ...result, sealedAndRetried }
    }),
  }
}

async function publishWithRetry(
  context: ServiceContext,
  caller: Caller,
  writes: readonly HashedWrite[],
  used: readonly MarkerPartition[],
): Promise<readonly WriteResult[]> {
  const { clock } = context.broker
  const topic = await markerTopic(context)
  // The wait doubles, so that slow brokers do not keep replacing each other's reservations.
  let waitMs = reservationMs
  let waitUntil = clock.now() + waitMs
  for (let conflicts = 0; ; ) {
    await forEachConcurrentDrained(used, keyPartitions, each => catchUp(context, topic, each))
    const { added, replies } = await findReplays(context, topic, writes)
    const needed = [...new Set([...added.values()].map(({ markers }) => markers))]
    const holders = needed.map(markers => holderOf(markers, clock.now()))
    const isBlocked = holders.some(holder => holder !== undefined && holder !== context.serverId)
    if (isBlocked && clock.now() < waitUntil) {
      await clock.sleep(reservationPollMs)
      continue
    }
    const isLosing = conflicts >= (needed.length > 1 ? 1 : singleConflictsMax)
    if (isBlocked || (isLosing && holders.includes(undefined))) {
      const records = needed.map(({ partition }) => ({
        topic: keyTopic,
        partition,
        value: context.serverId,
      }))
      await publish(context, { records, markerTopic: keyTopic }, caller)
      waitMs *= 2
      waitUntil = clock.now() + waitMs
      conflicts = 0
      continue
    }
    try {
      if (added.size > 0) await publishNew(context, caller, [...added.values()], needed, replies)
      return writes.map(write => ({
        reply: replies.get(write.id),
        replayed: added.get(write.id) !== write,
      }))
    } catch (error) {
      // Another broker has written a marker in the meantime, perhaps for one of these keys.
      if (!hasCode(error, ['OFFSET_CONFLICT'])) throw error
      conflicts++
    }
  }
}

function holderOf({ reservation }: MarkerPartition, now: number): string | undefined {
  return reservation !== undefined && reservation.until > now ? reservation.serverId : undefined
}

/** Returns the first write of each new key, and the responses for the known keys. Both are by id. */
async function findReplays(
  { broker }: ServiceContext,
  topic: TopicState,
  writes: readonly HashedWrite[],
) {
  const added = new Map<string, HashedWrite>()
  const replies = new Map<string, Reply | undefined>()
  for (const write of writes) {
    const { id, markers } = write
    const before = markers.keys.get(id)
    const first = before ?? added.get(id)
    if (first === undefined) added.set(id, write)
    else checkRetry(first, write)
    if (before === undefined) continue
    const marker = { topicId: topic.id, partition: markers.partition, offset: before.offset }
    if (await broker.isLost(marker, 'entry')) throw writeLost(write.topic)
    replies.set(id, before.reply)
  }
  return { added, replies }
}

/** Writes records and markers, and adds their responses to `replies`. @throws OFFSET_CONFLICT if the cache is stale */
async function publishNew(
  context: ServiceContext,
  caller: Caller,
  writes: readonly HashedWrite[],
  partitions: readonly MarkerPartition[],
  replies: Map<string, Reply | undefined>,
): Promise<void> {
  const hasHeaders = context.broker.levels.has(integrityLevel)
  const records = writes.flatMap(write => write.records)
  for (const write of writes) records.push(markerRecord(write, hasHeaders))
  const expect = partitions.map(({ partition, next }) => ({
    topic: keyTopic,
    partition,
    offset: next,
  }))
  const published = await publish(context, { records, markerTopic: keyTopic, expect }, caller)
  let at = 0
  for (const { id, markers, topic, bodyHash, recordsHash, records } of writes) {
    const reply = { ...published, offsets: published.offsets.slice(at, at + records.length) }
    at += records.length
    replies.set(id, reply)
    cache(markers, id, { offset: markers.next++, topic, bodyHash, recordsHash, reply })
  }
}

function cache(markers: MarkerPartition, id: string, entry: KeyEntry): void {
  markers.reservation = undefined
  setRecent(markers.keys, id, entry, keysPerPartitionMax)
}

/** Two HTTP requests are compared by their bodies, and other writes by their records. @throws IDEMPOTENCY_KEY_REUSED */
function checkRetry(first: Fingerprint, { topic, bodyHash, recordsHash }: HashedWrite): void {
  const isSameTopic = (first.topic ?? topic) === topic
  const isSameBody =
    first.bodyHash === bodyHash || first.bodyHash === recordsHash || first.recordsHash === bodyHash
  if (isSameTopic && isSameBody) return
  throw new LogloomError(
    'IDEMPOTENCY_KEY_REUSED',
    'the Idempotency-Key was used for a request ' +
      (isSameTopic ? 'with a different body' : `to topic ${first.topic}`),
  )
}

function markerRecord(write: HashedWrite, hasHeaders: boolean): PublishedRecord {
  const { id, markers, topic, bodyHash, recordsHash } = write
  const marker = { topic: keyTopic, partition: markers.partition, key: id, value: bodyHash }
  if (!hasHeaders) return marker
  return { ...marker, headers: recordsHash ? { topic, records: recordsHash } : { topic } }
}

/** Reads the markers that other brokers have written. */
async function catchUp(
  { broker, topics }: ServiceContext,
  topic: TopicState,
  markers: MarkerPartition,
): Promise<void> {
  const { partition } = markers
  const state = topics.partition(topic, partition)
  // Lost offsets do not count toward the limit.
  const oldest = Math.max(state.start, broker.shiftOffset(state, state.next, -keysPerPartitionMax))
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
      const { offset = 0, key, value, headers } = item as StoredMarker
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

async function markerTopic({ broker, topics }: ServiceContext): Promise<TopicState> {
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
  return createHash('sha256').update(of).digest().toString('hex', 0, 16)
}

/** The same for text and its UTF-8 bytes. Markers store it, so it MUST NOT change. */
function hashRecords(records: readonly PublishedRecord[]): string {
  const sha = createHash('sha256')
  for (const { key, value, headers = [], partition, timestamp } of records) {
    const pairs = Array.isArray(headers) ? headers : Object.entries(headers)
    const parts = [key, value, ...pairs.flat()] as (string | Uint8Array | null | undefined)[]
    const lengths = parts.map(part =>
      (part ?? null) === null ? -1 : Buffer.byteLength(part ?? ''),
    )
    sha.update(`${partition ?? -1} ${timestamp ?? -1} ${lengths.join()}\n`)
    for (const part of parts) if (part) sha.update(part)
  }
  return sha.digest().toString('hex', 0, 16)
}
