// Describes the mirror for operators: its state and lag, and the findings for `health`.

import { type Chain, segmentByIndex, startOf } from '../../../../loglets/chain.ts'
import { Knob } from '../../../../loglets/knob.ts'
import { MetaStoreRolledBackError } from '../../../../loglets/metastore/metastore.ts'
import { MirrorMissingError } from '../../../../loglets/mirror/mirror-metastore.ts'
import { maySynchronize, unnotifiedMirrors } from '../../../../loglets/mirror/primary-chain.ts'
import {
  isDamaged,
  type MirrorConfig,
  type MirrorDamage,
} from '../../../../loglets/mirror-record.ts'
import { NotOwnerError } from '../../../../loglets/virtual-log/ownership.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import type { MirrorStatus } from '../../../../wire/responses/log.ts'
import type { Unbranded } from '../../../../wire/responses/responses.ts'
import { formatMirrorDamage, unnotifiedWarning } from '../../../../wire/text/mirror.ts'
import { formatBytes } from '../../../../wire/text/units.ts'
import { type Finding, finding } from '../../host/health.ts'
import { notOwner } from '../not-owner.ts'
import { type MirrorContext } from './mirror-context.ts'
import type { ShipperReport } from './mirror-progress.ts'

export type MirrorDescription = Unbranded<MirrorStatus>

/** Longer than a failover of the shipper takes. */
const lagMsMax = 10_000
/** How long apply waits for the mirror before `health` and a warning report it. */
export const blockedMs = new Knob('mirror.blockedMs', 3000)
/** How long a repeated loss degrades the log. It spans two runs of a daily lifecycle rule. */
const repeatedLossMs = 48 * 3_600_000

export const lostFenceHint =
  'if the mirror was ever promoted, stop this broker, because its writes are lost; ' +
  'otherwise run `logloom log mirror remove`, and start a mirror on an unused prefix'

/** Whether the mirror's metastore was deleted or replaced, so that it cannot show a promotion. */
export function isFenceLost(error: Error): boolean {
  return error instanceof MirrorMissingError || error instanceof MetaStoreRolledBackError
}

/** The error's message, with a remedy if waiting does not help. */
export function explainFailure(error: Error): string {
  if (error instanceof NotOwnerError) return `${error.message}; ${notOwner(error).hint}`
  return isFenceLost(error) ? `${error.message}; ${lostFenceHint}` : error.message
}

/** The position from which no broker applies an entry that the mirror lacks; undefined if there is none yet. */
export function synchronousFrom(chain: Chain): number | undefined {
  const { enforcedAfter = Infinity } = chain.mirror ?? {}
  const isTrimmed = enforcedAfter < (chain.segments[0]?.index ?? 0)
  return isTrimmed ? startOf(chain) : segmentByIndex(chain, enforcedAfter + 1)?.start
}

/** Whether the mirror has all that was acknowledged. */
export function hasAllAcked(chain: Chain, report: ShipperReport | undefined): boolean {
  return (report?.tail ?? -1) >= (synchronousFrom(chain) ?? Infinity)
}

export function describeMirror(context: MirrorContext): MirrorDescription | undefined {
  const { log, machine, progress } = context
  const { mirror } = log.chain
  if (mirror === undefined) return undefined
  const { report, problem, promotionLagMs: lagMs, isBehind } = progress
  const { meter } = machine
  const lagBytes = meter.total - meter.estimateBelow(report?.copied ?? log.trimPoint)
  return {
    id: mirror.id,
    spec: mirror.spec,
    acks: mirror.acks,
    state: stateOf(log.chain, mirror, report),
    lagMs,
    lagBytes: isBehind ? Math.max(0, lagBytes) : 0,
    ...(report && { node: report.node }),
    ...(report?.tail !== undefined && !isDamaged(mirror) && { tail: report.tail }),
    ...(mirror.damage && { damage: describeDamage(mirror.damage) }),
    ...(problem !== undefined && { problem }),
  }
}

