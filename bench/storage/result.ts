// The parameters and results of `storage`, and the figures derived from them.

import { ratioOf, type Spread } from '../stats.ts'
import { requestsOf, type Traffic } from './proxy.ts'

export interface Params {
  /** Added to each request to the S3 server. */
  readonly delayMs: number
  /** Rounds of the comparison with `file`, and the duration of one. */
  readonly rounds: number
  readonly seconds: number
  /** Full load on new processes, and load before each measurement. */
  readonly warmSeconds: number
  readonly rampSeconds: number
  /** Duration of each request count: at full load, at light load and idle. */
  readonly countSeconds: number
  /** Cluster sizes for the request counts. */
  readonly brokers: readonly number[]
  /** SDK producers at full load, divided among the brokers. */
  readonly producers: number
  /** Concurrent `sendBatch` calls of each. */
  readonly inFlight: number
  /** Records per second and broker at light load. */
  readonly lightRate: number
  readonly flushIntervalMs: number
}

export const loads = {
  large: { label: 'large batches', partitions: 64 },
  keyed: { label: 'keyed records', partitions: 1000 },
} as const
export type LoadName = keyof typeof loads

/** One measurement under load. */
export interface Sample {
  readonly seconds: number
  /** Record values. */
  readonly producedMb: number
  readonly consumedMb: number
  /** Ack latency, ms. */
  readonly p50: number
  readonly p99: number
  readonly cpuMs: Readonly<Record<'clients' | 'brokers' | 'minio' | 'proxy', number>>
  readonly traffic: Traffic
}

export interface Comparison {
  readonly load: LoadName
  /** One sample per round. */
  readonly file: readonly Sample[]
  readonly storage: readonly Sample[]
}

/** The requests of one cluster size. */
export interface Counts {
  readonly brokers: number
  readonly full: Sample
  readonly tailed: Sample
  readonly light: Sample
  /** Light load with the flush interval. */
  readonly flushed: Sample
  readonly idle: Traffic
}

export interface Result {
  readonly comparisons: readonly Comparison[]
  readonly counts: readonly Counts[]
}

export const mbPerSecond = ({ producedMb, seconds }: Sample): number => producedMb / seconds

export const requestsPerMb = ({ traffic, producedMb }: Sample): number =>
  requestsOf(traffic) / producedMb

export const putsPerSecond = ({ traffic, seconds }: Sample): number =>
  traffic.requests.put / seconds

export const throughputRatioOf = ({ storage, file }: Comparison): Spread =>
  ratioOf(storage.map(mbPerSecond), file.map(mbPerSecond))
