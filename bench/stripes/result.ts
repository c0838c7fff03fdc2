// The cases and figures of `scale-stripes`, which test/simulation/costs/ measures in virtual time.

export interface AppendCase {
  readonly nodes: number
  readonly spec: string
  /** Records per second, of all writers together. Each is one entry. */
  readonly rate: number
  readonly entryBytes: number
  readonly records: number
}

/** The counts are per record. A latency lasts until the writer's own node has read the record. */
export interface AppendCosts {
  readonly messages: number
  readonly syncs: number
  readonly fillers: number
  readonly p50Ms: number
  readonly p99Ms: number
}
