// The transitions of a mirror's chain. Pure, like those of chain.ts.
//
//   seeding ── has the live entries and a checkpoint ──► complete ── promotion ──► an ordinary log
//      ▲                                                    │
//      └──────── the primary has a gap at its tail ─────────┘
//
// A mirror that is seeded again keeps its last complete copy, so there is no moment at which it cannot be promoted.

import {
  type Chain,
  ChainConflictError,
  ChainInvalidError,
  extend,
  type LsnRange,
  lastSegment,
  lostSpan,
  type MirrorSource,
  modify,
  type Segment,
  type SegmentPlan,
  validate,
} from '../chain.ts'
import { trimLimitOf } from '../checkpoint-record.ts'
import { type Lsn, lsn } from '../contract.ts'

export type MirrorChain = Chain & { readonly mirrorOf: MirrorSource }

/** Positions of the primary that have no entries to copy. */
export interface SourceGap extends LsnRange {
  /** `prefix`: all earlier positions are trimmed too. */
  readonly kind: 'prefix' | 'trimmed' | 'lost' | 'power-cut' | 'discarded' | 'promotion'
}

/** The first copy of a mirror has not finished. */
export class MirrorIncompleteError extends ChainInvalidError {
  override readonly name = 'MirrorIncompleteError'
  override readonly code = 'MIRROR_INCOMPLETE'
}

/** Changes `mirrorOf`. Fields that are set to undefined are removed. */
export function withSource(
  chain: Chain,
  changes: { readonly [K in keyof MirrorSource]?: MirrorSource[K] | undefined },
): Chain {
  const mirrorOf = JSON.parse(JSON.stringify({ ...chain.mirrorOf, ...changes })) as MirrorSource
  return validate({ ...chain, version: chain.version + 1, mirrorOf })
}

/** Makes the open segment `index`, which MUST be empty, stand for the gap. @throws {ChainConflictError} */
export function skipGap(chain: Chain, index: number, gap: SourceGap, plan: SegmentPlan): Chain {
  const { kind, from, to } = gap
  const { segments, checkpoints = [], mirrorOf } = chain
  const extended = extend(chain, index, to, plan).segments
  const [skipped, open] = extended.slice(-2) as [Segment, Segment]
  // `missing` keeps replays from crossing it, and `discarded` keeps copies from filling it with placeholders.
  const lost = { missing: [{ from, to }], discarded: { from, to } }
  const marks: Partial<Segment> = {
    prefix: {},
    trimmed: { isTrimmed: true as const },
    lost,
    'power-cut': { ...lost, holes: [{ gap: 'lost' as const, from, to }] },
    discarded: { discarded: { from, to } },
    promotion: { discarded: { from, to, isPromotion: true as const } },
  }[kind]
  const kept = kind === 'prefix' ? [] : [...extended.slice(0, -2), { ...skipped, ...marks }]
  const isComplete = mirrorOf?.seedingFrom === undefined
  return withSource(
    { ...chain, segments: [...kept, open], checkpoints: [] },
    { seedingFrom: to, ...(isComplete && { previous: { segments, checkpoints } }) },
  )
}

/** The segment may have had acknowledged entries after `end`, so the mirror is no longer synchronous. */
export function endDamagedSegment(chain: Chain, index: number, end: Lsn, plan: SegmentPlan): Chain {
  const extended = { ...extend(chain, index, end, plan), version: chain.version }
  return withSource(extended, { isSynchronous: undefined })
}

/** Sets `Chain.historyEnd`. @throws {ChainConflictError} unless both checkpoints follow that position */
export function withHistoryEnd(chain: Chain, historyEnd: Lsn): Chain {
  if (historyEnd <= (chain.historyEnd ?? 0)) return chain
  if (
    chain.mirrorOf?.seedingFrom !== undefined ||
    trimLimitOf(chain.checkpoints ?? []) < historyEnd
  )
    throw new ChainConflictError(`the mirror has a checkpoint before position ${historyEnd}`)
  return validate({ ...chain, version: chain.version + 1, historyEnd })
}

