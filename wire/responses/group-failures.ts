// The failures of consumer groups, queues and jobs that a broker counts (protocol.md 10.6).

import type { PartitionOffset } from './positions.ts'

export const failureKinds = [
  'retried',
  'dead-lettered',
  'dropped',
  'stopped',
  'crashed',
  'hung',
  'reassigned',
  'paused',
  'expired',
  'topic-deleted',
] as const

/** What happened to a record. docs/develop/failures.md explains each kind. */
export type FailureKind = (typeof failureKinds)[number]

/** A number of failures of one kind, and the record of the latest. */
export interface FailureCount extends PartitionOffset {
  readonly kind: FailureKind
  readonly count: number
}

/** The failures of one kind that the running brokers have counted for a group. */
export interface GroupFailure extends FailureCount {
  /** When the latest was counted, as Unix time in ms. */
  readonly at: number
}
