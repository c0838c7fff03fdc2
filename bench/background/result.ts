// The parameters and results of the scenario scale-background.

import type { LongestTurn } from '../emulate/turns.ts'

export const sideNames = ['logloom', 'kafka'] as const
export type SideName = (typeof sideNames)[number] | 'baseline'

export interface BackgroundParams {
  /** Names from activities.ts. */
  readonly activities: readonly string[]
  readonly sides: readonly SideName[]
  /** A revision or a built checkout, as one more side. */
  readonly baseline: string
  readonly topics: number
  /** Per topic. */
  readonly partitions: number
  /** Batches of one record in each partition, at the start. */
  readonly batches: number
  /** Keys in each partition of a topic to compact. */
  readonly keys: number
  /** Records per second of the steady producer. */
  readonly rate: number
  readonly rounds: number
  /** A side starts no further round of an activity that has taken this long. */
  readonly activitySeconds: number
  /** A shorter round continues without the activity. */
  readonly roundSecondsMin: number
}

/** An activity on one side. */
export interface Row {
  readonly activity: string
  readonly side: SideName
  /** The activity's duration in each round. */
  readonly seconds: readonly number[]
  /** One for each round; empty for Kafka. */
  readonly turns: readonly LongestTurn[]
  /** The steady producer's sends in all rounds, and their latencies in ms. */
  readonly sends: number
  readonly p50: number
  readonly p999: number
}

export interface BackgroundResult {
  readonly kafkaVersion: string
  readonly rows: readonly Row[]
}
