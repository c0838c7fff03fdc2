// Normalizes broker addresses to WebSocket URLs: `localhost:5640`, `http://broker/`, or a comma-separated list.

import { invalidRequest, type LogloomError } from '../../wire/errors.ts'

/** One address, or several. A string can be a comma-separated list. */
export type BrokerAddresses = string | URL | readonly (string | URL)[]

const defaultPort = 5640

/**
 * Converts one or more addresses to URLs. The default scheme is `ws://`; an address with neither scheme nor port gets
 * the default port. `http` is accepted because the broker serves browsers on the same port.
 * @throws INVALID_REQUEST
 */
export function brokerUrls(given: BrokerAddresses): readonly string[] {
  const list: readonly unknown[] = Array.isArray(given) ? given : [given]
  const urls = list.flatMap(each => {
    const text = each instanceof URL ? each.href : each
    if (typeof text !== 'string') throw invalid('connect needs a URL')
    return text.split(',').map(one => brokerUrl(one.trim()))
  })
  if (urls.length === 0) throw invalid('connect needs a URL')
  return urls
}

function brokerUrl(text: string): string {
  // Prefixing `ws://` would turn the first path segment into the host.
  if (/^\/(?!\/)/.test(text))
    throw invalid(
      `a path is not a broker address: ${JSON.stringify(text)}`,
      'in a browser, use new URL(path, location.href)',
    )
  // `URL` parses a bare number as an IPv4 address.
  if (/^\d+$/.test(text))
    throw invalid(`${text} is not a broker address`, `use ws://localhost:${text}`)
  // A host may be named `ws`, but then a port follows.
  if (/^(ws|http)s?:\/?(?![/\d])/i.test(text))
    throw invalid(
      `invalid broker address: ${JSON.stringify(text)}`,
      'write two slashes after the colon: ws://HOST:5640',
    )
  const isBare = !/^[a-z][a-z0-9+.-]*:\/\//i.test(text)
  const url = isBare ? `ws://${text}` : text.replace(/^http(s?):\/\//i, 'ws$1://')
  const parsed = URL.canParse(url) ? new URL(url) : undefined
  if (parsed === undefined || !/^wss?:$/.test(parsed.protocol) || parsed.hostname === '')
    throw invalid(`invalid broker address: ${JSON.stringify(text)}`)
  if (!isBare || hasPort(text)) return url
  parsed.port = String(defaultPort)
  return parsed.pathname === '/' ? `ws://${parsed.host}` : parsed.href
}

/** Also true for port 80, which `URL` drops. */
const hasPort = (text: string): boolean => /^(\[[^\]]*\]|[^/:?#]*):\d/.test(text)

/**
 * Rejects URLs that contain credentials, because URLs end up in logs, errors and shell histories.
 * @throws INVALID_REQUEST, without echoing the URL
 */
export function assertNoCredentials(url: string): void {
  const { searchParams, username, password } = new URL(url)
  const hasToken = [...searchParams.keys()].some(name => /token|auth|secret|passw/i.test(name))
  if (username === '' && password === '' && !hasToken) return
  throw invalidRequest('the URL must not contain a user name, a password or a token', {
    field: 'url',
    hint: 'use connect(url, { token })',
  })
}

function invalid(message: string, hint = 'use ws://HOST:5640'): LogloomError {
  return invalidRequest(message, { field: 'url', hint })
}
