// Reconfiguration, whatever its cause (architecture.md 4.2; reconfigExtend in the Delos paper).
//
//   0 validate   1 create the new loglet   2 seal the expected one   3 read its drained tail
//   4 compare-and-set the chain   5 adopt the chain
//
// Concurrent callers are normal: step 4 picks one winner, and the others adopt its chain and delete their loglet from
// step 1. Nothing is sealed before the new loglet exists. A crash after step 2 leaves a sealed last segment; any
// process may then finish the reconfiguration.

import { assert } from '../../wire/assert.ts'
import { sleepUnless } from '../../wire/async/abortable.ts'
import {
  type Chain,
  ChainConflictError,
  extend,
  lastSegment,
  type Segment,
  segmentByIndex,
} from '../chain.ts'
import { type Loglet, LogletLostError, type Lsn, type Scope, type TailState } from '../contract.ts'
import { findOverflow, requireBelowLimits } from './chain-capacity.ts'
import type { ChainView } from './chain-view.ts'
import { assertNoForeignSeal, isRemote } from './foreign-seal.ts'
import type { LogletLifecycle, NewLoglet } from './loglet-lifecycle.ts'
import type { SegmentReader } from './segment.ts'

export interface ReconfigureResult {
  /** False if another reconfiguration of this segment won. */
  readonly installed: boolean
  readonly sealed: Segment
  readonly opened: Segment
  readonly chain: Chain
  readonly sealMs: number
  readonly totalMs: number
}

export interface ReconfigureOptions {
  /** The log needs it to stay available or to get shorter, so it may exceed the chain's limits. Default false. */
  readonly isRecovery?: boolean
  /** See `PlaceRequest`. */
  readonly sequencer?: string | undefined
}

export interface ReconfigureRequest extends ReconfigureOptions {
  readonly expectedIndex: number
  readonly spec: string
  readonly reason: string
  /** The new loglet must be reachable by every process that uses the log. */
  readonly scope: Scope
  /** No other process uses the log. */
  readonly isAlone: boolean
}

export async function reconfigure(
  view: ChainView,
  lifecycle: LogletLifecycle,
  request: ReconfigureRequest,
): Promise<ReconfigureResult> {
  const { clock, metaStore, onEvent, registry } = view.options
  const startedAt = clock.now()
  registry.validate(request.spec, request.scope)
  if (lastSegment(view.chain).index < request.expectedIndex) await view.refresh()
  const last = lastSegment(view.chain)
  if (last.index < request.expectedIndex)
    throw new ChainConflictError(
      `there is no segment ${request.expectedIndex}: the last is ${last.index}`,
    )
  if (last.index > request.expectedIndex)
    return lostRace(view.chain, request, 0, clock.now() - startedAt)

  // Use only this reader from here on: another reconfiguration may win while the new loglet is created, and its segment
  // must stay open.
  const expected = view.last
  const { expectedIndex, spec, reason } = request
  if (request.isRecovery !== true) requireBelowLimits(view.chain, metaStore)
  if (request.isAlone) await assertNoForeignSeal(view, request.expectedIndex)
  // `create` checks ownership for the new spec.
  if (expected.segment.spec !== spec) await view.ownership.require(expected.segment.spec)
  // If this fails, the write does all of its work, and reports the error.
  const prepared = Promise.allSettled([metaStore.prepareWrite?.()])
  const created = await lifecycle.create(
    expectedIndex + 1,
    spec,
    { expectedIndex },
    request.sequencer,
  )
  // Appends continue during these waits, but not after the seal.
  await prepared
  const { writeDelayMs = 0 } = metaStore
  if (writeDelayMs > 0) await sleepUnless(clock, writeDelayMs, view.closing.signal)
  const plan = { ...created.source, createdAt: clock.wall(), reason }
  const overflow = view.last === expected ? findOverflow(view.chain, metaStore, plan) : undefined
  if (overflow !== undefined) {
    await lifecycle.discard(created.source)
    throw overflow
  }
  const sealingAt = clock.now()
  const end = await findEnd(view, request, lifecycle, expected, created)
  const sealMs = clock.now() - sealingAt
  const changed = end && (await install(view, lifecycle, request, created, end))
  const totalMs = clock.now() - startedAt
  const { chain } = changed ?? view
  if (end !== undefined && changed?.installed) {
    const from = segmentByIndex(chain, expectedIndex) ?? { ...last, end: end.end }
    const to = segmentByIndex(chain, expectedIndex + 1) as Segment
    onEvent({
      type: 'reconfigured',
      reason: request.reason,
      from,
      to,
      sealMs,
      totalMs,
      outcome: 'installed',
    })
    // After the event, which other processes wait for.
    await lifecycle.confirm(created.source.id)
    // Otherwise nothing in the old store would show that an older chain is outdated (completeness.ts).
    if (
      !request.isAlone &&
      registry.canInspect(last.spec) &&
      registry.properties(last.spec).location !== registry.properties(spec).location
    )
      await registry
        .markSuccessor(last, created.source.id)
        .catch((error: Error) => onEvent({ type: 'unmarked', segment: from, error }))
    return { installed: true, sealed: from, opened: to, chain, sealMs, totalMs }
  }
  const isUnused = chain.segments.every(({ id }) => id !== created.source.id)
  assert(isUnused, 'the loser of a race deletes no loglet of the chain', expectedIndex)
  await lifecycle.discard(created.source)
  const result = lostRace(chain, request, sealMs, totalMs)
  onEvent({
    type: 'reconfigured',
    reason: request.reason,
    from: result.sealed,
    to: result.opened,
    sealMs,
    totalMs,
    outcome: 'lost-race',
  })
  return result
}

