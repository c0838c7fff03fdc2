// State rows in an archive: topics, groups, share groups, transactional ids and security entries. A page is a msgpack
// map `{ rows }` that holds up to `pageBytesMax`, or a single row. `readSnapshot` and `restoreState` send the same
// bytes (protocol.md 13).
//
// Both the client and the broker run these parsers, which validate types, ranges, lengths and element counts.

import { getU64, putU64 } from '../../../wire/bytes/u64.ts'
import { viewOf } from '../../../wire/bytes/view.ts'
import { type Frame, packFrame, unpackFrame } from '../../../wire/frames/frame.ts'
import { groupNameBytesMax, isGroupName } from '../../../wire/group-name.ts'
import { sqlColumnsBytesMax, sqlColumnsKey } from '../../../wire/sql.ts'
import {
  checkTopicName,
  internalTopicNameLengthMax,
  isManagedTopicName,
  isTopicPath,
  sourceTopicName,
} from '../../../wire/topic-name.ts'
import { readAnyBinding } from '../security/check-binding.ts'
import { readClientQuota, readEntity } from '../security/client-quota.ts'
import { checkPrincipal, principalLengthMax } from '../security/principal-name.ts'
import { type Quota, quotaKinds } from '../security/quota.ts'
import { isScramVerifier, verifierProblem } from '../security/scram.ts'
import { type ScramCredential, scramMechanisms } from '../security/scram-credential.ts'
import { checkSubject, jwtMinter, type Revocation } from '../security/subject.ts'
import { memberIdLengthMax, offsetMetadataLengthMax } from '../state/group-limits.ts'
import { type Assignor, assignors } from '../state/groups/group.ts'
import { checkPattern, patternLengthMax } from '../state/groups/pattern.ts'
import {
  rememberedPatternsMax,
  rememberedTopicsMax,
  type SubscriptionHistory,
} from '../state/groups/subscription-history.ts'
import { subjectOwnerOverhead } from '../state/producers/subject-owner.ts'
import type {
  RestoredGroup,
  RestoredGroupConfig,
  RestoredProducer,
  RestoredSecurityEntry,
  RestoredShareGroup,
  RestoredSharePartition,
} from '../state/restore/commands.ts'
import { expiredLocksMax } from '../state/share/delivery.ts'
import { unfinishedRecordsMax } from '../state/share/share-partition.ts'
import { partitionEpochsMax, partitionsMax } from '../state/topics/topics.ts'

/** Approximate page size, small enough to pack or restore in one event loop iteration. */
export const pageBytesMax = 64 << 10
/** Maximum array items and map pairs per page. */
const pageElementsMax = 400_000
/** Maximum offsets, or share group partitions, per row. A group may span several rows. */
export const itemsPerRowMax = 2000
/** Maximum configuration keys per topic or group. The broker validates their meaning. */
const configKeysMax = 100
/** Maximum length of a configuration key, a configuration value or a description. */
const configLengthMax = 1000

/** A topic at the snapshot's position. */
export interface TopicRow {
  readonly topic: string
  readonly config: Readonly<Record<string, string>>
  /** Log time, ms. */
  readonly createdAt: number
  readonly epochs: readonly (readonly [partitions: number, ends: readonly number[]])[]
  /** Per partition, the first readable offset and the next offset to be written. */
  readonly ranges: readonly (readonly [start: number, end: number])[]
  /** Per partition, the offset below which compaction has run. Releases up to 0.9.1 omit and ignore it. */
  readonly compactedEnds?: readonly number[]
}

const ownedIdLengthMax = subjectOwnerOverhead + principalLengthMax + 1 + memberIdLengthMax

/** An invalid page. The caller adds its source to the message. */
export class RowsError extends Error {
  override readonly name = 'RowsError'
}

/** Packs rows of any kind. */
export function packPage(rows: readonly unknown[]): Uint8Array {
  return packFrame({ rows: [...rows] })
}

/** Checks the envelope of an application's page. The application validates the rest. @throws RowsError, BAD_FRAME */
export function parseApplicationPage(
  page: Uint8Array,
): Frame & { readonly application: string; readonly items: readonly unknown[] } {
  const { application, items, ...rest } = unpackFrame(page, { elementsMax: pageElementsMax })
  if (typeof application === 'string' && /^[a-z]{1,32}$/.test(application) && Array.isArray(items))
    return { ...rest, application, items }
  throw new RowsError("an application's page needs a name and items")
}

