// The start of a broker on a mirror: it is rejected, unless `promote` makes the mirror the primary.

import { type Chain, decodeChain } from '../../loglets/chain.ts'
import type { BackendMetaStore } from '../../loglets/metastore/backend-metastore.ts'
import { contentOf } from '../../loglets/metastore/handover.ts'
import { completeCopyOf } from '../../loglets/mirror/mirror-chain.ts'
import { type PromotionResult, promoteMirror } from '../../loglets/mirror/promote.ts'
import { nodeClock, nodeRandom } from '../../loglets/ports/node-clock.ts'
import { backendRegistry, type OpenBackends } from '../backends/open-backends.ts'
import { invalidConfig } from '../config/setting-value.ts'
import type { Settings } from '../config/settings.ts'
import { checkStore } from '../engine/check-store.ts'
import type { BrokerLogger } from '../host/logger.ts'
import { stampOf } from '../state/entry/entry.ts'

/** @throws INVALID_CONFIG unless `promote` is set for a mirror, and only for a log that is or was one */
export async function checkPromotion(metaStore: BackendMetaStore, promote: boolean): Promise<void> {
  const { name } = metaStore
  const { chain: value, notice } = await contentOf(metaStore)
  const { mirrorOf, promotion } = value === undefined ? {} : decodeChain(value)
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
}

/** Does nothing unless the metastore is a mirror's. An incomplete mirror is rejected before its primary is fenced. */
export async function promoteIfMirror(
  metaStore: BackendMetaStore,
  backends: OpenBackends,
  { acceptLoss }: Pick<Settings, 'acceptLoss'>,
  logger: BrokerLogger,
): Promise<void> {
  const { chain: value } = await contentOf(metaStore)
  if (value === undefined || decodeChain(value).mirrorOf === undefined) return
  const readChain = async (): Promise<Chain> =>
    completeCopyOf(decodeChain((await metaStore.read()).value ?? value))
  const registry = backendRegistry(backends.createLogletProviders(undefined))
  const common = { registry, clock: nodeClock, random: nodeRandom }
  const check = { ...common, readChain, applied: 0, isAlone: false, acceptLoss, logger }
  const acceptedLoss = await checkStore(check)
  const result = await promoteMirror({ ...common, metaStore, spec: metaStore.name, acceptedLoss })
  const { position, wasSynchronous } = result.chain.promotion ?? {}
  logger.warn({ position, wasSynchronous }, describePromotion(result))
}

function describePromotion({ chain, lastEntry }: PromotionResult): string {
  const { position, wasSynchronous } = chain.promotion ?? {}
  const time = lastEntry && `, which was written at ${new Date(stampOf(lastEntry)).toISOString()}`
  const loss = wasSynchronous
    ? 'acks waited for the mirror, so no acknowledged write is lost, unless it was paused or removed while unreachable'
    : 'acks did not wait for the mirror, so later writes are lost'
  return `promoted the mirror: it has the log up to position ${position}${time ?? ''}; ${loss}`
}
