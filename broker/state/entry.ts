// The encoding of a log entry, which is one group commit of the broker (architecture.md 5.1). All big-endian.
//
//   entry:    0 u8 magic 0xE1   1 u8 version     2 u16 flags (bit 0: opens a session)   4 u32 command count
//             8 u64 session     16 u64 sequence  24 u64 stamp, ms                       32 commands …
//   command:  0 u8 type   1 u8 flags   2 u16 zero   4 u32 payload length   8 payload
//             flags: bit 0: has an expected offset (produce) or a producer (publish); bit 1: joins a transaction
//
// Payloads:
//
//   produce:  0 u32 topic id   4 u32 partition   8 u64 expected offset   16 batch
//   produce with a partition count (type 40):   as produce, with 16 u32 partitions   20 batch
//   publish:  0 u64 producer id   8 u32 epoch   12 u32 sequence   16 u32 batches   20 u32 expectations
//             24 expectations { u32 topic id, u32 partition, u64 offset } …
//             then batches { u32 topic id, u32 partition, u32 length, batch } …
//   publish with an offset commit (type 23):   0 u32 length   4 msgpack map of the commit, then as publish
//   publish with partition counts (type 41) or an acknowledgment (type 50):
//             0 u32 length   4 msgpack map { maps, commit, ack }, then as publish
//   relocate: 0 u32 moves
//             4 { u32 topic id, u32 partition, u64 base offset, u64 old LSN, u32 old start, u32 length, batch } …
//   restoreBatches (type 60):   0 u32 topic id   4 u32 partition   8 u64 preceding offset   16 u32 batches
//             20 { u64 offset, u64 next offset, u64 append time, u32 length, batch } …
//   others:   one msgpack map; acquireRecords with `unfinishedMax` has type 67
//
// Large batches remain views of the request frame, so they reach `writev` without a copy.
//
// In version 2, consumer groups are rebalanced once per entry; in version 1, once per command. An unknown version or
// type stops the node, because guessing would make brokers diverge.

import { batchHeaderBytes } from '../../wire/batches/batch.ts'
import { getU64 } from '../../wire/bytes/u64.ts'
import { viewOf } from '../../wire/bytes/view.ts'
import { packFrame } from '../../wire/frames/frame.ts'
import { readStoredHeader } from '../batches/stored-batch.ts'
import type {
  Command,
  CommandType,
  EntryHeader,
  Expectation,
  LocatedCommand,
  Move,
  ParsedEntry,
  PartitionBatch,
} from './commands.ts'
import { copyBelowBytes, EntryWriter } from './entry-writer.ts'
import { featureLevel } from './feature-level.ts'
import type { ProducerIdentity } from './producer-identity.ts'
import { type RestoredBatch, removedLength } from './restore/commands.ts'
import { unpackTrusted } from './trusted-frame.ts'

const magic = 0xe1
const version = 1
const batchedRebalanceVersion = 2
const flagOpens = 1
const flagPresent = 1
const flagJoins = 2
export const entryHeaderBytes = 32
const commandHeaderBytes = 8
const produceHeaderBytes = 16
const publishHeaderBytes = 24
const moveHeaderBytes = 32
const restoreHeaderBytes = 20
const restoredHeaderBytes = 28
/** A typical size of commands other than `produce`. */
const otherCommandBytes = 256
/** A publish that carries consumed offsets. */
const publishCommitCode = 23
/** A produce or publish that carries the partition count that the client used. */
const mappedProduceCode = 40
const mappedPublishCode = 41
/** A publish that acknowledges records of a share group. */
const ackPublishCode = 50
/** An acquire that excludes delayed records from the lock limit. Its own code stops brokers that would count them. */
const delayingAcquireCode = 67

const typeCodes: Readonly<Record<CommandType, number>> = {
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
  finalizeLevel: 90,
}
const typeNames = new Map(
  Object.entries(typeCodes).map(([name, code]) => [code, name as CommandType]),
)
typeNames.set(publishCommitCode, 'publish')
typeNames.set(mappedProduceCode, 'produce')
typeNames.set(mappedPublishCode, 'publish')
typeNames.set(ackPublishCode, 'publish')
typeNames.set(delayingAcquireCode, 'acquireRecords')

