// Removes a prefix of the log: first the loglets drop it, then the chain drops fully trimmed segments (reconfigTruncate
// in the Delos paper). The loglets go first so that a stale reader sees "trimmed" and never another segment's data.

import { withTimeout } from '../../wire/async/abortable.ts'
import { type Chain, clampTrim, segmentByIndex, truncate } from '../chain.ts'
import {
  type Loglet,
  LogletClosedError,
  LogletLostError,
  type Lsn,
  lsn,
  type Position,
  position,
} from '../contract.ts'
import type { ChainView, ChangeResult } from './chain-view.ts'
import type { LogletLifecycle } from './loglet-lifecycle.ts'
import { SealedLoglet } from './sealed-loglet.ts'
import type { SegmentReader } from './segment.ts'

/** How long opening a log waits for the storage backend of a sealed segment. */
const backendTimeoutMs = 1000

/**
 * The trim point stored in the chain's loglets. If the first segment's backend is unreachable, this is the segment's
 * start, and a later read or trim finds the real one.
 */
export async function trimPointOf(view: ChainView): Promise<Lsn> {
  let trimmed = 0
  for (const segment of view.chain.segments) {
    const { loglet } = view.readerOf(segment)
    trimmed = Math.max(trimmed, segment.start)
    if (segment.isTrimmed === true && segment.end !== undefined) {
      trimmed = segment.end
      continue
    }
    if (loglet === undefined) break
    trimmed = Math.max(trimmed + (await storedTrimPoint(view, loglet)), segment.trimmedTo ?? 0)
    if (segment.end === undefined || trimmed < segment.end) break
    trimmed = segment.end
  }
  return lsn(trimmed)
}

async function storedTrimPoint({ options }: ChainView, loglet: Loglet): Promise<Position> {
  const found = loglet.prefixTrim(position(0))
  if (!(loglet instanceof SealedLoglet)) return found
  const none = (): Position => position(0)
  return withTimeout(options.clock, backendTimeoutMs, found.catch(none), none)
}

/** Trims every segment below `before`, clamped to the tail. Returns the new trim point, at least `trimmed`. */
export async function trimSegments(view: ChainView, before: Lsn, trimmed: Lsn): Promise<Lsn> {
  let reached: number = trimmed
  for (const segment of view.chain.segments) {
    if (segment.start >= before) break
    if (segment.end !== undefined && segment.end <= trimmed) continue
    const target = lsn(Math.min(before, segment.end ?? before))
    if (segment.isTrimmed === true) {
      reached = Math.max(reached, target)
      continue
    }
    const trimPoint = await trimSegment(view, view.readerOf(segment), target)
    reached = Math.max(reached, Math.min(trimPoint, segment.end ?? trimPoint))
    if (reached < target) break
  }
  return lsn(reached)
}

/** Drops the segments below `trimmed` from the chain and deletes their stores. */
export async function truncateChain(
  view: ChainView,
  lifecycle: LogletLifecycle,
  trimmed: Lsn,
): Promise<Chain> {
  const before = view.chain
  const limit = clampTrim(before, trimmed)
  const leaving = before.segments.filter(s => s.end !== undefined && s.end <= limit)
  if (leaving.length === 0) return before
  let changed: ChangeResult
  try {
    for (const segment of leaving) await lifecycle.retire(segment, before.version)
    changed = await view.change(
      current => truncate(current, limit),
      () => false,
    )
  } catch (error) {
    for (const { id } of leaving) lifecycle.release(id)
    throw error
  }
  const { installed, chain } = changed
  const kept = new Set(chain.segments.map(s => s.id))
  for (const { id } of leaving) if (kept.has(id)) await lifecycle.confirm(id)
  await lifecycle.discardAll(leaving.filter(({ id }) => !kept.has(id)))
  if (installed) view.options.onEvent({ type: 'truncated', segments: leaving })
  return chain
}

async function trimSegment(view: ChainView, reader: SegmentReader, target: Lsn): Promise<Lsn> {
  const { loglet } = reader
  // A segment that this process does not own is only dropped from its own chain.
  if (loglet === undefined || !(await view.ownership.allows(reader.segment.spec))) return target
  try {
    return reader.toLsn(await loglet.prefixTrim(reader.toPosition(target)))
  } catch (error) {
    // The segment was concurrently relocated or dropped.
    if (!(error instanceof LogletClosedError || error instanceof LogletLostError)) throw error
    const current = segmentByIndex(view.chain, reader.segment.index)
    if (current === undefined || current.id === reader.id) throw error
    return trimSegment(view, view.readerOf(current), target)
  }
}