export function parseTopicStatePage(
  page: Uint8Array,
): ReturnType<typeof parseApplicationPage> & { readonly index: number } {
  const parsed = parseApplicationPage(page)
  const { index } = parsed
  if (typeof index === 'number' && Number.isSafeInteger(index) && index >= 0)
    return { ...parsed, index }
  throw new RowsError("a page of a topic's state needs the topic's index")
}

export function topicRow(row: TopicRow): unknown {
  const { topic, config, createdAt, epochs, ranges, compactedEnds = [] } = row
  const k = compactedEnds.some(end => end > 0) ? { k: packNumbers(compactedEnds) } : {}
  const e = epochs.map(([partitions, ends]) => [partitions, packNumbers(ends)])
  return { n: topic, c: { ...config }, t: createdAt, e, r: packPairs(ranges), ...k }
}

/** Leader epochs have a field of their own, which releases up to 0.2.0 ignore. */
export function groupRow({ group, assignor, history, offsets }: RestoredGroup): unknown {
  const epochs = offsets.map(row => row[5] ?? null)
  const e = epochs.some(epoch => epoch !== null) ? { e: epochs } : {}
  const s = history && { s: [history.topics, history.patterns, history.excluded] }
  return { g: group, a: assignor, o: offsets.map(row => row.slice(0, 5)), ...e, ...s }
}

export function shareGroupRow(row: RestoredShareGroup): unknown {
  const p = row.partitions.map(([index, partition, end, counters, records, suspects]) => [
    index,
    partition,
    end,
    counters,
    packPairs(records),
    ...(suspects === undefined ? [] : [packPairs(suspects)]),
  ])
  const s = row.subscribed && { s: row.subscribed }
  return { g: row.group, l: row.deliveryCountLimit, k: row.keepsDead, t: [...row.topics], p, ...s }
}

export function groupConfigRow([group, config]: RestoredGroupConfig): unknown {
  return { g: group, c: { ...config } }
}

export function producerRow({ id, epoch, transactionalId }: RestoredProducer): unknown {
  return { i: id, e: epoch, x: transactionalId }
}

export function securityRow(entry: RestoredSecurityEntry): unknown {
  // Releases before 0.7.0 would ignore the host, so such a binding has a kind that they reject.
  if (entry.kind === 'acl')
    return { k: entry.binding.host === undefined ? 'acl' : 'hostAcl', ...entry.binding }
  if (entry.kind === 'clientQuota') return { k: 'clientQuota', e: entry.entity, q: entry.quota }
  if (entry.kind === 'scram') return { k: 'scram', ...entry.credential }
  if (entry.kind === 'revocation') return { k: 'revocation', ...entry.revocation }
  if (entry.kind === 'quota') return { k: 'quota', p: entry.principal, q: { ...entry.quota } }
  const { id, principal, hash, scram, description, createdAt, expiresAt } = entry.key
  const row = { k: 'key', i: id, p: principal, h: hash, d: description, c: createdAt, x: expiresAt }
  return scram === undefined ? row : { ...row, v: scram }
}

/** @throws RowsError, INVALID_TOPIC_NAME */
export const parseTopics = (page: Uint8Array): TopicRow[] => rowsOf(page).map(topicOf)
/** @throws RowsError */
export const parseGroups = (page: Uint8Array): RestoredGroup[] => rowsOf(page).map(groupOf)
/** @throws RowsError */
export const parseShareGroups = (page: Uint8Array): RestoredShareGroup[] =>
  rowsOf(page).map(shareGroupOf)
/** @throws RowsError */
export const parseProducers = (page: Uint8Array): RestoredProducer[] => rowsOf(page).map(producerOf)

/** @throws RowsError */
export const parseGroupConfigs = (page: Uint8Array): RestoredGroupConfig[] =>
  rowsOf(page)
    .map(mapOf)
    .map(({ g, c }) => [groupName(g), configOf(c)])

/** @throws RowsError, INVALID_REQUEST */
export const parseSecurityEntries = (page: Uint8Array): RestoredSecurityEntry[] =>
  rowsOf(page).map(securityEntryOf)

/** Packs each number as a u64. */
export function packNumbers(numbers: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(numbers.length * 8)
  numbers.forEach((number, i) => putU64(bytes, i * 8, number))
  return bytes
}

const noBytes = new Uint8Array()

