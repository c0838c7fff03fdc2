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
  /** Writes that the log could not store. Rejections for their content, such as a conflict, do not count. */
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

/**
 * What a switch did to the throughput that the log sustains. `reason` is a sentence without the final period. Only a
 * gain or a loss has a `ratio`: the records per second after the switch, divided by those before it.
 */
export type SwitchVerdict =
  | { readonly outcome: 'gain' | 'loss'; readonly ratio: number; readonly reason: string }
  | {
      readonly outcome: 'no-difference' | 'not-measurable'
      readonly ratio?: undefined
      readonly reason: string
    }

/** The load before and after a switch. The windows never span another switch. */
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
  /** True once the windows have stopped growing. The comparison never changes after that. */
  readonly complete: boolean
  /** Absent until the comparison is complete. */
  readonly verdict?: SwitchVerdict
  /** Brokers whose load is missing from some or all of the seconds. */
  readonly missing: readonly string[]
  /** Failed writes and missing brokers; sentences without the final period. */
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
  /** The last 20 switches, oldest first. */
  readonly switches: readonly SwitchComparison[]
  /** The last 100, oldest first. */
  readonly events: readonly LoadEvent[]
  /** Brokers that do not report their load at the moment. */
  readonly missing: readonly { readonly node: string; readonly reason: string }[]
}

/** The length of each window of a {@link SwitchComparison}, unless the switch asks for another, and its limit. */
export const windowSecondsDefault = 10
export const windowSecondsMax = 300
/** Seconds that a window leaves out after a switch: the one in which it happened, and one for warm-up. */
export const settleSeconds = 2
