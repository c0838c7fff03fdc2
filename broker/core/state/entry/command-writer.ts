// Measures and encodes commands; command-format.ts defines the layout.

import { packFrame } from '../../../../wire/frames/frame.ts'
import type { Command } from '../commands.ts'
import { removedLength } from '../restore/commands.ts'
import { type BatchSummary, summaryBytes, writeSummary } from './batch-summary.ts'
import {
  ackPublishCode,
  actionPublishCode,
  commandHeaderBytes,
  conditionalPublishCode,
  delayingAcquireCode,
  flagDetached,
  flagInline,
  flagJoins,
  flagPresent,
  mappedProduceCode,
  mappedPublishCode,
  moveHeaderBytes,
  produceHeaderBytes,
  publishCommitCode,
  publishedHeaderBytes,
  publishHeaderBytes,
  restoredHeaderBytes,
  restoreHeaderBytes,
  typeCodes,
} from './command-format.ts'
import type { EntryWriter } from './entry-writer.ts'

type Of<T extends Command['type']> = Command & { readonly type: T }

interface CommandBatch {
  readonly batch: Uint8Array
  readonly header?: BatchSummary
}

/** Below this average batch size, summaries would add more than a quarter to the log. */
const detachedBytesMin = 4 * summaryBytes

export function batchesOf(command: Command): readonly CommandBatch[] {
  if (command.type === 'produce') return [command]
  if (command.type === 'publish') return command.batches
  if (command.type === 'relocate') return command.moves
  return command.type === 'restoreBatches' ? command.items : []
}

function isInline(command: Command): boolean {
  return (command as { readonly inline?: true }).inline === true
}

/** At most how many rows applications read or write for a command. */
export function rowsOf(command: Command): number {
  if (command.type === 'application') return command.rows ?? 1
  const checked =
    command.type === 'publish' ? (command.conditions?.rows ?? 0) + (command.action?.rows ?? 0) : 0
  if (!isInline(command)) return checked
  return batchesOf(command).reduce((sum, { header }) => sum + (header?.count ?? 0), checked)
}

/** The bytes that a command would move to the entry's body; 0 if its batches should stay in the head. */
export function detachableBytes(command: Command): number {
  if (isInline(command)) return 0
  const batches = batchesOf(command)
  let bytes = 0
  for (const { batch } of batches) bytes += batch.length
  return bytes >= batches.length * detachedBytesMin ? bytes : 0
}

/** The bytes that detaching adds to a command. */
export function summariesBytes(command: Command): number {
  if (command.type === 'produce') return 4 + summaryBytes
  return batchesOf(command).reduce((sum, { batch }) => sum + (batch.length && summaryBytes), 0)
}

/** Encoded size of a command that is not detached, with its header. Used for backpressure and entry size limits. */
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
      command.batches.reduce((sum, b) => sum + publishedHeaderBytes + b.batch.length, 0)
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
      (command.leaderEpoch === undefined ? 0 : 4) +
      command.items.reduce((sum, { batch }) => sum + restoredHeaderBytes + batch.length, 0)
    )
  return commandHeaderBytes + packControl(command).length
}

/** Caches packed control commands and publish prefixes between measuring and encoding them. */
const packedMaps = new WeakMap<Command, Uint8Array>()

/** Packs a control command as a msgpack map. Call it in advance to spread the cost of proposing many commands. */
export function packControl(command: Command): Uint8Array {
  return packedMaps.getOrInsertComputed(command, () => packFrame(controlFields(command)))
}

/**
 * With a `body`, the command is detached.
 * @returns the byte offset of each batch in the entry
 */
export function writeCommand(writer: EntryWriter, command: Command, body?: EntryWriter): number[] {
  if (command.type === 'produce') return writeProduce(writer, command, body)
  if (command.type === 'publish') return writePublish(writer, command, body)
  if (command.type === 'relocate') return writeRelocate(writer, command, body)
  if (command.type === 'restoreBatches') return writeRestored(writer, command, body)
  writeHeader(writer, command, controlCode(command), 0)
  writer.bytes(packControl(command))
  packedMaps.delete(command)
  return []
}

function writeHeader(
  writer: EntryWriter,
  command: Command,
  code: number,
  flags: number,
  body?: EntryWriter,
): void {
  const change = body === undefined ? 0 : summariesBytes(command) - detachableBytes(command)
  writer.reserve(commandHeaderBytes)
  writer.u8(code)
  writer.u8(flags + (body === undefined ? 0 : flagDetached) + (isInline(command) ? flagInline : 0))
  writer.u16(0)
  writer.u32(commandBytes(command) + change - commandHeaderBytes)
}

/** @returns the byte offset of the batch in the entry */
function writeBatch(writer: EntryWriter, { batch, header }: CommandBatch, body = writer): number {
  if (body !== writer && batch.length > 0) writeSummary(writer, header as BatchSummary)
  const start = body.position
  body.bytes(batch)
  return start
}

