// Warnings that `logloom consume` prints to stderr: unavailable partitions and gaps.

import type { ReadGap, ReadRetry } from '../../../client/index.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { warn } from '../base/failure.ts'
import type { ConsumeOptions } from './consume-options.ts'

/** Long enough that a normal failover causes no warning. */
const warnAfterMs = 3000
const warnIntervalMs = 10_000

/** Warns periodically about partitions that stay unreadable while the reader retries. */
export class RetryWarnings {
  private readonly options: ConsumeOptions
  private firstRetryMs: number | undefined
  private lastWarningMs = Number.NEGATIVE_INFINITY

  constructor(options: ConsumeOptions) {
    this.options = options
  }

  onRetry({ topic, partition, error }: ReadRetry): void {
    const now = performance.now()
    this.firstRetryMs ??= now
    if (now - this.firstRetryMs < warnAfterMs || now - this.lastWarningMs < warnIntervalMs) return
    this.lastWarningMs = now
    const text = `${topic}-${partition} is unavailable, retrying: ${error.code}: ${error.message}`
    warn(text, this.options.format)
  }

  end(): void {
    this.firstRetryMs = undefined
  }
}

/** Lets a read print what is readable, and then fail, so that a script does not take the output for complete. */
export class Losses {
  private readonly options: ConsumeOptions
  private offsets = 0

  constructor(options: ConsumeOptions) {
    this.options = options
  }

  readonly onGap = (gap: ReadGap): void => {
    reportGap(gap, this.options)
    // With a cause, an operator has accepted the loss.
    if (gap.type === 'lost' && gap.cause === undefined) this.offsets += gap.next - gap.offset
  }

  /** @throws LOG_LOST */
  throwIfAny(): void {
    if (this.offsets === 0) return
    throw new LogloomError(
      'LOG_LOST',
      `the output lacks the records at ${pluralize(this.offsets, 'lost offset')}`,
    )
  }
}

export function reportGap(gap: ReadGap, o: ConsumeOptions): void {
  const { topic, partition, type, offset, next } = gap
  // Records of aborted transactions are skipped by design.
  if (type === 'aborted') return
  const cause =
    gap.cause === undefined
      ? ''
      : ' (skipped when the log was recovered; the latest records before that may be missing)'
  const text = `${topic}-${partition}: offsets ${offset} to ${next - 1} are ${type}${cause}`
  warn(text, o.format)
}
