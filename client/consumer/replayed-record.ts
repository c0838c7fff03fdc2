// Presents a record of a replay topic as the record that failed (ADR 22).

import { replayOffsetHeader } from '../../wire/dead-letters.ts'
import { isReplayTopicName, sourceTopicName } from '../../wire/topic-name.ts'
import type { Offset } from '../base/positions.ts'
import type { ReadRecord } from '../reader/read-record.ts'

type Position = Pick<ReadRecord<unknown>, 'topic' | 'partition' | 'offset' | 'headers'>

const utf8 = new TextDecoder()

/** The original topic, offset and headers of a replayed record. Any other record is returned as it is. */
export function originalOf(record: Position): Position {
  const { topic, partition, headers } = record
  if (headers.length === 0 || !isReplayTopicName(topic)) return record
  const [name, offset] = headers.at(-1) ?? []
  if (name !== replayOffsetHeader) return record
  return {
    topic: sourceTopicName(topic),
    partition,
    offset: Number(utf8.decode(offset)) as Offset,
    headers: headers.slice(0, -1),
  }
}

/** Like {@link originalOf}, but changes the record itself, so that it keeps its methods. */
export function withOriginalPosition<R extends Position>(record: R): R {
  return Object.assign(record, originalOf(record))
}
