// The input of the bottleneck rules and of the gain model, and the figures that both derive from it. Pure.

import type { SpecProperties } from '../../../../loglets/durability.ts'
import { dirIdsOf } from '../../../../loglets/file/log-dirs.ts'
import { nativePlacements } from '../../../../loglets/native/placement.ts'
import type { NodeId } from '../../../../loglets/ports/net.ts'
import { ratio, sumBy } from '../../../../wire/statistics.ts'
import type { DirUsage, NodeUsage } from './usage.ts'

/** Where a loglet's bytes go. Each stripe gets an equal share of them. */
export interface Layout {
  readonly spec: string
  /** Empty if the nodes do not store the loglet on their disks. */
  readonly stripes: readonly { readonly sequencer: NodeId; readonly servers: readonly NodeId[] }[]
  readonly waitsForSync: boolean
}

/** The recent load on the open segment. */
export interface Observation {
  readonly layout: Layout
  readonly nodes: readonly NodeUsage[]
  /** See `isSaturated`. */
  readonly isSaturated: boolean
  /** Whether most seconds had the same number of records, as they do if the producers pace themselves. */
  readonly isRateConstant: boolean
  /** Whether each write has about one record, so that waiting for acks does not make batches larger. */
  readonly isUnbatched?: boolean
  /** The median time that the loglet took for an append. */
  readonly appendMs: number
  /** Whether acks wait for a mirror. */
  readonly isMirrored: boolean
}

/** In bytes per second. */
export interface Traffic {
  readonly sent: number
  readonly received: number
}

/** `self` is the node that stores a loglet in its own log directories. */
export function describeLayout(
  source: { readonly spec: string; readonly placement?: readonly string[] },
  { stripes, unsyncedMs }: SpecProperties,
  self: NodeId,
): Layout {
  const placed = nativePlacements(source).map(({ sequencer, servers }) => ({
    sequencer: sequencer.node,
    servers: servers.map(({ node }) => node),
  }))
  const length = dirIdsOf(source).length === 0 ? 0 : Number(stripes)
  const local = Array.from({ length }, () => ({ sequencer: self, servers: [self] }))
  return { spec: source.spec, stripes: [...placed, ...local], waitsForSync: unsyncedMs === 0 }
}

/** The mean over the brokers, weighted by the bytes that their producers send. */
export function meanByWrites(
  nodes: readonly NodeUsage[],
  pick: (node: NodeUsage) => number,
): number {
  return ratio(
    sumBy(nodes, node => node.writeRate * pick(node)),
    totalWriteRate(nodes),
  )
}

export function totalWriteRate(nodes: readonly NodeUsage[]): number {
  return sumBy(nodes, ({ writeRate }) => writeRate)
}

/** The share of the time in which the disk transfers bytes. */
export function transferShare({ busyShare, latencyMs, syncMs }: DirUsage): number {
  return busyShare * (1 - ratio(latencyMs, syncMs))
}

/** A node's traffic with the other nodes. Receivers count it, because a sender sees only the kernel's buffer. */
export function peerTraffic({ node, peers }: NodeUsage, nodes: readonly NodeUsage[]): Traffic {
  return {
    sent: sumBy(nodes, other => other.peers.find(peer => peer.node === node)?.receiveRate ?? 0),
    received: sumBy(peers, ({ receiveRate }) => receiveRate),
  }
}
