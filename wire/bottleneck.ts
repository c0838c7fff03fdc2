// What limits the log's throughput, and the response to `adviseLog` (docs/reference/switch-measurements.md). The texts
// are sentences without the final period.

export const bottleneckResources = [
  'disk-bandwidth',
  'fsync-latency',
  'link',
  'cpu',
  'backend',
  'producers',
  'unknown',
] as const
export type BottleneckResource = (typeof bottleneckResources)[number]

export interface Bottleneck {
  readonly resource: BottleneckResource
  /** The node that has the disk, the link or the CPU. */
  readonly node?: string
  /** For a disk, the path of its log directory. */
  readonly directory?: string
  /** The measurements that show it, or why it is unknown. */
  readonly reason: string
}

/** A switch that keeps the replication factor and the durability guarantee. */
export interface SwitchRecommendation {
  readonly spec: string
  /** The expected throughput as a multiple of the current one, if the producers have that much to send. */
  readonly gain: { readonly low: number; readonly high: number }
  /** What is expected to limit throughput after the switch. */
  readonly nextBottleneck: BottleneckResource
  /** The expected effect on latency. */
  readonly latency: string
  /** How many nodes or disks can be lost without losing a record. */
  readonly failuresTolerated: { readonly before: number; readonly after: number }
}

/** A switch that gives up durability. Its gain has no upper estimate, because the producers' speed then decides. */
export interface SwitchTradeoff {
  readonly spec: string
  readonly gainMin: number
  /** The ways in which the spec is less durable than the current one. */
  readonly weaker: readonly string[]
}

export interface LogAdvice {
  /** The spec of the open segment. */
  readonly spec: string
  readonly bottleneck: Bottleneck
  /** Whether a switch would raise throughput. */
  readonly verdict: 'switch' | 'tradeoff' | 'no-switch' | 'unknown'
  /** Null unless the verdict is `switch`. */
  readonly recommendation: SwitchRecommendation | null
  /** Null unless the verdict is `tradeoff`. */
  readonly tradeoff: SwitchTradeoff | null
  /** What the recommendation assumes, or why there is none and what would help. */
  readonly notes: readonly string[]
}

/** For example `disk-bandwidth (n1, /mnt/disk1)`. */
export function formatBottleneck({ resource, node, directory }: Bottleneck): string {
  const location = [node, directory].filter(part => part !== undefined).join(', ')
  return location === '' ? resource : `${resource} (${location})`
}
