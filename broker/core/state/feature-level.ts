// Feature levels (architecture.md 5.2). A node stops at a command or format that is newer than itself, so nothing new
// is written until all nodes can read it.
//
// The log has a finalized level, like Kafka's `metadata.version`. A running broker is at `minimumLevel` or higher. The
// `finalizeLevel` command raises the level further once all members are up and support it. Until then, any node can
// roll back to the previous release.
//
// A release with new commands, formats or rules of apply increments `featureLevel`. It adds the commands to
// command-levels.ts, and the rules to apply-flags.ts. Only the latter stay once `minimumLevel` has caught up.

import { featureLevel, minimumLevel } from '../host/release-level.ts'

export { featureLevel, minimumLevel }

/** Defaults that lose nothing: UPGRADING.md lists what it adds. */
export const safeDefaultsLevel = 35
/** Restores that the broker runs, in place (docs/internals/design/restore.md). */
export const undoInPlaceLevel = 36
/** Striped `native` segments with a stripe unit above 1. */
export const stripeUnitsLevel = 37
/** The status of groups (groups/group-status.ts), and the deletion of their offsets in single topics. */
export const groupStatusLevel = 37
/** The `recordSwitch` command. */
export const switchVerdictsLevel = 37
/** Brokers enforce a topic's schema validation. */
export const schemaValidationLevel = 37

/** A node and the feature level that it supports. */
export interface NodeLevel {
  readonly node: string
  readonly level: number
}

/** The highest level that this broker and all `peers` support. */
export function lowestLevel(peers: Iterable<NodeLevel>): number {
  let lowest = featureLevel
  for (const { level } of peers) lowest = Math.min(lowest, level)
  return lowest
}

/** The names of the nodes that lack the level, sorted. */
export function nodesBelow(needed: number, members: Iterable<NodeLevel>): readonly string[] {
  const nodes = [...members].flatMap(({ node, level }) => (level < needed ? [node] : []))
  return [...new Set(nodes)].sort()
}
