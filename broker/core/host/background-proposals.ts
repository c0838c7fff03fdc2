// Error handling for proposals that no client waits for, such as those from a timer or a disconnect.
//
// If nothing else would repair the state, use `proposeWithRetry`. If a timeout in the state has the same effect later,
// one attempt with `logUnexpected` is enough. Periodic tasks use background-tasks.ts instead.

import { backoffMs } from '../../../wire/async/backoff.ts'
import { type ErrorCode, hasCode, type LogloomError } from '../../../wire/errors.ts'
import type { BrokerLogger } from './logger.ts'

export interface RetryContext {
  readonly logger: BrokerLogger
  /** Timers on the broker's clock that do not keep the process alive, and are dropped at shutdown. */
  readonly timers: { after(ms: number, fn: () => void): unknown }
}

export interface BackgroundProposal {
  /** Names the proposal in the broker's log. */
  readonly operation: string
  /** Makes one attempt. It must throw if the state machine rejects the command. */
  readonly propose: () => Promise<unknown>
  /** Checked before each retry, so that a late one does not undo newer state. */
  readonly isNeeded: () => boolean
  /** The rejections which mean that there is nothing left to do. */
  readonly expected?: readonly ErrorCode[]
}

const temporaryCodes: readonly ErrorCode[] = ['STORAGE_FULL', 'THROTTLED', 'LOG_UNAVAILABLE']
/** The proposer reports an unknown outcome only when it stops. */
const shutdownCodes: readonly ErrorCode[] = ['SHUTTING_DOWN', 'OUTCOME_UNKNOWN']

/** The errors of `propose` and `fresh` while the log is full, overloaded or unreachable, or the broker is stopping. */
export const unavailableCodes: readonly ErrorCode[] = [...temporaryCodes, ...shutdownCodes]

const backoff = { baseMs: 100, maxMs: 2000 }
const unexpectedErrorsMax = 10

/**
 * Proposes at once, and retries with backoff while the log is unavailable and the proposal is still needed. Other
 * errors are logged, and retried a few times. Never rejects; stays pending if shutdown drops its timer.
 */
export async function proposeWithRetry(
  { logger, timers }: RetryContext,
  { operation, propose, isNeeded, expected = [] }: BackgroundProposal,
): Promise<void> {
  let unexpectedErrors = 0
  for (let attempt = 0; attempt === 0 || isNeeded(); attempt++) {
    try {
      await propose()
      return
    } catch (error) {
      if (hasCode(error, expected) || hasCode(error, shutdownCodes)) return
      if (!hasCode(error, temporaryCodes)) {
        logFailure(logger, operation, error)
        if (++unexpectedErrors === unexpectedErrorsMax) return
      }
    }
    if (!isNeeded()) return
    await new Promise<void>(resolve => timers.after(backoffMs(backoff, attempt), resolve))
  }
}

/** A rejection handler that ignores the expected codes, and logs all other errors. */
export function logUnexpected(
  logger: BrokerLogger | undefined,
  operation: string,
  expected: readonly ErrorCode[],
): (error: unknown) => void {
  return error => {
    if (!hasCode(error, expected)) logFailure(logger, operation, error)
  }
}

function logFailure(logger: BrokerLogger | undefined, operation: string, error: unknown): void {
  const { code, message = String(error) } = Object(error) as Partial<LogloomError>
  logger?.warn({ operation, code, error: message }, 'a background operation failed')
}
