// Which failed jobs are still unresolved. A failed job is a record in partition 0 of its own topic, and costs no row.
// The rows are the ranges that were retried or discarded, and adjacent ranges are merged.
//
//   start                                                  end
//     |  resolved ········ |  failed  |  resolved  |  failed  |

import { keyAfter } from '../../../../wire/bytes/key-range.ts'
import { unpackTrusted } from '../../../core/state/trusted-frame.ts'
import type { JobStore } from './job-store.ts'
import { type ResolvedRange, resolvedKey, sectionKey, sections } from './rows.ts'

/** The first offset from `offset` on that is not resolved. */
export function nextUnresolved(store: JobStore, topicId: number, offset: number): number {
  const [range] = rangesUpTo(store, topicId, offset, 1)
  return Math.max(offset, range?.to ?? 0)
}

/** The start of the resolved range that contains `offset`; undefined if it is not resolved. */
export function resolvedRangeStart(
  store: JobStore,
  topicId: number,
  offset: number,
): number | undefined {
  const [range] = rangesUpTo(store, topicId, offset, 1)
  return range !== undefined && offset < range.to ? range.from : undefined
}

/**
 * Like {@link nextUnresolved}, for the ascending offsets of one page. It reads rows only where a resolved range starts,
 * so it may miss one that is added meanwhile.
 */
export function unresolvedCursor(store: JobStore, topicId: number): (offset: number) => number {
  let [from, to] = [0, 0]
  return offset => {
    if (offset >= from && offset < to) return offset
    from = nextUnresolved(store, topicId, offset)
    const after = { from: resolvedKey(from), to: sectionKey(sections.resolved + 1) }
    const [row] = store.scan(topicId, after, 1)
    to = row === undefined ? Infinity : (unpackTrusted(row[1]) as ResolvedRange).from
    return from
  }
}

/** The number of resolved offsets from the partition's start on. */
export function resolvedFrom(store: JobStore, topicId: number, start: number): number {
  let { resolved } = store.counters(topicId)
  for (const { from, to } of rangesUpTo(store, topicId, start, Infinity))
    resolved -= Math.min(to, start) - from
  return resolved
}

/** Marks an offset as resolved. It MUST NOT be resolved yet. */
export function resolve(store: JobStore, topicId: number, offset: number): void {
  const [before] = rangesUpTo(store, topicId, offset, 1)
  const after = store.get<ResolvedRange>(topicId, resolvedKey(offset + 1))
  if (after !== undefined) store.set(topicId, resolvedKey(after.from), undefined)
  const from = before?.to === offset ? before.from : offset
  store.set(topicId, resolvedKey(from), { from, to: after?.to ?? offset + 1 })
}

/** Whether the range overlaps or touches a stored one. Such ranges would have been merged. */
export function touchesResolved(
  store: JobStore,
  topicId: number,
  { from, to }: ResolvedRange,
): boolean {
  return rangesUpTo(store, topicId, to, 1).some(range => range.to >= from)
}

/** The ranges that start at or before `offset`, the last one first. */
function rangesUpTo(
  store: JobStore,
  topicId: number,
  offset: number,
  limit: number,
): readonly ResolvedRange[] {
  const range = { from: sectionKey(sections.resolved), to: keyAfter(resolvedKey(offset)) }
  return store
    .scan(topicId, { ...range, reverse: true }, limit)
    .map(([, value]) => unpackTrusted(value) as ResolvedRange)
}
