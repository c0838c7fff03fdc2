// Admission control and load metering for the client writes of all protocols. Control commands, such as heartbeats,
// lease renewals and offset commits, must not pass through here: shedding them would only add load.
//
// All subjects of a minter have one share, so that minting more of them does not displace other principals.

import type { ErrorCode, LogloomError } from '../../../wire/errors.ts'
import type { Account } from './account.ts'
import type { Admission } from './admission.ts'
import type { WriteMeter } from './bottleneck/write-meter.ts'
import type { LoadMeter, WriteOutcome } from './history/sample.ts'
import { requestOverheadBytes } from './memory-budget.ts'

export interface WriteContext {
  readonly load: { readonly admission: Admission }
  readonly stats: { readonly meter: LoadMeter; readonly writes: WriteMeter }
}

/** The errors of a write that say something about the log. */
export const logFailureCodes: readonly ErrorCode[] = [
  'INTERNAL',
  'LOG_LOST',
  'LOG_UNAVAILABLE',
  'OUTCOME_UNKNOWN',
  'STORAGE_FULL',
]

/**
 * Admits a write, which must later be passed to {@link endWrite}, or returns THROTTLED. See `Admission.admit` for
 * `isForced`.
 */
export function beginWrite(
  { load, stats }: WriteContext,
  account: Account,
  bytes: number,
  now: number,
  isForced = false,
): LogloomError | undefined {
  const rejection = load.admission.admit(
    account.parent ?? account,
    bytes + requestOverheadBytes,
    isForced,
  )
  if (rejection === undefined) {
    stats.meter.writeStarted()
    stats.writes.onStarted(bytes, now)
  } else stats.writes.totals.shedWrites++
  return rejection
}

/** Call once for each admitted write, with the same account and size. */
export function endWrite(
  { load, stats }: WriteContext,
  account: Account,
  bytes: number,
  receivedAt: number,
  now: number,
  outcome: WriteOutcome,
): void {
  load.admission.release(account.parent ?? account, bytes + requestOverheadBytes)
  stats.meter.writeEnded(bytes, now - receivedAt, outcome)
  stats.writes.onEnded(bytes, now - receivedAt, now, outcome !== 'applied')
}

export function outcomeOfError({ code }: LogloomError): WriteOutcome {
  return logFailureCodes.some(each => each === code) ? 'failed' : 'rejected'
}
