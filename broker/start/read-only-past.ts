// Fills the store of a read-only broker with the state of a past moment (docs/internals/design/mirror.md).
//
// It first rebuilds today's state, which knows the restore points, the events and the corrections of the clock. Its
// credentials and permissions replace those of the past, so that nothing that was revoked since then is valid again.

import { resumePosition } from '../../loglets/chain.ts'
import { LogletLostError, lsn } from '../../loglets/contract.ts'
import { nodeClock } from '../../loglets/ports/node-clock.ts'
import type { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { hasCode } from '../../wire/errors.ts'
import type { AsOf } from '../../wire/text/as-of.ts'
import { datePoints } from '../core/engine/undo/history-window.ts'
import { findBases } from '../core/engine/undo/past-bases.ts'
import { unavailable } from '../core/engine/undo/past-log.ts'
import { describeOldest, resolveTarget } from '../core/engine/undo/past-target.ts'
import {
  describeTarget,
  type PastState,
  type RebuildOptions,
  rebuildPast,
} from '../core/engine/undo/rebuild-past.ts'
import { findOldest } from '../core/engine/undo/window-plan.ts'
import { hasMovedToBucket } from '../core/host/chain-annotations.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { PastSnapshot } from '../core/snapshot/past-snapshot.ts'
import { securityRanges } from '../core/state/store/keys.ts'
import type { StateStore, StoreOp } from '../core/state/store/store.ts'

export interface LoadPastOptions extends Pick<RebuildOptions, 'tail' | 'store' | 'applications'> {
  /** A fork at the tail. */
  readonly log: VirtualLog
  readonly logger: BrokerLogger
}

/** @throws HISTORY_UNAVAILABLE, INVALID_REQUEST, and like a read of the log */
export async function loadPast(options: LoadPastOptions, asOf: AsOf): Promise<PastState> {
  const { log, logger, store, tail } = options
  const common = { ...options, signal: new AbortController().signal }
  const { machine: today, moment: end } = await rebuildPast(
    { ...common, bases: await findBases(log, []), correctTime: time => time },
    { position: tail, index: 0 },
  )
  const target = resolveTarget(asOf, today, Math.max(nodeClock.wall(), today.logTime))
  const security = replaceSecurity(store)
  await log.refreshTrimPoint()
  if (log.chain.historyEnd !== undefined)
    log.observeTrim(lsn((await log.checkCompleteness(tail, hasMovedToBucket))?.lostHistoryEnd ?? 0))
  const points = datePoints(today)
  const { corrections } = today.time
  const correctTime = (time: number, at: number): number => corrections.correct(time, at)
  try {
    const bases = await findBases(log, points)
    const past = await rebuildPast({ ...common, bases, correctTime }, target)
    const { applied } = past.machine
    if (resumePosition(log.chain, applied) > applied)
      throw unavailable(`position ${applied} is in a part of the log that was lost`)
    await new PastSnapshot(log, past, false).checkBatches()
    await store.commit(security)
    if ('time' in target && past.moment.position === tail) {
      logger.warn(
        { position: tail, lastWrittenAt: new Date(end.time).toISOString() },
        `the log ends before ${describeTarget(target)}: a mirror may lack later writes`,
      )
    }
    return past
  } catch (error) {
    if (!(error instanceof LogletLostError) && !hasCode(error, ['HISTORY_UNAVAILABLE'])) throw error
    const oldest = findOldest(points, log, log.lastLostSegment() !== undefined)
    throw unavailable(
      `${error.message}; ${describeOldest(oldest)}`,
      'choose a later moment, or start without --as-of and run `logloom history`',
    )
  }
}

/** The operations that give another state the security rows that the store has now. */
function replaceSecurity(store: StateStore): readonly StoreOp[] {
  return [
    ...securityRanges.map((range): StoreOp => ({ type: 'deleteRange', ...range })),
    ...securityRanges
      .flatMap(range => store.range(range))
      .map(([key, value]): StoreOp => ({ type: 'put', key, value })),
  ]
}