/** Ends the seeding that began at `from`. @throws {ChainConflictError} unless a checkpoint follows that position */
export function finishSeeding(chain: Chain, from: Lsn): Chain {
  const checkpoints = (chain.checkpoints ?? []).filter(({ applied }) => applied >= from)
  if (chain.mirrorOf?.seedingFrom !== from || checkpoints.length === 0)
    throw new ChainConflictError(`the mirror has no checkpoint after position ${from}`)
  return withSource({ ...chain, checkpoints }, { seedingFrom: undefined, previous: undefined })
}

/**
 * Replaces a sealed segment's loglet with a copy that begins at `from`. If the primary has trimmed a part of the
 * segment, it has trimmed the earlier segments too, and they are dropped. @throws {ChainConflictError}
 */
export function replaceSegment(chain: Chain, old: Segment, plan: SegmentPlan, from: Lsn): Chain {
  const { index, id, start, end } = old
  const copy = { ...plan, holes: [] }
  if (from === start) return modify(chain, index, id, copy)
  if (trimLimitOf(chain.checkpoints ?? []) < from) {
    throw new ChainConflictError(`the mirror has a checkpoint before position ${from}`)
  }
  if (from === end) return modify(chain, index, id, { ...copy, isTrimmed: true })
  const segments = chain.segments.filter(segment => segment.index >= index)
  return modify({ ...chain, segments }, index, id, { ...copy, start: from })
}

/** The chain that a promotion or a drill starts from. The version is unchanged. @throws {MirrorIncompleteError} */
export function completeCopyOf(chain: Chain): Chain {
  if (chain.mirrorOf?.seedingFrom === undefined) return chain
  const { seedingFrom, previous, ...source } = chain.mirrorOf
  if (previous === undefined)
    throw new MirrorIncompleteError(
      `the first copy to the mirror ${chain.location} has not finished; nothing was changed`,
    )
  const kept = new Set(previous.segments.map(({ id }) => id))
  // The notes have the segments of an earlier attempt that are not deleted yet.
  const dropped = [...chain.segments, ...(chain.notes ?? [])]
    .map(({ id }) => id)
    .filter(id => !kept.has(id))
  const mirrorOf = { ...source, reached: seedingFrom }
  return { ...chain, ...previous, mirrorOf, abandoned: [...(chain.abandoned ?? []), ...dropped] }
}

/** Why the mirror may lack writes that its primary has acknowledged; undefined if it has them all. */
export function findLossRisk({
  mirrorOf,
  copyId,
}: Chain): 'asynchronous' | 'seeding' | 'copy' | undefined {
  if (mirrorOf?.isSynchronous !== true) return 'asynchronous'
  if ((mirrorOf.seedingFrom ?? mirrorOf.reached) !== undefined) return 'seeding'
  // The primary's acks waited for the original, which may have grown since it was copied.
  return copyId === mirrorOf.id ? undefined : 'copy'
}

/**
 * Ends the mirror at `tail`. The log continues there if nothing is lost, and otherwise after each position that the
 * primary may have used.
 */
export function promoteChain(chain: Chain, tail: Lsn, plan: SegmentPlan): Chain {
  const { mirrorOf, ...rest } = chain
  if (mirrorOf === undefined) throw new ChainConflictError('the mirror was already promoted')
  const { id, reached = tail } = mirrorOf
  const wasSynchronous = findLossRisk(chain) === undefined
  const last = lastSegment(chain)
  const ended: Chain = {
    ...rest,
    checkpoints: (chain.checkpoints ?? []).filter(({ applied }) => applied <= tail),
    abandoned: chain.abandoned ?? [],
    promotion: { mirrorId: id, position: tail, wasSynchronous },
  }
  if (wasSynchronous) {
    // It continues the only history that clients have seen, so it is not a copy.
    const { copyId: _, ...original } = ended
    return extend(original, last.index, tail, plan)
  }
  // The primary's own offsets have jumped once for each `lostSpan` that it skipped.
  const spans = 1 + Math.round(Math.max(0, reached - tail) / lostSpan)
  const discarded = { from: tail, to: lsn(tail + spans * lostSpan), isPromotion: true as const }
  const segments = [...chain.segments.slice(0, -1), { ...last, discarded }]
  return extend({ ...ended, segments }, last.index, discarded.to, plan)
}
