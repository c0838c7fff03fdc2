// Splits an entry by partition, for the blocks and files that store each partition's batches together.
// The split decides only what a read costs: any split reads back as the same entry.

import type { Entry } from '../../../../loglets/contract.ts'
import { copyHead } from '../../../../loglets/entry-head.ts'
import { noKey, type Piece } from '../../../../loglets/pieces.ts'
import { frameKind, prefixBytes } from '../../../../loglets/striped/frame.ts'
import type { LocatedCommand } from '../commands.ts'
import { EntryFormatError } from './command-format.ts'
import { parseEntry } from './entry.ts'

/** This many bytes before a batch stay with it, because a read of adjacent batches includes the framing between. */
const framingBytesMax = 64
/** An entry is parsed from a contiguous copy. Up to this size they share a buffer, since new memory is slow to fill. */
const scratchBytes = 2 << 20

let scratch: Uint8Array | undefined

/** A piece for each batch. None if the entry is not the broker's, such as a part of a checkpoint or a filler. */
export function splitByPartition(entry: Entry): readonly Piece[] {
  const [first = new Uint8Array()] = entry
  const isFramed = first.length > 0 && frameKind(Buffer.concat(entry, prefixBytes + 1)) === 'data'
  const offset = isFramed ? prefixBytes : 0
  const bytes = entry.length === 1 ? first : copyHead(entry, offset, Infinity, 0, allocate)
  const batches: BatchPiece[] = []
  for (const command of parseCommands(bytes?.subarray(offset))) addBatches(command, offset, batches)
  // The batches in the head precede those in the body.
  batches.sort((a, b) => a.start - b.start)
  const pieces: Piece[] = []
  for (const batch of batches) {
    if (batch.start - (pieces.at(-1)?.end ?? 0) > framingBytesMax)
      pieces.push({ key: noKey, end: batch.start })
    pieces.push(batch)
  }
  return pieces
}

interface BatchPiece extends Piece {
  readonly start: number
}

function allocate(length: number): Uint8Array {
  if (length > scratchBytes) return Buffer.allocUnsafe(length)
  scratch ??= Buffer.allocUnsafe(scratchBytes)
  return scratch.subarray(0, length)
}

function parseCommands(bytes: Uint8Array | undefined): readonly LocatedCommand[] {
  try {
    return bytes === undefined ? [] : parseEntry(bytes).commands
  } catch (error) {
    // The bytes are stored as they are. If they should be an entry, apply reports that.
    if (error instanceof EntryFormatError) return []
    throw error
  }
}

function addBatches(
  { command, batchStarts }: LocatedCommand,
  offset: number,
  batches: BatchPiece[],
): void {
  const add = (
    i: number,
    topicId: number,
    partition: number,
    { length }: { length: number },
  ): void => {
    const start = offset + (batchStarts[i] as number)
    if (length > 0)
      batches.push({ key: partitionKey(topicId, partition), start, end: start + length })
  }
  if (command.type === 'produce') add(0, command.topicId, command.partition, command.batch)
  else if (command.type === 'restoreBatches')
    command.items.forEach(({ batch }, i) => add(i, command.topicId, command.partition, batch))
  else if (command.type === 'publish' || command.type === 'relocate') {
    const items = command.type === 'publish' ? command.batches : command.moves
    items.forEach(({ topicId, partition, batch }, i) => add(i, topicId, partition, batch))
  }
}

/** Adjacent partitions get adjacent keys. Partitions whose keys collide are only read together. */
export function partitionKey(topicId: number, partition: number): number {
  return ((topicId << 16) + partition + 1) >>> 0
}
