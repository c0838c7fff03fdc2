// The start of a broker on a mirror: it is rejected, unless `promote` makes the mirror the primary.

import { type Chain, decodeChain } from '../../loglets/chain.ts'
import type { BackendMetaStore } from '../../loglets/metastore/backend-metastore.ts'
import { contentOf } from '../../loglets/metastore/handover.ts'
import { completeCopyOf, findLossRisk } from '../../loglets/mirror/mirror-chain.ts'
import { type PromotionResult, promoteMirror } from '../../loglets/mirror/promote.ts'
import { nodeClock, nodeRandom } from '../../loglets/ports/node-clock.ts'
import { isCopied } from '../../loglets/relocate-chain.ts'
import { backendRegistry, type OpenBackends } from '../backends/open-backends.ts'
import { invalidConfig } from '../config/setting-value.ts'
import type { Settings } from '../config/settings.ts'
import { checkStore } from '../engine/check-store.ts'
import type { BrokerLogger } from '../host/logger.ts'
import { stampOf } from '../state/entry/entry.ts'
import { timelinesLevel } from '../state/feature-level.ts'
import { lostOffsets } from '../state/topics/topics.ts'

type PromotionSettings = Pick<Settings, 'acceptLoss' | 'assumeLoss' | 'offsetJump' | 'promote'>

const lossReasons = {
  asynchronous: 'acks did not wait for the mirror',
  seeding: 'the mirror was being seeded again',
  copy: 'the primary wrote to another address, of which this may be an older copy',
  assumed: '--assume-loss was given',
  accepted: 'a loss of its objects was accepted',
} as const

/** @throws INVALID_CONFIG unless `promote` is set for a mirror, and only for a log that is or was one */
export async function checkPromotion(
  metaStore: BackendMetaStore,
  settings: PromotionSettings,
): Promise<void> {
  const { name } = metaStore
  const { chain: value, notice } = await contentOf(metaStore)
  const { assumeLoss, promote } = settings
  const chain = value && decodeChain(value)
  const { mirrorOf, promotion } = chain ?? {}
  if (!promote && mirrorOf !== undefined)
    throw invalidConfig(
      `${name} is the mirror of another log; nothing was changed`,
      'promote',
      'pass --read-only to inspect it, or --promote to fence its primary and replace it',
    )
  if (promote && (mirrorOf ?? promotion ?? notice) === undefined)
    throw invalidConfig(
      `${name} holds ${value === undefined ? 'no log' : 'a log that is no mirror'}; nothing was changed`,
      'promote',
      'use the address that was given to `logloom log mirror`',
    )
  if (chain?.mirrorOf === undefined) return
  if (assumeLoss || isCopied(chain, name) || findLossRisk(chain)) checkOffsetJump(chain, settings)
}

/** @throws INVALID_CONFIG if the operator asks for a gap after a promotion that left none */
export function rejectLateAssumeLoss(
  { copyId, promotion }: Chain,
  { assumeLoss, promote }: PromotionSettings,
): void {
  // Only a promotion without a gap removes the `copyId`.
  if (!promote || !assumeLoss || promotion === undefined || copyId !== undefined) return
  throw invalidConfig(
    `the mirror was already promoted without a gap, at position ${promotion.position}`,
    'assumeLoss',
    'start without --assume-loss; to make offsets jump now, pass it once without --promote',
  )
}

/** Does nothing unless the metastore is a mirror's. An incomplete mirror is rejected before its primary is fenced. */
export async function promoteIfMirror(
  metaStore: BackendMetaStore,
  backends: OpenBackends,
  settings: PromotionSettings,
  logger: BrokerLogger,
): Promise<void> {
  const { chain: value } = await contentOf(metaStore)
  if (value === undefined || decodeChain(value).mirrorOf === undefined) return
  const readChain = async (): Promise<Chain> =>
    completeCopyOf(decodeChain((await metaStore.read()).value ?? value))
  const registry = backendRegistry(backends.createLogletProviders(undefined))
  const common = { registry, clock: nodeClock, random: nodeRandom }
  const { acceptLoss, assumeLoss, offsetJump } = settings
  const check = { ...common, readChain, applied: 0, isAlone: false, acceptLoss, logger }
  const acceptedLoss = await checkStore(check)
  const found = decodeChain(value)
  if (acceptedLoss?.discarded) checkOffsetJump(found, settings)
  const spec = metaStore.name
  const result = await promoteMirror({ ...common, metaStore, spec, acceptedLoss, assumeLoss })
  const { position, wasSynchronous } = result.chain.promotion ?? {}
  const chosen = assumeLoss ? 'assumed' : acceptedLoss?.discarded && 'accepted'
  const reason = lossReasons[findLossRisk(found) ?? chosen ?? 'asynchronous']
  logger.warn({ position, wasSynchronous }, describePromotion(result, reason, offsetJump))
}

function checkOffsetJump({ mirrorOf }: Chain, { offsetJump }: PromotionSettings): void {
  if (offsetJump === lostOffsets || mirrorOf?.hasTimelines) return
  throw invalidConfig(
    `offsetJump is ${offsetJump}, but a mirror below feature level ${timelinesLevel} can only jump by ` +
      `${lostOffsets}; nothing was changed`,
    'offsetJump',
    'omit --offset-jump, or upgrade the primary first',
  )
}

function describePromotion(
  { chain, lastEntry }: PromotionResult,
  lossReason: string,
  offsetJump: number,
): string {
  const { position, wasSynchronous } = chain.promotion ?? {}
  const time = lastEntry && `, which was written at ${new Date(stampOf(lastEntry)).toISOString()}`
  const risk =
    offsetJump < lostOffsets ? '; a partition that has lost more records reuses offsets' : ''
  const outcome = wasSynchronous
    ? 'it was synchronous, so no acknowledged write is lost, and offsets continue without a gap'
    : `${lossReason}, so later writes are lost, and offsets jump by ${offsetJump}${risk}`
  return `promoted the mirror: it has the log up to position ${position}${time ?? ''}; ${outcome}`
}