/** An entry that this version cannot read: the node must stop rather than diverge. */
export class EntryFormatError extends Error {
  override readonly name = 'EntryFormatError'
  readonly code = 'ENTRY_FORMAT'
}

export interface EncodedEntry {
  /** The header and commands. Large batches are views of the caller's buffers. */
  readonly buffers: Uint8Array[]
  readonly bytes: number
  readonly parsed: ParsedEntry
}

/** Encoded size of a command, including its header. Used for backpressure and entry size limits. */
export function commandBytes(command: Command): number {
  if (command.type === 'produce')
    return (
      commandHeaderBytes +
      produceHeaderBytes +
      (command.partitions === undefined ? 0 : 4) +
      command.batch.length
    )
  if (command.type === 'publish')
    return (
      commandHeaderBytes +
      publishHeaderBytes +
      (publishPrefix(command)?.length ?? 0) +
      command.expect.length * 16 +
      command.batches.reduce((sum, b) => sum + 12 + b.batch.length, 0)
    )
  if (command.type === 'relocate')
    return (
      commandHeaderBytes +
      4 +
      command.moves.reduce((sum, move) => sum + moveHeaderBytes + move.batch.length, 0)
    )
  if (command.type === 'restoreBatches')
    return (
      commandHeaderBytes +
      restoreHeaderBytes +
      command.items.reduce((sum, { batch }) => sum + restoredHeaderBytes + batch.length, 0)
    )
  return commandHeaderBytes + packControl(command).length
}

/** Caches packed control commands between measuring and encoding them. */
const packedControls = new WeakMap<Command, Uint8Array>()

/** Packs a control command as a msgpack map. Call it in advance to spread the cost of proposing many commands. */
export function packControl(command: Command): Uint8Array {
  const known = packedControls.get(command)
  if (known !== undefined) return known
  const packed = packFrame(controlFields(command))
  packedControls.set(command, packed)
  return packed
}

/** Encodes one entry. Only small batches are copied. */
export function encodeEntry(header: EntryHeader, commands: readonly Command[]): EncodedEntry {
  const writer = new EntryWriter(expectedChunkBytes(commands))
  writer.reserve(entryHeaderBytes)
  writer.u8(magic)
  writer.u8(header.together === true ? batchedRebalanceVersion : version)
  writer.u16(header.session < 0 ? flagOpens : 0)
  writer.u32(commands.length)
  writer.u64(Math.max(header.session, 0))
  writer.u64(header.sequence)
  writer.u64(header.stamp)
  const located = commands.map(command => writeCommand(writer, command))
  writer.finish()
  const bytes = writer.position
  return { buffers: writer.buffers, bytes, parsed: { header, bytes, commands: located } }
}

/** The bytes that the writer will copy: an upper bound for `produce`, and a guess for other commands. */
function expectedChunkBytes(commands: readonly Command[]): number {
  let bytes = entryHeaderBytes
  for (const command of commands) {
    const length = command.type === 'produce' ? command.batch.length : otherCommandBytes
    bytes += commandHeaderBytes + produceHeaderBytes + 4 + (length < copyBelowBytes ? length : 0)
  }
  return bytes
}

/** Parses an entry read from the log. Batches are views of `bytes`. @throws EntryFormatError */
export function parseEntry(bytes: Uint8Array): ParsedEntry {
  try {
    return parse(bytes)
  } catch (cause) {
    if (cause instanceof EntryFormatError) throw cause
    // A read past the end, or an invalid batch or map.
    throw new EntryFormatError(`corrupt entry: ${(cause as Error).message}`, { cause })
  }
}

