// Decides which outcomes of a request are wrong.

import type { Outcome } from './connection.ts'
import type { Protocol, Request } from './protocol.ts'

const limitErrors = /^(LIMIT_EXCEEDED|MESSAGE_TOO_LARGE)/
/** A setting or a fixed limit, as in `frameBytesMax` or `max.message.bytes`. */
const limitName = /\b[a-z]+\w*(Max|Bytes|Ms)\b|\bmax\.\w+/

/** A request must be served or rejected. @returns what is wrong, if anything */
export function judge(
  protocol: Protocol,
  request: Pick<Request, 'operation'> | undefined,
  { kind, text, body }: Outcome,
  mayClose = protocol.closesSilently,
): string | undefined {
  if (kind === 'served') return body && request?.operation.findFailure?.(body)
  if (kind === 'closed' && mayClose) return undefined
  if (kind !== 'rejected' || /call stack/i.test(text)) return `${kind}: ${text}`
  if (limitErrors.test(text) && !limitName.test(text)) return `the error names no limit: ${text}`
  return undefined
}
