// The parameters and results of `scale-nodes`.

import { largeClusterNodes } from '../../wire/text/striping-advice.ts'

export interface Params {
  /** The parts to run: `traffic`, `throughput`, `latency`, `follower`. */
  readonly parts: readonly string[]
  /** Length of one measurement, and of the warm-up before it. */
  readonly seconds: number
  readonly warmSeconds: number
  /** Cluster size, large batches in MB/s, and keyed records per second for `traffic`. */
  readonly trafficNodes: number
  readonly trafficRate: number
  readonly keyedRate: number
  /** Cluster sizes for `throughput`; `latency` uses the last. */
  readonly nodes: readonly number[]
  /** MB/s of each node in each direction, for `throughput`. */
  readonly link: number
  /** The producers have as many bytes in flight as the links allow in this time. */
  readonly inFlightMs: number
  /** Records per second for `latency`. */
  readonly lightRates: readonly number[]
  /** Batches for the warm-up and for the measurement of `follower`. */
  readonly followerBatches: number
}

/** A figure per MB produced. */
export interface PerNode {
  readonly busiest: number
  readonly average: number
}

export interface TrafficRow {
  readonly spec: string
  readonly load: string
  /** MB. */
  readonly received: PerNode
  readonly sent: PerNode
  readonly cpuMs: PerNode
}

/** Rates are in MB/s. */
export interface ThroughputRow {
  readonly nodes: number
  /** Before the switch. */
  readonly native: number
  readonly striped: number
  /** With the replicas of `native`, from five nodes on. */
  readonly stripedFive?: number
  /** Cores in use by all nodes, on the striped log. */
  readonly cores: number
  readonly withConsumer: Rates
  readonly withGroup: Rates
  /** Reconfigurations besides the switch. */
  readonly failovers: number
}

export interface Rates {
  readonly produced: number
  readonly consumed: number
}

export interface LatencyRow {
  readonly spec: string
  readonly rate: number
  readonly p50: number
  readonly p99: number
  /** Log positions per record: entries, including heartbeats, and fillers. */
  readonly positions: number
}

/** A broker that only applies the log. */
export interface FollowerRow {
  /** The load that the producers achieved. */
  readonly batchesPerSecond: number
  readonly batchesPerPosition: number
  /** Main thread CPU time per batch, µs. */
  readonly batchUs: number
}

export interface Result {
  readonly traffic: readonly TrafficRow[]
  readonly throughput: readonly ThroughputRow[]
  readonly latency: readonly LatencyRow[]
  readonly follower?: FollowerRow | undefined
  /** Failed sends in all parts. */
  readonly errors: number
}

export const stripedSpec = 'striped:auto:native'

/**
 * MB/s that the links allow. The one sequencer of `native` sends each byte to the other replicas. With a stripe per
 * node, each byte reaches a broker, which uses its own stripe if all brokers are equally busy, and the other replicas.
 */
export function linkLimits(
  nodes: number,
  link: number,
): Record<'native' | 'striped' | 'stripedFive', number> {
  const native = link / (nodes < largeClusterNodes ? 2 : 4)
  return { native, striped: (link * nodes) / 3, stripedFive: (link * nodes) / 5 }
}
