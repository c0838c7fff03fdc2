// Protocol errors (docs/internals/protocol.md 1, docs/reference/errors.md). hints/ lists the codes, each with a hint
// that suggests a fix.
//
// `retriable` means that the request had no effect and may succeed later. An unknown outcome is OUTCOME_UNKNOWN, which
// is not retriable by itself.

import { hints } from '#hints'
import { hints as allHints } from './hints/all-hints.ts'
import { withoutUndefined } from './without-undefined.ts'

interface ErrorSpec {
  readonly retriable: boolean
  /** What the user can do about it. */
  readonly hint: string
}

export type ErrorCode = keyof typeof allHints

const retriableCodes: ReadonlySet<string> = new Set<ErrorCode>([
  'TOPIC_RESTORING',
  'STALE_PARTITIONS',
  'OUT_OF_ORDER_SEQUENCE',
  'NOT_COORDINATOR',
  'STORAGE_FULL',
  'THROTTLED',
  'SHUTTING_DOWN',
  'RECONFIGURE_CONFLICT',
  'LOG_UNAVAILABLE',
  'PEER_DUPLICATE',
])

/** The cause of an SDK warning: a likely bug, a slow or failing connect, a loss or restore, a failed job, or SQL. */
export type WarningCode =
  | 'LOGLOOM_MISTAKE'
  | 'LOGLOOM_CONNECTION'
  | 'LOGLOOM_RECORDS_LOST'
  | 'LOGLOOM_HISTORY_CHANGED'
  | 'LOGLOOM_GROUP'
  | 'LOGLOOM_QUEUE'
  | 'LOGLOOM_SQL'
  | 'LOGLOOM_TAKEOVER'

/** Every error code with its retriability and hint. The SDK does not use it, so that bundlers can drop it. */
export const errorTable: Readonly<Record<ErrorCode, ErrorSpec>> = /* @__PURE__ */ buildErrorTable()

function buildErrorTable(): Record<ErrorCode, ErrorSpec> {
  const specs = Object.entries(allHints).map(([code, hint]) => [
    code,
    { retriable: retriableCodes.has(code), hint },
  ])
  return Object.fromEntries(specs) as Record<ErrorCode, ErrorSpec>
}

/** The hint of an error that was given none. In browsers, it is empty for codes that only brokers raise. */
export function defaultHint(code: string): string {
  return Object.hasOwn(hints, code) ? hints[code as keyof typeof hints] : ''
}

/** The `error` field of an error response (protocol.md 1). Extra keys hold details such as `limit` and `actual`. */
export interface WireError {
  readonly code: string
  readonly message: string
  readonly retriable: boolean
  readonly hint: string
  readonly [detail: string]: unknown
}

/** Marks the errors of all copies of this module, such as those in `logloom` and `logloom-client`. */
const brand = Symbol.for('logloom.error')

/** The only error class that is sent over the wire. Match on `code`, never on the message. */
export class LogloomError extends Error {
  override readonly name = 'LogloomError'
  /** A code of {@link errorTable}, or an unknown one from a newer broker. */
  readonly code: string
  readonly retriable: boolean
  readonly hint: string
  /** Details of this code: `limit`, `actual`, `start`, `end`, `expected`, … */
  readonly details: Readonly<Record<string, unknown>>

  constructor(
    code: ErrorCode,
    message: string,
    details: Readonly<Record<string, unknown>> = {},
    options: { cause?: unknown; retriable?: boolean; hint?: string } = {},
  ) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    this.code = code
    this.retriable = options.retriable ?? retriableCodes.has(code)
    this.hint = options.hint ?? defaultHint(code)
    this.details = details
  }

  static {
    Object.defineProperty(LogloomError.prototype, brand, { value: true })
  }

  /** Also recognizes the errors of another copy of the SDK in the same application. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    if (this !== LogloomError) return super[Symbol.hasInstance](value)
    return typeof value === 'object' && value !== null && brand in value
  }

  toWire(): WireError {
    const { code, message, retriable, hint } = this
    return { ...this.details, code, message, retriable, hint }
  }

  /** For logging: `JSON.stringify` would otherwise omit the message. */
  toJSON(): Readonly<Record<string, unknown>> {
    const { name, code, message, retriable, hint, details } = this
    return { name, code, message, retriable, hint, details }
  }

  /** Rebuilds the error on the receiving side; unknown codes are kept as they are. */
  static fromWire(error: WireError): LogloomError {
    const { code, message, retriable, hint, ...details } = error
    return new LogloomError(code as ErrorCode, message, details, { retriable, hint })
  }
}

/** The error for an invalid argument or option. */
export function invalidRequest(
  message: string,
  { field, ...options }: { field?: string; hint?: string | undefined; cause?: unknown } = {},
): LogloomError {
  return new LogloomError(
    'INVALID_REQUEST',
    message,
    withoutUndefined({ field }),
    withoutUndefined(options),
  )
}

/** The error for an invalid field of a request. */
export function invalidField(field: string, reason: string): LogloomError {
  return invalidRequest(`field ${field}: ${reason}`, { field })
}

/** True if `error` is a {@link LogloomError} with one of the codes. */
export function hasCode(error: unknown, codes: readonly string[]): error is LogloomError {
  return error instanceof LogloomError && codes.includes(error.code)
}
