// Opens the chain of a log: creates segment 0 on the first start, and handles missing stores on later starts
// (architecture.md 4.1 rule 7; 4.4 "memory").
//
//   segment with a missing store
//   sealed             →  its range reads as `lost`
//   open, volatile     →  ended at start + 2^32, and followed by a new segment with the same spec
//   open, durable      →  error: missing storage never opens as empty; like a volatile one if it is declared lost

import { extend, firstChain, lastSegment, lostSpan, type Segment } from '../chain.ts'
import { LogletLostError, LogletUnavailableError, type Lsn, lsn } from '../contract.ts'
import { backendOf } from '../durability.ts'
import { acceptLoss, type Loss } from './accept-loss.ts'
import type { ChainView } from './chain-view.ts'
import { type LogletLifecycle, lostTailError } from './loglet-lifecycle.ts'
import { findOccupied } from './occupied.ts'

export interface OpenChainOptions {
  /** Spec of segment 0, on the first start. */
  readonly initialSpec: string
  /** The tiered storage for sealed segments. As with `initialSpec`, a new log rejects it if it holds another log. */
  readonly archiveSpec?: string | undefined
  /** See `Chain.location`; recorded on the first start. */
  readonly location?: string | undefined
  /** Whether an operator has confirmed that the missing store of a durable segment will not come back. */
  readonly isDeclaredLost?: (segment: Segment) => boolean
  /** A loss of objects that an operator has accepted; it is recorded in the chain. */
  readonly acceptedLoss?: Loss | undefined
}

/**
 * @throws {LogletLostError} if the store of a durable open segment is missing
 * @throws {AddressOccupiedError}
 */
export async function openChain(
  view: ChainView,
  lifecycle: LogletLifecycle,
  { initialSpec: spec, archiveSpec, location, isDeclaredLost, acceptedLoss }: OpenChainOptions,
): Promise<void> {
  let chain = await view.load()
  if (chain === undefined) {
    const occupied = await findOccupied(view.options, spec, archiveSpec)
    // Another node may have just created this log.
    if (occupied !== undefined) chain = await view.load()
    if (occupied !== undefined && chain === undefined) throw occupied
  }
  if (chain === undefined) await firstStart(view, lifecycle, spec, location)
  else await view.adopt(chain)
  if (acceptedLoss !== undefined) await acceptLoss(view, lifecycle, acceptedLoss)
  await replaceLostSegment(view, lifecycle, isDeclaredLost)
  if (view.options.ownership?.isTakingOver !== true) await lifecycle.collectOrphans()
}

async function firstStart(
  view: ChainView,
  lifecycle: LogletLifecycle,
  spec: string,
  location: string | undefined,
): Promise<void> {
  if (backendOf(spec) !== undefined) await view.options.registry.prove(spec)
  const created = await lifecycle.create(0, spec, { expectedIndex: -1 })
  const { clock } = view.options
  const { source } = created
  const first = firstChain({ ...source, createdAt: clock.wall(), reason: 'first start' })
  try {
    const installed = await view.begin(location === undefined ? first : { ...first, location })
    if (installed) await lifecycle.confirm(source.id)
    else await lifecycle.discard(source)
  } catch (error) {
    // The outcome is unknown: the next start finds out.
    await lifecycle.closeAndRelease(source.id)
    throw error
  }
}

/** If the open segment is lost for good, starts a new one after every position that may have been acked. */
async function replaceLostSegment(
  view: ChainView,
  lifecycle: LogletLifecycle,
  isDeclaredLost: OpenChainOptions['isDeclaredLost'],
): Promise<void> {
  while (view.last.loglet === undefined) {
    const { registry, clock, onEvent } = view.options
    const { segment } = view.last
    const { index, id, spec } = segment
    if (!registry.volatile(spec) && isDeclaredLost?.(segment) !== true)
      throw backendOf(spec) === undefined
        ? lostTailError(index, id, spec)
        : await explainLoss(view, segment)
    const end = lsn(segment.start + lostSpan) satisfies Lsn
    const created = await lifecycle.create(index + 1, spec, { expectedIndex: index })
    const { source } = created
    const plan = { ...source, createdAt: clock.wall(), reason: `segment ${index} was lost` }
    const { installed, chain } = await view.change(
      current => extend(current, index, end, plan),
      current => current.segments.some(s => s.id === source.id),
    )
    if (installed) {
      await lifecycle.confirm(source.id)
      onEvent({ type: 'lost', segment: { ...segment, end }, from: segment.start, to: end })
    } else await lifecycle.discard(source)
    if (lastSegment(chain).index === index) throw lostTailError(index, id, spec)
  }
}

/** Opens a missing loglet on a storage backend again, for the reason. The data directory is not at fault. */
async function explainLoss(
  { options }: ChainView,
  { index, id, spec, placement }: Segment,
): Promise<Error> {
  try {
    await (await options.registry.open(id, spec, options, placement)).close()
    return new LogletUnavailableError(`${spec} did not find loglet ${id} at first`)
  } catch (error) {
    if (!(error instanceof LogletLostError)) throw error
    return new LogletLostError(
      `the open segment ${index} is not on ${spec}: ${error.message}. Make that address lead to the original ` +
        'storage, or restore it, and keep the data directory; nothing was changed',
      'refused',
      error,
    )
  }
}
