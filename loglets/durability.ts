// Derives the properties of a spec from what its provider declares, and compares durability for `log switch`.

import { pluralize } from '../wire/text/plural.ts'
import type { LogletProperties } from './contract.ts'
import { formatSpec, type LeafSpec, leafOf, parseSpec } from './spec.ts'

/** The spec without its `striped` levels. @throws {LogletSpecError} */
export function leafSpecOf(spec: string): string {
  return formatSpec(leafOf(parseSpec(spec)))
}

/** The kind of storage backend, such as `zookeeper`; undefined for built-in storage. @throws {LogletSpecError} */
export function backendOf(spec: string): string | undefined {
  const leaf = leafOf(parseSpec(spec))
  return leaf.address === undefined ? undefined : leaf.kind
}

export interface SpecProperties extends LogletProperties {
  readonly kind: string
  readonly volatile: boolean
  readonly durability: string
  readonly unsyncedMs: number
  readonly location: string
}

/** Applies the defaults. `leaves` has what each leaf declares; they differ only in their placement. */
export function combineProperties(
  { kind, address }: LeafSpec,
  volatile: boolean,
  leaves: readonly LogletProperties[],
): SpecProperties {
  const { unsyncedMs = 0, stripes = 1, location = address, ...first } = leaves[0] ?? {}
  const replicas = leaves.flatMap(leaf => leaf.replicas ?? (address === undefined ? 1 : []))
  let durability = 'acked records are on disk'
  if (volatile) durability = 'acked records are in memory and are lost when the broker stops'
  else if (unsyncedMs === Infinity) durability = `records are acked before ${kind} syncs them`
  else if (unsyncedMs > 0) {
    durability +=
      ` within ${unsyncedMs} ms: a broker crash loses none, ` +
      `a power failure or machine crash loses up to the last ${unsyncedMs} ms`
  } else if (address !== undefined)
    durability = `acked records are as durable as ${kind} guarantees`
  return {
    kind,
    volatile,
    durability,
    unsyncedMs,
    ...first,
    location: `${kind}://${location ?? ''}`,
    replicas: replicas.length === 0 ? undefined : Math.min(...replicas),
    stripes: leaves.length === 1 ? stripes : leaves.length * (stripes === 'auto' ? 1 : stripes),
  }
}

/** The ways in which `to` is less durable than `from`, as sentences without the final period. */
export function durabilityLosses(from: SpecProperties, to: SpecProperties): readonly string[] {
  if (from.volatile) return []
  if (to.volatile) return ['records are kept in memory only']
  const losses: string[] = []
  const [fromMs, toMs] = [from.unsyncedMs, to.unsyncedMs]
  if (toMs === Infinity) {
    if (fromMs === 0) losses.push(`records are acked before ${to.kind} syncs them`)
  } else if (toMs > 0 && (fromMs === 0 || fromMs === Infinity)) {
    losses.push(`records are acked up to ${toMs} ms before they are synced`)
  } else if (toMs > fromMs) losses.push(`the sync interval grows from ${fromMs} ms to ${toMs} ms`)
  if (to.replicas !== undefined && to.replicas < (from.replicas ?? backendReplicas)) {
    const had = from.replicas ?? `the replication of ${from.kind}`
    losses.push(`records have ${pluralize(to.replicas, 'replica')} instead of ${had}`)
  }
  return losses
}

/** The usual factor, assumed for a storage backend that declares none. */
export const backendReplicas = 3
