// Maps service errors to HTTP responses: a status, plus the same code, message and hint as in the other protocols.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { runAfter } from '../../../loglets/ports/timers.ts'
import { LogloomError } from '../../../wire/errors.ts'

/** The body of a rejected request is discarded as long as each interval brings enough of it, up to a total time. */
const discardIntervalMs = 2000
const discardIntervalBytesMin = 64 << 10
const discardMsMax = 30_000
const eventStreamType = 'text/event-stream'

const statuses: Readonly<Record<string, number>> = {
  AUTHENTICATION_FAILED: 401,
  AUTHENTICATION_REQUIRED: 401,
  AUTHORIZATION_FAILED: 403,
  FORBIDDEN_ORIGIN: 403,
  READ_ONLY: 403,
  UNKNOWN_TOPIC: 404,
  UNKNOWN_PARTITION: 404,
  UNKNOWN_GROUP: 404,
  UNKNOWN_ROW: 404,
  UNKNOWN_TILE: 404,
  TOPIC_EXISTS: 409,
  TOPIC_PROTECTED: 409,
  GROUP_NOT_EMPTY: 409,
  NOT_A_TABLE: 409,
  NOT_VERIFIABLE: 409,
  CONFLICT: 412,
  OFFSET_OUT_OF_RANGE: 416,
  MESSAGE_TOO_LARGE: 413,
  LIMIT_EXCEEDED: 413,
  IDEMPOTENCY_KEY_REUSED: 422,
  QUOTA_EXCEEDED: 429,
  THROTTLED: 429,
  INTERNAL: 500,
  SQL_UNAVAILABLE: 501,
  OUTCOME_UNKNOWN: 504,
  LOG_UNAVAILABLE: 503,
  LOG_LOST: 503,
  SHUTTING_DOWN: 503,
  STORAGE_FULL: 507,
}

function statusOf({ code, details }: LogloomError): number {
  return 'contentEncoding' in details ? 415 : (statuses[code] ?? 400)
}

export function errorBody(error: LogloomError): string {
  return JSON.stringify({ error: error.toWire() })
}

export const invalid = (message: string, hint?: string): LogloomError =>
  new LogloomError('INVALID_REQUEST', message, {}, hint === undefined ? {} : { hint })

/** Replaces the usual status of an error, or its JSON. */
export type ErrorFormat = (
  error: LogloomError,
  status: number,
) => { readonly status?: number | undefined; readonly body?: string }

/** Sends an error response, or destroys the response if its headers are already sent. */
export async function sendError(
  clock: Clock,
  message: IncomingMessage,
  response: ServerResponse,
  error: LogloomError,
  format?: ErrorFormat,
): Promise<void> {
  if (response.headersSent) {
    response.destroy()
    return
  }
  const seconds = Math.ceil(Number(error.details['retryAfterMs'] ?? 1000) / 1000)
  const usual = statusOf(error)
  const { status = usual, body = errorBody(error) } = format?.(error, usual) ?? {}
  const isTemporary = status === 429 || status === 503
  const { accept, 'last-event-id': id } = message.headers
  // An EventSource stops for good if its reconnect gets an error status.
  const isReconnect = message.method === 'GET' && accept === eventStreamType && id !== undefined
  if (isReconnect && isTemporary && error.retriable) {
    response.writeHead(200, { 'content-type': eventStreamType, 'cache-control': 'no-store' })
    const event = `retry: ${1000 * Math.max(1, seconds)}\nid: ${String(id)}\nevent: error\ndata: ${body}\n\n`
    return endEarly(clock, message, response, event)
  }
  response.writeHead(status, {
    'content-type': 'application/json',
    'content-length': Buffer.byteLength(body),
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
    ...(status === 401 ? { 'www-authenticate': 'Bearer' } : {}),
    ...(status === 415 ? { 'accept-encoding': 'identity' } : {}),
    ...(isTemporary ? { 'retry-after': String(Math.max(1, seconds)) } : {}),
    ...(message.complete ? {} : { connection: 'close' }),
  })
  await endEarly(clock, message, response, body)
}

/**
 * Ends a response although the request's body may still be arriving. Many clients read only after they have sent
 * everything, and would see a reset connection instead of `text` (RFC 9112, 9.6), so the rest is discarded for a while.
 */
export async function endEarly(
  clock: Clock,
  message: IncomingMessage,
  response: ServerResponse,
  text: string,
): Promise<void> {
  response.write(text)
  if (!message.complete && !message.destroyed) await discardBody(clock, message)
  response.end()
}

function discardBody(clock: Clock, message: IncomingMessage): Promise<void> {
  const deadline = clock.now() + discardMsMax
  return new Promise(resolve => {
    let bytes = 0
    const check = (): void => {
      if (bytes < discardIntervalBytesMin || clock.now() >= deadline) return resolve()
      bytes = 0
      cancel = runAfter(clock, discardIntervalMs, check)
    }
    let cancel = runAfter(clock, discardIntervalMs, check)
    message.on('data', (chunk: Buffer) => {
      bytes += chunk.length
    })
    message.once('close', () => {
      cancel()
      resolve()
    })
    message.resume()
  })
}
