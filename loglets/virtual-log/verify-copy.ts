// Reads the copy of a segment back and compares it with what was read from the source. The source is deleted next, so
// an ack from the target is not enough.

import { TimeSlicer } from '../../wire/async/time-slice.ts'
import { crc32 } from '../../wire/bytes/crc32.ts'
import { type Hole, isRecordedAsLost } from '../chain.ts'
import { type Loglet, LogletUnavailableError, type Lsn } from '../contract.ts'
import type { Clock } from '../ports/ports.ts'
import { readAhead } from './read-ahead.ts'
import { SegmentReader } from './segment.ts'

interface Expected {
  /** Where the copy starts. */
  readonly start: Lsn
  /** First position that is not trimmed. */
  readonly from: Lsn
  readonly holes: readonly Hole[]
  readonly fillerMarker: string | undefined
  /** The {@link EntryDigest} of the source from there on. */
  readonly crc: number
}

/** A checksum over the entries of a segment, with their positions. */
export class EntryDigest {
  crc = 0
  private readonly head = Buffer.alloc(12)

  add(at: number, bytes: Uint8Array): void {
    this.head.writeDoubleBE(at, 0)
    this.head.writeUInt32BE(bytes.length, 8)
    this.crc = crc32(bytes, crc32(this.head, this.crc))
  }
}

/** Call it before the copy is trimmed. @throws {LogletUnavailableError} when it differs from the source */
export async function verifyCopy(
  source: SegmentReader,
  copy: Loglet,
  expected: Expected,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<void> {
  const { index, id, end, spec, missing = [] } = source.segment
  const { start, holes, fillerMarker, from: trimmedTo } = expected
  const segment = {
    index,
    id,
    start,
    spec,
    holes,
    missing,
    trimmedTo,
    ...(fillerMarker !== undefined && { fillerMarker }),
    ...(end === undefined ? {} : { end }),
  }
  const digest = new EntryDigest()
  const slicer = new TimeSlicer(clock)
  let hasLoss = false
  for await (const items of readAhead(new SegmentReader(segment, copy), signal))
    for (const item of items) {
      if (item.kind === 'entry') digest.add(item.lsn, item.bytes)
      else if (item.gap === 'lost' && item.accepted === undefined)
        hasLoss ||= !isRecordedAsLost(holes, item)
      if (slicer.isOver) await slicer.next(signal)
    }
  if (hasLoss || digest.crc !== expected.crc)
    throw new LogletUnavailableError(
      `the copy of segment ${index} does not match what was written: ` +
        `check the target storage. The segment stays on ${spec}`,
    )
}
