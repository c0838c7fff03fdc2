// Bounds the time that deleted records stay on storage (`logEraseIntervalMs`). The log is trimmed only from the front
// and freed in whole files, so a segment that reaches this age is sealed, emptied by relocation and deleted.
//
// With a history window, the segment is emptied earlier, so that the window no longer needs it when it is deleted.
//
// The age comes from the chain, so a new maintenance leader continues where the previous one stopped.

import type { Segment } from '../../../../loglets/chain.ts'
import type { HistoryWindow } from '../../engine/undo/history-window.ts'
import { segmentAgeMs } from '../segment-age.ts'
import type { MoverOptions } from './mover.ts'
import type { Relocation } from './relocation.ts'

export interface ErasureOptions extends Pick<MoverOptions, 'clock' | 'log' | 'now'> {
  /** The age at which a segment is deleted; -1 for never. */
  readonly eraseIntervalMs: number
  readonly window: Pick<HistoryWindow, 'cut' | 'ensurePoint' | 'points' | 'windowMs'>
  /** Trims the log below the position, whatever the checkpoints cost. @throws TRIM_BLOCKED */
  readonly trim: (before: number) => Promise<unknown>
}

/** Deletes the segments that are due. */
export async function eraseOldSegments(
  { clock, eraseIntervalMs, log, now, trim, window }: ErasureOptions,
  relocation: Relocation,
  signal: AbortSignal,
): Promise<void> {
  if (eraseIntervalMs < 0) return
  const findLastAged = (ms: number): Segment | undefined =>
    log.chain.segments.findLast(({ createdAt = 0 }) => segmentAgeMs(createdAt, now(), clock) >= ms)
  const windowMs = Math.max(window.windowMs('log'), window.windowMs('mirror'))
  const emptyAfterMs = eraseIntervalMs - Math.min(eraseIntervalMs / 2, 2 * windowMs)
  if (window.windowMs('mirror') > 0)
    await eraseMirrorHistory({ clock, eraseIntervalMs, log, now, window }, emptyAfterMs)
  const last = findLastAged(emptyAfterMs)
  // Continue at once, because the new segment may already be due at the next check.
  const end = last && (await emptyThrough(log, last, relocation, signal))
  if (end === undefined) return
  const due = findLastAged(eraseIntervalMs)
  if (due !== undefined) {
    const before = Math.min(end, due.end ?? end)
    await window.cut(before)
    await trim(before)
  }
  await window.ensurePoint(end)
}

/** Seals the segment, and relocates the live batches up to its end. @returns that end, once none is left below it */
export async function emptyThrough(
  log: ErasureOptions['log'],
  last: Segment,
  relocation: Relocation,
  signal: AbortSignal,
): Promise<number | undefined> {
  if (last.end === undefined) {
    await log.reconfigure(last.index, last.spec, 'erasure', { isRecovery: true })
  }
  const end = log.chain.segments.find(({ index }) => index === last.index)?.end
  return end !== undefined && (await relocation.evacuate(end, signal)) ? end : undefined
}

/** The log may have trimmed a segment long before it is due, while a restore point keeps it in the mirror. */
async function eraseMirrorHistory(
  { clock, eraseIntervalMs, log, now, window }: Omit<ErasureOptions, 'trim'>,
  emptyAfterMs: number,
): Promise<void> {
  const { points } = window
  const findLastAged = (ms: number): number | undefined =>
    points.findLast(
      ({ floor, measures }) =>
        floor < log.trimPoint && segmentAgeMs(measures?.floorCreatedAt ?? 0, now(), clock) >= ms,
    )?.floor
  const [aging, due] = [findLastAged(emptyAfterMs), findLastAged(eraseIntervalMs)]
  if (due !== undefined) {
    const next = points.find(({ floor }) => floor > due)
    await window.cut(Math.min(log.trimPoint, next?.floor ?? Infinity))
  }
  if (aging !== undefined) await window.ensurePoint(aging + 1)
}
