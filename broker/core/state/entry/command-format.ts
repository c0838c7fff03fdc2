// The encoding of the commands in a log entry (entry.ts). All big-endian.
//
//   command:  0 u8 type   1 u8 flags   2 u16 zero   4 u32 payload length   8 payload
//             flags: bit 0: has an expected offset (produce), a producer (publish) or a leader epoch (restoreBatches);
//             bit 1: joins a transaction; bit 2: detached; bit 3: inline, so never detached
//
// Payloads:
//
//   produce:  0 u32 topic id   4 u32 partition   8 u64 expected offset   16 batch
//   produce with a partition count (type 40):   as produce, with 16 u32 partitions   20 batch
//   publish:  0 u64 producer id   8 u32 epoch   12 u32 sequence   16 u32 batches   20 u32 expectations
//             24 expectations { u32 topic id, u32 partition, u64 offset } …
//             then batches { u32 topic id, u32 partition, u32 length, batch } …
//   publish with an offset commit (type 23):   0 u32 length   4 msgpack map of the commit, then as publish
//   publish with partition counts (type 41), an acknowledgment (type 50), conditions (type 91) or an action (type 120):
//             0 u32 length   4 msgpack map { maps, commit, ack, conditions, action, event }, then as publish
//   relocate: 0 u32 moves
//             4 { u32 topic id, u32 partition, u64 base offset, u64 old LSN, u32 old start, u32 length, batch } …
//   restoreBatches (type 60):   0 u32 topic id   4 u32 partition   8 u64 preceding offset   16 u32 batches
//             20 { u64 offset, u64 next offset, u64 append time, u32 length, batch } …   [u32 leader epoch]
//   commands of applications (types from 128):   msgpack map { payload, producer, event }
//   others:   one msgpack map; acquireRecords with `unfinishedMax` has type 67
//
// The batches of a detached command are in the entry's body. In its payload, a summary (batch-summary.ts) replaces each
// batch that is not empty; in a produce, it follows a u32 length. Other commands keep their batches in the payload,
// where every broker reads them.

import type { CommandType } from '../commands.ts'

export const flagPresent = 1
export const flagJoins = 2
export const flagDetached = 4
export const flagInline = 8
export const commandHeaderBytes = 8
export const produceHeaderBytes = 16
export const publishHeaderBytes = 24
export const publishedHeaderBytes = 12
export const moveHeaderBytes = 32
export const restoreHeaderBytes = 20
export const restoredHeaderBytes = 28
/** A publish that carries consumed offsets. */
export const publishCommitCode = 23
/** A produce or publish that carries the partition count that the client used. */
export const mappedProduceCode = 40
export const mappedPublishCode = 41
/** A publish that acknowledges records of a share group. */
export const ackPublishCode = 50
/** A publish with conditions. Its own code stops brokers that would ignore them. */
export const conditionalPublishCode = 91
/** A publish with a command of an application. */
export const actionPublishCode = 120
export const firstApplicationCode = 128
/** An acquire that excludes delayed records from the lock limit. Its own code stops brokers that would count them. */
export const delayingAcquireCode = 67

type CoreType = Exclude<CommandType, 'application'>

export const typeCodes: Readonly<Record<CoreType, number>> = {
  produce: 1,
  publish: 2,
  createTopic: 3,
  deleteTopic: 4,
  alterTopic: 5,
  initProducer: 6,
  expireProducers: 7,
  trim: 8,
  open: 9,
  expire: 10,
  stamp: 11,
  void: 12,
  deleteRecords: 13,
  retain: 14,
  joinGroup: 15,
  leaveGroup: 16,
  detachMember: 17,
  releasePartitions: 18,
  commitOffsets: 19,
  resetOffsets: 20,
  deleteGroup: 21,
  sweepGroups: 22,
  attachMember: 24,
  relocate: 32,
  compacted: 33,
  compacting: 34,
  addPartitions: 42,
  openShareGroup: 45,
  acquireRecords: 46,
  acknowledgeRecords: 47,
  releaseRecords: 48,
  sweepShareGroups: 49,
  createToken: 51,
  revokeToken: 52,
  sweepTokens: 53,
  createAcls: 54,
  deleteAcls: 55,
  setQuota: 56,
  revokeSubject: 57,
  setClientQuota: 98,
  setScramCredential: 99,
  restoreBatches: 60,
  holdSnapshot: 61,
  releaseSnapshot: 62,
  restoreTopic: 63,
  restoreState: 64,
  finishRestore: 65,
  dropRestore: 66,
  initTransactions: 68,
  addToTransaction: 69,
  addOffsetsToTransaction: 70,
  endTransaction: 71,
  abortTransaction: 72,
  abortedRemoved: 73,
  arrangeClassicGroup: 80,
  commitClassicOffsets: 81,
  deleteOffsets: 82,
  markLeftTopics: 83,
  sweepGroupStatus: 84,
  deleteGroupTopics: 85,
  recordGroupStarts: 86,
  recordGroupError: 87,
  finalizeLevel: 90,
  setWindow: 100,
  restorePointPart: 101,
  addRestorePoint: 102,
  cutHistory: 103,
  recordEvent: 104,
  startRestore: 105,
  updateRestore: 106,
  indexBatches: 107,
  revealTopics: 108,
  endRestore: 109,
  forgetRestores: 110,
  reserveTrim: 111,
  recordSwitch: 125,
  reportClock: 122,
  correctTime: 123,
  beginTimeline: 124,
  alterGroupConfig: 116,
  deleteShareOffsets: 117,
}
export const typeNames = new Map(
  Object.entries(typeCodes).map(([name, code]) => [code, name as CoreType]),
)
typeNames.set(publishCommitCode, 'publish')
typeNames.set(mappedProduceCode, 'produce')
typeNames.set(mappedPublishCode, 'publish')
typeNames.set(ackPublishCode, 'publish')
typeNames.set(conditionalPublishCode, 'publish')
typeNames.set(actionPublishCode, 'publish')
typeNames.set(delayingAcquireCode, 'acquireRecords')

/** An entry that this version cannot read: the node must stop rather than diverge. */
export class EntryFormatError extends Error {
  override readonly name = 'EntryFormatError'
  readonly code = 'ENTRY_FORMAT'
}