/** `waitMs` is how long apply has been waiting for the mirror. */
export function mirrorFindings(
  status: MirrorDescription | undefined,
  waitMs: number,
): readonly Finding[] {
  if (status === undefined) return []
  const { spec, state, acks, lagMs, lagBytes, tail, problem } = status
  const lag = `${Math.round(lagMs / 1000)} s and ${formatBytes(lagBytes)} behind`
  const cause = problem === undefined ? '' : ` (${problem})`
  const mirror = `the mirror ${spec}`
  const findings: Finding[] = []
  if (waitMs >= blockedMs.value) {
    const remedy = 'repair the mirror, or run `logloom log mirror pause`'
    const text = `${remedy}: with acks=both, writes have waited ${Math.round(waitMs / 1000)} s for ${mirror}${cause}`
    findings.push({ ...finding('MIRROR_BLOCKING', text), isServing: true })
  }
  if (state === 'diverged') {
    const remedy = 'promote the mirror, or run `logloom log mirror remove` and start another'
    findings.push(
      finding(
        'MIRROR_DIVERGED',
        `${remedy}: ${mirror} has entries that this log lacks, as after a restore`,
      ),
    )
  } else if (state === 'paused')
    findings.push(
      finding(
        'MIRROR_PAUSED',
        `run \`logloom log mirror resume\`: ${mirror} is paused, and is ${lag}`,
      ),
    )
  else if (problem !== undefined)
    findings.push(
      finding('MIRROR_FAILING', `repair the mirror, or replace it: ${mirror} is ${lag}${cause}`),
    )
  else if (status.damage?.isRepaired === false) return findings
  else if (state === 'seeding' && tail === undefined)
    findings.push(
      finding(
        'MIRROR_CATCHING_UP',
        `${mirror} cannot be promoted yet: ${formatBytes(lagBytes)} are left to copy`,
      ),
    )
  else if (state === 'seeding') {
    const text = `${mirror} is being seeded again, and a promotion would lose the log from position ${tail} on`
    findings.push(finding('MIRROR_LAGGING', `check the bucket's bandwidth: ${text}`))
  } else if (lagMs >= lagMsMax)
    findings.push(
      finding('MIRROR_LAGGING', `check the bucket and its bandwidth: ${mirror} is ${lag}`),
    )
  else if (acks === 'both' && state === 'asynchronous')
    findings.push(
      finding('MIRROR_CATCHING_UP', `acks do not wait for ${mirror} until it has caught up`),
    )
  return findings
}

/** One repaired loss is a note. Another one suggests a lifecycle rule, which the repairs would otherwise hide. */
export function damageFindings(context: MirrorContext): readonly Finding[] {
  const { mirror } = context.log.chain
  if (mirror?.damage === undefined) return []
  const damage = describeDamage(mirror.damage)
  const remedy = "check the bucket's lifecycle rules"
  const text = `the mirror ${mirror.spec} ${formatMirrorDamage(damage)}`
  if (!damage.isRepaired) return [finding('MIRROR_DAMAGED', `${remedy}: ${text}`)]
  const isRecurring = damage.count > 1 && context.clock.wall() - damage.foundAt < repeatedLossMs
  const code = isRecurring ? 'MIRROR_LOSING_OBJECTS' : 'MIRROR_REPAIRED'
  return [finding(code, `${remedy}, then run \`logloom log mirror forget\`: ${text}`)]
}

/** A mirror that was removed does not degrade the log. */
export function noticeFindings(chain: Chain): readonly Finding[] {
  return unnotifiedMirrors(chain).map(spec =>
    spec === chain.mirror?.spec
      ? finding('MIRROR_NOT_NOTIFIED', unnotifiedWarning(spec))
      : finding(
          'FORMER_MIRROR_NOT_NOTIFIED',
          `${unnotifiedWarning(spec)}; if it no longer exists, run \`logloom log mirror forget\``,
        ),
  )
}

/** The error with which a primary stops once its mirror was promoted. */
export function promotedError({ id, spec }: MirrorConfig): LogloomError {
  return new LogloomError(
    'NODE_FENCED',
    `the mirror ${spec} was promoted, so this log must not be written any more`,
    { mirror: id },
    {
      hint:
        'send the clients to the promoted broker; to read what the mirror lacks, ' +
        `start this one with --remove-mirror ${id} where no client reaches it`,
    },
  )
}

function describeDamage({
  detail,
  foundAt,
  count,
  isRepaired,
}: MirrorDamage): NonNullable<MirrorStatus['damage']> {
  return { detail, foundAt, count, isRepaired: isRepaired === true }
}

function stateOf(
  chain: Chain,
  config: MirrorConfig,
  report: ShipperReport | undefined,
): MirrorStatus['state'] {
  const { id, failure, isPaused } = config
  if (failure !== undefined) return 'diverged'
  if (isPaused) return 'paused'
  if (report === undefined) return 'connecting'
  if (report.isSeeding || isDamaged(config)) return 'seeding'
  const isMarked = report.isSynchronous && maySynchronize(chain, id)
  return isMarked && hasAllAcked(chain, report) ? 'synchronous' : 'asynchronous'
}
