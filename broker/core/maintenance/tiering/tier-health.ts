// Tiering findings for `health`: a failing target, and a log that grows faster than it is tiered.

import { LogloomError } from '../../../../wire/errors.ts'
import { pluralize } from '../../../../wire/text/plural.ts'
import { formatBytes, formatDuration } from '../../../../wire/text/units.ts'
import { type Finding, finding, storageFull } from '../../host/health.ts'
import type { TieringState } from './tiering.ts'

/** A failure shorter than this, such as a restart of the target, does not degrade health. */
const failureGraceMs = 60_000
/** Tiering lag that is worth reporting. A segment usually moves within minutes of becoming due. */
const lagWarningMs = 3_600_000

/** `now` is on the monotonic clock. */
export function tierFindings(
  { trouble, waiting }: TieringState,
  tierTo: string,
  now: number,
  isFull = false,
): readonly Finding[] {
  const backlog = `${pluralize(waiting.segments, 'segment')} of the log (${formatBytes(waiting.bytes)})`
  if (trouble !== undefined) {
    const { error, retryAt, since } = trouble
    // A rolling upgrade takes time and needs no other action.
    if (error instanceof LogloomError && error.code === 'UNSUPPORTED_VERSION')
      return [
        finding(
          'UPGRADE_PENDING',
          `upgrade all brokers before the log can move to ${tierTo}: ${error.message}`,
        ),
      ]
    if (isFull) {
      return [
        storageFull(
          `restore access to ${tierTo}, or add storage: ` +
            `deleting records may not free the full log while tiering fails (${error.message})`,
        ),
      ]
    }
    const code = now - since < failureGraceMs ? 'TIERING_DELAYED' : 'TIERING_FAILING'
    const pending =
      waiting.segments === 0 ? 'nothing is due for tiering yet' : `still to be moved: ${backlog}`
    return [
      finding(
        code,
        `check ${tierTo}, which has been failing for ${formatDuration(now - since)}: ${error.message}; ` +
          `${pending}; retrying in ${formatDuration(retryAt - now)}`,
      ),
    ]
  }
  if (waiting.segments === 0 || waiting.ms < lagWarningMs) return []
  if (!waiting.isGrowing)
    return [finding('TIERING_DELAYED', `still to be moved to ${tierTo}: ${backlog}`)]
  return [
    finding(
      'TIERING_LAGGING',
      `raise logCleanerIoMaxBytesPerSecond, or increase the bandwidth to ${tierTo}: ` +
        `the log grows faster than it is tiered; still to be moved: ${backlog}`,
    ),
  ]
}
