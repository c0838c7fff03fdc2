// Turns a mirror into an ordinary log (docs/internals/design/mirror.md). After a crash, the same call resumes.
//
//   1 mark the chain        the primary can no longer change it
//   2 seal the segment      the primary can no longer append, so the tail is final
//   3 extend the chain      at that tail, or after a gap if the primary may have acknowledged more

import { type Chain, lastSegment, validate } from '../chain.ts'
import { LogletLostError, lsn } from '../contract.ts'
import { acceptLoss, type Loss } from '../virtual-log/accept-loss.ts'
import { ChainView, type ChainViewOptions } from '../virtual-log/chain-view.ts'
import { LogletLifecycle } from '../virtual-log/loglet-lifecycle.ts'
import { sealAndDrain } from '../virtual-log/reconfigure.ts'
import { completeCopyOf, promoteChain, withSource } from './mirror-chain.ts'

export interface PromoteOptions extends Omit<ChainViewOptions, 'onEvent' | 'ownership'> {
  /** The loglet spec of the new segment. */
  readonly spec: string
  /** A loss of the mirror's objects that an operator has accepted. */
  readonly acceptedLoss?: Loss | undefined
  /** Promotes even a synchronous mirror with a gap. */
  readonly assumeLoss?: boolean
}

export interface PromotionResult {
  readonly chain: Chain
  /** The last entry that is kept; undefined if it is unreadable, or the mirror was already promoted. */
  readonly lastEntry: Uint8Array | undefined
}

/** Changes nothing in a log that is not a mirror. @throws {MirrorIncompleteError}, {LogletLostError} */
export async function promoteMirror(options: PromoteOptions): Promise<PromotionResult> {
  const view = new ChainView({ ...options, onEvent() {} })
  const lifecycle = new LogletLifecycle(view)
  view.mayStartNotes = true
  try {
    if ((await view.refresh()).mirrorOf === undefined)
      return { chain: view.chain, lastEntry: undefined }
    await fence(view, options.assumeLoss === true || options.acceptedLoss?.discarded !== undefined)
    if (options.acceptedLoss !== undefined) await acceptLoss(view, lifecycle, options.acceptedLoss)
    while (view.chain.mirrorOf !== undefined) await extendChain(view, lifecycle, options.spec)
    return { chain: view.chain, lastEntry: await readLastEntry(view) }
  } finally {
    await view.close()
  }
}

/** It also records `isLoss`, for an attempt that resumes without the operator's flags. */
async function fence(view: ChainView, isLoss: boolean): Promise<void> {
  const mark = (chain: Chain): Chain => {
    completeCopyOf(chain)
    return withSource(chain, { isFenced: true, ...(isLoss && { isSynchronous: undefined }) })
  }
  const isMarked = ({ mirrorOf }: Chain): boolean =>
    mirrorOf === undefined || (mirrorOf.isFenced === true && !(isLoss && mirrorOf.isSynchronous))
  await view.change(mark, isMarked)
  if (view.chain.mirrorOf?.seedingFrom === undefined) return
  // The primary writes to this segment, and learns of the promotion from its seal.
  await view.last.loglet?.seal()
  await view.change(
    chain => validate({ ...completeCopyOf(chain), version: chain.version + 1 }),
    ({ mirrorOf }) => mirrorOf?.seedingFrom === undefined,
  )
}

async function extendChain(
  view: ChainView,
  lifecycle: LogletLifecycle,
  spec: string,
): Promise<void> {
  const reader = view.last
  const { index, id } = reader.segment
  if (reader.loglet === undefined)
    throw new LogletLostError(`the mirror's open segment (loglet ${id}) does not exist`, 'refused')
  const tail = reader.toLsn((await sealAndDrain(reader.loglet)).tail)
  const { source } = await lifecycle.create(index + 1, spec, { expectedIndex: index })
  const plan = { ...source, createdAt: view.options.clock.wall(), reason: 'promotion' }
  await view.change(
    chain => (lastSegment(chain).id === id ? promoteChain(chain, tail, plan) : chain),
    ({ mirrorOf }) => mirrorOf === undefined,
  )
}

async function readLastEntry(view: ChainView): Promise<Uint8Array | undefined> {
  for (let at = lsn((view.chain.promotion?.position ?? 0) - 1); ; at = lsn(at - 1)) {
    const [item] = (await view.readerAt(at)?.readNext(at, lsn(at + 1), 1)) ?? []
    if (item?.kind === 'entry') return item.bytes
    if (item?.gap !== 'filler') return undefined
  }
}
