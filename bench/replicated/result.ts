// The workloads, parameters and results of `replicated`.

import type { JavaCommands } from '../workloads/java-client.ts'

export const sides = {
  kafka: 'Kafka',
  'kafka-synced': 'Kafka, synced',
  synced: 'Logloom',
  unsynced: 'Logloom, unsynced',
  striped: 'Logloom, striped',
} as const
export type SideName = keyof typeof sides

export const loglets = {
  synced: 'native',
  unsynced: 'native,sync=1000ms',
  striped: 'striped:auto:native',
} as const

export const partitions = 12
/** The JVM is warm once its compiler takes less than this share of the other CPU time. */
export const warmJitShare = 0.1

export interface Workload {
  readonly description: string
  readonly load: Omit<JavaCommands['load'], 'topic' | 'seconds'>
}

const small = { bytes: 200, keyed: true }
const noLinger = { settings: { 'linger.ms': 0 } }

/** The first warms the JVM fastest. The peaks come last, so that their writeback does not disturb the latencies. */
export const workloads = {
  'rate-20k': { description: '20,000 records/s', load: { ...small, rate: 20_000 } },
  single: { description: 'one record at a time', load: { ...small, ...noLinger, step: 1 } },
  'end-to-end': {
    description: '500 records/s, timed until a consumer has them',
    load: { ...small, ...noLinger, rate: 500, consume: true },
  },
  'peak-keyed': { description: 'as many as possible', load: small },
  'peak-bulk': {
    description: 'as many as possible of 1 KB, without keys, in batches of 256 KiB',
    load: { bytes: 1000, keyed: false, batchBytes: 256 << 10 },
  },
} as const satisfies Readonly<Record<string, Workload>>
export type WorkloadName = keyof typeof workloads

export interface ReplicatedParams {
  readonly workloads: readonly string[]
  /** A built checkout or a git revision to add as a side, or empty. */
  readonly baseline: string
  readonly rounds: number
  /** The duration of one round. A peak takes half as long, which limits the disk space. */
  readonly seconds: number
  /** The duration of one warm-up, for a workload below the peaks. */
  readonly warmSeconds: number
  /** Kafka repeats its warm-up until it is warm, at most so often. */
  readonly warmUpsMax: number
}

export interface Round {
  readonly recordsPerSecond: number
  readonly p50: number
  readonly p99: number
  /** The CPU time of all nodes, per record. It includes V8's compiler, but not the JVM's, which is `jitUs`. */
  readonly cpuUs: number
  readonly jitUs: number
  readonly machineUs: number
}

export interface WorkloadResult {
  readonly name: WorkloadName
  readonly rounds: Readonly<Record<SideName, readonly Round[]> & { baseline?: readonly Round[] }>
}

export interface ReplicatedResult {
  readonly versions: string
  readonly workloads: readonly WorkloadResult[]
}
