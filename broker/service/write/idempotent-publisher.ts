// Idempotency keys, for HTTP and `publishIdempotent`: the first write with a key takes effect, and retries get its
// response.
//
// The records and a marker for each key are written in one log entry, on condition that the marker partitions have not
// grown in the meantime. So both are written or neither, whichever broker gets the retry and whatever crashes in
// between.
//
//   __idempotency[p]   … key a │ key b │ ◄── next: the write with key c expects this offset
//
// A marker's value is the hash of the HTTP body, or else the hash of the records. A header names the topic; a marker
// without it, which release 0.2.0 wrote, matches any topic. The marker of an HTTP request has the hash of its records
// in another header, so that the protocols recognize each other.
//
// A write with many keys would lose every race against another broker's small writes. So after a conflict it appends a
// reservation, a record without a key, and other brokers wait for its markers. One that has waited for long replaces
// the reservation with its own. Reservations affect only who goes first.

import { createHash } from 'node:crypto'
import { forEachConcurrentDrained } from '../../../wire/async/map-concurrent.ts'
import { mapSliced } from '../../../wire/async/time-slice.ts'
import { hasCode, invalidRequest, LogloomError } from '../../../wire/errors.ts'
import type { ServiceResponse } from '../../../wire/responses/responses.ts'
import type { BrokerCore } from '../../core/api.ts'
import { userKey } from '../../core/security/subject.ts'
import { systemTopics } from '../../core/state/topics/topic-roles.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { Caller } from '../caller.ts'
import type { ServiceContext } from '../context.ts'
import type { PublishedRecord, Requests } from '../requests.ts'
import {
  cache,
  catchUp,
  type Fingerprint,
  holderOf,
  keyPartitions,
  type MarkerPartition,
  type Reply,
  reservationMs,
} from './idempotency-markers.ts'
import { publish } from './publish.ts'

export const keyTopic = systemTopics.idempotencyKeys.name
/** After this time, a key may be reused. */
export const keyLifetimeMs = systemTopics.idempotencyKeys.retentionMs
const keyCharactersMax = 255
/** A write with one marker partition reserves it only after this many conflicts. */
const singleConflictsMax = 3
/** How often a waiting write checks a reservation. */
const reservationPollMs = 5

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

interface HashedWrite extends Fingerprint {
  readonly topic: string
  /** The hash of the user and the key. */
  readonly id: string
  readonly markers: MarkerPartition
  readonly records: readonly PublishedRecord[]
}

/**
 * Like `publish`, but each write takes effect at most once per principal, subject and key. The new writes are atomic
 * and keep their order.
 * @throws IDEMPOTENCY_KEY_REUSED if a key was used with a different body or topic; LOG_LOST if the log has lost
 * a part of the entry with that write
 */
export async function publishOnce(
  context: ServiceContext,
  writes: readonly IdempotentWrite[],
  caller: Caller,
): Promise<readonly WriteResult[]> {
  const user = userKey(caller.principal)
  const hashed = await mapSliced(writes, write => hashWrite(context, user, write))
  const used = [...new Set(hashed.map(({ markers }) => markers))]
  const work = Promise.all(used.map(({ lastWrite }) => lastWrite)).then(() =>
    publishWithRetry(context, caller, hashed, used),
  )
  const settled = Promise.allSettled([work]).then(() => {})
  for (const markers of used) markers.lastWrite = settled
  return work
}

function hashWrite(context: ServiceContext, user: string, write: IdempotentWrite): HashedWrite {
  const { key, topic, records, body, comparedRecords = records } = write
  if (key === '' || key.length > keyCharactersMax) {
    throw invalidRequest(
      `an Idempotency-Key must have 1 to ${keyCharactersMax} characters, got ${key.length}`,
    )
  }
  const id = hash(`${user}\n${key}`)
  const partition = Number.parseInt(id.slice(0, 2), 16) % keyPartitions
  const markers = context.idempotencyMarkers.partitions[partition] as MarkerPartition
  const recordsHash = hashRecords(comparedRecords)
  return body === undefined
    ? { id, markers, topic, records, bodyHash: recordsHash, recordsHash: undefined }
    : { id, markers, topic, records, bodyHash: hash(body), recordsHash }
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
  const results = await publishOnce(context, writes, caller)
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
    await forEachConcurrentDrained(used, keyPartitions, each =>
      catchUp(context.broker, topic, each),
    )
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
    if (before === undefined) {
      if (!markers.unreadable.isEmpty) await rejectPossibleRetry(broker, write)
      continue
    }
    const marker = { topicId: topic.id, partition: markers.partition, offset: before.offset }
    if (await broker.isLost(marker, 'entry')) throw writeLost(write.topic)
    replies.set(id, before.reply)
  }
  return { added, replies }
}

/** @throws LOG_LOST if the write's marker may be among the unreadable ones */
async function rejectPossibleRetry(broker: BrokerCore, write: HashedWrite): Promise<void> {
  const topic = broker.topicByName(write.topic)
  for (const record of write.records) {
    if (topic === undefined || !(await write.markers.unreadable.mayCover(broker, topic, record)))
      continue
    throw new LogloomError(
      'LOG_LOST',
      `${topic.name} has a record with this value, whose Idempotency-Key is now lost or corrupt`,
      { topic: topic.name, outcome: 'unknown' },
      { hint: 'check for its records, and send the missing ones without a key' },
    )
  }
}

/** Writes records and markers, and adds their responses to `replies`. @throws OFFSET_CONFLICT if the cache is stale */
async function publishNew(
  context: ServiceContext,
  caller: Caller,
  writes: readonly HashedWrite[],
  partitions: readonly MarkerPartition[],
  replies: Map<string, Reply | undefined>,
): Promise<void> {
  const records = writes.flatMap(write => write.records)
  for (const write of writes) records.push(markerRecord(write))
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

function markerRecord(write: HashedWrite): PublishedRecord {
  const { id, markers, topic, bodyHash, recordsHash } = write
  const marker = { topic: keyTopic, partition: markers.partition, key: id, value: bodyHash }
  return { ...marker, headers: recordsHash ? { topic, records: recordsHash } : { topic } }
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
