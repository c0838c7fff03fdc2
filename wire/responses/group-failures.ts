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

/** What happened to a record. docs/reference/failures.md explains each kind. */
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

/** A row of `reportFailures`. */
export interface FailureReport extends FailureCount {
  /** The error of the latest failure, from {@link shortenError}. */
  readonly message?: string | undefined
  /** The topic that the member writes its dead letters to. */
  readonly deadLetterTopic?: string | undefined
}

/** The last error that a member of a group has reported, and its record. It outlives a restart of the brokers. */
export interface GroupError extends PartitionOffset {
  readonly kind: FailureKind
  /** Unix time in ms. */
  readonly at: number
  /** The start of its message. It needs `read` on the whole topic, and is never shown to an end user's token. */
  readonly message?: string
  /** Whether the group has since finished or skipped the record. Absent if that is unknown. */
  readonly isFinished?: boolean
}

export interface GroupFailures {
  /** By kind, newest first, since the brokers started. */
  readonly failures: readonly GroupFailure[]
  readonly lastError?: GroupError
  /** The topics that are known to get the group's dead letters, if there are any. */
  readonly deadLetterTopics?: readonly string[]
}

export const reportedErrorLengthMax = 300

/** Cuts a message to {@link reportedErrorLengthMax} characters, the last of which is then an ellipsis. */
export function shortenError(message: string): string {
  if (message.length <= reportedErrorLengthMax) return message.toWellFormed()
  const start = message.slice(0, reportedErrorLengthMax - 1).replace(/\p{Surrogate}$/u, '')
  return `${start.toWellFormed()}…`
}