/** Like {@link packNumbers}, for pairs: `flat` would take several times as long. */
export function packPairs(pairs: readonly (readonly [number, number])[]): Uint8Array {
  // The common case for share group partitions.
  if (pairs.length === 0) return noBytes
  const bytes = new Uint8Array(pairs.length * 16)
  pairs.forEach(([first, second], i) => {
    putU64(bytes, i * 16, first)
    putU64(bytes, i * 16 + 8, second)
  })
  return bytes
}

/** @throws RowsError */
export function unpackNumbers(value: unknown, countMax: number): number[] {
  if (!(value instanceof Uint8Array)) throw new RowsError('numbers must be binary')
  const count = value.length / 8
  if (!Number.isInteger(count))
    throw new RowsError(`${value.length} bytes are not a list of numbers`)
  if (count > countMax) throw new RowsError(`${count} numbers exceed the limit of ${countMax}`)
  const view = viewOf(value)
  return Array.from({ length: count }, (_, i) => uint(getU64(view, i * 8), 'a number'))
}

function topicOf(value: unknown): TopicRow {
  const { n, c, t, e, r, k } = mapOf(value)
  const topic = text(n, 'a topic name', internalTopicNameLengthMax)
  const config = configOf(c)
  const hasOwner = Object.keys(config).some(key => key.startsWith('logloom.'))
  const isManaged = hasOwner && isManagedTopicName(topic) && isTopicPath(topic.slice(1))
  if (!isManaged) checkTopicName(sourceTopicName(topic))
  const epochs = list(e, partitionEpochsMax).map((epoch): [number, number[]] => {
    const [partitions, ends] = list(epoch, 2)
    const numbers = unpackNumbers(ends, partitionsMax)
    return [count(partitions, 'partitions', partitionsMax), numbers]
  })
  const partitions = epochs.at(-1)?.[0] ?? 0
  let previous = 0
  for (const [partitionCount, ends] of epochs) {
    if (partitionCount <= previous || ends.length !== previous)
      throw new RowsError(`the partition epochs of topic ${topic} are inconsistent`)
    previous = partitionCount
  }
  const numbers = unpackNumbers(r, partitionsMax * 2)
  if (partitions === 0 || numbers.length !== partitions * 2)
    throw new RowsError(`topic ${topic} has ${partitions} partitions and ${numbers.length} bounds`)
  const ranges = Array.from({ length: partitions }, (_, p): [number, number] => {
    const [start, end] = [numbers[p * 2] as number, numbers[p * 2 + 1] as number]
    if (start > end) throw new RowsError(`${topic}[${p}] begins at ${start} and ends at ${end}`)
    return [start, end]
  })
  for (const [, ends] of epochs)
    for (const [p, end] of ends.entries())
      if (end > (ranges[p]?.[1] ?? 0))
        throw new RowsError(`an epoch of ${topic}[${p}] ends past the partition's end`)
  return {
    ...(k !== undefined && { compactedEnds: unpackNumbers(k, partitions) }),
    topic,
    config,
    createdAt: uint(t, 'a time'),
    epochs,
    ranges,
  }
}

function configOf(value: unknown): Readonly<Record<string, string>> {
  const config = mapOf(value)
  const keys = Object.keys(config)
  if (keys.length > configKeysMax)
    throw new RowsError(`too many configuration keys: ${keys.length}`)
  for (const key of keys) {
    text(key, 'a configuration key', configLengthMax)
    const lengthMax = key === sqlColumnsKey ? sqlColumnsBytesMax : configLengthMax
    text(config[key], 'a configuration value', lengthMax)
  }
  return { ...(config as Record<string, string>) }
}

function groupOf(value: unknown): RestoredGroup {
  const { g, a, o, e = [], s } = mapOf(value)
  const group = groupName(g)
  if (!assignors.includes(a as Assignor)) throw new RowsError(`group ${group} has no assignor`)
  const epochs = list(e, itemsPerRowMax)
  const offsets = list(o, itemsPerRowMax).map((row, i): RestoredGroup['offsets'][number] => {
    const [index, partition, offset, metadata, committedAt] = list(row, 5)
    const parsed = [
      count(index, 'a topic', partitionsMax),
      count(partition, 'a partition', partitionsMax),
      uint(offset, 'an offset'),
      text(metadata, 'metadata', offsetMetadataLengthMax),
      uint(committedAt, 'a time'),
    ] as const
    const epoch = epochs[i] ?? null
    return epoch === null ? parsed : [...parsed, count(epoch, 'a leader epoch', 2 ** 31 - 1)]
  })
  const history = s !== undefined && { history: historyOf(s) }
  return { group, assignor: a as Assignor, ...history, offsets }
}

