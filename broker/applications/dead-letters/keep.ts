// `keepDeadLetters` (protocol.md 11.3): moves a worker's failed records to the default dead-letter topic.
//
// The broker copies the records from their topic, so the worker needs no permission beyond reading them, and cannot
// forge a letter. One publish appends the letters and finishes their records.

import {
  errorMessageLengthMax,
  errorStackLengthMax,
  type KeptLetters,
  keptRecordsMax,
} from '../../../wire/dead-letters.ts'
import { invalidField } from '../../../wire/errors.ts'
import { optStr, str, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { replayedTopicName } from '../../../wire/topic-name.ts'
import { type AckRun, ackTypes, isolationAckTypes } from '../../core/state/share/commands.ts'
import { topicPartitionKey } from '../../core/state/share/share-group.ts'
import type { ApplicationOperation } from '../../gateway/application.ts'
import { rows } from '../../gateway/parse/fields.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import type { Caller } from '../../service/caller.ts'
import { mayShareConsume } from '../../service/permissions.ts'
import { proposeOrThrow, rejectionError } from '../../service/propose.ts'
import { existingTopic } from '../../service/read/fetch.ts'
import { readSelected, type SelectedRecord } from '../../service/read/selected-records.ts'
import { chargeQuota } from '../../service/request-pipeline.ts'
import { classifyDeadLetters } from '../../service/share/dead-letters.ts'
import { checkGroupName, checkMemberId } from '../../service/validation.ts'
import { appendRecords } from '../../service/write/append.ts'
import { batchesOf } from './batches.ts'
import { openDefaultTopic } from './letter-topic.ts'
import { letterOf } from './letters.ts'

interface Attempt {
  readonly deliveryCount: number
  readonly message: string
  readonly stack: string | undefined
}

/** Records of one partition, which may belong to a replay topic. */
interface KeepRequest {
  readonly group: string
  readonly memberId: string
  readonly topic: string
  readonly topicId: number
  readonly partition: number
  /** By offset. */
  readonly attempts: ReadonlyMap<number, Attempt>
}

export const keepOperation: ApplicationOperation<KeepRequest> = {
  api: 'produce',
  parse,
  rule: (access, { group, topic }) => mayShareConsume(access, { group, topics: [topic] }),
  handle: async (...call) => ({ ...(await keepDeadLetters(call[0], call[1], call[2])) }),
}

function parse(frame: Frame): KeepRequest {
  const records = rows(frame, 'records', (row): [number, Attempt] => [
    uint(row, 'offset'),
    {
      deliveryCount: uint(row, 'deliveryCount'),
      message: str(row, 'message').slice(0, errorMessageLengthMax),
      stack: optStr(row, 'stack')?.slice(0, errorStackLengthMax),
    },
  ])
  if (records.length > keptRecordsMax)
    throw invalidField('records', `${records.length} records, the limit is ${keptRecordsMax}`)
  return {
    group: str(frame, 'group'),
    memberId: str(frame, 'memberId'),
    topic: str(frame, 'topic'),
    topicId: uint(frame, 'topicId'),
    partition: uint(frame, 'partition'),
    attempts: new Map(records),
  }
}

async function keepDeadLetters(
  context: ApplicationContext,
  request: KeepRequest,
  caller: Caller,
): Promise<KeptLetters> {
  const { broker, settings } = context
  const { partition, topicId } = request
  const [group, memberId] = [checkGroupName(request.group), checkMemberId(request.memberId)]
  await broker.fresh()
  // Permissions were checked by name, and the topic may have been created again.
  const isHeld = (offset: number): boolean =>
    broker.deliveredTopic(topicId)?.name === request.topic &&
    broker
      .shareGroup(group)
      ?.partitions.get(topicPartitionKey(topicId, partition))
      ?.isHeldBy(offset, memberId) === true
  let left = [...request.attempts.keys()].sort((a, b) => a - b)
  const notHeld: number[] = []
  for (;;) {
    notHeld.push(...left.filter(offset => !isHeld(offset)))
    left = left.filter(isHeld)
    const next = (from: number): number => left.find(offset => offset >= from) ?? Infinity
    const selection = { topicId, partition, next, recordBytesMax: settings.topicBatchBytesMax }
    const { records } = await readSelected(broker, selection, 0, keptRecordsMax)
    if (records.length === 0) break
    if (await appendLetters(context, request, records, caller))
      left = left.filter(offset => records.every(record => record.offset !== offset))
  }
  if (left.length > 0) {
    const acks = left.map((offset): AckRun => [topicId, partition, offset, 1, ackTypes.reject, 0])
    await proposeOrThrow(context, { type: 'acknowledgeRecords', group, memberId, acks })
  }
  return { notHeld, expired: left }
}

/** @returns false if nothing was written, because the member has lost one of the records */
async function appendLetters(
  context: ApplicationContext,
  { attempts, group, memberId, partition, topic, topicId }: KeepRequest,
  records: readonly SelectedRecord[],
  caller: Caller,
): Promise<boolean> {
  const source = await existingTopic(context, replayedTopicName(topic))
  const letters = records.map(record => {
    const attempt = attempts.get(record.offset) as Attempt
    return [partition, letterOf(record, { topic, partition, group, ...attempt })] as const
  })
  const batches = await batchesOf(context, await openDefaultTopic(context, source), letters)
  const type = isolationAckTypes.deadLettered
  const acks = records.map(({ offset }): AckRun => [topicId, partition, offset, 1, type, 0])
  const ack = { group, memberId, acks }
  const deadLetters = classifyDeadLetters(context, batches, ack)
  const decision = await appendRecords(context, {
    batches,
    ack,
    ...(deadLetters && { deadLetters }),
  })
  if (!decision.ok && decision.code === 'INVALID_RECORD_STATE') return false
  if (!decision.ok) throw rejectionError(decision)
  const bytes = batches.reduce((sum, { batch }) => sum + batch.length, 0)
  chargeQuota(context, context.load.accounts.of(caller.principal), 'produce', bytes)
  return true
}
