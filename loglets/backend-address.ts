// Parses a storage backend address: `KIND://HOST[:PORT][,HOST[:PORT]]*[/PATH][?key=value[&key=value]*]`.
//
// Specs are stored in the chain and visible to every principal that may describe the log, so an address must not
// contain secrets. Each broker takes its credentials from its own settings and files.

import { LogletSpecError } from './contract.ts'

export interface BackendAddress {
  /** `HOST:PORT`; `HOST` for kinds without a default port. IPv6 in brackets. */
  readonly hosts: readonly string[]
  /** Without a slash at either end; may be empty. */
  readonly path: string
  readonly options: Readonly<Record<string, string>>
}

export interface AddressRules {
  /** Added to hosts without a port. Undefined: the kind has no ports. */
  readonly port?: number
  readonly hostsMax?: number
  /** Names of the options that the kind supports. */
  readonly options?: readonly string[]
  /** A complete address to show in error messages. */
  readonly example: string
}

const hostPattern =
  /^(?:\[[0-9a-fA-F:.]+\]|[A-Za-z0-9](?:[A-Za-z0-9._-]{0,252}))(?::([0-9]{1,5}))?$/
const segmentPattern = /^[A-Za-z0-9._~-]{1,128}$/
const secretPattern = /pass|secret|token|credential|access.?key|auth|signature/i

/** @throws {LogletSpecError} */
export function parseAddress(kind: string, address: string, rules: AddressRules): BackendAddress {
  const invalid = (reason: string): LogletSpecError =>
    new LogletSpecError(`${kind}://: ${reason}; example: ${rules.example}`)
  const [, authority = '', rawPath = '', query] =
    /^([^/?]*)([^?]*)(?:\?(.*))?$/s.exec(address) ?? []
  if (authority.includes('@'))
    throw invalid(
      'a spec is stored in the log and must not contain a user or password: configure them on each broker',
    )
  const hosts = authority.split(',').map(host => {
    const match = hostPattern.exec(host)
    const port = match?.[1]
    if (
      match === null ||
      (port !== undefined && (rules.port === undefined || +port > 65535 || +port < 1))
    )
      throw invalid(
        host === '' ? 'a host is missing' : `"${host.slice(0, 80)}" is not a valid host`,
      )
    return rules.port === undefined || port !== undefined ? host : `${host}:${rules.port}`
  })
  const { hostsMax = 16 } = rules
  if (hosts.length > hostsMax) throw invalid(`${hosts.length} hosts, the limit is ${hostsMax}`)
  if (new Set(hosts).size !== hosts.length) throw invalid('a host is listed twice')
  const path = rawPath.replace(/^\/|\/$/g, '')
  for (const part of path === '' ? [] : path.split('/'))
    if (!segmentPattern.test(part) || /^\.+$/.test(part))
      throw invalid(
        `"${part.slice(0, 80)}" in the path: use 1 to 128 characters from A-Z a-z 0-9 . _ ~ -`,
      )
  return { hosts, path, options: parseOptions(query, rules.options ?? [], invalid) }
}

/** For `LogletProperties.location`, if no option selects other data. */
export const withoutOptions = (address = ''): string => address.replace(/\/?(\?.*)?$/s, '')

function parseOptions(
  query: string | undefined,
  known: readonly string[],
  invalid: (reason: string) => LogletSpecError,
): Record<string, string> {
  const options: Record<string, string> = {}
  for (const [key, value] of new URLSearchParams(query ?? '')) {
    if (!known.includes(key)) {
      if (secretPattern.test(key))
        throw invalid(
          `a spec is stored in the log and must not contain ${key}: configure it on each broker`,
        )
      throw invalid(
        known.length === 0
          ? `unknown option ${key}`
          : `unknown option ${key}: use ${known.join(', ')}`,
      )
    }
    if (value === '' || Object.hasOwn(options, key))
      throw invalid(`specify ${key} once, with a value`)
    options[key] = value
  }
  return options
}
