// The links between the nodes of a cluster, and their disks (docs/reference/faults.md).

/**
 * A link as one of its two nodes sees it. Each node sends its requests on connections that it has dialed, so a firewall
 * can leave only one direction: with `outgoing-only`, the other node cannot connect to this one.
 */
export const linkStates = ['up', 'slow', 'outgoing-only', 'incoming-only', 'down'] as const
export type LinkState = (typeof linkStates)[number]

/**
 * What the links say about a node, from best to worst.
 * - `suspect`: its links work again, but it has failed repeatedly and is on probation
 * - `partitioned`: it has good links to a majority, but a slow or broken one to another such node
 * - `slow`: it needs a slow link to reach the healthy nodes
 * - `isolated`: it runs, but lacks links in both directions to the healthy nodes
 * - `down`: no node has a connection with it
 */
export const nodeConditions = [
  'healthy',
  'suspect',
  'partitioned',
  'slow',
  'isolated',
  'down',
] as const
export type NodeCondition = (typeof nodeConditions)[number]

/**
 * A node's disks compared with those of the other nodes, from best to worst.
 * - `suspect`: they work again after a fault, and are on probation
 * - `slow`: they take much longer to write
 * - `full`: they are at their watermark, while another node has space
 * - `failed`: they hang, or are offline
 */
export const diskConditions = ['healthy', 'suspect', 'slow', 'full', 'failed'] as const
export type DiskCondition = (typeof diskConditions)[number]

export type LinkStatus = {
  readonly to: string
  readonly state: LinkState
  /** The shortest round trip of the latest heartbeats, which do not wait behind data. */
  readonly roundTripMs?: number
  /** The shortest round trip since the node started. */
  readonly bestRoundTripMs?: number
  /** The round trip of requests that wait behind data, without the delays of the two event loops. */
  readonly latencyMs?: number
  /** How often the link has broken since the node started. Absent if it never has. */
  readonly failures?: number
  /** Why the node cannot connect to the other one. */
  readonly error?: string
}
