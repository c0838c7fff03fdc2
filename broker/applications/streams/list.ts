// Pages of streams. They are selected by name but ordered by id, so both indexes are scanned alternately until one has
// the page: the names for a prefix with few streams, and the ids for one with many.

import { type SlicerClock, TimeSlicer } from '../../../wire/async/time-slice.ts'
import type { ManagedTopicIndex } from '../../core/state/topics/managed-topics.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'

export interface StreamQuery {
  /** The topic's name must start with this. */
  readonly prefix: string
  /** A topic id. */
  readonly after: number
  readonly limit: number
  readonly mayDescribe: (name: string) => boolean
}

const streamsPerScan = 256

/** The ids of the first matching streams, in ascending order. */
export async function findStreamIds(
  index: Pick<ManagedTopicIndex, 'scanNames' | 'scanIds'>,
  clock: SlicerClock,
  { prefix, after, limit, mayDescribe }: StreamQuery,
): Promise<readonly number[]> {
  const match = (topics: readonly TopicState[]): number[] =>
    topics
      .filter(({ id, name }) => id > after && name.startsWith(prefix) && mayDescribe(name))
      .map(({ id }) => id)
  const slicer = new TimeSlicer(clock)
  const foundByName: number[] = []
  const foundById: number[] = []
  for (let fromName = prefix, fromId = after + 1; ; ) {
    const names = index.scanNames(fromName, `${prefix}\uffff`, streamsPerScan)
    foundByName.push(...match(names))
    const lastName = names[streamsPerScan - 1]?.name
    if (lastName === undefined) return [...Float64Array.from(foundByName).sort().subarray(0, limit)]
    fromName = `${lastName}\0`

    const ids = index.scanIds(fromId, streamsPerScan)
    foundById.push(...match(ids))
    const lastId = ids[streamsPerScan - 1]?.id
    if (lastId === undefined || foundById.length >= limit) return foundById.slice(0, limit)
    fromId = lastId + 1
    if (slicer.isOver) await slicer.next()
  }
}
