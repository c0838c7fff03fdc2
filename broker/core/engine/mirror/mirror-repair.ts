// The shipper's check of the mirror, and its repair (docs/internals/design/mirror.md). Shipping continues meanwhile.
//
//   a sealed segment    is copied from the log again, and replaced
//   a checkpoint        is displaced by new ones that share no objects with it
//   the open segment    is ended by the next shipper, and is then a sealed one
//   the metastore       is never created again: it may have held the fence of a promotion

import { lastSegment, type Segment } from '../../../../loglets/chain.ts'
import { keptCheckpoints, ownLogletOf, trimLimitOf } from '../../../../loglets/checkpoint-record.ts'
import { LogletUnavailableError, type Lsn, lsn } from '../../../../loglets/contract.ts'
import type { Damage } from '../../../../loglets/mirror/find-damage.ts'
import type { MirrorLog } from '../../../../loglets/mirror/mirror-log.ts'
import { type RecopySource, SourceGapError } from '../../../../loglets/mirror/recopy.ts'
import { isDamaged, type MirrorConfig } from '../../../../loglets/mirror-record.ts'
import { readWithRefresh } from '../read/read-with-refresh.ts'
import { type MirrorContext } from './mirror-context.ts'
import { checkMirror } from './mirror-damage.ts'

export interface MirrorRepairOptions extends MirrorContext {
  readonly mirror: MirrorLog
  readonly config: MirrorConfig
  readonly signal: AbortSignal
  /** The gaps in the log at which copies have failed, by the id of the damaged loglet. */
  readonly sourceGaps: Map<string, SourceGapError>
  /** Stores a checkpoint that shares no objects with earlier ones. */
  readonly storeCheckpoint: () => Promise<void>
}

/** It stops the shipper, whose successor ends that segment. */
export class OpenSegmentDamagedError extends Error {
  override readonly name = 'OpenSegmentDamagedError'
}

const readBytes = 4 << 20

/** Makes no request unless a check is due, or the mirror is damaged. */
export async function checkAndRepair(options: MirrorRepairOptions): Promise<void> {
  const { clock, config, mirror, schedule, signal } = options
  if (isDamaged(config)) return repair(options)
  if (!schedule.isDue(mirror.chain, mirror.tail)) return
  const startedAt = clock.now()
  await checkMirror(options, config, signal)
  schedule.onChecked(mirror.tail, clock.now() - startedAt)
}

async function repair(options: MirrorRepairOptions): Promise<void> {
  const { checkTail, progress, signal } = options
  await progress.reach(await checkTail(), signal)
  await ensureComplete(options)
  await recordRepair(options)
}

/** Resolves only if the mirror lacks no objects. A new loss is recorded, and left to the next shipper. */
export async function ensureComplete(options: MirrorRepairOptions): Promise<void> {
  const { config, signal } = options
  let found = await checkMirror(options, config, signal)
  if (found.length > 0 && isDamaged(config)) {
    await replaceDamaged(options, found)
    found = await checkMirror(options, config, signal)
  }
  if (found[0] !== undefined) {
    throw new LogletUnavailableError(`the mirror is incomplete: ${found[0].detail}`)
  }
}

async function replaceDamaged(
  options: MirrorRepairOptions,
  found: readonly Damage[],
): Promise<void> {
  const { mirror, sourceGaps, storeCheckpoint } = options
  await mirror.refresh()
  const inOpen = found.find(({ id }) => id === lastSegment(mirror.chain).id)
  if (inOpen !== undefined) throw new OpenSegmentDamagedError(inOpen.detail)
  for (const { id } of found) {
    const segment = mirror.chain.segments.find(each => each.id === id)
    if (segment !== undefined) await replaceSegment(options, segment)
    else if (mirror.checkpoints.kept.some(record => ownLogletOf(record).id === id)) {
      for (let i = 0; i < keptCheckpoints; i++) await storeCheckpoint()
    }
  }
  const [gapError] = found.flatMap(({ id }) => sourceGaps.get(id) ?? [])
  if (gapError !== undefined) throw gapError
}

/** It uploads nothing while the log has the gap at which the last attempt failed. */
async function replaceSegment(options: MirrorRepairOptions, segment: Segment): Promise<void> {
  const { log, mirror, signal, sourceGaps } = options
  const source: RecopySource = {
    read: (from, to) => readWithRefresh(log, () => log.readNext(from, to, readBytes, signal)),
    trimPoint: () => log.trimPoint,
  }
  const { from } = sourceGaps.get(segment.id) ?? {}
  if (from !== undefined && from >= log.trimPoint) {
    const [item] = await source.read(from, lsn(from + 1))
    if (item?.kind === 'gap' && item.gap !== 'filler') return
  }
  sourceGaps.delete(segment.id)
  try {
    await mirror.replaceSegment(segment, source, before => prepareTrim(options, before))
  } catch (error) {
    if (!(error instanceof SourceGapError)) throw error
    sourceGaps.set(segment.id, error)
  }
}

/** The mirror needs the entries that deleted or relocated the trimmed batches, and checkpoints after the batches. */
async function prepareTrim(options: MirrorRepairOptions, before: Lsn): Promise<void> {
  const { checkTail, mirror, progress, signal, storeCheckpoint } = options
  await progress.reach(await checkTail(), signal)
  for (let stored = 0; trimLimitOf(mirror.checkpoints.kept) < before; stored++) {
    if (stored === keptCheckpoints) {
      throw new LogletUnavailableError(`the mirror has no checkpoints after position ${before} yet`)
    }
    await storeCheckpoint()
  }
}

async function recordRepair({ config, log, logger, schedule }: MirrorRepairOptions): Promise<void> {
  schedule.reset()
  await log.changeMirror(latest => {
    if (latest?.id !== config.id || !isDamaged(latest)) return latest
    if (latest.damage.foundAt !== config.damage?.foundAt) return latest
    return { ...latest, damage: { ...latest.damage, isRepaired: true } }
  })
  logger?.info({ spec: config.spec }, 'the mirror is repaired')
}
