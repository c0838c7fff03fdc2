// What brokers observe about a consumer group or a share group, and store with it, so that every broker reports the
// same, also after a restart. Consumers never see it, and snapshots omit it. It is written from `groupStatusLevel` on.

import type { FailureKind } from '../../../../wire/responses/group-failures.ts'
import { claimKey } from './claim.ts'

export interface GroupStatus {
  /** By topic id: the log time at which the running group was found to read the topic no longer, ms. */
  leftAt?: Map<number, number> | undefined
  /** By `claimKey`: where Kafka's consumers have started in partitions without a committed offset. */
  starts?: Map<string, ObservedStart> | undefined
  lastError?: StoredError | undefined
}

export interface ObservedStart {
  readonly topicId: number
  readonly partition: number
  readonly offset: number
  /** The group's generation at that time. A consumer of a later one may start elsewhere. */
  readonly generation: number
  /** Log time, ms. */
  readonly at: number
}

/** An error of a handler, as its member has reported it. */
export interface ReportedError {
  readonly kind: FailureKind
  readonly topicId: number
  readonly partition: number
  readonly offset: number
  /** It may quote the record or hold secrets, so it must not reach logs, metrics or health. */
  readonly message: string
  /** The topic that the member writes its dead letters to. */
  readonly deadLetterTopic?: string
}

export interface StoredError extends ReportedError {
  /** Log time, ms. */
  readonly at: number
}

/** The fields that the status adds to the row of its group. */
export interface StatusRow {
  readonly leftAt?: readonly (readonly [topicId: number, time: number])[]
  readonly starts?: readonly ObservedStart[]
  readonly lastError?: StoredError
}

export function encodeStatus({ leftAt, starts, lastError }: GroupStatus): StatusRow {
  return {
    ...(leftAt?.size ? { leftAt: [...leftAt] } : {}),
    ...(starts?.size ? { starts: [...starts.values()] } : {}),
    ...(lastError && { lastError }),
  }
}

export function decodeStatus({ leftAt, starts, lastError }: StatusRow): GroupStatus {
  const keyed = starts?.map(start => [claimKey(start.topicId, start.partition), start] as const)
  return {
    ...(leftAt && { leftAt: new Map(leftAt) }),
    ...(keyed && { starts: new Map(keyed) }),
    ...(lastError && { lastError }),
  }
}

/** For a topic whose offsets the group has lost. @returns whether the status has changed */
export function forgetTopic(status: GroupStatus, topicId: number): boolean {
  let isChanged = status.leftAt?.delete(topicId) === true
  for (const [key, start] of status.starts ?? [])
    if (start.topicId === topicId) isChanged = status.starts?.delete(key) === true
  if (status.lastError?.topicId !== topicId) return isChanged
  status.lastError = undefined
  return true
}

/** For a commit or a reset in the partition. @returns whether the status has changed */
export function noteCommit(status: GroupStatus, topicId: number, partition: number): boolean {
  const hadLeft = status.leftAt?.delete(topicId) === true
  return (!!status.starts?.size && status.starts.delete(claimKey(topicId, partition))) || hadLeft
}

/** For a correction of the log time. */
export function correctStatusTimes(status: GroupStatus, correct: (time: number) => number): void {
  const { leftAt, starts, lastError } = status
  for (const [topicId, time] of leftAt ?? []) leftAt?.set(topicId, correct(time))
  for (const [key, start] of starts ?? []) starts?.set(key, { ...start, at: correct(start.at) })
  if (lastError !== undefined) status.lastError = { ...lastError, at: correct(lastError.at) }
}