function writeProduce(writer: EntryWriter, command: Of<'produce'>, body?: EntryWriter): number[] {
  const code = command.partitions === undefined ? typeCodes.produce : mappedProduceCode
  const flags =
    (command.expect === undefined ? 0 : flagPresent) + (command.joins === true ? flagJoins : 0)
  writeHeader(writer, command, code, flags, body)
  writer.reserve(produceHeaderBytes + 8)
  writer.u32(command.topicId)
  writer.u32(command.partition)
  writer.u64(command.expect ?? 0)
  if (command.partitions !== undefined) writer.u32(command.partitions)
  if (body !== undefined) writer.u32(command.batch.length)
  return [writeBatch(writer, command, body)]
}

function writePublish(writer: EntryWriter, command: Of<'publish'>, body?: EntryWriter): number[] {
  const flags = command.producer === undefined ? 0 : flagPresent
  writeHeader(writer, command, publishCode(command), flags, body)
  const prefix = publishPrefix(command)
  if (prefix !== undefined) {
    writer.bytes(prefix)
    packedMaps.delete(command)
  }
  writer.reserve(publishHeaderBytes + command.expect.length * 16)
  writer.u64(command.producer?.id ?? 0)
  writer.u32(command.producer?.epoch ?? 0)
  writer.u32(command.producer?.sequence ?? 0)
  writer.u32(command.batches.length)
  writer.u32(command.expect.length)
  for (const expectation of command.expect) {
    writer.u32(expectation.topicId)
    writer.u32(expectation.partition)
    writer.u64(expectation.offset)
  }
  return command.batches.map(published => {
    writer.reserve(publishedHeaderBytes)
    writer.u32(published.topicId)
    writer.u32(published.partition)
    writer.u32(published.batch.length)
    return writeBatch(writer, published, body)
  })
}

function writeRelocate(writer: EntryWriter, command: Of<'relocate'>, body?: EntryWriter): number[] {
  writeHeader(writer, command, typeCodes.relocate, 0, body)
  writer.reserve(4)
  writer.u32(command.moves.length)
  return command.moves.map(move => {
    writer.reserve(moveHeaderBytes)
    writer.u32(move.topicId)
    writer.u32(move.partition)
    writer.u64(move.base)
    writer.u64(move.lsn)
    writer.u32(move.start)
    writer.u32(move.batch.length)
    return writeBatch(writer, move, body)
  })
}

function writeRestored(
  writer: EntryWriter,
  command: Of<'restoreBatches'>,
  body?: EntryWriter,
): number[] {
  const { leaderEpoch } = command
  const flags = leaderEpoch === undefined ? 0 : flagPresent
  writeHeader(writer, command, typeCodes.restoreBatches, flags, body)
  writer.reserve(restoreHeaderBytes)
  writer.u32(command.topicId)
  writer.u32(command.partition)
  writer.u64(command.after)
  writer.u32(command.items.length)
  const starts = command.items.map(item => {
    writer.reserve(restoredHeaderBytes)
    writer.u64(item.offset)
    writer.u64(item.next)
    writer.u64(item.timestamp)
    writer.u32(item.removed === true ? removedLength : (item.jumpMark ?? item.batch.length))
    return writeBatch(writer, item, body)
  })
  if (leaderEpoch !== undefined) {
    writer.reserve(4)
    writer.u32(leaderEpoch)
  }
  return starts
}

function publishCode({ maps, commit, ack, conditions, action }: Of<'publish'>): number {
  if (action !== undefined) return actionPublishCode
  if (conditions !== undefined) return conditionalPublishCode
  if (ack !== undefined) return ackPublishCode
  if (maps !== undefined) return mappedPublishCode
  return commit === undefined ? typeCodes.publish : publishCommitCode
}

/** The prefix of a publish that carries more than batches: u32 length, msgpack map. */
function publishPrefix(command: Of<'publish'>): Uint8Array | undefined {
  const code = publishCode(command)
  if (code === typeCodes.publish) return undefined
  const known = packedMaps.get(command)
  if (known !== undefined) return known
  const { maps, commit, ack, conditions: all, action: given, event } = command
  const action = given && { code: given.code, payload: given.payload, batches: given.batches }
  const conditions = all && { application: all.application, payload: all.payload }
  const fields: Record<string, unknown> =
    code === publishCommitCode
      ? { ...commit }
      : definedFields({ maps, commit, ack, conditions, action, event })
  const map = packFrame(fields)
  const bytes = Buffer.allocUnsafe(4 + map.length)
  bytes.writeUInt32BE(map.length)
  bytes.set(map, 4)
  packedMaps.set(command, bytes)
  return bytes
}

function controlCode(command: Command): number {
  if (command.type === 'application') return command.code
  const isDelaying = command.type === 'acquireRecords' && command.unfinishedMax !== undefined
  return isDelaying ? delayingAcquireCode : typeCodes[command.type]
}

/** The msgpack fields of a control command: everything but its type. */
function controlFields(command: Command): Record<string, unknown> {
  if (command.type === 'application')
    return definedFields({
      payload: command.payload,
      producer: command.producer,
      event: command.event,
    })
  const { type: _type, ...fields } = command
  return definedFields(fields)
}

function definedFields(fields: Readonly<Record<string, unknown>>): Record<string, unknown> {
  const defined: Record<string, unknown> = {}
  for (const key of Object.keys(fields)) if (fields[key] !== undefined) defined[key] = fields[key]
  return defined
}
