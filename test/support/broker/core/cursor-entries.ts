// Walks a partition's index with a cursor, as a plan does.

import { copyEntry } from '../../../../broker/core/state/index/index-block.ts'
import type { IndexCursor } from '../../../../broker/core/state/index/index-cursor.ts'
import type { TopicRegistry } from '../../../../broker/core/state/topics/topic-registry.ts'
import {
  endOf,
  type IndexEntry,
  type PartitionState,
} from '../../../../broker/core/state/topics/topics.ts'

export function* cursorEntries(
  cursor: IndexCursor,
  topics: TopicRegistry,
  state: PartitionState,
  from: number,
): Generator<IndexEntry> {
  for (let entry = cursor.seek(topics, state, from); entry !== undefined; ) {
    const copy = copyEntry(entry)
    yield copy
    entry = cursor.seek(topics, state, endOf(copy))
  }
}
