// Turns acknowledgments into requests on a member's lane, and gives each its own result.
//
// Those that complete a job with an id go into `commitJobs`, which is atomic. If it is rejected because of one record,
// its halves are sent again.

import { type Frame, LogloomError } from '../../wire/index.ts'
import { jobLimits } from '../../wire/jobs.ts'
import type { RejectedRange } from '../../wire/responses/groups.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import { asLogloomError } from '../base/failures.ts'
import type { PartitionOffset } from '../base/positions.ts'
import { jobBytes } from '../commit/commit-request.ts'
import { rejectedRangesOf } from '../connection/validate-response.ts'
import type { CommandLane } from '../producer/command-lane.ts'
import type { Tracing } from '../tracing/tracing.ts'
import type { HeldRecord } from './held-record.ts'

export type AckKind =
  | 'accept'
  | 'release'
  | 'defer'
  | 'reject'
  | 'renew'
  | 'gap'
  | 'start'
  | 'startAlone'
  | 'deadLettered'

/** An acknowledgment of one offset. */
export interface OffsetAck extends PartitionOffset {
  readonly topicId: number | undefined
  readonly type: AckKind
  /** The redelivery delay of a release, or the lock duration of a renewal, in ms. */
  readonly ms: number
  /** How long the broker repeats a renewal while this member is connected, in ms. */
  readonly extendMs?: number | undefined
  /** A release names its delivery, so that it does not end the next one if it arrives late. */
  readonly deliveryCount?: number | undefined
  /** If it settles a record: when the lock may expire, in monotonic ms. */
  readonly lockedUntilMs?: number | undefined
  /** An action of `commitJobs` that is atomic with it. */
  readonly action?: Frame | undefined
}

export interface PendingAck {
  readonly ack: OffsetAck
  /** Set by {@link sendAcks} if it has failed. */
  error: LogloomError | undefined
}

export interface AckTarget {
  readonly lane: CommandLane
  readonly group: string
  readonly memberId: () => string
  readonly timeoutMs: number
  /** True if a delay beyond the broker's limit should stop further deliveries, instead of being rejected. */
  readonly backpressure: boolean
  readonly tracing: Tracing | undefined
}

/** The types that settle a record. */
const outcomes: readonly AckKind[] = ['accept', 'release', 'defer', 'reject']
const actionBytesMax = 256 << 10

/** Never rejects. */
export async function sendAcks(target: AckTarget, pending: readonly PendingAck[]): Promise<void> {
  const plain: PendingAck[] = []
  const requests = [plain]
  let [last, bytes] = [plain, Infinity]
  for (const each of pending) {
    const { action } = each.ack
    if (action === undefined) {
      plain.push(each)
      continue
    }
    if (bytes >= actionBytesMax || last.length === jobLimits.jobActionsMax) {
      ;[last, bytes] = [[], 0]
      requests.push(last)
    }
    last.push(each)
    bytes += jobBytes([action])
  }
  await Promise.all(requests.map(request => sendRequest(target, request)))
}

async function sendRequest(target: AckTarget, pending: readonly PendingAck[]): Promise<void> {
  if (pending.length === 0) return
  const { backpressure, lane, group, memberId, timeoutMs, tracing } = target
  const acks = pending.map(({ ack }) => ack)
  const ack = { group, memberId: memberId(), records: rangesOf(acks) }
  const jobs = acks[0]?.action && acks.map(({ action }) => action)
  const fields = jobs ? { jobs, ack } : { ...ack, backpressure }
  const run = (): Promise<Frame> =>
    lane.run(jobs ? 'commitJobs' : 'shareAcknowledge', fields, { timeoutMs })
  try {
    const settled = tracing ? acks.filter(({ type }) => outcomes.includes(type)) : []
    const isTraced = tracing !== undefined && settled.length > 0
    const response = await (isTraced ? tracing.settle('settle', group, settled, run) : run())
    if (!jobs) markRejected(pending, rejectedRangesOf(response, pending.length), group)
  } catch (cause) {
    const error = asLogloomError(cause)
    const half = pending.length >> 1
    if (jobs && half > 0 && acks.some(each => isLost(error, each))) {
      const halves = [pending.slice(0, half), pending.slice(half)]
      await Promise.all(halves.map(each => sendRequest(target, each)))
    } else for (const each of pending) each.error = error
  }
}

