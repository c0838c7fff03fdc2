// A file loglet with entries whose pieces have keys, and the model that its reads are compared with.
//
//   entry   piece …       piece   u8 key | u16 length | random bytes

import { expect } from 'vitest'
import { type Loglet, position, type Slice, type SliceTable } from '../../../../loglets/contract.ts'
import type { FileLoglet } from '../../../../loglets/file/file-loglet.ts'
import { FileLogletProvider } from '../../../../loglets/file/file-provider.ts'
import {
  findReasonToSkip,
  type SortOutcome,
  sortFile,
} from '../../../../loglets/file/sorted/sort-file.ts'
import type { SortableFiles } from '../../../../loglets/file/sorted/sortable-files.ts'
import { noKey, type Piece, type SplitEntry } from '../../../../loglets/pieces.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'
import type { Disk } from '../../../../loglets/ports/ports.ts'
import type { Rng } from '../../../simulation/world.ts'

export const id = '000001-abcdef'
export const firstPath = `loglets/${id}/0000000000000000.log`
export const neverAborted: AbortSignal = new AbortController().signal

export interface KeyedSlice extends Slice {
  readonly key: number
}

export interface Shape {
  readonly keys?: number
  readonly piecesMax?: number
  readonly pieceBytesMax?: number
}

/** Also accepts the frames of a stripe, whose first byte is not followed by a valid piece if `offset` is 0. */
export function splitAt(offset: number): SplitEntry {
  return entry => {
    const bytes = Buffer.concat(entry)
    const pieces: Piece[] = []
    for (let at = offset; at < bytes.length; at += bytes.readUInt16BE(at + 1))
      pieces.push({ key: bytes[at] as number, end: at + bytes.readUInt16BE(at + 1) })
    return pieces
  }
}

export function drawEntry(
  rng: Rng,
  { keys = 3, piecesMax = 8, pieceBytesMax = 40 }: Shape = {},
): Uint8Array {
  const pieces = Array.from({ length: 1 + rng.int(piecesMax) }, () => {
    const piece = Buffer.from(rng.hex(4 + rng.int(pieceBytesMax)), 'hex')
    piece[0] = rng.int(keys + 1)
    piece.writeUInt16BE(piece.length, 1)
    return piece
  })
  return Buffer.concat(pieces)
}

/** The pieces with keys, without their three bytes of framing, in log order. */
export function slicesOf(entries: readonly Uint8Array[], first = 0): KeyedSlice[] {
  return entries.flatMap((entry, i) =>
    splitAt(0)([entry]).flatMap(({ key, end }, n, pieces) => {
      const start = (pieces[n - 1]?.end ?? 0) + 3
      return key === noKey ? [] : { key, position: position(first + i), start, length: end - start }
    }),
  )
}

export function tableOf(slices: readonly KeyedSlice[]): SliceTable {
  return Float64Array.from(
    slices.flatMap(each => [each.key, each.position, each.start, each.length]),
  )
}

export const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')

export function expectedHex(entries: readonly Uint8Array[], slice: Slice): string {
  const entry = entries[slice.position] as Uint8Array
  return hex(entry.subarray(slice.start, slice.start + slice.length))
}

export function providerOn(disk: Disk): FileLogletProvider {
  return new FileLogletProvider({ disk, root: 'loglets', clock: nodeClock })
}

export function paramsOf(fileBytes: number): { kind: string; options: Record<string, string> } {
  return { kind: 'file', options: { 'segment.bytes': String(fileBytes) } }
}

/** Writes entries until `files` files are full, and closes the loglet. */
export async function writeLog(
  disk: Disk,
  rng: Rng,
  { files = 1, fileBytes = 4096, ...shape }: Shape & { files?: number; fileBytes?: number } = {},
): Promise<Uint8Array[]> {
  await disk.mkdir('loglets')
  const loglet = await providerOn(disk).create(id, paramsOf(fileBytes))
  const entries: Uint8Array[] = []
  while (loglet.fileNames.length <= files) {
    const group = Array.from({ length: Math.ceil(fileBytes / 8192) }, () => drawEntry(rng, shape))
    entries.push(...group)
    await Promise.all(group.map(entry => loglet.append([entry])))
  }
  await loglet.close()
  return entries
}

export function openLog(disk: Disk, fileBytes = 4096): Promise<FileLoglet> {
  return providerOn(disk).open(id, paramsOf(fileBytes))
}

/** Examines the whole backlog. */
export async function sortAll(
  files: SortableFiles,
  { windowBytes = 1 << 20, offset = 0 } = {},
): Promise<(SortOutcome | undefined)[]> {
  await files.load()
  const outcomes: (SortOutcome | undefined)[] = []
  for (const file of files.backlog) {
    const request = { id: files.options.id, from: file.segment.first, to: file.to, windowBytes }
    outcomes.push(
      await files.sort(file, neverAborted, (source, target) =>
        findReasonToSkip(source, request, splitAt(offset)).then(
          reason => reason ?? sortFile(source, target, request, splitAt(offset)),
        ),
      ),
    )
  }
  return outcomes
}

/** Each entry in hex, or the kind of its gap. */
export async function readAll(loglet: Loglet, maxBytes = 1 << 20): Promise<string[]> {
  const { tail } = await loglet.checkTail()
  const found: string[] = []
  while (found.length < tail) {
    for (const item of await loglet.readNext(position(found.length), tail, maxBytes)) {
      expect(item.kind === 'entry' ? item.position : item.from).toBe(found.length)
      if (item.kind === 'entry') found.push(hex(item.bytes))
      else for (let at = item.from; at < item.to; at++) found.push(item.gap)
    }
  }
  return found
}

/** Each slice in hex, or undefined if no run has it. */
export async function readRuns(
  loglet: Loglet,
  slices: readonly KeyedSlice[],
): Promise<(string | undefined)[]> {
  const { bytes, offsets } = await (loglet.runs as NonNullable<Loglet['runs']>).readRuns(
    tableOf(slices),
  )
  return slices.map(({ length }, i) => {
    const at = offsets[i] as number
    return at < 0 ? undefined : hex(bytes.subarray(at, at + length))
  })
}

/** Each slice in hex, or the kind of its gap. */
export async function readSlices(loglet: Loglet, slices: readonly Slice[]): Promise<string[]> {
  const results = await loglet.readSlices(slices)
  return results.map(result => (result instanceof Uint8Array ? hex(result) : result.gap))
}