function parse(bytes: Uint8Array): ParsedEntry {
  const view = viewOf(bytes)
  if (bytes.length < entryHeaderBytes || view.getUint8(0) !== magic)
    throw new EntryFormatError('not a Logloom entry: bad magic')
  if (view.getUint8(1) !== version && view.getUint8(1) !== batchedRebalanceVersion)
    throw new EntryFormatError(
      `entry version ${view.getUint8(1)} is newer than this broker supports (${batchedRebalanceVersion})`,
    )
  const header = {
    session: (view.getUint16(2) & flagOpens) === 0 ? safeU64(view, 8) : -1,
    sequence: safeU64(view, 16),
    stamp: safeU64(view, 24),
    ...(view.getUint8(1) === batchedRebalanceVersion ? { together: true } : {}),
  }
  const commands: LocatedCommand[] = []
  let at = entryHeaderBytes
  for (let n = view.getUint32(4); n > 0; n--) {
    const length = view.getUint32(at + 4)
    commands.push(parseCommand(bytes, view, at, length))
    at += commandHeaderBytes + length
  }
  if (at !== bytes.length)
    throw new EntryFormatError(`entry has ${bytes.length - at} trailing bytes`)
  return { header, bytes: bytes.length, commands }
}

/** Reads a u64 that must be a safe integer. */
function safeU64(view: DataView, at: number): number {
  const value = getU64(view, at)
  if (Number.isSafeInteger(value)) return value
  throw new EntryFormatError(`the number at byte ${at} exceeds 2^53 - 1`)
}

/** Checks that the parts of a command fill it exactly. */
function checkEnd(at: number, end: number): void {
  if (at === end) return
  throw new EntryFormatError(`a command ends at byte ${at} instead of ${end}`)
}

/** Also reserves `reserve` bytes for the fields that follow. */
function writeHeader(writer: EntryWriter, command: Command, code: number, flags = 0, reserve = 0) {
  writer.reserve(commandHeaderBytes + reserve)
  writer.u8(code)
  writer.u8(flags)
  writer.u16(0)
  writer.u32(commandBytes(command) - commandHeaderBytes)
}

function writeProduce(writer: EntryWriter, command: Produce): LocatedCommand {
  const code = command.partitions === undefined ? typeCodes.produce : mappedProduceCode
  const flags =
    (command.expect === undefined ? 0 : flagPresent) + (command.joins === true ? flagJoins : 0)
  writeHeader(writer, command, code, flags, produceHeaderBytes + 4)
  writer.u32(command.topicId)
  writer.u32(command.partition)
  writer.u64(command.expect ?? 0)
  if (command.partitions !== undefined) writer.u32(command.partitions)
  const batchStarts = [writer.position]
  writer.bytes(command.batch)
  return { command, batchStarts }
}

function writeCommand(writer: EntryWriter, command: Command): LocatedCommand {
  if (command.type === 'produce') return writeProduce(writer, command)
  const batchStarts: number[] = []
  if (command.type === 'publish') {
    const flags = command.producer === undefined ? 0 : flagPresent
    writeHeader(writer, command, publishCode(command), flags)
    const prefix = publishPrefix(command)
    if (prefix !== undefined) writer.bytes(prefix)
    writer.reserve(publishHeaderBytes + command.expect.length * 16)
    writer.u64(command.producer?.id ?? 0)
    writer.u32(command.producer?.epoch ?? 0)
    writer.u32(command.producer?.sequence ?? 0)
    writer.u32(command.batches.length)
    writer.u32(command.expect.length)
    for (const e of command.expect) {
      writer.u32(e.topicId)
      writer.u32(e.partition)
      writer.u64(e.offset)
    }
    for (const b of command.batches) {
      writer.reserve(12)
      writer.u32(b.topicId)
      writer.u32(b.partition)
      writer.u32(b.batch.length)
      batchStarts.push(writer.position)
      writer.bytes(b.batch)
    }
  } else if (command.type === 'relocate') {
    writeHeader(writer, command, typeCodes.relocate, 0, 4)
    writer.u32(command.moves.length)
    for (const move of command.moves) {
      writer.reserve(moveHeaderBytes)
      writer.u32(move.topicId)
      writer.u32(move.partition)
      writer.u64(move.base)
      writer.u64(move.lsn)
      writer.u32(move.start)
      writer.u32(move.batch.length)
      batchStarts.push(writer.position)
      writer.bytes(move.batch)
    }
  } else if (command.type === 'restoreBatches') {
    writeHeader(writer, command, typeCodes.restoreBatches, 0, restoreHeaderBytes)
    writer.u32(command.topicId)
    writer.u32(command.partition)
    writer.u64(command.after)
    writer.u32(command.items.length)
    for (const item of command.items) {
      writer.reserve(restoredHeaderBytes)
      writer.u64(item.offset)
      writer.u64(item.next)
      writer.u64(item.timestamp)
      writer.u32(item.removed === true ? removedLength : item.batch.length)
      batchStarts.push(writer.position)
      writer.bytes(item.batch)
    }
  } else {
    writeHeader(writer, command, controlCode(command))
    writer.bytes(packControl(command))
    packedControls.delete(command)
  }
  return { command, batchStarts }
}