/** Seals the loglet and learns its drained tail: two operations (architecture.md 4.1 rule 2). */
export async function sealAndDrain(loglet: Loglet): Promise<TailState> {
  for (;;) {
    await loglet.seal()
    const state = await loglet.checkTail()
    if (state.sealed) return state
  }
}

interface SegmentEnd {
  readonly end: Lsn
  readonly lostFrom?: Lsn
}

/** Where the expected segment ends: at its loglet's drained tail. Undefined if another reconfiguration has won. */
async function findEnd(
  view: ChainView,
  request: ReconfigureRequest,
  lifecycle: LogletLifecycle,
  reader: SegmentReader,
  created: NewLoglet,
): Promise<SegmentEnd | undefined> {
  if (view.last !== reader) return undefined
  const { index } = reader.segment
  assert(index === request.expectedIndex, 'only the expected segment is sealed', index)
  try {
    const { loglet, segment } = reader
    if (loglet === undefined)
      throw new LogletLostError(`segment ${segment.index} has no store to seal`, 'refused')
    const { tail, lostFrom = tail } = await sealAndDrain(loglet)
    return { end: reader.toLsn(tail), lostFrom: reader.toLsn(lostFrom) }
  } catch (error) {
    // The winner may already have copied or dropped the segment, which closes its loglet.
    if (view.last !== reader) return undefined
    // No write was attempted and only this call knows the new id, so the loglet can be deleted immediately. The
    // exception is a standalone broker on remote storage, which needs the note to recognize the seal as its own.
    if (request.isAlone && isRemote(reader.segment))
      await lifecycle.closeAndRelease(created.source.id)
    else await lifecycle.discard(created.source)
    throw error
  }
}

async function install(
  view: ChainView,
  lifecycle: LogletLifecycle,
  { expectedIndex, reason }: ReconfigureRequest,
  { source }: NewLoglet,
  { end, lostFrom }: SegmentEnd,
): Promise<{ installed: boolean; chain: Chain }> {
  const { id } = source
  const plan = { ...source, createdAt: view.options.clock.wall(), reason }
  try {
    return await view.change(
      chain => extend(chain, expectedIndex, end, plan, lostFrom),
      chain => chain.segments.some(s => s.id === id),
    )
  } catch (error) {
    await lifecycle.closeAndRelease(id)
    throw error
  }
}

/** The winner's result. If its segments are already trimmed, the oldest remaining one stands in for them. */
function lostRace(
  chain: Chain,
  { expectedIndex }: ReconfigureRequest,
  sealMs: number,
  totalMs: number,
): ReconfigureResult {
  const oldest = chain.segments[0] as Segment
  const opened = segmentByIndex(chain, expectedIndex + 1) ?? oldest
  const ended = segmentByIndex(chain, expectedIndex) ?? oldest
  return { installed: false, sealed: ended, opened, chain, sealMs, totalMs }
}
