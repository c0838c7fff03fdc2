// Formats a command's error for stderr: as a line with code and hint, or as `{ error: { code, message, hint } }`.
//
// Guarantees: JSON mode prints exactly one error object, whatever was thrown. Exit codes are chosen elsewhere.

import { LogloomError } from '../../../wire/errors.ts'
import { UsageError } from './exit-codes.ts'
import { type Format, printStderr } from './output.ts'
import { printable, printableJson, printableLine } from './printable.ts'

export interface Failure {
  readonly code: string
  readonly message: string
  readonly hint: string
}

export function failureOf(error: unknown): Failure {
  if (error instanceof UsageError) {
    return { code: 'USAGE', message: error.message, hint: error.hint }
  }
  if (error instanceof LogloomError) {
    const { code, hint } = error
    return { code, message: error.message, hint }
  }
  const message = error instanceof Error ? error.message : String(error)
  const { code, hint } = (error ?? {}) as { code?: unknown; hint?: unknown }
  return {
    code: typeof code === 'string' ? code : 'INTERNAL',
    message,
    hint: typeof hint === 'string' ? hint : '',
  }
}

/** The text for stderr, newline included. */
export function formatFailure(error: unknown, format: Format): string {
  const failure = failureOf(error)
  if (format === 'json') return `${printableJson({ error: failure })}\n`
  return formatFailureOf(failure, 'logloom')
}

/** The human-readable form, prefixed with the name of the process that failed. */
export function formatFailureOf({ code, message, hint }: Failure, prefix: string): string {
  const first = `${prefix}: ${code}: ${printable(message)}\n`
  return hint === '' ? first : `${first}  hint: ${printable(hint)}\n`
}

/** Prints a warning to stderr, as a line or as `{ warning }`. */
export function warn(warning: string, format: Format): void {
  const line =
    format === 'json' ? printableJson({ warning }) : `logloom: warning: ${printableLine(warning)}`
  printStderr(`${line}\n`)
}
