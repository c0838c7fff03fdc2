// Parameters and results of the `kafka-loglet` scenario.

import { stepRecords } from '../workloads/result.ts'

/** The Java producer on Kafka itself, the Java producer through Logloom, and the SDK through Logloom. */
export const sideNames = ['direct', 'java', 'sdk'] as const
export type SideName = (typeof sideNames)[number]

export interface KafkaLogletParams {
  /** Sizes of the Kafka cluster, which are also the replication factors. */
  readonly nodes: readonly number[]
  readonly rounds: number
  /** Discarded rounds before each load. */
  readonly warmUps: number
  /** Duration of one side's round. */
  readonly seconds: number
  /** Partitions of the keyed loads. */
  readonly partitions: number
}

/** What a producer sends, as fast as it can. All records have random keys. */
export interface Load {
  readonly kind: 'bulk' | 'keyed'
  readonly partitions: number
  /** Size of each value. */
  readonly bytes: number
  /** The producer's `batch.size`. */
  readonly batchBytes: number
  /** The producer waits for its acks after this many records. */
  readonly step?: number
}

export interface Round {
  readonly mbPerSecond: number
  /** CPU seconds per GB of values, by process. */
  readonly clientCpu: number
  readonly logloomCpu: number
  readonly kafkaCpu: number
}

export interface LoadResult {
  readonly nodes: number
  readonly load: Load
  readonly rounds: Readonly<Record<SideName, readonly Round[]>>
}

export interface KafkaLogletResult {
  readonly versions: string
  readonly loads: readonly LoadResult[]
}

export function loadsOf({ partitions }: KafkaLogletParams): readonly Load[] {
  const bulk = { kind: 'bulk', bytes: 1024, batchBytes: 64 << 10 } as const
  const keyed = { kind: 'keyed', partitions, bytes: 200, batchBytes: 16 << 10 } as const
  return [
    { ...bulk, partitions: 1 },
    { ...bulk, partitions: 8 },
    { ...keyed, step: stepRecords },
    keyed,
  ]
}
