// The topics of streams (architecture.md 5.6). Each has one partition, and its state and options are in its config, so
// that snapshots include them. The streams application decides about them; the core only stores and serves them.
//
//   creating ─► open ─► ended or failed        any state ─► deleted, while a snapshot may still read it

import { isStreamTopic, type StreamState } from '../../../wire/streams.ts'
import { addTo, removeFrom } from '../set-map.ts'
import { type Entry, SortedMap } from '../sorted-map.ts'
import type { TopicState } from './topics.ts'

export const streamKeys = {
  state: 'logloom.stream',
  reason: 'logloom.stream.reason',
  contentType: 'logloom.stream.content.type',
  ttlMs: 'logloom.stream.ttl.ms',
  expiresAt: 'logloom.stream.expires.at',
  /** The last `Stream-Seq` of the Durable Streams protocol. */
  seq: 'logloom.stream.seq',
} as const

/** Clients see neither a stream that is waiting for its initial content, nor a deleted one. */
export type StoredStreamState = StreamState | 'creating' | 'deleted'

/** Undefined for any other topic. */
export function streamStateOf({ name, config }: TopicState): StoredStreamState | undefined {
  return isStreamTopic(name) ? (config[streamKeys.state] as StoredStreamState) : undefined
}

export function isClosedStream(topic: TopicState): boolean {
  const state = streamStateOf(topic)
  return state === 'ended' || state === 'failed'
}

export function isInvisibleStream(topic: TopicState): boolean {
  const state = streamStateOf(topic)
  return state === 'creating' || state === 'deleted'
}

/** The streams of a topic registry, except those that are being restored. */
export class StreamIndex {
  /** Deleted streams are not included. */
  readonly byName = new Map<string, TopicState>()
  private readonly sortedByName = new SortedMap<TopicState>()
  private readonly sortedById = new SortedMap<TopicState>()
  private readonly deleted = new Map<string, Set<TopicState>>()
  private readonly counts = new Map<string | undefined, number>()

  add(topic: TopicState): void {
    if (streamStateOf(topic) === 'deleted') return addTo(this.deleted, topic.name, topic)
    this.byName.set(topic.name, topic)
    this.sortedByName.set(topic.name, topic)
    this.sortedById.set(idKey(topic.id), topic)
    this.count(topic, 1)
  }

  remove(topic: TopicState): void {
    if (streamStateOf(topic) === 'deleted') return removeFrom(this.deleted, topic.name, topic)
    this.byName.delete(topic.name)
    this.sortedByName.deleteRange(topic.name, `${topic.name}\0`)
    this.sortedById.deleteRange(idKey(topic.id), idKey(topic.id + 1))
    this.count(topic, -1)
  }

  /** The first streams with names in `[from, to)`, by name. */
  scanNames(from: string, to: string, limit: number): readonly TopicState[] {
    return takeValues(this.sortedByName.scan(from, to), limit)
  }

  /** The first streams with an id of at least `from`, by id. */
  scanIds(from: number, limit: number): readonly TopicState[] {
    return takeValues(this.sortedById.scan(idKey(from), idKey(Number.MAX_SAFE_INTEGER)), limit)
  }

  /** The number of streams that a principal has created. Undefined stands for those without an owner. */
  countOf(owner: string | undefined): number {
    return this.counts.get(owner) ?? 0
  }

  /** The last stream that was created under this name before a log position, even if it is deleted. */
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