/** Apply runs the patterns, so they must pass the same check as a member's. */
function historyOf(value: unknown): SubscriptionHistory {
  const [topics, sources, excluded] = list(value, 3)
  const patterns = list(sources, rememberedPatternsMax).map(each => {
    const pattern = text(each, 'a pattern', patternLengthMax)
    try {
      checkPattern(pattern)
    } catch (error) {
      throw new RowsError((error as Error).message)
    }
    return pattern
  })
  return { topics: topicNamesOf(topics), patterns, excluded: topicNamesOf(excluded) }
}

const topicNamesOf = (value: unknown): readonly string[] =>
  list(value, rememberedTopicsMax).map(name => text(name, 'a topic name', 249))

function shareGroupOf(value: unknown): RestoredShareGroup {
  const { g, l, k, t, p, s } = mapOf(value)
  if (typeof k !== 'boolean') throw new RowsError('keepsDead must be a boolean')
  return {
    group: groupName(g),
    deliveryCountLimit: count(l, 'deliveryCountLimit', 1_000_000),
    keepsDead: k,
    ...(s !== undefined && { subscribed: topicNamesOf(s) }),
    topics: list(t, partitionsMax).map(index => count(index, 'a topic', partitionsMax)),
    partitions: list(p, itemsPerRowMax).map(sharePartitionOf),
  }
}

function sharePartitionOf(value: unknown): RestoredSharePartition {
  const [index, partition, end, counters, packed, suspects] = list(value, 6)
  const last = uint(end, 'an offset')
  const numbers = unpackNumbers(packed, unfinishedRecordsMax * 2)
  if (numbers.length % 2 !== 0) throw new RowsError('a record has no delivery count')
  const records = Array.from({ length: numbers.length / 2 }, (_, i): [number, number] => {
    const [offset, deliveries] = [numbers[i * 2] as number, numbers[i * 2 + 1] as number]
    const previous = i === 0 ? -1 : (numbers[i * 2 - 2] as number)
    if (offset <= previous || offset >= last)
      throw new RowsError(`record ${offset} is out of order`)
    return [offset, count(deliveries, 'a delivery count', 0xffff_ffff)]
  })
  const counts = list(counters, 6).map(each => uint(each, 'a counter'))
  if (counts.length !== 4 && counts.length !== 6)
    throw new RowsError('expected four or six counters')
  const fields = [
    count(index, 'a topic', partitionsMax),
    count(partition, 'a partition', partitionsMax),
    last,
    counts as unknown as RestoredSharePartition[3],
    records,
  ] as const
  return suspects === undefined ? fields : [...fields, suspectsOf(suspects, records.length)]
}

function suspectsOf(packed: unknown, countMax: number): NonNullable<RestoredSharePartition[5]> {
  const numbers = unpackNumbers(packed, countMax * 2)
  if (numbers.length % 2 !== 0) throw new RowsError('a suspect has no count of expired locks')
  return Array.from({ length: numbers.length / 2 }, (_, i) => [
    numbers[i * 2] as number,
    count(numbers[i * 2 + 1], 'a count of expired locks', expiredLocksMax),
  ])
}

function producerOf(value: unknown): RestoredProducer {
  const { i, e, x } = mapOf(value)
  return {
    id: uint(i, 'a producer id'),
    epoch: count(e, 'an epoch', 0xffff_fffe),
    transactionalId: ownedId(text(x, 'a transactional id', ownedIdLengthMax)),
  }
}

function securityEntryOf(value: unknown): RestoredSecurityEntry {
  const row = mapOf(value)
  const { k, i, p, h, d, c, x, q, v } = row
  if (k === 'acl' || k === 'hostAcl') {
    const mark = row['separate'] === true ? ({ separate: true } as const) : {}
    return { kind: 'acl', binding: { ...readAnyBinding(row), ...mark } }
  }
  if (k === 'scram') return { kind: 'scram', credential: credentialOf(row) }
  if (k === 'revocation') return { kind: 'revocation', revocation: revocationOf(row) }
  if (k === 'clientQuota') {
    const entity = readEntity(mapOf(row['e']))
    return { kind: 'clientQuota', entity, quota: readClientQuota(entity, mapOf(q)) }
  }
  const principal = checkPrincipal(text(p, 'a principal', 1000), k === 'quota')
  if (k === 'quota') return { kind: 'quota', principal, quota: quotaOf(mapOf(q)) }
  if (k !== 'key') throw new RowsError('a security entry must be a key, an acl or a quota')
  const id = text(i, 'a key id', 16)
  if (!/^[a-z0-9]{16}$/.test(id)) throw new RowsError('a key id must be 16 characters from a-z0-9')
  if (!(h instanceof Uint8Array) || h.length !== 32) throw new RowsError('a hash must be 32 bytes')
  const isVerifier = v instanceof Uint8Array && isScramVerifier(v)
  if (v !== undefined && !isVerifier)
    throw new RowsError('the SCRAM verifiers of a key are invalid')
  const scram = isVerifier ? { scram: v } : {}
  const expires = x === undefined || x === null ? {} : { expiresAt: uint(x, 'a time') }
  const description = text(d, 'a description', configLengthMax)
  const createdAt = uint(c, 'a time')
  const key = { id, principal, hash: h, ...scram, description, createdAt, ...expires }
  return { kind: 'key', key }
}

