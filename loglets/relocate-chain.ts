// A chain names its loglets by address, so the chain in a restored copy of a bucket still names the original's objects.
// The chain records where it belongs (`location`), which shows that it is a copy, and which loglets were copied too.

import type { Chain } from './chain.ts'
import { locationOf } from './s3/s3-address.ts'
import { formatSpec, isStriped, type LogletSpec, parseSpec } from './spec.ts'

/** Whether a chain that was read from the metastore at `storage` was written somewhere else. */
export function isCopied({ location }: Chain, storage: string): boolean {
  return location !== undefined && location !== locationOf(storage)
}

/** Points the loglets that were stored next to the chain to `storage`. The version is unchanged. */
export function relocateChain(chain: Chain, storage: string): Chain {
  if (!isCopied(chain, storage)) return chain
  const leaf = parseSpec(storage)
  const withLeaf = (spec: LogletSpec): LogletSpec =>
    isStriped(spec) ? { ...spec, inner: withLeaf(spec.inner) } : leaf
  const isInside = ({ spec }: { readonly spec: string }): boolean =>
    locationOf(spec) === chain.location
  const relocate = <T extends { readonly spec: string }>(item: T): T =>
    isInside(item) ? { ...item, spec: formatSpec(withLeaf(parseSpec(item.spec))) } : item
  // The mirror belongs to the original.
  const { mirror: _mirror, mirrorNotices: _notices, ...own } = chain
  const { segments, checkpoints, notes, mirrorOf } = chain
  const previous = mirrorOf?.previous && {
    segments: mirrorOf.previous.segments.map(relocate),
    checkpoints: mirrorOf.previous.checkpoints.map(relocate),
  }
  return {
    ...own,
    ...(mirrorOf && previous && { mirrorOf: { ...mirrorOf, previous } }),
    location: locationOf(storage),
    segments: segments.map(relocate),
    ...(checkpoints && { checkpoints: checkpoints.map(relocate) }),
    // Garbage elsewhere is for the original to delete.
    ...(notes && { notes: notes.filter(isInside).map(relocate) }),
  }
}

/** The locations other than `storage` that hold segments or checkpoints. */
export function locationsOutside(chain: Chain, storage: string): readonly string[] {
  const specs = new Set([...chain.segments, ...(chain.checkpoints ?? [])].map(({ spec }) => spec))
  const locations = new Set([...specs].map(locationOf))
  locations.delete(locationOf(storage))
  return [...locations]
}
