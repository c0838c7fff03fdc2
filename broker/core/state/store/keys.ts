// State store keys: one prefix byte, then big-endian numbers, so that bytewise order equals numeric order.
//
//   1                                meta: applied LSN, hash, log time, counters
//   2 topic                          topic
//   3 topic partition                partition
//   4 topic partition base           index entries from this offset on (index-block.ts)
//   5 producer                       producer and its command lane
//   6 producer topic partition       produce lane
//   7 session                        broker session
//   8 group                          consumer group: members and claims
//   9 group topic partition          committed offset
//   10 lsn start                     the batches written up to this log location (location-window.ts)
//   11 lsn                           log bytes below this position (log-meter.ts)
//   12 group                         share group
//   13 group topic partition         share partition
//   14 id                            API key, by its 16-character id
//   15 acl                           ACL binding
//   16 principal                     quota, by principal in UTF-8
//   17 group topic partition page    a share partition's unfinished records, if they do not fit in one row
//   18 producer                      open or most recent transaction
//   19 producer topic partition      partition of an open transaction
//   20 topic partition end           transactions aborted while the partition ended at this offset
//   21 topic partition offset        log position at which the last stable offset advanced from this offset
//   22 row                           journal of an unfinished commit (commit-journal.ts)
//   23 topic partition lsn           transactions ended by this entry (transactions/transaction-ends.ts)
//   24                               progress of the index migration (index-migration.ts)
//   25                               the last switches of the log, and their verdicts (switch-records.ts)
//   26 entity                        client quota, by its entity as JSON
//   27 mechanism principal           SCRAM credential
//   28 minter 0 subject              revocation of a subject
//   29                               the log's id and timelines (history/history.ts)
//   30 0, 30 1 lsn, 30 2 id          the history window, its restore points, and events (undo/)
//   30 3, 30 4 id                    the counters of restores, and each restore (undo/operations.ts)
//   31 hash                          a group's configs, by a hash of its name
//   32 to 127, then any key          rows of the application with this prefix (rows/rows.ts)
//   255 0 n, 255 1                   change log since the last checkpoint, and its head (checkpoints/tracked-store.ts)
//
// topic, partition, start, row: u32; base, producer, session, group, lsn, acl, id: u64.

import { getU32, putU32, putU64, readU64 } from '../../../../wire/bytes/u64.ts'
import { ContentHash } from '../checkpoints/content-hash.ts'

export const metaKey = Uint8Array.of(1)
export const migrationKey = Uint8Array.of(24)
export const switchesKey = Uint8Array.of(25)
export const historyKey = Uint8Array.of(29)
export const allKeys = { low: Uint8Array.of(0), high: new Uint8Array(32).fill(0xff) }

export const topicKey = (topicId: number): Uint8Array => key(2, [topicId])
export const partitionKey = (topicId: number, partition: number): Uint8Array =>
  key(3, [topicId, partition])
export const batchKey = (topicId: number, partition: number, base: number): Uint8Array =>
  key(4, [topicId, partition], base)
export const producerKey = (producerId: number): Uint8Array => key(5, [], producerId)
export const sessionKey = (session: number): Uint8Array => key(7, [], session)

export const laneKey = (producerId: number, topicId: number, partition: number): Uint8Array =>
  ownedPartitionKey(6, producerId, topicId, partition)

export const transactionKey = (producerId: number): Uint8Array => key(18, [], producerId)
export const transactionPartitionKey = (
  producerId: number,
  topicId: number,
  partition: number,
): Uint8Array => ownedPartitionKey(19, producerId, topicId, partition)

/** Partitions of a producer's transaction. */
export const transactionPartitionRange = (producerId: number): KeyRange => ({
  low: transactionPartitionKey(producerId, 0, 0),
  high: transactionPartitionKey(producerId, u32Max, u32Max),
})

export const groupKey = (groupId: number): Uint8Array => key(8, [], groupId)

export const groupOffsetKey = (groupId: number, topicId: number, partition: number): Uint8Array =>
  ownedPartitionKey(9, groupId, topicId, partition)

/** A name can be longer than a key. */
export const groupConfigKey = (group: string): Uint8Array =>
  Uint8Array.of(31, ...Buffer.from(new ContentHash().update(Buffer.from(group)).digest(), 'hex'))

export const shareGroupKey = (groupId: number): Uint8Array => key(12, [], groupId)
export const sharePartitionKey = (
  groupId: number,
  topicId: number,
  partition: number,
): Uint8Array => ownedPartitionKey(13, groupId, topicId, partition)

/** The key of a page of a share partition's records. */
export function sharePageKey(
  groupId: number,
  topicId: number,
  partition: number,
  page: number,
): Uint8Array {
  const bytes = new Uint8Array(25)
  bytes.set(ownedPartitionKey(17, groupId, topicId, partition))
  putU64(bytes, 17, page)
  return bytes
}

/** The largest u32 in a key. */
const u32Max = 2 ** 32 - 1

interface KeyRange {
  readonly low: Uint8Array
  readonly high: Uint8Array
}

