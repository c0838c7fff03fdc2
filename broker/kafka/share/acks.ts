// Turns Kafka's acknowledgment batches into commands.
//
// Guarantees: the acknowledgments of all partitions are proposed together. If one is invalid, or its record is not
// locked by the member, nothing is proposed for that partition.

import type { RequestOf } from '../../../wire/kafka/codec/api.ts'
import type { shareAcknowledge } from '../../../wire/kafka/messages/share.ts'
import { logUnexpected, unavailableCodes } from '../../core/host/background-proposals.ts'
import {
  type AckRun,
  ackTypes,
  internalAckTypes,
  type OffsetRun,
} from '../../core/state/share/commands.ts'
import { topicPartitionKey } from '../../core/state/share/share-group.ts'
import { recordLocksMax } from '../../core/state/share/share-partition.ts'
import { acksPerRequestMax } from '../../core/state/share-limits.ts'
import type { PartitionState } from '../../core/state/topics/topics.ts'
import type { HandlerContext } from '../../service/context.ts'
import { groupSettings } from '../../service/groups/group-config.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import { ApiError, invalidRequest, kafkaError } from '../errors.ts'

export type AckTopics = RequestOf<typeof shareAcknowledge>['topics']
type AckBatches = AckTopics[number]['partitions'][number]['batches']

/** The member that locks records. */
export interface Holder {
  readonly group: string
  readonly memberId: string
}

/** A list of runs that merges adjacent ones. */
export class AckRuns {
  readonly runs: [...AckRun][] = []

  add(run: AckRun): void {
    const [topicId, partition, first, count, type] = run
    const last = this.runs.at(-1)
    const isSame = last?.[0] === topicId && last[1] === partition && last[4] === type
    if (isSame && last[2] + last[3] === first) last[3] += count
    else this.runs.push([...run])
  }
}

/** Checks the acknowledgments of one request against this broker's state. */
export class AckParser {
  private readonly context: HandlerContext
  private readonly holder: Holder
  private readonly typeMax: number
  private readonly lockMs: number
  private readonly allowsRenew: boolean

  constructor(context: HandlerContext, holder: Holder, isRenewAck: boolean) {
    const { allowsRenew, lockMs } = groupSettings(context, holder.group)
    this.context = context
    this.holder = holder
    this.typeMax = isRenewAck ? ackTypes.renew : ackTypes.reject
    this.lockMs = lockMs
    this.allowsRenew = allowsRenew
  }

  /** @throws ApiError */
  parse({ partition, start, topicId }: PartitionState, batches: AckBatches): readonly AckRun[] {
    const { group, memberId } = this.holder
    if (this.count(batches) > recordLocksMax)
      throw invalidState(`a member cannot have locked more than ${recordLocksMax} records`)
    const key = topicPartitionKey(topicId, partition)
    const share = this.context.broker.shareGroup(group)?.partitions.get(key)
    const { lastOffset: last = -1 } = batches.at(-1) ?? {}
    if (share !== undefined && last >= share.end && share.held > 0)
      invalidRequest(`offset ${last} has not been delivered`)
    // As in Kafka, an offset is ignored once it and all earlier ones are finished or deleted.
    const finished = Math.max(start, share?.start ?? 0)
    const now = this.context.broker.clockGuard.expiryTime
    const acks = new AckRuns()
    for (const { firstOffset, lastOffset, types } of batches)
      for (let i = 0; i <= lastOffset - firstOffset; i++) {
        const offset = firstOffset + i
        // Apply ends a lock only at the next fetch or sweep. Kafka rejects an ack as soon as the lock has expired.
        const isExpired = (share?.records.get(offset)?.until ?? now) < now
        if (share?.isHeldBy(offset, memberId) === true && !isExpired)
          acks.add([
            topicId,
            partition,
            offset,
            1,
            ...this.action(types[i] ?? (types[0] as number)),
          ])
        else if (offset >= finished) throw notLocked(offset)
      }
    return acks.runs
  }

  /** Validates the batches. @returns the number of offsets */
  private count(batches: AckBatches): number {
    let count = 0
    let previous = -1
    for (const { firstOffset: first, lastOffset: last, types } of batches) {
      if (first <= previous || last < first)
        invalidRequest(`offsets ${first} to ${last}: use ascending ranges that do not overlap`)
      if (types.length !== 1 && types.length !== last - first + 1)
        invalidRequest(`offsets ${first} to ${last}: send one type, or one for each offset`)
      const invalid = types.find(type => type < 0 || type > this.typeMax)
      if (invalid !== undefined)
        invalidRequest(`acknowledgment type ${invalid}: use 0 to 3, or 4 with IsRenewAck`)
      count += last - first + 1
      previous = last
    }
    return count
  }

  private action(type: number): readonly [type: number, ms: number] {
    if (type === ackTypes.reject) return [internalAckTypes.deadLetter, 0]
    if (type !== ackTypes.renew) return [type, 0]
    if (this.allowsRenew) return [type, this.lockMs]
    throw invalidState('the group does not allow renewals (share.renew.acknowledge.enable)')
  }
}

/** Proposes the runs concurrently, in commands of bounded size. @returns the runs that the member no longer held */
export async function proposeAcks(
  context: HandlerContext,
  { group, memberId }: Holder,
  runs: readonly AckRun[],
): Promise<readonly OffsetRun[]> {
  const chunks: AckRun[][] = []
  let records = Number.POSITIVE_INFINITY
  for (const run of runs) {
    records += run[3]
    if (records > acksPerRequestMax) {
      chunks.push([])
      records = run[3]
    }
    chunks.at(-1)?.push(run)
  }
  const decisions = await Promise.all(
    chunks.map(acks =>
      proposeOrThrow(context, { type: 'acknowledgeRecords', group, memberId, acks }),
    ),
  )
  return decisions.flatMap(({ result }) => (result?.['refused'] ?? []) as readonly OffsetRun[])
}

/**
 * Like {@link proposeAcks}, for runs that no client has sent. Never rejects. If it fails, the locks expire instead: a
 * retry could release records that the member has acquired again.
 */
export async function proposeBrokerAcks(
  context: HandlerContext,
  holder: Holder,
  runs: readonly AckRun[],
): Promise<void> {
  await proposeAcks(context, holder, runs).catch(
    logUnexpected(context.logger, 'release queue records', [...unavailableCodes, 'UNKNOWN_GROUP']),
  )
}

export function notLocked(offset: number): ApiError {
  return invalidState(
    `offset ${offset} is not locked by this member: the lock has expired, or the record was already acknowledged`,
  )
}

function invalidState(message: string): ApiError {
  return new ApiError(kafkaError.invalidRecordState, message)
}
