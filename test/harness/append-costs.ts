// The cases and figures of `scale-stripes`, which test/simulation/costs/ measures in virtual time.

export interface AppendCase {
  readonly nodes: number
  readonly spec: string
  /** Records per second, of all writers together. Each is one entry. */
  readonly rate: number
  /** The share of the records that have 17 KiB. The others have 200 bytes. */
  readonly largeShare: number
  readonly records: number
  /** Stripe units have a single position, as in a segment from before feature level 37. */
  readonly hasShortUnits?: boolean
}

/** The counts are per record. A latency lasts until the writer's own node has read the record. */
export interface AppendCosts {
  readonly messages: number
  readonly syncs: number
  readonly fillers: number
  readonly p50Ms: number
  readonly p99Ms: number
}

/** The log is switched from spec to spec, under full load on links of 1 MB/s. */
export interface LinkCase {
  readonly nodes: number
  readonly specs: readonly string[]
  readonly stageSeconds: number
}

export interface StageCosts {
  readonly spec: string
  /** From the request to its response; 0 for the first stage. */
  readonly switchMs: number
  readonly megabytesPerSecond: number
  /** The longest time without an ack for any producer: during the switch and the warm-up, and after that. */
  readonly gapMs: number
  readonly steadyGapMs: number
}
