// Records a loss that an operator has accepted (docs/internals/design/log.md).
//
//   lsn   |-------|--missing--|-------|--------|--missing--|---------|·········|--new segment-->
//                                newest state   |------------discarded----------|
//
// The newest state already has the effects of earlier entries, so a range before it only becomes unreadable. After it,
// entries depend on the missing ones, for their offsets and even their topics. The log is therefore discarded from the
// first missing position on, and continues past each position that may have been used.

import { crc32 } from '../../wire/bytes/crc32.ts'
import {
  type Chain,
  ChainConflictError,
  type DiscardedRange,
  extend,
  holesMax,
  type LsnRange,
  lastSegment,
  lostSpan,
  type NodeRecovery,
  type Segment,
  validate,
  withRecoveries,
} from '../chain.ts'
import { LogletLostError, lsn } from '../contract.ts'
import type { ChainView } from './chain-view.ts'
import type { Completeness } from './completeness.ts'
import type { LogletLifecycle } from './loglet-lifecycle.ts'

export interface Loss {
  /** Differs for each other loss, so an acceptance that stays in the settings has no later effect. */
  readonly id: string
  /** The id of the open segment that was checked. */
  readonly openId: string
  /** The new `Segment.missing`, by segment id. */
  readonly missing: ReadonlyMap<string, readonly LsnRange[]>
  readonly discarded: DiscardedRange | undefined
  readonly successors: readonly string[]
  /** The restored nodes that count again once the loss is recorded. */
  readonly recoveries?: readonly NodeRecovery[]
}

type Evidence = Pick<Completeness, 'chain' | 'missing' | 'stateAt' | 'successors'>

/** Without `mayDiscard`, the state must come from another node. */
export function planLoss(found: Evidence, mayDiscard: boolean): Loss {
  const { chain, stateAt, successors } = found
  const rangesOf = (segment: Segment): readonly { from: number; to: number }[] => [
    ...(segment.missing ?? []),
    ...found.missing.filter(range => range.segment === segment),
  ]
  const cut = chain.segments
    .flatMap(rangesOf)
    .filter(({ to }) => mayDiscard && to > stateAt)
    .reduce((min, { from }) => Math.min(min, Math.max(from, stateAt)), Infinity)
  const entries = chain.segments
    .filter(segment => rangesOf(segment).length > 0)
    .map(segment => [segment.id, mergeBelow(rangesOf(segment), cut)] as const)
  const discarded = cut === Infinity ? undefined : discardFrom(found, cut)
  const id = crc32(Buffer.from(JSON.stringify([entries, discarded?.from, successors])))
  return {
    id: `loss-${id.toString(16).padStart(8, '0')}`,
    openId: lastSegment(chain).id,
    missing: new Map(entries),
    discarded,
    successors,
  }
}

/** Marks the loss in the segments. The version is unchanged, and the open segment is not ended. */
export function withLoss(chain: Chain, loss: Loss): Chain {
  const { missing, discarded, successors, recoveries = [] } = loss
  const { checkpoints, abandoned = [] } = chain
  const cut = discarded?.from ?? Infinity
  return {
    ...withRecoveries(chain, recoveries),
    segments: chain.segments.map(segment => ({
      ...segment,
      ...(missing.has(segment.id) && { missing: missing.get(segment.id) ?? [] }),
      ...(discarded && (segment.end ?? Infinity) > cut && { discarded }),
    })),
    ...(checkpoints && { checkpoints: checkpoints.filter(({ applied }) => applied <= cut) }),
    abandoned: [...abandoned, ...successors],
  }
}

/** One compare-and-set. @throws {LogletLostError} if another process has changed the segments since the check */
export async function acceptLoss(
  view: ChainView,
  lifecycle: LogletLifecycle,
  loss: Loss,
): Promise<void> {
  const { registry, clock } = view.options
  const isCurrent = (chain: Chain): boolean =>
    lastSegment(chain).id === loss.openId &&
    [...loss.missing.keys()].every(id => chain.segments.some(segment => segment.id === id))
  const mark = (chain: Chain): Chain => {
    if (isCurrent(chain)) return withLoss(chain, loss)
    throw new ChainConflictError('the segments have changed')
  }
  const { discarded } = loss
  const { segment, loglet } = view.last
  if (discarded === undefined) {
    const step = (chain: Chain): Chain => validate({ ...mark(chain), version: chain.version + 1 })
    if ((await view.change(step, () => false)).installed) return
  } else if (isCurrent(view.chain)) {
    const { index, spec } = segment
    const { source } = await lifecycle.create(index + 1, spec, { expectedIndex: index })
    await (registry.canInspect(spec) ? registry.fence(segment) : loglet?.seal())
    const plan = { ...source, createdAt: clock.wall(), reason: `${loss.id} was accepted` }
    const { installed } = await view.change(
      chain => extend(mark(chain), index, discarded.to, plan),
      chain => chain.segments.some(({ id }) => id === source.id),
    )
    if (installed) return lifecycle.confirm(source.id)
    await lifecycle.discard(source)
  }
  throw new LogletLostError(
    `another broker changed the log before ${loss.id} was recorded: stop the other brokers, and start again`,
    'refused',
  )
}

/** Offsets jump once for each `lostSpan` of the range, so it has one more for each jump that it may contain. */
function discardFrom({ chain, successors }: Evidence, from: number): LsnRange {
  const holes = chain.segments.flatMap(segment => segment.holes ?? [])
  const spans =
    1 +
    Math.round(Math.max(0, lastSegment(chain).start - from) / lostSpan) +
    holes.filter(({ gap, to }) => gap === 'lost' && to > from).length +
    successors.length
  return { from: lsn(from), to: lsn(from + spans * lostSpan) }
}

/** Sorted, disjoint ranges below `end`. The last one absorbs those beyond {@link holesMax}. */
function mergeBelow(ranges: readonly { from: number; to: number }[], end: number): LsnRange[] {
  const merged: LsnRange[] = []
  for (const range of ranges.toSorted((a, b) => a.from - b.from)) {
    const [from, to, last] = [lsn(range.from), lsn(Math.min(range.to, end)), merged.at(-1)]
    if (from >= to) continue
    if (last === undefined || (from > last.to && merged.length < holesMax))
      merged.push({ from, to })
    else merged[merged.length - 1] = { from: last.from, to: lsn(Math.max(last.to, to)) }
  }
  return merged
}
