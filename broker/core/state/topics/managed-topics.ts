// The index of managed topics: topics named `/PATH` with one partition, which an application creates, closes and
// deletes (application.ts). Clients can only subscribe to them, and retention skips them.

import { addTo, removeFrom } from '../set-map.ts'
import { type Entry, SortedMap } from '../sorted-map.ts'
import { lostOffsets, type TopicState } from './topics.ts'

/** The managed topics of a topic registry, except those that are being restored. */
export class ManagedTopicIndex {
  /** Deleted topics are not included. */
  readonly byName = new Map<string, TopicState>()
  private readonly sortedByName = new SortedMap<TopicState>()
  private readonly sortedById = new SortedMap<TopicState>()
  private readonly deleted = new Map<string, Set<TopicState>>()
  private readonly counts = new Map<string | undefined, number>()

  add(topic: TopicState): void {
    if (topic.status === 'deleted') return addTo(this.deleted, topic.name, topic)
    this.byName.set(topic.name, topic)
    this.sortedByName.set(topic.name, topic)
    this.sortedById.set(idKey(topic.id), topic)
    this.count(topic, 1)
  }

  remove(topic: TopicState): void {
    if (topic.status === 'deleted') return removeFrom(this.deleted, topic.name, topic)
    this.byName.delete(topic.name)
    this.sortedByName.deleteRange(topic.name, `${topic.name}\0`)
    this.sortedById.deleteRange(idKey(topic.id), idKey(topic.id + 1))
    this.count(topic, -1)
  }

  /** The first topics with names in `[from, to)`, by name. */
  scanNames(from: string, to: string, limit: number): readonly TopicState[] {
    return takeValues(this.sortedByName.scan(from, to), limit)
  }

  /** The first topics with an id of at least `from`, by id. */
  scanIds(from: number, limit: number): readonly TopicState[] {
    return takeValues(this.sortedById.scan(idKey(from), idKey(Number.MAX_SAFE_INTEGER)), limit)
  }

  /** The number of topics that a principal has created. Undefined stands for those without an owner. */
  countOf(owner: string | undefined): number {
    return this.counts.get(owner) ?? 0
  }

  /** The last topic that was created under this name before a log position, even if it is deleted. */
  at(name: string, position: number): TopicState | undefined {
    const live = this.byName.get(name)
    return [...(this.deleted.get(name) ?? []), ...(live === undefined ? [] : [live])]
      .filter(({ epochs }) => (epochs[0]?.lsn ?? 0) < position)
      .sort((a, b) => b.id - a.id)[0]
  }

  private count({ config: { owner } }: TopicState, change: number): void {
    const count = this.countOf(owner) + change
    if (count === 0) this.counts.delete(owner)
    else this.counts.set(owner, count)
  }
}

/** Sorts like the id. A safe integer has at most 11 digits in base 36. */
const idKey = (id: number): string => id.toString(36).padStart(11, '0')

function takeValues(entries: Iterable<Entry<TopicState>>, limit: number): readonly TopicState[] {
  const topics: TopicState[] = []
  for (const [, topic] of entries) if (topics.push(topic) === limit) break
  return topics
}

/** It is in the config, so that snapshots include it. */
const firstOffsetKey = 'logloom.first.offset'

/** The config that {@link beginningOf} needs for a new managed topic. It is empty unless there was a short jump. */
export function firstOffsetConfig(firstOffset: number): TopicState['config'] {
  return firstOffset % lostOffsets === 0 ? {} : { [firstOffsetKey]: String(firstOffset) }
}

/**
 * The offset of a managed topic's first record, even if an operator has trimmed it: a read from the beginning must see
 * that gap. It is 0 unless offsets had jumped before the topic was created.
 */
export function beginningOf(topic: TopicState): number {
  const start = topic.partitions[0]?.start ?? 0
  const first = Number(topic.config[firstOffsetKey])
  return Number.isSafeInteger(first) && first >= 0 && first <= start
    ? first
    : start - (start % lostOffsets)
}
