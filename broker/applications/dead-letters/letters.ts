// Turns stored records into dead letters, for the cases in which no client can write them.

import type { RecordInput } from '../../../wire/batches/batch-builder.ts'
import {
  failureHeaders,
  type RecordFailure,
  replayOffsetHeader,
} from '../../../wire/dead-letters.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { failureHeaderPrefix } from '../../../wire/jobs.ts'
import { isReplayTopicName, replayedTopicName } from '../../../wire/topic-name.ts'
import { headerOf, lostError, type SelectedRecord } from '../../service/read/selected-records.ts'

type Failure = Omit<RecordFailure, 'offset' | 'timestamp'>

/** `failure.topic` has the record. If that is a replay topic, the letter names the original. */
export function letterOf(record: SelectedRecord, failure: Failure): RecordInput {
  const { key, omitted, timestamp, value } = record
  if (omitted !== undefined) throw omittedError(record, failure)
  const isReplayed = isReplayTopicName(failure.topic)
  const offset = isReplayed ? Number(headerOf(record, replayOffsetHeader)) : record.offset
  const own = (isReplayed ? record.headers.slice(0, -1) : record.headers).filter(
    ([name]) => !name.startsWith(failureHeaderPrefix),
  )
  const topic = replayedTopicName(failure.topic)
  return {
    key,
    value,
    headers: [...own, ...failureHeaders({ ...failure, topic, offset, timestamp })],
  }
}

function omittedError(
  { offset, omitted }: SelectedRecord,
  { partition, topic }: Failure,
): LogloomError {
  if (omitted === 'lost')
    return lostError(topic, partition, offset, 'skip it with `logloom group reset`')
  return new LogloomError(
    'MESSAGE_TOO_LARGE',
    `${topic}[${partition}] ${offset} decompresses to more than topicBatchBytesMax, so it cannot become a dead letter`,
    { topic, partition, offset },
    { hint: 'raise topicBatchBytesMax, or set deadLetter' },
  )
}
