// Copies the range of a mirror's damaged segment from the primary again, into a loglet that will replace it.
//
//   start         from                 end
//   |---trimmed---|-------copied-------|        the primary may have trimmed a part of the range, or all of it

import { assert } from '../../wire/assert.ts'
import { TimeSlicer } from '../../wire/async/time-slice.ts'
import type { LsnRange } from '../chain.ts'
import { type Loglet, LogletLostError, LogletUnavailableError, type Lsn, lsn } from '../contract.ts'
import type { Clock } from '../ports/ports.ts'
import { sealAndDrain } from '../virtual-log/reconfigure.ts'
import type { LsnItem } from '../virtual-log/segment.ts'
import { WriteWindow } from '../virtual-log/write-window.ts'

/** The primary's log. */
export interface RecopySource {
  /** Reads the first items of a range. */
  readonly read: (from: Lsn, to: Lsn) => Promise<readonly LsnItem[]>
  readonly trimPoint: () => Lsn
}

export interface RecopyOptions extends RecopySource {
  readonly target: Loglet
  /** In hex. */
  readonly fillerMarker: string
  readonly clock: Clock
  readonly signal: AbortSignal
}

/** The primary cannot supply a part of the segment. */
export class SourceGapError extends LogletLostError {
  readonly from: Lsn

  constructor({ from, to }: LsnRange) {
    super(
      `the mirror cannot be repaired, because the log lacks positions ${from} to ${to}: ` +
        'run `logloom log mirror remove`, and start another on an unused prefix',
      'refused',
    )
    this.from = from
  }
}

/**
 * Fills and seals the target.
 * @returns the LSN of its first entry, or the range's end if the whole range is trimmed
 * @throws {SourceGapError} if the primary has another gap there
 */
export async function recopy(options: RecopyOptions, range: LsnRange): Promise<Lsn> {
  const { clock, read, signal, target, trimPoint } = options
  const marker = Buffer.from(options.fillerMarker, 'hex')
  const window = new WriteWindow(target, clock, signal)
  const slicer = new TimeSlicer(clock)
  let [from, next]: [number, number] = [range.from, range.from]
  const append = (bytes: Uint8Array): Promise<void> =>
    window.add(next++ - from, [bytes], bytes.length)
  while (next < range.to) {
    for (const item of await read(lsn(next), range.to)) {
      if (item.kind === 'entry') {
        assert(item.lsn === next, 'a repair copies an entry to its own position', next)
        await append(item.bytes)
      } else if (item.gap === 'filler') {
        while (next < Math.min(item.to, range.to)) await append(marker)
      } else if (item.gap === 'trimmed' && next === from) {
        from = Math.min(item.to, range.to)
        next = from
      } else {
        throw gapError(item, trimPoint())
      }
      if (slicer.step()) await slicer.next(signal)
    }
  }
  // Only the first segment can start later.
  if (from < range.to && from > Math.max(range.from, trimPoint())) {
    throw gapError({ from: range.from, to: lsn(from) }, trimPoint())
  }
  await window.done()
  await sealAndDrain(target)
  return lsn(from)
}

function gapError({ from, to }: LsnRange, trimPoint: Lsn): Error {
  if (to <= trimPoint) return new LogletUnavailableError('the log was trimmed during the copy')
  return new SourceGapError({ from, to })
}
