// The position of a search. The client holds it, so the broker keeps no state and any broker can continue.
//
//   cursor  topic id · { partition · from · length } …     varints
//
// A page's `end` has the same format, with an empty range at the end of each partition.

import { VarintReader, VarintWriter } from '../../../../wire/bytes/varint-buffer.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import type { OffsetRange } from '../../../core/engine/read/batch-window.ts'
import { partitionOf } from '../../../core/engine/read/reader.ts'
import type { TopicState } from '../../../core/state/topics/topics.ts'

/** The ranges MUST be in partition order. */
export function encodeCursor(topic: TopicState, ranges: readonly OffsetRange[]): Uint8Array {
  const writer = new VarintWriter()
  writer.unsigned(topic.id)
  for (const { from, state, to } of ranges)
    for (const value of [state.partition, from, to - from]) writer.unsigned(value)
  return writer.bytes
}

/** @throws INVALID_REQUEST, UNKNOWN_PARTITION; UNKNOWN_TOPIC if the topic was deleted and created again */
export function decodeCursor(topic: TopicState, cursor: Uint8Array, field: string): OffsetRange[] {
  const malformed = (): LogloomError =>
    new LogloomError(
      'INVALID_REQUEST',
      `searchRecords: field ${field} is malformed: pass it as an earlier page returned it`,
      { field },
    )
  const reader = new VarintReader(cursor)
  const ranges: OffsetRange[] = []
  try {
    if (reader.unsigned() !== topic.id)
      throw new LogloomError(
        'UNKNOWN_TOPIC',
        `field ${field} belongs to another topic, or ${topic.name} was recreated: start a new search`,
        { topic: topic.name },
      )
    for (let previous = -1; !reader.isDone; ) {
      const partition = reader.unsigned()
      const from = reader.unsigned()
      const to = from + reader.unsigned()
      if (!(partition > previous && Number.isSafeInteger(to))) throw malformed()
      ranges.push({ state: partitionOf(topic, partition), from, to })
      previous = partition
    }
  } catch (error) {
    throw error instanceof RangeError ? malformed() : error
  }
  return ranges
}