/** The key ranges of a topic's partitions and batches. */
export const topicRanges = (topicId: number): readonly KeyRange[] => [
  { low: partitionKey(topicId, 0), high: partitionKey(topicId, u32Max) },
  { low: batchKey(topicId, 0, 0), high: batchKey(topicId, u32Max, Number.MAX_SAFE_INTEGER) },
]

/** A group's committed offsets, for one topic or all. */
export const groupOffsetRange = (groupId: number, topicId?: number): KeyRange => ({
  low: groupOffsetKey(groupId, topicId ?? 0, 0),
  high: groupOffsetKey(groupId, topicId ?? u32Max, u32Max),
})

/** A share group's partitions and record pages, for one topic or all. */
export const shareGroupRanges = (groupId: number, topicId?: number): readonly KeyRange[] => [
  {
    low: sharePartitionKey(groupId, topicId ?? 0, 0),
    high: sharePartitionKey(groupId, topicId ?? u32Max, u32Max),
  },
  {
    low: sharePageKey(groupId, topicId ?? 0, 0, 0),
    high: sharePageKey(groupId, topicId ?? u32Max, u32Max, Number.MAX_SAFE_INTEGER),
  },
]

export const apiKeyKey = (id: string): Uint8Array => textKey(14, id)
export const aclKey = (id: number): Uint8Array => key(15, [], id)
export const quotaKey = (principal: string): Uint8Array => textKey(16, principal)
export const clientQuotaKey = (entity: string): Uint8Array => textKey(26, entity)
export const scramCredentialKey = (name: string): Uint8Array => textKey(27, name)
export const revocationKey = (minter: string, subject: string): Uint8Array =>
  textKey(28, `${minter}\0${subject}`)

/** All rows of the security registry. */
export const securityRanges: readonly KeyRange[] = [14, 15, 16, 26, 27, 28].map(prefixRange)

/** Sorts in log order. */
export function locationKey(lsn: number, start: number): Uint8Array {
  const bytes = new Uint8Array(13)
  bytes[0] = 10
  putU64(bytes, 1, lsn)
  putU32(bytes, 9, start)
  return bytes
}

/** Decodes a location key. */
export function locationOfKey(bytes: Uint8Array): { readonly lsn: number; readonly start: number } {
  return { lsn: readU64(bytes, 1), start: getU32(bytes, 9) }
}

export const journalKey = (row: number): Uint8Array => key(22, [row])

/** Sorts after the state's keys and before those of the change log. */
export const changeLogStart = Uint8Array.of(255)
export const changeLogKey = (n: number): Uint8Array => Uint8Array.of(255, ...key(0, [], n))
export const changeLogHeadKey = Uint8Array.of(255, 1)

export const windowKey = Uint8Array.of(30, 0)
export const restorePointKey = (lsn: number): Uint8Array => Uint8Array.of(30, ...key(1, [], lsn))
export const restorePointRange = {
  low: restorePointKey(0),
  high: restorePointKey(Number.MAX_SAFE_INTEGER),
}
export const eventKey = (id: number): Uint8Array => Uint8Array.of(30, ...key(2, [], id))
export const eventRange = { low: eventKey(0), high: eventKey(Number.MAX_SAFE_INTEGER) }

export const operationsKey = Uint8Array.of(30, 3)
export const operationKey = (id: number): Uint8Array => Uint8Array.of(30, ...key(4, [], id))
export const operationRange = { low: operationKey(0), high: operationKey(Number.MAX_SAFE_INTEGER) }

export const markKey = (lsn: number): Uint8Array => key(11, [], lsn)

/** All keys with one prefix byte. */
export function prefixRange(prefix: number): {
  low: Uint8Array
  high: Uint8Array
} {
  const high = new Uint8Array(32).fill(0xff)
  high[0] = prefix
  return { low: Uint8Array.of(prefix), high }
}

/** The partition inside a batch key. */
export function partitionOfKey(bytes: Uint8Array): {
  readonly topicId: number
  readonly partition: number
} {
  return { topicId: getU32(bytes, 1), partition: getU32(bytes, 5) }
}

/** The base offset inside a batch key. */
export function baseOfKey(bytes: Uint8Array): number {
  return readU64(bytes, 9)
}

/** The key of a per-partition row. One commit may need ten thousand, so this allocates only the result. */
function ownedPartitionKey(
  prefix: number,
  owner: number,
  topicId: number,
  partition: number,
): Uint8Array {
  const bytes = new Uint8Array(17)
  bytes[0] = prefix
  putU64(bytes, 1, owner)
  putU32(bytes, 9, topicId)
  putU32(bytes, 13, partition)
  return bytes
}

function textKey(prefix: number, text: string): Uint8Array {
  return Uint8Array.of(prefix, ...new TextEncoder().encode(text))
}

function key(prefix: number, words: readonly number[], long?: number): Uint8Array {
  const bytes = new Uint8Array(1 + words.length * 4 + (long === undefined ? 0 : 8))
  bytes[0] = prefix
  let at = 1
  for (const word of words) {
    putU32(bytes, at, word)
    at += 4
  }
  if (long !== undefined) putU64(bytes, at, long)
  return bytes
}
