// Parameters and results of the `sdk` scenario.

import { ratioOf, type Spread } from '../stats.ts'

/** `plt` is @platformatic/kafka, before the broker that it connects to. `plt/synced` is a Kafka that syncs. */
export const defaultSides = ['sdk', 'plt/logloom', 'plt/kafka', 'plt/synced', 'nats'] as const
/** `baseline` is the SDK and the broker of another build, and `nats/newer` is NEWER_NATS_SERVER. */
export type SideName = (typeof defaultSides)[number] | 'baseline' | 'nats/newer'

export const stepRecords = 100
export const defaultPartitions = 12
export const burstRecords = 10
/** The `bulk` load of a client without a buffer. */
export const bulkCalls = { inFlight: 5, records: 2000 } as const

export interface SdkParams {
  /** Names such as `keyed:100`, or `keyed` for its default sizes. */
  readonly workloads: readonly string[]
  readonly sides: readonly SideName[]
  /** A built checkout or a git revision to add as a side, or empty. */
  readonly baseline: string
  readonly rounds: number
  /** Duration of a round. The warm-ups are multiples of it. */
  readonly seconds: number
  /** Records that `consume` reads. */
  readonly backlog: number
}

/** Figures are per record, or for fan-out per delivery. */
export interface Round {
  readonly perSecond: number
  readonly clientUs: number
  readonly brokerUs: number
  readonly machineUs: number
  /** The main thread's part of `brokerUs`; only for Logloom. */
  readonly mainUs?: number | undefined
  /** Latency of one call or step, ms. */
  readonly p50?: number | undefined
}

export type BySide<T> = Readonly<Partial<Record<SideName, T>>>

export interface Row {
  /** The workload, and its part if it has several: `consume:12 group`. */
  readonly name: string
  readonly rounds: BySide<readonly Round[]>
}

/** Growth of the server's anonymous resident memory per subscriber, in KiB. */
export interface Memory {
  readonly idle: number
  readonly afterLoad: number
}

export interface SdkResult {
  readonly versions: readonly string[]
  readonly rows: readonly Row[]
  readonly memory: readonly { readonly workload: string; readonly sides: BySide<Memory> }[]
  /** Sides that were selected, but are not installed. */
  readonly notRun: readonly { readonly side: SideName; readonly reason: string }[]
}

/** The SDK's rate divided by that of `side`. Undefined unless both were measured, and for a fixed rate. */
export function rateRatio({ name, rounds }: Row, side: SideName): Spread | undefined {
  const [sdk, other] = [rounds.sdk, rounds[side]]
  if (sdk === undefined || other === undefined || name.startsWith('paced:')) return undefined
  return ratioOf(
    sdk.map(round => round.perSecond),
    other.map(round => round.perSecond),
  )
}
