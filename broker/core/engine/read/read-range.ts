// Reads a partition for callers other than fetch and subscribe. `Reader.read` may return views of the tail cache that
// the next await invalidates, and throws below the partition's start. Here the caller owns the bytes, and trimmed
// offsets are a gap like any other.

import { LogloomError } from '../../../../wire/errors.ts'
import { type ReadResult, trimmedResult } from './read-result.ts'
import { detachFromCache, type Reader, type ReadOptions } from './reader.ts'

export type RangeSource = Pick<Reader, 'read'>

export interface ReadRange extends Pick<ReadOptions, 'recordsMax' | 'uncommitted'> {
  readonly topicId: number
  readonly partition: number
  readonly from: number
  /** Exclusive, but does not split a batch. Default: the partition's end at the time of each read. */
  readonly to?: number
  /** The approximate size of a page. A page has at least one item, unless the range is empty. */
  readonly bytesMax: number
}

/** The pages of a range, which cover each of its offsets with a batch or a gap. @throws like {@link readPage} */
export async function* readRange(
  source: RangeSource,
  range: ReadRange,
): AsyncGenerator<ReadResult> {
  for (let { from } = range; from < (range.to ?? Number.POSITIVE_INFINITY); ) {
    const page = await readPage(source, { ...range, from })
    if (page.items.length === 0) return
    yield page
    from = page.next
  }
}

/** The first page of a range. @throws UNKNOWN_TOPIC, UNKNOWN_PARTITION, OFFSET_OUT_OF_RANGE, the errors of the log */
export async function readPage(source: RangeSource, range: ReadRange): Promise<ReadResult> {
  const { topicId, partition, from, to, bytesMax } = range
  try {
    return await detachFromCache(source.read(topicId, partition, from, bytesMax, to, range))
  } catch (error) {
    if (!(error instanceof LogloomError && error.code === 'OFFSET_TRIMMED')) throw error
    const { start, end } = error.details as Pick<ReadResult, 'start' | 'end'>
    return { ...trimmedResult(from, start, start), end }
  }
}
