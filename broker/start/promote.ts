// The step of a start with `promote` that makes a mirror the primary.

import { type Chain, decodeChain } from '../../loglets/chain.ts'
import { completeCopyOf, findLossRisk } from '../../loglets/mirror/mirror-chain.ts'
import { type PromotionResult, promoteMirror } from '../../loglets/mirror/promote.ts'
import { nodeClock, nodeRandom } from '../../loglets/ports/node-clock.ts'
import { isCopied } from '../../loglets/relocate-chain.ts'
import type { Loss } from '../../loglets/virtual-log/accept-loss.ts'
import { backendRegistry } from '../core/backends/open-backends.ts'
import { invalidConfig } from '../core/config/setting-value.ts'
import type { Settings } from '../core/config/settings.ts'
import { checkStore } from '../core/engine/check-store.ts'
import { stampOf } from '../core/state/entry/entry.ts'
import { lostOffsets } from '../core/state/topics/topics.ts'
import { type BucketStepOptions, withMetaStore } from './bucket-step.ts'
import type { ObjectCheck } from './plan/facts.ts'

type PromotionSettings = Pick<Settings, 'acceptLoss' | 'assumeLoss' | 'offsetJump' | 'promote'>

const lossReasons = {
  asynchronous: 'acks did not wait for the mirror',
  seeding: 'the mirror was being seeded again',
  copy: 'the primary wrote to another address, of which this may be an older copy',
  assumed: '--assume-loss was given',
  accepted: 'a loss of its objects was accepted',
} as const

export type LossReason = keyof typeof lossReasons

/** Returns undefined if the promotion of the mirror at `name` leaves no gap. */
export function findLossReason(
  chain: Chain,
  name: string,
  { assumeLoss }: PromotionSettings,
  accepted: Loss | undefined,
): LossReason | undefined {
  const risk = findLossRisk(chain)
  if (risk !== undefined) return risk
  if (isCopied(chain, name)) return 'copy'
  return assumeLoss ? 'assumed' : accepted?.discarded && 'accepted'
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

/** An incomplete mirror is rejected before its primary is fenced. `objects` is what the plan has found. */
export function promote(options: BucketStepOptions, objects: ObjectCheck): Promise<void> {
  const { settings, logger } = options
  const { acceptLoss, assumeLoss, offsetJump } = settings
  return withMetaStore(options, async (metaStore, backends) => {
    const readLatest = async (): Promise<Chain> =>
      decodeChain((await metaStore.read()).value ?? new Uint8Array())
    const found = await readLatest()
    // Another broker may have promoted it since the plan was made.
    if (found.mirrorOf === undefined) return rejectLateAssumeLoss(found, settings)
    const readChain = async (): Promise<Chain> => completeCopyOf(await readLatest())
    const registry = backendRegistry(backends.createLogletProviders(undefined))
    const common = { registry, clock: nodeClock, random: nodeRandom }
    const check = { ...common, readChain, applied: 0, isAlone: false, acceptLoss, logger }
    const acceptedLoss = objects.kind === 'complete' ? undefined : await checkStore(check)
    const spec = metaStore.name
    const result = await promoteMirror({ ...common, metaStore, spec, acceptedLoss, assumeLoss })
    rejectLateAssumeLoss(result.chain, settings)
    const { position, wasSynchronous } = result.chain.promotion ?? {}
    const loss = wasSynchronous
      ? undefined
      : (findLossReason(found, spec, settings, acceptedLoss) ?? 'asynchronous')
    const outcome = describePromotionOutcome(loss, offsetJump)
    logger.warn(
      { position, wasSynchronous },
      `promoted the mirror: ${describeEnd(result)}; ${outcome}`,
    )
  })
}

/** @throws INVALID_CONFIG if a promotion with a gap cannot jump by `offsetJump` */
export function requireSupportedJump({ mirrorOf }: Chain, { offsetJump }: PromotionSettings): void {
  if (offsetJump === lostOffsets || mirrorOf?.hasTimelines) return
  throw invalidConfig(
    `offsetJump is ${offsetJump}, but a mirror of a release before 0.16.0 can only jump by ` +
      `${lostOffsets}; nothing was changed`,
    'offsetJump',
    'omit --offset-jump, or upgrade the primary first',
  )
}

export function describePromotionOutcome(loss: LossReason | undefined, offsetJump: number): string {
  if (loss === undefined) {
    return 'it was synchronous, so no acknowledged write is lost, and offsets continue without a gap'
  }
  const risk =
    offsetJump < lostOffsets ? '; a partition that has lost more records reuses offsets' : ''
  return `${lossReasons[loss]}, so later writes are lost, and offsets jump by ${offsetJump}${risk}`
}

function describeEnd({ chain, lastEntry }: PromotionResult): string {
  const time = lastEntry && `, which was written at ${new Date(stampOf(lastEntry)).toISOString()}`
  return `it has the log up to position ${chain.promotion?.position}${time ?? ''}`
}
