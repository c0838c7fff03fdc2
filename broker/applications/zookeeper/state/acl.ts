// The access control lists of nodes, with ZooKeeper's schemes `world`, `auth`, `digest` and `ip`.

import type { JuteReader, JuteWriter } from '../../../../wire/zookeeper/jute.ts'
import {
  type IpRange,
  isInRange,
  parseAddress,
  parseRange,
} from '../../../core/security/ip-range.ts'
import { limits, overLimit } from './limits.ts'
import { type Failure, failures, permissions } from './protocol.ts'

export interface AclEntry {
  readonly perms: number
  readonly scheme: string
  readonly id: string
}

export type Acl = readonly AclEntry[]

/** What a connection has proved, each as `scheme:id`. */
export type Identities = readonly string[]

/** Passes all checks, like ZooKeeper's `superDigest`. */
export const superIdentity = 'super:'

/** Most nodes share this instance, which lets them skip decoding and checking. */
export const openAcl: Acl = [{ perms: permissions.all, scheme: 'world', id: 'anyone' }]

/** The last check of each ACL, because a `multi` may test long ones thousands of times. */
const lastChecks = new WeakMap<Acl, { readonly identities: Identities; readonly granted: number }>()
/** Parsing is slow, and many nodes name the same ranges. It is cleared when it is full. */
const parsedRanges = new Map<string, IpRange | undefined>()
const parsedRangesMax = 10_000

export function readAcl(reader: JuteReader): Acl {
  const acl = reader.list(() => ({
    perms: reader.int(),
    scheme: reader.latin1() ?? '',
    id: reader.latin1() ?? '',
  }))
  return canonical(acl)
}

export function writeAcl(writer: JuteWriter, acl: Acl): JuteWriter {
  writer.int(acl.length)
  for (const { perms, scheme, id } of acl) writer.int(perms).latin1(scheme).latin1(id)
  return writer
}

export function aclBytes(acl: Acl): number {
  if (acl === openAcl) return 0
  return acl.reduce((sum, { scheme, id }) => sum + 12 + scheme.length + id.length, 0)
}

/** Validates a requested ACL, removes duplicates, and replaces each `auth` entry with the caller's digests. */
export function resolveAcl(requested: Acl, identities: Identities): Acl | Failure {
  if (requested === openAcl) return openAcl
  const digests = idsOf(identities, 'digest')
  const unique = new Map(requested.map(entry => [JSON.stringify(entry), entry]))
  const acl: AclEntry[] = []
  let bytes = 0
  for (const entry of unique.values()) {
    const isAuth = entry.scheme === 'auth'
    if (isAuth ? digests.length === 0 : !isValid(entry)) return failures.invalidAcl
    const resolved = isAuth ? digests.map(id => ({ ...entry, scheme: 'digest', id })) : [entry]
    acl.push(...resolved)
    bytes += aclBytes(resolved)
    if (bytes > limits.aclBytesMax)
      return overLimit(failures.invalidAcl, 'aclBytesMax', bytes, 'bytes in an ACL')
  }
  return acl.length === 0 ? failures.invalidAcl : canonical(acl)
}

/** Whether the ACL grants one of the permissions in the bit mask `perms`. */
export function allows(acl: Acl, perms: number, identities: Identities): boolean {
  if (acl === openAcl || identities.includes(superIdentity)) return true
  let check = lastChecks.get(acl)
  if (check?.identities !== identities) {
    check = { identities, granted: grantedBy(acl, identities) }
    lastChecks.set(acl, check)
  }
  return (check.granted & perms) !== 0
}

export function idsOf(identities: Identities, scheme: string): readonly string[] {
  return identities
    .filter(identity => identity.startsWith(`${scheme}:`))
    .map(identity => identity.slice(scheme.length + 1))
}

/** A node's size and encoding depend on whether it has the shared instance, so they must not change on a reload. */
function canonical(acl: Acl): Acl {
  const [first] = acl
  return acl.length === 1 && first?.perms === permissions.all && isWorld(first) ? openAcl : acl
}

function isWorld({ scheme, id }: AclEntry): boolean {
  return scheme === 'world' && id === 'anyone'
}

function isValid(entry: AclEntry): boolean {
  if (entry.scheme === 'digest') return /^[^:]*:[^:]+:*$/.test(entry.id)
  return entry.scheme === 'ip' ? parseRange(entry.id) !== undefined : isWorld(entry)
}

function grantedBy(acl: Acl, identities: Identities): number {
  const hasRanges = acl.some(({ scheme }) => scheme === 'ip')
  const address = hasRanges ? parseAddress(idsOf(identities, 'ip')[0] ?? '') : undefined
  const matches = (entry: AclEntry): boolean => {
    if (entry.scheme !== 'ip')
      return isWorld(entry) || identities.includes(`${entry.scheme}:${entry.id}`)
    const range = rangeOf(entry.id)
    return range !== undefined && address !== undefined && isInRange(address, range)
  }
  return acl.filter(matches).reduce((all, entry) => all | entry.perms, 0)
}

function rangeOf(id: string): IpRange | undefined {
  if (parsedRanges.size >= parsedRangesMax) parsedRanges.clear()
  if (!parsedRanges.has(id)) parsedRanges.set(id, parseRange(id))
  return parsedRanges.get(id)
}
