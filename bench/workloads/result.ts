// Parameters and results of the `workloads` scenario.

import { ratioOf, type Spread, spreadOf } from '../stats.ts'
import type { Saturation } from './java-client.ts'

/** Kafka with its defaults, Logloom at that durability, and Logloom with its defaults. */
export const sideNames = ['kafka', 'unsynced', 'default'] as const
/** `baseline` is another build of Logloom, with its defaults. */
export type SideName = (typeof sideNames)[number] | 'baseline'

export const unsyncedLoglet = 'file,sync=1000ms'
export const recordBytes = 200
/** Keyed loads wait for their acks after this many records. */
export const stepRecords = 100
export const stepIntervalMs = 5
export const catchUpGapBytes = 30_000

export interface WorkloadsParams {
  /** Names such as `tail`, or `tail:1000` for one size. */
  readonly workloads: readonly string[]
  readonly sides: readonly SideName[]
  /** A built checkout or a git revision to add as a side, or empty. */
  readonly baseline: string
  readonly rounds: number
  /** Discarded rounds before each workload. */
  readonly warmUps: number
  readonly partitions: readonly number[]
  readonly producers: number
  /** Multiplies record counts and durations. */
  readonly scale: number
}

/** A broker's cost per record in one round. */
export interface Cost {
  readonly cpuUs: number
  /** The JVM's compiler threads, which `cpuUs` excludes. */
  readonly jitUs: number
  readonly machineUs: number
  readonly networkBytes: number
  /** To files. Only for rounds that end with a state commit. */
  readonly writtenBytes?: number
  /** Bytes read from files per byte delivered. Only for reads that miss the tail cache. */
  readonly readAmplification?: number
}

export interface WorkloadResult {
  readonly name: string
  /** Records per round. */
  readonly records: number
  readonly rounds: Readonly<Partial<Record<SideName, readonly Cost[]>>>
}

/** `flush` is Kafka with `flush.messages=1`. */
export const syncedSideNames = ['flush', 'default', 'kafka'] as const
export type SyncedSideName = (typeof syncedSideNames)[number]

export interface Throughput extends Omit<Saturation, 'records' | 'blockedShare'> {
  /** CPU time divided by elapsed time. */
  readonly clientCores: number
  readonly brokerCores: number
}

export interface SyncedLoad {
  readonly name: 'stepped' | 'unbounded'
  readonly rounds: Readonly<Partial<Record<SyncedSideName, readonly Throughput[]>>>
}

export interface SyncedResult {
  readonly partitions: number
  readonly loads: readonly SyncedLoad[]
  /** Latency of a 4 KiB append and its sync, in ms. */
  readonly fsync: { readonly p50: Spread; readonly p99: Spread }
}

export interface WorkloadsResult {
  readonly versions: string
  readonly workloads: readonly WorkloadResult[]
  readonly synced?: SyncedResult
}

type Rounds<K extends string> = readonly Readonly<Partial<Record<K, number>>>[] | undefined

/** Undefined if the side or the figure was not measured. */
export function figureOf<K extends string>(rounds: Rounds<K>, key: K): Spread | undefined {
  const values = valuesOf(rounds, key)
  return values.length === 0 ? undefined : spreadOf(values)
}

/** Undefined unless both sides were measured. */
export function figureRatioOf<K extends string>(
  rounds: Rounds<K>,
  baseRounds: Rounds<K>,
  key: K,
): Spread | undefined {
  const [values, base] = [valuesOf(rounds, key), valuesOf(baseRounds, key)]
  return values.length === 0 || base.length === 0 ? undefined : ratioOf(values, base)
}

function valuesOf<K extends string>(rounds: Rounds<K>, key: K): readonly number[] {
  return rounds?.flatMap(round => round[key] ?? []) ?? []
}