function parseCommand(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  length: number,
): LocatedCommand {
  const type = typeNames.get(view.getUint8(at))
  const flags = view.getUint8(at + 1)
  if (type === undefined)
    throw new EntryFormatError(
      `command type ${view.getUint8(at)} is newer than this broker supports`,
    )
  const start = at + commandHeaderBytes
  const end = start + length
  if (end > bytes.length) throw new EntryFormatError('a command extends past the end of its entry')
  if (type === 'produce') {
    const isMapped = view.getUint8(at) === mappedProduceCode
    const batchStart = start + produceHeaderBytes + (isMapped ? 4 : 0)
    const batch = bytes.subarray(batchStart, end)
    const expect = flags & flagPresent ? safeU64(view, start + 8) : undefined
    return {
      command: {
        type,
        ...(expect === undefined ? {} : { expect }),
        ...(isMapped ? { partitions: view.getUint32(start + produceHeaderBytes) } : {}),
        ...(flags & flagJoins ? { joins: true } : {}),
        ...partitionBatch(view, start, batch),
      },
      batchStarts: [batchStart],
    }
  }
  if (type === 'publish' && view.getUint8(at) !== typeCodes.publish) {
    const body = start + 4 + view.getUint32(start)
    const prefix = unpackTrusted(bytes.subarray(start + 4, body))
    const extra = view.getUint8(at) === publishCommitCode ? { commit: prefix } : prefix
    const { command, batchStarts } = parsePublish(bytes, view, body, end, flags)
    // Fields read from the bytes after the map take precedence.
    return { command: { ...extra, ...command }, batchStarts }
  }
  if (type === 'publish') return parsePublish(bytes, view, start, end, flags)
  if (type === 'relocate') return parseRelocate(bytes, view, start, end)
  if (type === 'restoreBatches') return parseRestored(bytes, view, start, end)
  const command = { ...unpackTrusted(bytes.subarray(start, end)), type } as Command
  if (command.type === 'finalizeLevel' && !(command.level <= featureLevel))
    throw new EntryFormatError(
      `feature level ${command.level} is newer than this broker supports (${featureLevel})`,
    )
  return { command, batchStarts: [] }
}

type Produce = Command & { readonly type: 'produce' }
type Publish = Command & { readonly type: 'publish' }

function publishCode({ maps, commit, ack }: Publish): number {
  if (ack !== undefined) return ackPublishCode
  if (maps !== undefined) return mappedPublishCode
  return commit === undefined ? typeCodes.publish : publishCommitCode
}

/** The prefix of a publish that carries more than batches: u32 length, msgpack map. */
function publishPrefix({ maps, commit, ack }: Publish): Uint8Array | undefined {
  if (maps === undefined && commit === undefined && ack === undefined) return undefined
  const isCommitOnly = maps === undefined && ack === undefined
  const fields: Record<string, unknown> = isCommitOnly
    ? { ...commit }
    : definedFields({ maps, commit, ack })
  const map = packFrame(fields)
  const bytes = new Uint8Array(4 + map.length)
  new DataView(bytes.buffer).setUint32(0, map.length)
  bytes.set(map, 4)
  return bytes
}

function parsePublish(
  bytes: Uint8Array,
  view: DataView,
  start: number,
  end: number,
  flags: number,
): LocatedCommand {
  const producer: ProducerIdentity | undefined =
    flags & flagPresent
      ? {
          id: safeU64(view, start),
          epoch: view.getUint32(start + 8),
          sequence: view.getUint32(start + 12),
        }
      : undefined
  const batchCount = view.getUint32(start + 16)
  const expect: Expectation[] = []
  let at = start + publishHeaderBytes
  for (let n = view.getUint32(start + 20); n > 0; n--, at += 16)
    expect.push({
      topicId: view.getUint32(at),
      partition: view.getUint32(at + 4),
      offset: safeU64(view, at + 8),
    })
  const batches: PartitionBatch[] = []
  const batchStarts: number[] = []
  for (let n = batchCount; n > 0; n--) {
    const length = view.getUint32(at + 8)
    batchStarts.push(at + 12)
    batches.push(partitionBatch(view, at, bytes.subarray(at + 12, at + 12 + length)))
    at += 12 + length
  }
  checkEnd(at, end)
  return {
    command: { type: 'publish', ...(producer === undefined ? {} : { producer }), batches, expect },
    batchStarts,
  }
}

