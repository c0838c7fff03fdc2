// CLI exit codes. Scripts rely on them (docs/cli.md).

import { LogloomError } from '../../../wire/errors.ts'

export const exitCodes = {
  ok: 0,
  error: 1,
  usage: 2,
  /** `health`: a broker is unhealthy or unreachable. */
  unhealthy: 10,
  /** Same as timeout(1). */
  timeout: 124,
  /** `health --wait` or `log try` was interrupted by a signal; same codes as a shell. */
  stoppedBy: { SIGINT: 130, SIGTERM: 143 } as Readonly<Partial<Record<NodeJS.Signals, number>>>,
} as const

/** Invalid arguments: exit code 2. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
  readonly hint: string

  constructor(message: string, hint = 'see --help') {
    super(message)
    this.hint = hint
  }
}

export function exitCodeOf(error: unknown): number {
  if (error instanceof UsageError) return exitCodes.usage
  if (error instanceof LogloomError && error.code === 'TIMEOUT') return exitCodes.timeout
  return exitCodes.error
}
