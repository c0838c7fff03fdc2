// Sends a request, and decides whether its outcome is wrong: it must be served, or rejected with a proper error.

import type { Connection, Outcome } from './connection.ts'
import type { Operation } from './protocol.ts'

const limitErrors = /^(LIMIT_EXCEEDED|MESSAGE_TOO_LARGE)/
/** A setting or a fixed limit, as in `frameBytesMax` or `max.message.bytes`. */
const limitName = /\b[a-z]+\w*(Max|Bytes|Ms)\b|\bmax\.\w+/

export async function send(
  connection: Connection,
  { bytes, operation }: { readonly bytes: Uint8Array; readonly operation?: Operation },
): Promise<Outcome> {
  const outcome = await connection.request(bytes)
  return (outcome.body && operation?.inspect?.(outcome.body)) ?? outcome
}

/** `mayClose` allows the broker to close the connection without a response. @returns what is wrong, if anything */
export function judge({ kind, text }: Outcome, mayClose: boolean): string | undefined {
  if (kind === 'served' || (kind === 'closed' && mayClose)) return undefined
  if (kind !== 'rejected' || /call stack/i.test(text)) return `${kind}: ${text}`
  if (limitErrors.test(text) && !limitName.test(text)) return `the error names no limit: ${text}`
  return undefined
}
