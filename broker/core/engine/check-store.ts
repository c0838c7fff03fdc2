// Reports an incomplete object store: in `log verify`, and by rejecting a start unless the operator accepts the loss.

import { lastSegment } from '../../../loglets/chain.ts'
import { lsn, type MissingObjects } from '../../../loglets/contract.ts'
import { leafSpecOf } from '../../../loglets/durability.ts'
import { MetaStoreCorruptError } from '../../../loglets/metastore/metastore.ts'
import { type Loss, planLoss } from '../../../loglets/virtual-log/accept-loss.ts'
import {
  type Completeness,
  type CompletenessOptions,
  checkCompleteness,
  lacksState,
  type MissingRange,
} from '../../../loglets/virtual-log/completeness.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { taskDone } from '../host/background-tasks.ts'
import { hasMovedToBucket } from '../host/chain-annotations.ts'
import type { BrokerLogger } from '../host/logger.ts'
import { isTransient } from './unavailable.ts'

export interface CheckStoreOptions extends Omit<CompletenessOptions, 'timeoutMs'> {
  /** The setting of this name. */
  readonly acceptLoss: string
  readonly logger?: Pick<BrokerLogger, 'warn'> | undefined
  /** Called if the broker must run {@link finishStoreCheck} once it has started. */
  readonly onDeferred?: (() => void) | undefined
}

interface DamagedRange extends MissingObjects {
  readonly kind: string
}

/** How long a start checks segments that it does not replay. */
const checkTimeoutMs = 3000
const problemsShown = 5
const restoreHint = 'restore the latest versions of these objects, or wait until the copy has them'
const laterBlocksHint =
  '; the loss includes the records in all later blocks of the segment, even if they exist and were applied'

/** Writes nothing. @returns the loss to record, if there is one @throws LOG_LOST, {LogletUnavailableError} */
export async function checkStore(options: CheckStoreOptions): Promise<Loss | undefined> {
  const { acceptLoss, logger, registry, isAlone, applied } = options
  const timeoutMs = acceptLoss === '' ? checkTimeoutMs : undefined
  const found = await checkCompleteness({ ...options, timeoutMs, hasMoved: hasMovedToBucket })
  const { chain, missing, stateAt, trimmedTo, unchecked } = found
  if (unchecked.length > 0 || found.absent.length > 0 || found.lostHistoryEnd > 0)
    options.onDeferred?.()
  if (unchecked.length > 0)
    logger?.warn(
      { segments: unchecked.length, error: unchecked[0]?.error.message },
      'some segments have not been checked for missing objects yet',
    )
  if (found.lostHistoryEnd > 0) {
    logger?.warn(
      { position: found.lostHistoryEnd },
      'the history before this position lacks objects, and cannot be restored; the present does not need them',
    )
  }
  if (missing.length === 0 && !lacksState(found)) return undefined
  const message = `the log's storage is incomplete: ${describeProblems(found)}; nothing was changed`
  // In a cluster on its own disks, the other nodes have the state.
  const mayDiscard = isAlone || registry.canInspect(lastSegment(chain).spec)
  if (mayDiscard && stateAt < trimmedTo) {
    const hint = `${restoreHint}; otherwise use a data directory with a newer state, or restore a snapshot`
    throw new LogloomError('LOG_LOST', message, {}, { hint })
  }
  const loss = planLoss(found, mayDiscard)
  if (loss.id === acceptLoss) {
    logger?.warn({ code: 'LOG_LOST', loss: loss.id }, `accepting the loss of ${describeLoss(loss)}`)
    return loss
  }
  const isCacheAhead =
    chain.location !== undefined && loss.discarded?.from === applied && applied > 0
  const hint =
    `${restoreHint}; to give up ${describeLoss(loss)}, stop all brokers and start the one with the newest ` +
    `data directory with --accept-loss ${loss.id}` +
    (missing.some(({ segment, to }) => to === (segment.end ?? Infinity)) ? laterBlocksHint : '') +
    (isCacheAhead ? '; if the bucket was restored, use an empty --data' : '')
  throw new LogloomError('LOG_LOST', message, { loss: loss.id }, { hint })
}

/** Repeats the check without a time limit. @throws {LogletUnavailableError} while a segment cannot be checked */
export async function finishStoreCheck(
  log: VirtualLog,
  applied: number,
  onMissing: (lsn: number, detail: string) => void,
): Promise<typeof taskDone> {
  const found = await log.checkCompleteness(applied, hasMovedToBucket)
  const { missing = [], absent = [], unchecked = [], lostHistoryEnd = 0 } = found ?? {}
  log.observeTrim(lsn(lostHistoryEnd))
  for (const range of [...missing, ...absent]) {
    if (range.to > log.trimPoint) onMissing(range.from, describeMissing(range))
  }
  if (unchecked[0] !== undefined) throw unchecked[0].error
  return taskDone
}

/** For `log verify`: the ranges whose objects are missing or could not be checked, in log order. */
export async function findMissingObjects(
  log: VirtualLog,
  applied: number,
): Promise<readonly DamagedRange[]> {
  try {
    const { missing = [], unchecked = [] } =
      (await log.checkCompleteness(applied, hasMovedToBucket)) ?? {}
    return [
      ...missing.map(range => {
        const { from, to } = range
        const end = to === Infinity ? Math.max(from, applied) : to
        return { from, to: end, kind: 'missing', detail: describeMissing(range) }
      }),
      ...unchecked.map(({ segment: { start, end = start }, error }) => ({
        from: start,
        to: end,
        kind: 'unreachable',
        detail: error.message,
      })),
    ].sort((a, b) => a.from - b.from)
  } catch (error) {
    const kind = error instanceof MetaStoreCorruptError ? 'missing' : 'unreachable'
    if (kind === 'unreachable' && !isTransient(error)) throw error
    return [{ from: applied, to: applied, kind, detail: (error as Error).message }]
  }
}

export function describeMissing({ segment, detail }: MissingRange): string {
  return `on ${leafSpecOf(segment.spec)}, ${detail}`
}

function describeProblems(found: Completeness): string {
  const problems = [...found.missing.map(describeMissing), ...found.checkpointProblems]
  if (lacksState(found))
    problems.unshift('the metastore lists no complete checkpoint that the log can be replayed from')
  const more = problems.length - problemsShown
  return [...problems.slice(0, problemsShown), ...(more > 0 ? [`${more} more`] : [])].join('; ')
}

export function describeLoss({ missing, discarded }: Loss): string {
  const count = [...missing.values()].flat().reduce((sum, { from, to }) => sum + to - from, 0)
  return [
    ...(count > 0 ? [`the records at ${pluralize(count, 'log position')}`] : []),
    ...(discarded ? [`all that was written from log position ${discarded.from} on`] : []),
  ].join(' and ')
}
