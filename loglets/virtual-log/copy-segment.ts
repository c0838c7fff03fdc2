// Copies a sealed segment into a new loglet, position by position, then seals and verifies the copy.
//
//   segment   |--trimmed--|-e-|-e-|-filler-|-e-|-lost-|
//   copy      |--trimmed--|-e-|-e-|-marker-|-e-|--x---|     x is recorded as a hole
//
// Loglets refuse empty entries, so a filler is stored as a marker (filler-marker.ts). Any other position without
// content gets a one-byte placeholder, and the chain marks it as a gap. The first segment may have been open for years,
// so its copy omits a long trimmed prefix and starts later.
// Several reads and writes are in flight, and the copy yields to the event loop regularly, since it may take hours.

import { TimeSlicer } from '../../wire/async/time-slice.ts'
import { type Hole, isRecordedAsLost } from '../chain.ts'
import {
  type Loglet,
  LogletFailedError,
  LogletLostError,
  type Lsn,
  lsn,
  position,
} from '../contract.ts'
import { Knob } from '../knob.ts'
import type { Clock, Random } from '../ports/ports.ts'
import { newFillerMarker } from './filler-marker.ts'
import { readAhead } from './read-ahead.ts'
import { sealAndDrain } from './reconfigure.ts'
import { type LsnItem, SegmentReader } from './segment.ts'
import { EntryDigest, verifyCopy } from './verify-copy.ts'
import { WriteWindow } from './write-window.ts'

export interface CopyOptions {
  readonly clock: Clock
  readonly random: Random
  /** Aborts the copy. */
  readonly signal: AbortSignal
  /** Throttles the copy: resolves when `bytes` more may be copied. */
  readonly pace?: ((bytes: number) => Promise<void>) | undefined
  /** No segment precedes this one, so the copy may start later than the source. */
  readonly isFirst: boolean
  readonly trimPoint: () => Lsn
  /** The whole segment is trimmed: the copy has only placeholders, all of them trimmed. */
  readonly isTrimmed: boolean
  /** Opens the sealed copy as other processes would. */
  readonly reopen: () => Promise<Loglet>
}

export interface CopyResult {
  /** The LSN of the copy's position 0. */
  readonly start: Lsn
  readonly holes: readonly Hole[]
  readonly fillerMarker: string | undefined
  readonly entries: number
  readonly bytes: number
  /** First position that the copy still has. */
  readonly trimmed: Lsn
}

const placeholder = Uint8Array.of(0)
/** A trimmed prefix up to this length is cheap to copy, so the segment keeps its range. */
const trimmedPrefixMax = new Knob('copy.trimmedPrefix', 1000)

/**
 * The copy is complete, sealed and verified once this resolves.
 * @throws {LogletLostError} if there is nothing to copy, or the source has a loss that the chain does not record, since
 * such a loss may be temporary
 */
