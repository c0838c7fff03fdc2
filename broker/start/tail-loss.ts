// Accepts the loss of an open native segment's last entries, which its reachable replicas may lack
// (docs/internals/design/membership.md). The log keeps the newest state and the entries that follow it without a gap.
// The rest is discarded as in an incomplete object store.

import { type Chain, decodeChain, lastSegment, type Segment } from '../../loglets/chain.ts'
import type { MetaStore } from '../../loglets/metastore/metastore.ts'
import { nativePlacements } from '../../loglets/native/placement.ts'
import { tailLossId } from '../../loglets/native/sealed-end.ts'
import type { LogletRegistry } from '../../loglets/registry.ts'
import { type Loss, planLoss } from '../../loglets/virtual-log/accept-loss.ts'
import { sealAndDrain } from '../../loglets/virtual-log/reconfigure.ts'
import type { LossSurvey } from '../cluster/restore/loss-survey.ts'
import { describeLoss } from '../core/engine/check-store.ts'
import type { BrokerLogger } from '../core/host/logger.ts'

interface TailLossOptions {
  readonly settings: { readonly acceptLoss: string }
  /** Finds what the reachable nodes have, once the segment is sealed at the LSN `tail`. */
  readonly survey: (chain: Chain, tail: number) => Promise<LossSurvey>
  /** Returns the LSN from which the sealed segment has acknowledged nothing, if that is known. */
  readonly findCommitPoint: (segment: Segment) => Promise<number>
  /** Also for a segment on a storage backend, whose successor a restored metastore may have forgotten. */
  readonly includesBackends?: boolean
  readonly logger: BrokerLogger
  readonly onLossAccepted?: () => void
}

/** Seals the open segment if the setting names it, and returns the loss to record. @throws {LogletUnavailableError} */
export async function planTailLoss(
  {
    settings: { acceptLoss },
    survey,
    findCommitPoint,
    includesBackends,
    logger,
    onLossAccepted,
  }: TailLossOptions,
  metaStore: MetaStore,
  registry: LogletRegistry,
): Promise<Loss | undefined> {
  const stored = acceptLoss === '' ? undefined : (await metaStore.read()).value
  if (stored === undefined) return undefined
  const chain = decodeChain(stored)
  const segment = lastSegment(chain)
  const isEligible = includesBackends || nativePlacements(segment).length > 0
  if (!isEligible || tailLossId(segment.id) !== acceptLoss) return undefined
  const tail = await sealSegment(registry, segment)
  const { stateAt, gaps } = await survey(chain, tail)
  const committed = Math.max(stateAt, await findCommitPoint(segment))
  const end = { segment, from: Math.min(tail, committed), to: Infinity }
  const missing = [...gaps, end].map(range => ({ ...range, detail: '' }))
  const loss = planLoss({ chain, missing, stateAt, successors: [] }, true)
  logger.warn({ code: 'LOG_LOST', loss: acceptLoss }, `accepting the loss of ${describeLoss(loss)}`)
  onLossAccepted?.()
  return { ...loss, id: acceptLoss }
}

/** Returns the LSN up to which the reachable replicas have its entries. */
async function sealSegment(registry: LogletRegistry, segment: Segment): Promise<number> {
  const loglet = await registry.open(segment.id, segment.spec, undefined, segment.placement)
  try {
    const { tail, lostFrom = tail } = await sealAndDrain(loglet)
    return segment.start + lostFrom
  } finally {
    await loglet.close()
  }
}