function parseRelocate(
  bytes: Uint8Array,
  view: DataView,
  start: number,
  end: number,
): LocatedCommand {
  const moves: Move[] = []
  const batchStarts: number[] = []
  let at = start + 4
  for (let n = view.getUint32(start); n > 0; n--) {
    const length = view.getUint32(at + 28)
    const batchStart = at + moveHeaderBytes
    const batch = bytes.subarray(batchStart, batchStart + length)
    moves.push({
      topicId: view.getUint32(at),
      partition: view.getUint32(at + 4),
      base: safeU64(view, at + 8),
      lsn: safeU64(view, at + 16),
      start: view.getUint32(at + 24),
      batch,
      ...(length === 0 ? {} : { header: readStoredHeader(batch) }),
    })
    batchStarts.push(batchStart)
    at = batchStart + length
  }
  checkEnd(at, end)
  return { command: { type: 'relocate', moves }, batchStarts }
}

function parseRestored(
  bytes: Uint8Array,
  view: DataView,
  start: number,
  end: number,
): LocatedCommand {
  const items: RestoredBatch[] = []
  const batchStarts: number[] = []
  let at = start + restoreHeaderBytes
  for (let n = view.getUint32(start + 16); n > 0; n--) {
    const stated = view.getUint32(at + 24)
    const isRemoved = stated === removedLength
    const length = isRemoved ? 0 : stated
    const batchStart = at + restoredHeaderBytes
    const batch = bytes.subarray(batchStart, batchStart + length)
    items.push({
      offset: safeU64(view, at),
      next: safeU64(view, at + 8),
      timestamp: safeU64(view, at + 16),
      batch,
      ...(isRemoved ? { removed: true as const } : {}),
      ...(length === 0 ? {} : { header: readStoredHeader(batch) }),
    })
    batchStarts.push(batchStart)
    at = batchStart + length
  }
  checkEnd(at, end)
  const command = {
    type: 'restoreBatches' as const,
    topicId: view.getUint32(start),
    partition: view.getUint32(start + 4),
    after: safeU64(view, start + 8),
    items,
  }
  return { command, batchStarts }
}

function partitionBatch(view: DataView, at: number, batch: Uint8Array): PartitionBatch {
  if (batch.length < batchHeaderBytes)
    throw new EntryFormatError('a batch is shorter than its header')
  return {
    topicId: view.getUint32(at),
    partition: view.getUint32(at + 4),
    batch,
    header: readStoredHeader(batch),
  }
}

function controlCode(command: Command): number {
  const isDelaying = command.type === 'acquireRecords' && command.unfinishedMax !== undefined
  return isDelaying ? delayingAcquireCode : typeCodes[command.type]
}

/** The msgpack fields of a control command: everything but its type. */
function controlFields(command: Command): Record<string, unknown> {
  const { type: _type, ...fields } = command
  return definedFields(fields)
}

function definedFields(fields: Readonly<Record<string, unknown>>): Record<string, unknown> {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined))
}

/** Whether the entry holds only relocated or restored batches. */
export function hasOnlyOldBatches({ parsed: { commands } }: EncodedEntry): boolean {
  return commands.every(({ command: { type } }) => type === 'relocate' || type === 'restoreBatches')
}

/** Number of records that an entry appends. */
export function recordsIn(entry: EncodedEntry): number {
  let records = 0
  for (const { command } of entry.parsed.commands) {
    if (command.type === 'produce') records += command.header.count
    else if (command.type === 'publish') for (const b of command.batches) records += b.header.count
    else if (command.type === 'restoreBatches')
      for (const { header } of command.items) records += header?.count ?? 0
  }
  return records
}