function revocationOf(row: Frame): Revocation {
  const minter = text(row['minter'], 'a minter', 1000)
  const { expiresAt } = row
  return {
    minter: minter === jwtMinter ? minter : checkPrincipal(minter),
    subject: checkSubject(text(row['subject'], 'a subject', 1000)),
    time: uint(row['time'], 'a time'),
    ...(expiresAt === undefined ? {} : { expiresAt: uint(expiresAt, 'a time') }),
  }
}

function credentialOf(row: Frame): ScramCredential {
  const { salt, storedKey, serverKey } = row
  const mechanism = scramMechanisms.find(each => each === row['mechanism'])
  const hasBytes =
    salt instanceof Uint8Array && storedKey instanceof Uint8Array && serverKey instanceof Uint8Array
  if (mechanism === undefined || !hasBytes)
    throw new RowsError('a SCRAM credential needs a mechanism, a salt and keys')
  const verifier = { iterations: uint(row['iterations'], 'iterations'), salt, storedKey, serverKey }
  const problem = verifierProblem(mechanism, verifier)
  if (problem !== undefined) throw new RowsError(problem)
  const principal = checkPrincipal(text(row['principal'], 'a principal', 1000))
  return { principal, mechanism, createdAt: uint(row['createdAt'], 'a time'), ...verifier }
}

function quotaOf(row: Frame): Quota {
  const quota: { -readonly [K in keyof Quota]: Quota[K] } = {}
  for (const kind of quotaKinds) {
    const limit = row[kind]
    if (limit !== undefined && limit !== null) quota[kind] = uint(limit, kind)
  }
  return quota
}

function rowsOf(page: Uint8Array): readonly unknown[] {
  let frame: Frame
  try {
    frame = unpackFrame(page, { elementsMax: pageElementsMax })
  } catch (error) {
    throw new RowsError((error as Error).message)
  }
  return list(frame['rows'], pageElementsMax)
}

function mapOf(value: unknown): Frame {
  const isMap =
    typeof value === 'object' &&
    value !== null &&
    !Array.isArray(value) &&
    !(value instanceof Uint8Array)
  if (!isMap) throw new RowsError('a row must be a map')
  return value as Frame
}

function list(value: unknown, countMax: number): readonly unknown[] {
  if (!Array.isArray(value)) throw new RowsError('expected a list')
  if (value.length > countMax)
    throw new RowsError(`${value.length} elements exceed the limit of ${countMax}`)
  return value as unknown[]
}

function uint(value: unknown, label: string): number {
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value
  throw new RowsError(`${label} must be a non-negative integer below 2^53`)
}

function count(value: unknown, label: string, max: number): number {
  const number = uint(value, label)
  if (number <= max) return number
  throw new RowsError(`${label} is ${number}, above the limit of ${max}`)
}

function text(value: unknown, label: string, lengthMax: number): string {
  if (typeof value !== 'string') throw new RowsError(`${label} must be a string`)
  if (value.length > lengthMax)
    throw new RowsError(`${label} has ${value.length} characters, above the limit of ${lengthMax}`)
  return value
}

/** Kafka clients may commit offsets for a group with an empty name. */
function groupName(value: unknown): string {
  const name = text(value, 'a group name', groupNameBytesMax)
  if (name === '' || isGroupName(name)) return name
  throw new RowsError(`a group name must be at most ${groupNameBytesMax} bytes of UTF-8`)
}

/** Validates a transactional id as the state stores it: prefixed with its principal, if there is one. */
function ownedId(id: string): string {
  if (/^[^\p{Cc}\p{Cs}]+$/u.test(id)) return id
  throw new RowsError('a transactional id is empty or has control characters')
}
