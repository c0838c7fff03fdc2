// The parameters and results of `scale-node-costs`.

export interface Params {
  /** The parts to run: `traffic`, `latency`, `follower`. */
  readonly parts: readonly string[]
  /** Length of one measurement, and of the warm-up before it. */
  readonly seconds: number
  readonly warmSeconds: number
  /** Cluster size, large batches in MB/s, and keyed records per second for `traffic`. */
  readonly trafficNodes: number
  readonly trafficRate: number
  readonly keyedRate: number
  readonly latencyNodes: number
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
  readonly latency: readonly LatencyRow[]
  readonly follower?: FollowerRow | undefined
  /** Failed sends in all parts. */
  readonly errors: number
}

export const stripedSpec = 'striped:auto:native'
