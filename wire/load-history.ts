// The response to `describeLoad` (protocol.md 7.2). All figures are for the whole cluster and all protocols. A write is
// a request that carries records; its latency is measured in the broker, from request to response.

import type { Bottleneck } from './bottleneck.ts'

/** One second of load. */
export interface LoadPoint {
  /** Start of the second, Unix time in ms. */
  readonly at: number
  /** Records and batch bytes that were accepted. */
  readonly records: number
  readonly bytes: number
  /** Records that were sent to readers. */
  readonly fetchRecords: number
  /** Writes that were admitted and then failed. */
  readonly failed: number
  /** Latency of the successful writes; null if there were none. */
  readonly p50Ms: number | null
  readonly p99Ms: number | null
  /** The part of the latency that the loglet's append took. */
  readonly appendP99Ms: number | null
  /** Mean size of the writes in flight. */
  readonly backlogBytes: number
  /** True if the backlog was large enough for the log, and not the producers, to limit throughput. */
  readonly saturated: boolean
}

/** The load on one side of a switch. */
export interface LoadWindow {
  /** The number of seconds with writes; idle ones do not count. 0 if there was no load. */
  readonly seconds: number
  readonly recordsPerSecond: number
  readonly bytesPerSecond: number
  readonly p50Ms: number | null
  readonly p99Ms: number | null
  readonly failed: number
  readonly backlogBytes: number
  /** True if most of its seconds were saturated. */
  readonly saturated: boolean
  /** What limited most of its seconds. Absent if the load was too short. */
  readonly bottleneck?: Bottleneck
}

/** The load before and after a switch. The windows grow to five minutes each, and never span another switch. */
export interface SwitchComparison {
  /** Index of the segment that the switch opened. */
  readonly index: number
  /** Unix time in ms. */
  readonly at: number
  /** The loglet specs. */
  readonly from: string
  readonly to: string
  readonly before: LoadWindow
  readonly after: LoadWindow
  /** True once the windows have stopped growing. */
  readonly complete: boolean
  /** Brokers whose load is missing from some or all of the seconds. */
  readonly missing: readonly string[]
  /** What limits the comparison, such as an unsaturated log; sentences without the final period. */
  readonly notes: readonly string[]
}

/** One broker's share of a second. */
export interface NodeLoad extends Pick<LoadPoint, 'records' | 'bytes' | 'fetchRecords' | 'p99Ms'> {
  readonly node: string
}

/** An event other than a switch that may explain a change of the load. */
export interface LoadEvent {
  /** Unix time in ms. */
  readonly at: number
  /**
   * - `failover`: the open segment failed, and the log continued in a new one
   * - `placement`: the log continued on other nodes or disks, although its open segment still worked
   * - `unreachable`, `reachable`: `node` stopped or resumed responding to this broker
   */
  readonly type: 'failover' | 'placement' | 'unreachable' | 'reachable'
  readonly node?: string
}

export interface LoadDescription {
  /** What has limited throughput in the last ten seconds, if that is known. */
  readonly bottleneck?: Bottleneck
  /** In a cluster: the latest second of each broker that reports its load. */
  readonly nodes?: readonly NodeLoad[]
  /** Up to 15 minutes, oldest first. */
  readonly points: readonly LoadPoint[]
  /** Up to 20 switches since the broker started, oldest first. */
  readonly switches: readonly SwitchComparison[]
  /** The last 100, oldest first. */
  readonly events: readonly LoadEvent[]
  /** Brokers that do not report their load at the moment. */
  readonly missing: readonly { readonly node: string; readonly reason: string }[]
}

/** The longest window of a {@link SwitchComparison}. */
export const windowSecondsMax = 300
/** Seconds that a window leaves out after a switch: the one in which it happened, and one for warm-up. */
export const settleSeconds = 2