function markRejected(
  pending: readonly PendingAck[],
  rows: readonly RejectedRange[],
  group: string,
): void {
  for (const each of pending) {
    const { topic, partition, offset } = each.ack
    const row = rows.find(
      r =>
        offset >= r.offset &&
        offset < r.offset + r.count &&
        r.partition === partition &&
        r.topic === topic,
    )
    if (row !== undefined) each.error = delayLimitError(row) ?? notHeld(each.ack, group)
  }
}

/** Whether the error means that the member no longer holds the record. */
export function isLost(error: unknown, { topic, partition }: PartitionOffset): boolean {
  const { code, details } = asLogloomError(error)
  // Apply names a deleted topic by its id.
  if (code === 'UNKNOWN_TOPIC') return details['topic'] === topic || details['decided'] === true
  if (code === 'UNKNOWN_PARTITION')
    return details['topic'] === topic && details['actual'] === partition
  return code === 'INVALID_RECORD_STATE' || code === 'UNKNOWN_GROUP'
}

/** The error for a delayed release that exceeds the limit on delayed records. The member still holds the record. */
function delayLimitError({
  code,
  message,
  limit,
  topic,
  partition,
}: RejectedRange): LogloomError | undefined {
  if (code !== 'LIMIT_EXCEEDED') return undefined
  const reason = message ?? `too many records of ${topic}[${partition}] are delayed`
  return new LogloomError(code, reason, withoutUndefined({ topic, partition, limit }))
}

export function notHeld(
  { topic, partition, offset }: PartitionOffset,
  group: string,
): LogloomError {
  return new LogloomError(
    'INVALID_RECORD_STATE',
    `${topic}[${partition}] ${offset} is no longer held by this member of share group ${group}`,
    { group, topic, partition, offset },
  )
}

/** Merges adjacent offsets with the same acknowledgment into the ranges of the `records` field. */
export function rangesOf(acks: readonly OffsetAck[]): readonly Frame[] {
  const inOrder = [...acks].sort(
    (a, b) => compare(a.topic, b.topic) || a.partition - b.partition || a.offset - b.offset,
  )
  const ranges: { ack: OffsetAck; count: number }[] = []
  for (const ack of inOrder) {
    const last = ranges.at(-1)
    const isNext =
      last?.ack.topic === ack.topic &&
      last.ack.topicId === ack.topicId &&
      last.ack.partition === ack.partition &&
      last.ack.offset + last.count === ack.offset &&
      last.ack.type === ack.type &&
      last.ack.deliveryCount === ack.deliveryCount &&
      last.ack.extendMs === ack.extendMs &&
      last.ack.ms === ack.ms
    if (isNext) last.count++
    else ranges.push({ ack, count: 1 })
  }
  return ranges.map(
    ({ ack: { topic, topicId, partition, offset, type, ms, deliveryCount, extendMs }, count }) => ({
      topic,
      ...withoutUndefined({ topicId, deliveryCount, extendMs }),
      partition,
      offset,
      type,
      ...(count === 1 ? {} : { count }),
      ...(type !== 'renew' && ms > 0 ? { delayMs: ms } : {}),
      ...(type === 'renew' ? { recordLockDurationMs: ms } : {}),
    }),
  )
}

export function ackOf(held: HeldRecord, type: AckKind, ms = 0): OffsetAck {
  const { topic, partition, offset } = held.raw
  const lockedUntilMs = outcomes.includes(type) ? held.lockedUntilMs : undefined
  const action = type === 'accept' ? held.completion : undefined
  return {
    topic,
    topicId: held.fetched.topicId,
    partition,
    offset,
    type,
    ms,
    deliveryCount: type === 'release' ? held.deliveryCount : undefined,
    lockedUntilMs,
    action,
  }
}

function compare(a: string, b: string): number {
  if (a === b) return 0
  return a < b ? -1 : 1
}
