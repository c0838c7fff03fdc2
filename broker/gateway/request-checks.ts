// Checks of an HTTP request or WebSocket upgrade that run before authentication.

import { type IncomingHttpHeaders, type IncomingMessage, maxHeaderSize } from 'node:http'
import type { Socket } from 'node:net'
import type { LogloomError } from '../../wire/errors.ts'
import { peerSubprotocol } from '../../wire/transport/peer-socket.ts'
import { type HostRules, hostAllowed, originAllowed } from '../core/security/origin.ts'
import { hasSecret } from '../core/security/url-secrets.ts'
import type { HandlerContext } from '../service/context.ts'
import { parseEventRequest } from './cloud-events/event-request.ts'
import { errorBody, invalid } from './http/http-error.ts'

export interface Rejection {
  readonly status: number
  readonly code: string
  readonly message: string
  /** The metric label, if it differs from the code. */
  readonly reason?: string
}

/** Replaces an absolute request target with its path. Its authority replaces the Host header (RFC 9112, 3.2.2). */
export function toOriginForm(request: IncomingMessage): void {
  if (request.url?.startsWith('/') === true) return
  const [, host, rest] = /^(?:http|ws)s?:\/\/([^/?#]*)\/?(.*)/i.exec(request.url ?? '') ?? []
  if (host === undefined) return
  request.headers.host = host
  request.url = `/${rest}`
}

export class RequestChecks {
  private readonly rules: HostRules
  /** The last headers that were allowed. Most requests repeat them, and checking them takes several URL parses. */
  private allowed: Pick<IncomingHttpHeaders, 'host' | 'origin'> | undefined

  constructor(rules: HostRules) {
    this.rules = rules
  }

  check({ headers: { host, origin }, url = '' }: IncomingMessage): Rejection | undefined {
    const { allowed } = this
    if (allowed === undefined || host !== allowed.host || origin !== allowed.origin) {
      const rejection = checkHeaders(host, origin, this.rules)
      if (rejection !== undefined) return rejection
      this.allowed = { host, origin }
    }
    if (!hasSecret(url)) return undefined
    return {
      status: 400,
      code: 'TOKEN_IN_URL',
      message: 'tokens in URLs end up in logs: revoke this token and create a new one',
    }
  }
}

function checkHeaders(
  host: string | undefined,
  origin: string | undefined,
  rules: HostRules,
): Rejection | undefined {
  if (!hostAllowed(host, rules))
    return {
      status: 421,
      code: 'FORBIDDEN_HOST',
      message: `host ${host ?? '(none)'} is not allowed: add it to allowedHosts`,
    }
  if (!originAllowed(origin, host, rules))
    return {
      status: 403,
      code: 'FORBIDDEN_ORIGIN',
      message: `origin ${origin ?? ''} is not allowed: add it to allowedOrigins`,
    }
  return undefined
}

/** The status line and the error for requests that Node cannot parse, but that ordinary clients send. */
const malformed: Readonly<Record<string, () => readonly [string, LogloomError]>> = {
  HPE_INVALID_URL: () => [
    '400 Bad Request',
    invalid('the URL has an invalid character', 'percent-encode spaces and non-ASCII characters'),
  ],
  HPE_HEADER_OVERFLOW: () => [
    '431 Request Header Fields Too Large',
    invalid(
      `the URL and the headers have more than ${maxHeaderSize} bytes (maxHeaderSize)`,
      "send fewer cookies and shorter names, or raise Node's --max-http-header-size",
    ),
  ],
}

/** Closes a connection whose request cannot be parsed. */
export function rejectMalformed(
  { code = '' }: NodeJS.ErrnoException,
  socket: Socket,
  isIdle: boolean,
): void {
  // Otherwise it could interleave with another response.
  const [status, error] = (socket.writable && isIdle && malformed[code]?.()) || []
  if (error !== undefined) {
    const body = errorBody(error)
    const headers = `content-type: application/json\r\ncontent-length: ${body.length}\r\nconnection: close`
    socket.write(`HTTP/1.1 ${status}\r\n${headers}\r\n\r\n${body}`)
  }
  socket.destroy()
}

/** The additional checks for an upgrade. */
export function checkUpgrade(
  request: IncomingMessage,
  context: HandlerContext,
): Rejection | undefined {
  return checkNotPeer(request) ?? checkEventRequest(request) ?? checkUpgradeRate(request, context)
}

/** Rejects malformed requests to the CloudEvents endpoint. */
function checkEventRequest(request: IncomingMessage): Rejection | undefined {
  try {
    parseEventRequest(request)
    return undefined
  } catch (error) {
    const { code, message } = error as LogloomError
    return { status: 400, code, message }
  }
}

/** Rejects cluster peers, which must use the peer port. */
function checkNotPeer(request: IncomingMessage): Rejection | undefined {
  if (request.headers['sec-websocket-protocol'] !== peerSubprotocol) return undefined
  return {
    status: 400,
    code: 'WRONG_PORT',
    message: 'this port is for clients; nodes connect to the ports in peers',
  }
}

function checkUpgradeRate(
  request: IncomingMessage,
  { load, settings }: HandlerContext,
): Rejection | undefined {
  if (load.connectionLimiter.mayUpgrade(request.socket)) return undefined
  const { handshakesPerSecondMax } = settings
  return {
    status: 503,
    code: 'THROTTLED',
    reason: 'HANDSHAKE_RATE',
    message:
      `more than ${handshakesPerSecondMax} upgrades per second, ` +
      'or a quarter of that from one address (handshakesPerSecondMax)',
  }
}
