// Indexes ACL bindings as operation bitmasks by principal, resource and name, so that a decision takes a few lookups
// regardless of the number of bindings.
//
// Deny always overrides allow, whether a binding applies to all principals, one name or a prefix. Allowing read, write,
// delete or alter implies describe; denying one of them denies nothing else (as in Kafka). Unless the index is strict,
// a binding also allows or denies the narrower operations that its own includes (`includedIn`).

import { type AclBinding, anyHost, completeSets, everyone } from './acl.ts'
import {
  type AclOperation,
  allOperations,
  implies,
  includedIn,
  type Permission,
  type ResourceType,
} from './grant.ts'
import { type IpRange, isInRange, parseRange } from './ip-range.ts'

export type Verdict = 'allow' | 'deny' | 'none'

interface Masks {
  allow: number
  deny: number
}

/** One principal's rules for one resource type and host. */
interface Rules {
  /** Undefined for all hosts. */
  readonly range: IpRange | undefined
  readonly literal: Map<string, Masks>
  readonly prefixed: Map<string, Masks>
  /** The distinct prefix lengths. */
  readonly lengths: Set<number>
}

const bits: Readonly<Record<AclOperation, number>> = Object.fromEntries(
  allOperations.map((operation, i) => [operation, 1 << i]),
) as Record<AclOperation, number>

/** What a binding allows or denies, by its operation. */
function masksOf(isStrict: boolean): Readonly<Record<AclOperation, Masks>> {
  const maskOf = (applies: (operation: AclOperation) => boolean): number =>
    allOperations
      .filter(each => applies(each) || (!isStrict && applies(includedIn[each] ?? each)))
      .reduce((mask, each) => mask | bits[each], 0)
  return Object.fromEntries(
    allOperations.map(own => [
      own,
      { allow: maskOf(each => implies(own, each)), deny: maskOf(each => each === own) },
    ]),
  ) as Record<AclOperation, Masks>
}

export class AclIndex {
  /** By principal and resource type, then by host. */
  private readonly rules = new Map<string, Map<string, Rules>>()
  /** The transactional ids that some principal is allowed to write. */
  private readonly transactionalIds = newRules(anyHost)

  constructor(source: Iterable<AclBinding>, isStrict = false) {
    const bindings = [...source]
    const masks = masksOf(isStrict)
    for (const binding of bindings) {
      const { permission, resource, operation } = binding
      masksFor(this.rulesOf(binding), binding)[permission] |= masks[operation][permission]
      if (resource === 'transactionalId' && permission === 'allow' && operation === 'write')
        masksFor(this.transactionalIds, binding)
    }
    // Otherwise the operations of a complete set include all others.
    if (isStrict)
      for (const [first] of completeSets(bindings))
        masksFor(this.rulesOf(first), first)[first.permission] = ~0
  }

  /** Returns `none` if no binding applies. */
  decide(principal: string, { resource, name, operation }: Permission, address?: bigint): Verdict {
    const bit = bits[operation]
    let allow = 0
    let deny = 0
    for (const [rules, mayAllow] of this.rulesFor(principal, resource, address))
      for (const masks of matchingMasks(rules, name)) {
        if (mayAllow) allow |= masks.allow
        deny |= masks.deny
      }
    if ((deny & bit) !== 0) return 'deny'
    return (allow & bit) === 0 ? 'none' : 'allow'
  }

  /** Whether a binding allows any principal to write the transactional id. */
  governs(transactionalId: string): boolean {
    return matchingMasks(this.transactionalIds, transactionalId).next().done !== true
  }

  /** Whether the operation is allowed, and never denied, on every possible name that starts with `prefix`. */
  allowsAll(
    principal: string,
    resource: ResourceType,
    prefix: string,
    operation: AclOperation,
    address?: bigint,
  ): boolean {
    const bit = bits[operation]
    let allowed = false
    for (const [rules, mayAllow] of this.rulesFor(principal, resource, address)) {
      for (const [name, { allow, deny }] of rules.literal) {
        if ((deny & bit) !== 0 && (name === '*' || name.startsWith(prefix))) return false
        if (mayAllow && (allow & bit) !== 0 && name === '*') allowed = true
      }
      for (const [start, { allow, deny }] of rules.prefixed) {
        const coversPrefix = prefix.startsWith(start)
        if ((deny & bit) !== 0 && (coversPrefix || start.startsWith(prefix))) return false
        if (mayAllow && (allow & bit) !== 0 && coversPrefix) allowed = true
      }
    }
    return allowed
  }

  /** The rules that apply to a client. If its address is unknown, rules for any host may deny, but not allow. */
  private *rulesFor(
    principal: string,
    resource: ResourceType,
    address: bigint | undefined,
  ): Generator<readonly [Rules, mayAllow: boolean]> {
    for (const subject of [principal, everyone])
      for (const rules of this.rules.get(keyOf(subject, resource))?.values() ?? []) {
        if (rules.range === undefined) yield [rules, true]
        else if (address === undefined) yield [rules, false]
        else if (isInRange(address, rules.range)) yield [rules, true]
      }
  }

  private rulesOf({ principal, resource, host = anyHost }: AclBinding): Rules {
    const byHost = entry(this.rules, keyOf(principal, resource), () => new Map<string, Rules>())
    return entry(byHost, host, () => newRules(host))
  }
}

function newRules(host: string): Rules {
  return { range: parseRange(host), literal: new Map(), prefixed: new Map(), lengths: new Set() }
}

/** Adds the binding's name to the rules if necessary. */
function masksFor(rules: Rules, { pattern, name }: AclBinding): Masks {
  if (pattern === 'prefixed') rules.lengths.add(name.length)
  return entry(rules[pattern], name, () => ({ allow: 0, deny: 0 }))
}

function* matchingMasks({ literal, prefixed, lengths }: Rules, name: string): Generator<Masks> {
  const own = literal.get(name)
  if (own !== undefined) yield own
  const all = literal.get('*')
  if (all !== undefined) yield all
  for (const length of lengths) {
    const masks = length <= name.length ? prefixed.get(name.slice(0, length)) : undefined
    if (masks !== undefined) yield masks
  }
}

function keyOf(principal: string, resource: ResourceType): string {
  return `${resource} ${principal}`
}

function entry<T>(map: Map<string, T>, key: string, create: () => T): T {
  const value = map.get(key) ?? create()
  map.set(key, value)
  return value
}