export async function copySegment(
  reader: SegmentReader,
  copy: Loglet,
  options: CopyOptions,
): Promise<CopyResult> {
  const { clock, random, signal, pace, trimPoint, isTrimmed, reopen } = options
  const source = withoutDiscarded(reader)
  const { segment } = source
  const end = segment.end as Lsn
  if (source.loglet === undefined && !isTrimmed && segment.discarded === undefined)
    throw new LogletLostError(
      `segment ${segment.index} is lost: there is nothing to copy`,
      'refused',
    )
  const start = await startOfCopy(source, options)
  const holes: Hole[] = []
  const writes = new WriteWindow(copy, clock, signal)
  const slicer = new TimeSlicer(clock)
  const digest = new EntryDigest()
  let fillerMarker: string | undefined
  let entries = 0
  let bytes = 0
  let trimmed: number = start
  const allTrimmed: LsnItem = { kind: 'gap', gap: 'trimmed', from: start, to: end }
  for await (const items of isTrimmed ? [[allTrimmed]] : readAhead(source, signal, start)) {
    const before = bytes
    for (const item of items) {
      if (item.kind === 'entry') {
        entries++
        digest.add(item.lsn, item.bytes)
        bytes += item.bytes.length
        await writes.add(item.lsn - start, [item.bytes], item.bytes.length)
        if (slicer.isOver) await slicer.next(signal)
        continue
      }
      // The segment keeps its accepted losses, so they need no holes.
      const isAccepted = item.accepted !== undefined
      const isUnrecorded =
        item.gap === 'lost' && !isAccepted && !isRecordedAsLost(segment.holes ?? [], item)
      if (isUnrecorded && item.to > trimPoint()) throw unrecordedLoss(source, item)
      let content: Uint8Array = placeholder
      if (item.gap === 'trimmed' || isUnrecorded) {
        // Earlier entries are trimmed too, even if they were read before the trim.
        trimmed = item.to
        digest.crc = 0
      } else if (item.gap === 'filler') {
        fillerMarker ??= newFillerMarker(random)
        content = Buffer.from(fillerMarker, 'hex')
      } else if (!isAccepted) {
        addHole(holes, item.gap, item.from, item.to)
      }
      for (let at: number = item.from; at < item.to; at++) {
        await writes.add(at - start, [content], content.length)
        if (slicer.step()) await slicer.next(signal)
      }
    }
    await pace?.(bytes - before)
    signal.throwIfAborted()
  }
  await writes.done()
  const { tail } = await sealAndDrain(copy)
  if (tail !== end - start)
    throw new LogletFailedError(
      `the copy of segment ${segment.index} has ${tail} positions instead of ${end - start}`,
      'unknown',
    )
  const stored = await reopen()
  await verifyCopy(
    source,
    stored,
    { start, holes, fillerMarker, crc: digest.crc, from: lsn(trimmed) },
    { clock, signal },
  )
  // Positions that were read as trimmed count too: one replica's trim point may be ahead of the others'.
  if (!isTrimmed)
    trimmed = Math.min(Math.max(trimmed, trimPoint(), await sourceTrimPoint(source)), end)
  if (trimmed > start) await stored.prefixTrim(position(trimmed - start))
  return { start, holes, fillerMarker, entries, bytes, trimmed: lsn(trimmed) }
}

/** A discarded range has billions of positions, which are never read from the loglet. */
function withoutDiscarded(reader: SegmentReader): SegmentReader {
  const { segment, loglet } = reader
  if (segment.discarded === undefined) return reader
  const end = lsn(Math.max(segment.start, segment.discarded.from))
  return new SegmentReader({ ...segment, end }, loglet)
}

async function startOfCopy(
  source: SegmentReader,
  { isFirst, isTrimmed, trimPoint }: CopyOptions,
): Promise<Lsn> {
  const { start, end = start } = source.segment
  if (!isFirst || end - start <= trimmedPrefixMax.value) return start
  // Another process may have trimmed the log, so ask the loglet too.
  const stored = isTrimmed ? start : await sourceTrimPoint(source)
  const trimmed = Math.min(Math.max(trimPoint(), stored), end)
  return trimmedPrefixMax.isExceededBy(trimmed - start) ? lsn(trimmed) : start
}

function unrecordedLoss({ segment }: SegmentReader, { from, to }: Omit<Hole, 'gap'>): Error {
  return new LogletLostError(
    `positions ${from} to ${to} of segment ${segment.index} cannot be read, so it stays on ${segment.spec}: ` +
      `repair that storage, or discard the positions with \`logloom log trim ${to} --force\``,
    'refused',
  )
}

async function sourceTrimPoint(source: SegmentReader): Promise<Lsn> {
  return source.toLsn((await source.loglet?.prefixTrim(position(0))) ?? position(0))
}

function addHole(holes: Hole[], gap: Hole['gap'], from: Lsn, to: Lsn): void {
  const previous = holes.at(-1)
  if (previous !== undefined && previous.gap === gap && previous.to === from)
    holes[holes.length - 1] = { ...previous, to }
  else holes.push({ gap, from, to })
}
