// Host and Origin checks for the HTTP port (protocol.md 1.3). Binding to loopback does not protect against browsers:
// any website can connect to ws://localhost, and DNS rebinding can point another domain here. The Host header must
// therefore name this broker, and the Origin header, if present, must be allowed.

export interface HostRules {
  /** The server's bind address. */
  readonly host: string
  readonly allowedHosts: readonly string[]
  readonly allowedOrigins: readonly string[]
  /** True if clients need a token, which a third-party website does not have. `*` is honored only in that case. */
  readonly requiresToken?: boolean
}

/** The settings whose `*` is ignored because it would give every website full access. */
export function ignoredWildcards(rules: HostRules): readonly string[] {
  if (rules.requiresToken === true) return []
  return (['allowedHosts', 'allowedOrigins'] as const).filter(name => rules[name].includes('*'))
}

/** True for names and addresses that always refer to this machine. */
export function isLoopback(host: string): boolean {
  const name = parseHost(host)?.name ?? ''
  return (
    name === 'localhost' ||
    name === '[::1]' ||
    /^127\.\d+\.\d+\.\d+$/.test(name) ||
    name.endsWith('.localhost')
  )
}

/** Checks a Host header. */
export function hostAllowed(header: string | undefined, rules: HostRules): boolean {
  const own = parseHost(header)
  if (own === undefined) return false
  if (rules.requiresToken === true && rules.allowedHosts.includes('*')) return true
  return (
    isLoopback(own.name) ||
    own.name === parseHost(rules.host)?.name ||
    rules.allowedHosts.some(each => {
      const allowed = parseHost(each)
      return allowed?.name === own.name && (allowed.port === '' || allowed.port === own.port)
    })
  )
}

/** Checks an Origin header against the same request's Host header. Non-browser clients send no Origin. */
export function originAllowed(
  origin: string | undefined,
  hostHeader: string | undefined,
  rules: HostRules,
): boolean {
  if (origin === undefined) return true
  if (rules.requiresToken === true && rules.allowedOrigins.includes('*')) return true
  if (!URL.canParse(origin)) return false
  const { protocol, host, hostname } = new URL(origin)
  if (isListedOrigin(origin, rules.allowedOrigins)) return true
  if (protocol !== 'http:' && protocol !== 'https:') return false
  return isLoopback(hostname) || host === normalizeHost(hostHeader, protocol)
}

/** Whether the origin is listed explicitly, ignoring case and a trailing slash. */
export function isListedOrigin(origin: string, allowedOrigins: readonly string[]): boolean {
  if (!URL.canParse(origin)) return false
  return allowedOrigins.some(
    each => URL.canParse(each) && normalizeOrigin(each) === normalizeOrigin(origin),
  )
}

/** A URL's origin. Unlike `URL.origin`, this also works for schemes such as `chrome-extension://…`. */
function normalizeOrigin(url: string): string {
  const { protocol, host } = new URL(url)
  return `${protocol}//${host}`
}

/** Normalizes a Host header as in an origin: lowercase, without the scheme's default port. */
function normalizeHost(header: string | undefined, protocol: string): string | undefined {
  const url = `${protocol}//${header ?? ''}`
  return URL.canParse(url) ? new URL(url).host : undefined
}

/**
 * Normalizes a Host header or an `allowedHosts` entry. `[2001:DB8:0::1]:80`, `2001:db8::1` and `[2001:db8::1]` are the
 * same host, as are an IPv4 address and its IPv4-mapped form `::ffff:…`.
 */
function parseHost(text: string | undefined): { name: string; port: string } | undefined {
  if (text === undefined || text === '*') return undefined
  const isBareIpv6 = /^[0-9a-fA-F:.]+(%.*)?$/.test(text) && text.split(':').length > 2
  const [, host = '', port = ''] = isBareIpv6
    ? ['', `[${text.split('%')[0]}]`]
    : (/^(\[[0-9a-fA-F:.]+\]|[^:[\]/@?#\s]+)(?::(\d{1,5}))?$/.exec(text) ?? [])
  if (host === '' || !URL.canParse(`http://${host}`)) return undefined
  const { hostname } = new URL(`http://${host}`)
  const mapped = /^\[::ffff:([0-9a-f]{1,4}):([0-9a-f]{1,4})\]$/.exec(hostname)
  if (mapped === null) return { name: hostname, port }
  const [high = 0, low = 0] = mapped.slice(1).map(group => Number.parseInt(group, 16))
  return { name: [high >> 8, high & 255, low >> 8, low & 255].join('.'), port }
}
