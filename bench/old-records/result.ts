// The parameters and results of the scenario old-records.

export const sideLabels = { logloom: 'Logloom', baseline: 'baseline', kafka: 'Kafka' } as const
export type SideName = keyof typeof sideLabels

export const clientLabels = {
  java: 'Java',
  'java-group': 'Java group',
  sdk: 'SDK',
  'sdk-group': 'SDK group',
  platformatic: 'platformatic',
  subscribe: '`subscribe`',
  browser: 'SDK',
  sse: 'SSE',
  pages: 'pages',
  sql: 'SQL',
} as const
export type ClientName = keyof typeof clientLabels

export const groupMembers = 8
/** Records per second of the producer whose acks are timed. */
export const liveRate = 200

export interface OldRecordsParams {
  /** See `selectCases`. */
  readonly conditions: readonly string[]
  readonly clients: readonly ClientName[]
  readonly sides: readonly SideName[]
  /** A revision or a built checkout, as one more side. */
  readonly baseline: string
  /** A keyed topic is written for each count. Some conditions use only the first. */
  readonly partitions: readonly number[]
  /** Of each keyed topic. Some conditions scale it. */
  readonly records: number
  /** A directory that keeps Logloom's logs for the next run; empty for none. */
  readonly data: string
  readonly rounds: number
  /** A row gets no more rounds once its reads have taken this long. */
  readonly rowSeconds: number
  /** The producer is warmed up for this long, and its acks at rest are timed for as long. */
  readonly ackSeconds: number
}

export interface ReadRound {
  readonly recordsPerSecond: number
  /** Per record, of all nodes. */
  readonly cpuUs: number
  /** Per record. Null for a browser. */
  readonly clientUs: number | null
  /** Per byte of the batches that were read. */
  readonly deviceBytes: number
  /** Per 1,000 records. Null if the directory is not on a block device. */
  readonly deviceRequests: number | null
  /** How long the clients took to close afterwards. */
  readonly closeMs: number
}

/** The latencies of all rounds, in ms. */
export interface Acks {
  readonly sends: number
  readonly p50: number
  readonly p99: number
}

export interface ReadRow {
  readonly condition: string
  readonly partitions: number
  readonly client: ClientName
  readonly side: SideName
  readonly rounds: readonly ReadRound[]
  readonly acks?: Acks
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
  readonly log: string
  /** The side that wrote it. */
  readonly side: SideName
  readonly nodes: number
  readonly records: number
  /** The brokers' CPU time per record. */
  readonly cpuUs: number
  /** The size of the data directories. */
  readonly diskBytes: number
  /** Absent if nothing was sorted. */
  readonly sorting?: Sorting
}

export interface OldRecordsResult {
  /** Absent if Kafka did not run. */
  readonly kafkaVersion?: string
  readonly fills: readonly Fill[]
  readonly rows: readonly ReadRow[]
  readonly acksAtRest: readonly (Acks & { readonly side: SideName })[]
}
