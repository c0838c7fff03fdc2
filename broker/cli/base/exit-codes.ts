// CLI exit codes. Scripts rely on them (docs/reference/cli.md).

import { LogloomError } from '../../../wire/errors.ts'

export const exitCodes = {
  ok: 0,
  error: 1,
  usage: 2,
  /** `table get`: no such row. `job`: no such job. `schema`: no such subject or version. */
  notFound: 3,
  /** `table put` and `remove`: the condition is false. `job`: the job is in another state. `schema`: incompatible. */
  conflict: 4,
  /** `health`: a broker is unhealthy or unreachable. */
  unhealthy: 10,
  /** Same as timeout(1). */
  timeout: 124,
  /** `health --wait`, `log try` or `log mirror` was interrupted by a signal; same codes as a shell. */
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

const byErrorCode: Readonly<Record<string, number>> = {
  UNKNOWN_ROW: exitCodes.notFound,
  UNKNOWN_JOB: exitCodes.notFound,
  UNKNOWN_SCHEMA: exitCodes.notFound,
  INCOMPATIBLE_SCHEMA: exitCodes.conflict,
  CONFLICT: exitCodes.conflict,
  TIMEOUT: exitCodes.timeout,
}

export function exitCodeOf(error: unknown): number {
  if (error instanceof UsageError) return exitCodes.usage
  return (error instanceof LogloomError ? byErrorCode[error.code] : undefined) ?? exitCodes.error
}
