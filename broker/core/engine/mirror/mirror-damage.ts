// Records in the primary's chain that the mirror lacks objects. Any broker may find that. The record reaches all
// brokers, survives restarts, needs no write to the bucket, and starts a shipper that repairs the mirror.

import { type Chain, decodeChain } from '../../../../loglets/chain.ts'
import { type Damage, findDamage } from '../../../../loglets/mirror/find-damage.ts'
import { restrictToMirror } from '../../../../loglets/mirror/mirror-metastore.ts'
import { isDamaged, type MirrorConfig } from '../../../../loglets/mirror-record.ts'
import { isPermanent } from '../../../../loglets/virtual-log/chain-view.ts'
import { isTransient } from '../unavailable.ts'
import type { VerifyResult } from '../verify-log.ts'
import { type MirrorContext } from './mirror-context.ts'
import { isForeignMirror } from './mirror-ownership.ts'
import { explainFailure } from './mirror-status.ts'

/** The position below which the mirror is known to have had all entries. */
export function knownMirrorTail({ progress }: MirrorContext, config: MirrorConfig): number {
  return Math.max(progress.report?.copied ?? 0, isDamaged(config) ? config.damage.tail : 0)
}

/**
 * Looks for missing objects, and records a loss. Those that only the history needs cannot be copied again, so they are
 * left out, and the shipper trims the mirror past them. @throws {MirrorPromotedError}, {MirrorMissingError}
 */
export async function checkMirror(
  context: MirrorContext,
  config: MirrorConfig,
  signal: AbortSignal,
): Promise<readonly Damage[]> {
  const { clock, log, progress } = context
  const metaStore = restrictToMirror(context.metaStoreOf(config), config.id)
  const readChain = async (): Promise<Chain> =>
    decodeChain((await metaStore.read()).value as Uint8Array)
  const written = knownMirrorTail(context, config)
  const all = await findDamage({ readChain, registry: log.registry, clock, written, signal })
  progress.lostHistoryEnd = all.findLast(({ isHistory }) => isHistory)?.to ?? 0
  const found = all.filter(({ isHistory }) => !isHistory)
  if (found[0] !== undefined) await recordDamage(context, config, found[0])
  return found
}

/** `config` MUST be from before the check, so that a loss which was recorded since then is not counted twice. */
export async function recordDamage(
  context: MirrorContext,
  config: MirrorConfig,
  { detail }: Damage,
): Promise<void> {
  if (isDamaged(config)) return
  const { clock, log, logger } = context
  const { id, spec, damage: earlier } = config
  const tail = knownMirrorTail(context, config)
  const damage = {
    detail,
    foundAt: Math.round(clock.wall()),
    count: (earlier?.count ?? 0) + 1,
    tail,
  }
  logger?.warn(
    { spec, detail },
    'the mirror lacks objects, and cannot be promoted until it is repaired',
  )
  await log.changeMirror(latest =>
    latest?.id === id && (latest.damage?.count ?? 0) < damage.count
      ? { ...latest, damage }
      : latest,
  )
}

/** For `log verify`. A mirror that this log does not write is left out. */
export async function verifyMirror(
  context: MirrorContext,
  signal: AbortSignal,
): Promise<VerifyResult['damaged']> {
  const { log, machine, progress, schedule } = context
  const { mirror } = log.chain
  if (mirror === undefined || mirror.failure || mirror.isPaused) return []
  if (isForeignMirror(context, mirror.spec)) return []
  const [kind, name] = ['mirror', `the mirror ${mirror.spec}`]
  try {
    const found = await checkMirror(context, mirror, signal)
    // The shipper has no record to learn it from.
    if (progress.lostHistoryEnd > 0) schedule.requestCheck()
    return found.map(({ from, to, detail }) => ({
      from,
      to,
      kind,
      detail: `${name} is being repaired: ${detail}`,
    }))
  } catch (error) {
    // An idle shipper would not notice that the metastore is gone until its next check.
    if (isPermanent(error)) schedule.requestCheck()
    else if (!isTransient(error)) throw error
    const detail = `${name} cannot be checked: ${explainFailure(error as Error)}`
    return [{ from: machine.applied, to: machine.applied, kind, detail }]
  }
}
