// Removes a prefix of the log: first the loglets drop it, then the chain drops fully trimmed segments (reconfigTruncate
// in the Delos paper). The loglets go first so that a stale reader sees "trimmed" and never another segment's data.

import { withTimeout } from '../../wire/async/abortable.ts'
import { type Chain, clampTrim, segmentByIndex, startOf, truncate } from '../chain.ts'
import { type Loglet, type Lsn, lsn, type Position, position } from '../contract.ts'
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
  for (;;) {
    const readers = view.chain.segments.map(segment => view.readerOf(segment))
    try {
      return await readTrimPoint(view, readers)
    } catch (error) {
      await view.refreshAfter(error)
      if (!readers.some(reader => view.hasLeft(reader))) throw error
    }
  }
}

async function readTrimPoint(view: ChainView, readers: readonly SegmentReader[]): Promise<Lsn> {
  let trimmed = 0
  for (const { segment, loglet } of readers) {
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
    const trimPoint = await trimSegment(view, segment.index, target)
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

/** Trims the loglet that serves a segment, even if the segment is relocated or dropped meanwhile. */
export async function trimSegment(view: ChainView, index: number, target: Lsn): Promise<Lsn> {
  for (;;) {
    const segment = segmentByIndex(view.chain, index)
    if (segment === undefined) return lsn(Math.min(target, startOf(view.chain)))
    const end = lsn(Math.min(target, segment.end ?? target))
    const reader = view.readerOf(segment)
    const { loglet } = reader
    if (segment.isTrimmed === true || loglet === undefined) return end
    // A segment that this process does not own is only dropped from its own chain.
    if (!(await view.ownership.allows(segment.spec))) return end
    try {
      const reached = reader.toLsn(await loglet.prefixTrim(reader.toPosition(end)))
      // A deleted remote loglet accepts any trim, so only the latest chain shows whether a copy has replaced it.
      if (loglet instanceof SealedLoglet) await view.refresh()
      // A loglet cannot be trimmed into its missing part, which is freed with the segment.
      const hasLoss = (segment.missing ?? segment.discarded) !== undefined
      if (!view.hasLeft(reader)) return hasLoss ? end : reached
    } catch (error) {
      await view.refreshAfter(error)
      if (!view.hasLeft(reader)) throw error
    }
  }
}
