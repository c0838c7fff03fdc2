// A restore of the past, as `startRestore`, `listRestores` and `cancelRestore` describe it (protocol.md 13.7).

import type { WireError } from '../errors.ts'
import type { TopicKind } from './history.ts'

/** With `dry run` and `already restored`, nothing was changed. */
export type RestoreOutcome =
  'running' | 'restored' | 'already restored' | 'dry run' | 'failed' | 'cancelled'

export interface RestoreProgress {
  readonly stage: 'waiting' | 'replaying' | 'restoring' | 'appending'
  /** In bytes. Both are 0 while the amount is unknown. */
  readonly done: number
  readonly total: number
  /** What it is waiting for, such as free space. */
  readonly reason?: string
}

export interface RestoredTopic {
  readonly topic: string
  /** Its name at the restored moment. */
  readonly from: string
  readonly kind: TopicKind
  readonly partitions: number
  /** The records or rows that return, and their size. */
  readonly records: number
  readonly bytes: number
  /** Whether its workers get no records until it is resumed. */
  readonly paused: boolean
  /** The records that were written since its deletion, and now follow the restored ones. */
  readonly appended?: number
  /** The settings that it has again. Null stands for the default. */
  readonly settings?: Readonly<Record<string, string | null>>
  /** The rows that have been changed since the mistake, and so stay as they are. It lists the first keys. */
  readonly changedRows?: { readonly count: number; readonly keys: readonly string[] }
}

export interface RestoredGroup {
  readonly group: string
  readonly from: string
  readonly partitions: number
  /** The offsets that the group had not read, and whose records are gone. */
  readonly deleted: number
  /** The topics whose offsets were left out, because they have been deleted since. */
  readonly skipped: readonly string[]
  /** The replayed dead letters that it had not finished, and gets again. */
  readonly replays: number
}

/** What a restore brings back. */
export interface RestoreReport {
  /** The restored moment. The time is in ms since the epoch. */
  readonly position: number
  readonly time: number
  readonly topics: readonly RestoredTopic[]
  readonly groups: readonly RestoredGroup[]
  /** Topics that belong to a selected one, but were not restored because they exist. */
  readonly kept: readonly string[]
  readonly warnings: readonly string[]
}

/** It has the fields of a report once it has passed its checks. */
export interface RestoreDescription extends Partial<RestoreReport> {
  readonly id: number
  readonly outcome: RestoreOutcome
  /** What was selected, such as `orders, group billing`. */
  readonly subject: string
  /** The event of the history that it goes back to. */
  readonly event?: number
  /** Ms since the epoch. */
  readonly startedAt: number
  readonly principal?: string
  /** Only while it is running. */
  readonly progress?: RestoreProgress
  /** Only if it has failed. */
  readonly error?: WireError
}
