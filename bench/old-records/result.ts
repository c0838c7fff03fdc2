// The parameters and results of the scenarios old-records*.

export const sideLabels = {
  logloom: 'Logloom',
  unsorted: 'Logloom, unsorted',
  baseline: 'baseline',
  kafka: 'Kafka',
} as const
export type SideName = keyof typeof sideLabels

export const clientLabels = { java: 'Java', sdk: 'SDK' } as const
export type ClientName = keyof typeof clientLabels

export const groupMembers = 8
/** In the order in which they run. */
export const reads = {
  all: { label: 'all partitions', isCold: false },
  group: { label: `a group of ${groupMembers}`, isCold: false },
  partition: { label: 'one cold partition', isCold: true },
  topic: { label: 'a small cold topic', isCold: true },
} as const
export type ReadName = keyof typeof reads

export const valueBytes = 200
/** The large topic's records in each produce request. The small topic gets one. */
export const stepRecords = 100
/** Records per second of the producer whose acks are timed. */
export const liveRate = 200

export interface OldRecordsParams {
  readonly nodes: number
  readonly partitions: number
  readonly records: number
  /** The keys of `reads`, and `acks`. */
  readonly cases: readonly string[]
  readonly clients: readonly ClientName[]
  /** `unsorted` is this build with `--sort-files=false`. */
  readonly sides: readonly SideName[]
  /** A revision or a built checkout, as one more side. */
  readonly baseline: string
  /** A directory that keeps the logs of standalone Logloom brokers for the next run; empty for none. */
  readonly data: string
  readonly rounds: number
  readonly warmUps: number
  /** In each round of `acks`, the replay is repeated for at least this long. */
  readonly ackSeconds: number
}

export interface ReadRound {
  readonly recordsPerSecond: number
  /** Per record, of all nodes. */
  readonly cpuUs: number
  /** Per byte of the batches that were read. */
  readonly deviceBytes: number
  /** Per 1,000 records. Null if the directory is not on a block device. */
  readonly deviceRequests: number | null
  /** How long the Java consumers took to close afterwards. */
  readonly closeMs: number
}

export interface ReadRow {
  readonly read: ReadName
  readonly client: ClientName
  readonly side: SideName
  readonly rounds: readonly ReadRound[]
}

/** The latencies of all rounds, in ms. */
export interface AckRow {
  /** The client of the group that replays; absent at rest. */
  readonly client?: ClientName
  readonly side: SideName
  readonly sends: number
  readonly p50: number
  readonly p99: number
}

/** Of all nodes. */
export interface Sorting {
  /** The brokers' whole CPU time while they catch up, scaled up by what they had sorted before. */
  readonly cpuSeconds: number
  readonly writtenBytes: number
  /** From the last write until no node has a backlog. */
  readonly catchUpSeconds: number
}

export interface Fill {
  readonly side: SideName
  readonly seconds: number
  /** The brokers' CPU time per record. */
  readonly cpuUs: number
  /** The size of the data directories. */
  readonly diskBytes: number
  /** Absent if nothing was sorted. */
  readonly sorting?: Sorting
}

export interface OldRecordsResult {
  readonly kafkaVersion: string
  readonly fills: readonly Fill[]
  readonly reads: readonly ReadRow[]
  readonly acks: readonly AckRow[]
}
