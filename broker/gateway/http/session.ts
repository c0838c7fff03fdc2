// POST /session: sets a cookie for clients that cannot send a token, mainly `new EventSource(url)`. The cookie holds a
// read-only scoped token and is HttpOnly and SameSite=Strict.

import type { IncomingMessage } from 'node:http'
import { LogloomError } from '../../../wire/errors.ts'
import type { Grant } from '../../core/security/grant.ts'
import { isWithin } from '../../core/security/scope.ts'
import { forwardedPrefixOf, type HttpRequest } from './request.ts'

const name = 'logloom_session'
/** Browsers silently drop a cookie with a larger name and value (RFC 6265bis). */
const cookieBytesMax = 4096
const readOnly: readonly Grant[] = [
  { resource: 'topic', pattern: 'literal', name: '*', operations: ['read', 'describe'] },
]

export function openSession(http: HttpRequest, isSecure: boolean): void {
  const { authenticator } = http.context
  if (!authenticator.required) {
    http.json(200, JSON.stringify({ authentication: 'none' }))
    return
  }
  const { principal } = http.caller
  const { token, expiresAt } = authenticator.mint(principal, readOnlyScope(principal.scope))
  const actual = name.length + token.length
  if (actual > cookieBytesMax)
    throw new LogloomError(
      'LIMIT_EXCEEDED',
      `the session cookie would have ${actual} bytes, the limit is ${cookieBytesMax} (cookieBytesMax)`,
      { limit: cookieBytesMax, actual },
      { hint: 'use a token with fewer or shorter read grants' },
    )
  const seconds = Math.max(1, Math.floor((expiresAt - http.context.broker.clock.wall()) / 1000))
  const scope = `Max-Age=${seconds}; Path=${forwardedPrefixOf(http.message)}/`
  const cookie = `${name}=${token}; ${scope}; HttpOnly; SameSite=Strict${isSecure ? '; Secure' : ''}`
  http.json(200, JSON.stringify({ expiresAt, expiresInMs: seconds * 1000 }), {
    'set-cookie': cookie,
  })
}

/** The part of a scope that reads topics and rows. If there is none, minting fails. */
function readOnlyScope(scope: readonly Grant[] = readOnly): readonly Grant[] {
  if (isWithin(readOnly, scope)) return readOnly
  const grants = scope
    .filter(({ resource }) => resource === 'topic' || resource === 'row')
    .filter(({ operations }) => operations.includes('read'))
    .map((grant): Grant => {
      const { key: _writeKey, ...rest } = grant
      return { ...rest, operations: ['read'] }
    })
  return grants.length === 0 ? readOnly : grants
}

/** The token in the session cookie. Only GET and HEAD requests may use it. */
export function sessionTokenOf({ headers, method }: IncomingMessage): string | undefined {
  if (method !== 'GET' && method !== 'HEAD') return undefined
  // Defense in depth: a cross-site request should not carry the cookie, so ignore it if it does.
  const site = headers['sec-fetch-site']
  if (site !== undefined && site !== 'same-origin' && site !== 'same-site') return undefined
  const found = (headers.cookie ?? '').split(/; */).find(pair => pair.startsWith(`${name}=`))
  return found?.slice(name.length + 1)
}
