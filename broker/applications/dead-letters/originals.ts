// Finds the letters whose original records compaction has erased, because their keys were deleted or overwritten.
// A replay would bring such a value back after its tombstone.

import {
  compactedEnd,
  type PartitionState,
  type TopicState,
} from '../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import { readSelected } from '../../service/read/selected-records.ts'
import type { Origin, PendingLetter } from './pending.ts'
import type { CheckedBatch } from './state/machine.ts'

type Letter = PendingLetter & { readonly origin: Origin }

export interface CheckedOriginals {
  readonly erased: ReadonlySet<Letter>
  /** The batches that had the other originals. The replay is valid only while compaction has not changed them. */
  readonly batches: readonly CheckedBatch[]
}

/** `holder` is the partition that has the letters. */
export async function checkOriginals(
  context: ApplicationContext,
  source: TopicState,
  holder: PartitionState,
  letters: readonly Letter[],
): Promise<CheckedOriginals> {
  const { broker } = context
  const erased = new Set<Letter>()
  const batches = new Map<string, CheckedBatch>()
  // An older letter is from a deleted topic of the same name, so its offset says nothing about this one.
  const isFromSource = ({ record }: Letter): boolean => {
    const [entry] = broker.entriesFrom(holder, record.offset)
    return record.key !== null && (entry?.timestamp ?? Infinity) >= source.createdAt
  }
  const byPartition = Map.groupBy(letters.filter(isFromSource), ({ origin }) => origin.partition)
  for (const [partition, ofPartition] of byPartition) {
    const state = source.partitions[partition]
    if (state === undefined) continue
    const end = compactedEnd(state)
    // Before the read, so that a change during it is a conflict.
    for (const { origin } of ofPartition) {
      if (origin.offset < state.start) continue
      const [entry] = broker.entriesFrom(state, origin.offset)
      if (entry !== undefined && entry.base <= origin.offset)
        batches.set(`${partition} ${entry.base}`, [partition, entry.base, entry.count])
    }
    const offsets = ofPartition.map(({ origin }) => origin.offset).filter(offset => offset < end)
    const missing = await findMissing(context, state, offsets)
    for (const letter of ofPartition) if (missing.has(letter.origin.offset)) erased.add(letter)
  }
  return { erased, batches: [...batches.values()] }
}

/** The offsets that have had a record, are within the partition's range, and now have none. */
async function findMissing(
  { broker }: ApplicationContext,
  state: PartitionState,
  offsets: readonly number[],
): Promise<ReadonlySet<number>> {
  const { topicId, partition } = state
  const sorted = offsets.toSorted((a, b) => a - b)
  const next = (from: number): number =>
    sorted.find(offset => offset >= Math.max(from, state.start)) ?? Infinity
  const missing = new Set(sorted)
  const selection = { topicId, partition, next, recordBytesMax: 0 }
  for (let from = next(0); from < Infinity; ) {
    const page = await readSelected(broker, selection, from, sorted.length)
    for (const { offset } of page.records) missing.delete(offset)
    from = page.next
  }
  const wasCompacted = (offset: number): boolean =>
    offset >= state.start && broker.countSkipped(state, offset, offset + 1) === 0
  return new Set([...missing].filter(wasCompacted))
}
