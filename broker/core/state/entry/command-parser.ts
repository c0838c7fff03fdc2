// Parses the commands of one entry, in order; command-format.ts defines the layout.

import { batchHeaderBytes } from '../../../../wire/batches/batch.ts'
import { getU64 } from '../../../../wire/bytes/u64.ts'
import { viewOf } from '../../../../wire/bytes/view.ts'
import { readStoredHeader } from '../../batches/stored-batch.ts'
import type { LocatedCommand, Move, ParsedCommand } from '../commands.ts'
import { featureLevel } from '../feature-level.ts'
import { removedLength } from '../restore/commands.ts'
import { isJumpMark } from '../topics/lost-ranges.ts'
import { unpackTrusted } from '../trusted-frame.ts'
import { readSummary, type SummarizedBatch, summaryBytes } from './batch-summary.ts'
import {
  commandHeaderBytes,
  EntryFormatError,
  firstApplicationCode,
  flagDetached,
  flagInline,
  flagJoins,
  flagPresent,
  mappedProduceCode,
  publishCommitCode,
  typeCodes,
  typeNames,
} from './command-format.ts'

export class CommandParser {
  /** The next byte to parse. */
  at: number
  /** The end of the detached batches so far. The body starts where the head ends. */
  bodyEnd: number
  private readonly head: Uint8Array
  private readonly view: DataView
  private flags = 0
  private batchStarts: number[] = []

  /** `head` is the whole entry if it has no body. */
  constructor(head: Uint8Array, at: number) {
    this.head = head
    this.view = viewOf(head)
    this.at = at
    this.bodyEnd = head.length
  }

  /** @throws EntryFormatError; RangeError past the end of the head */
  next(): LocatedCommand {
    const { at, view } = this
    const code = view.getUint8(at)
    const end = at + commandHeaderBytes + view.getUint32(at + 4)
    if (end > this.head.length)
      throw new EntryFormatError('a command extends past the end of its entry')
    this.flags = view.getUint8(at + 1)
    this.at += commandHeaderBytes
    this.batchStarts = []
    const command = this.payload(code, end)
    if (this.at !== end)
      throw new EntryFormatError(`a command ends at byte ${this.at} instead of ${end}`)
    if (!this.has(flagInline)) return { command, batchStarts: this.batchStarts }
    if (this.has(flagDetached)) throw new EntryFormatError('an inline command is detached')
    return { command: { inline: true, ...command } as ParsedCommand, batchStarts: this.batchStarts }
  }

  private payload(code: number, end: number): ParsedCommand {
    // The state machine knows which of these codes exist.
    if (code >= firstApplicationCode)
      return {
        ...unpackTrusted(this.bytes(end - this.at)),
        type: 'application',
        code,
      } as ParsedCommand
    const type = typeNames.get(code)
    if (type === undefined)
      throw new EntryFormatError(`command type ${code} is newer than this broker supports`)
    if (type === 'produce') return this.produce(code === mappedProduceCode, end)
    if (type === 'publish') return this.publish(code)
    if (type === 'relocate') return { type, moves: this.list(this.u32(), () => this.move()) }
    if (type === 'restoreBatches') return this.restoreBatches()
    const command = { ...unpackTrusted(this.bytes(end - this.at)), type } as ParsedCommand
    if (command.type === 'finalizeLevel' && !(command.level <= featureLevel))
      throw new EntryFormatError(
        `feature level ${command.level} is newer than this broker supports (${featureLevel})`,
      )
    return command
  }

  private produce(isMapped: boolean, end: number): ParsedCommand {
    const topicId = this.u32()
    const partition = this.u32()
    const expect = this.u64()
    const partitions = isMapped ? this.u32() : undefined
    const { batch, header } = this.batch(this.has(flagDetached) ? this.u32() : end - this.at)
    return {
      type: 'produce',
      topicId,
      partition,
      batch,
      header,
      ...(this.has(flagPresent) ? { expect } : undefined),
      ...(partitions === undefined ? undefined : { partitions }),
      ...(this.has(flagJoins) ? { joins: true } : undefined),
    }
  }

  private publish(code: number): ParsedCommand {
    const prefix = code === typeCodes.publish ? undefined : unpackTrusted(this.bytes(this.u32()))
    const producer = { id: this.u64(), epoch: this.u32(), sequence: this.u32() }
    const batchCount = this.u32()
    const expect = this.list(this.u32(), () => ({
      topicId: this.u32(),
      partition: this.u32(),
      offset: this.u64(),
    }))
    const batches = this.list(batchCount, () => ({
      topicId: this.u32(),
      partition: this.u32(),
      ...this.batch(this.u32()),
    }))
    const command: ParsedCommand = this.has(flagPresent)
      ? { type: 'publish', producer, batches, expect }
      : { type: 'publish', batches, expect }
    if (prefix === undefined) return command
    // Fields read from the bytes after the map take precedence.
    return Object.assign(code === publishCommitCode ? { commit: prefix } : prefix, command)
  }

  private move(): Move<SummarizedBatch> {
    return {
      topicId: this.u32(),
      partition: this.u32(),
      base: this.u64(),
      lsn: this.u64(),
      start: this.u32(),
      ...this.optionalBatch(this.u32()),
    }
  }

  private restoreBatches(): ParsedCommand {
    return {
      type: 'restoreBatches',
      topicId: this.u32(),
      partition: this.u32(),
      after: this.u64(),
      items: this.list(this.u32(), () => {
        const range = { offset: this.u64(), next: this.u64(), timestamp: this.u64() }
        const length = this.u32()
        if (isJumpMark(length)) return { ...range, ...this.optionalBatch(0), jumpMark: length }
        return length === removedLength
          ? { ...range, ...this.optionalBatch(0), removed: true }
          : { ...range, ...this.optionalBatch(length) }
      }),
      ...(this.has(flagPresent) && { leaderEpoch: this.u32() }),
    }
  }

  private optionalBatch(length: number): Pick<SummarizedBatch, 'batch'> {
    if (length > 0) return this.batch(length)
    this.batchStarts.push(this.has(flagDetached) ? this.bodyEnd : this.at)
    return { batch: this.bytes(0) }
  }

  private batch(length: number): SummarizedBatch {
    if (length < batchHeaderBytes) throw new EntryFormatError('a batch is shorter than its header')
    if (!this.has(flagDetached)) {
      this.batchStarts.push(this.at)
      const batch = this.bytes(length)
      return { batch, header: readStoredHeader(batch) }
    }
    const header = readSummary(this.view, this.at)
    this.at += summaryBytes
    this.batchStarts.push(this.bodyEnd)
    this.bodyEnd += length
    return { batch: { length }, header }
  }

  private has(flag: number): boolean {
    return (this.flags & flag) !== 0
  }

  private list<T>(count: number, parse: () => T): T[] {
    const items: T[] = []
    while (items.length < count) items.push(parse())
    return items
  }

  private bytes(length: number): Uint8Array {
    this.at += length
    return this.head.subarray(this.at - length, this.at)
  }

  private u32(): number {
    this.at += 4
    return this.view.getUint32(this.at - 4)
  }

  private u64(): number {
    this.at += 8
    return safeU64(this.view, this.at - 8)
  }
}

/** Reads a u64 that must be a safe integer. */
export function safeU64(view: DataView, at: number): number {
  const value = getU64(view, at)
  if (Number.isSafeInteger(value)) return value
  throw new EntryFormatError(`the number at byte ${at} exceeds 2^53 - 1`)
}
