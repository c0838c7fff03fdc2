// What the clients of streams were told, checked against each other and against the streams' history.

import { streamKeys } from '../../../broker/applications/streams/state/stream-topics.ts'
import { streamTopic } from '../../../wire/streams.ts'
import { check, checkEqual } from '../service/checks.ts'
import { recordsOf } from '../service/record-model.ts'
import type { Item } from '../service/responses.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import type { Archive } from '../service/snapshot-client.ts'
import { lastVersion, type StreamHistory, type StreamLife } from './stream-history.ts'

export interface ModelAppend {
  /** Undefined for initial content, which has no stream until it is acknowledged. */
  readonly topicId: number | undefined
  /** Each value is used once in a run. */
  readonly values: readonly string[]
  outcome: 'unknown' | 'acknowledged' | 'refused'
}

export class StreamModel {
  readonly history: StreamHistory
  /** The ids that a client has tried to delete. */
  readonly deleted = new Set<number>()
  private readonly cluster: ServiceCluster
  private readonly appends = new Map<string, ModelAppend>()
  /** Where acknowledgments, subscribers and snapshots have reported each value, and the reverse. */
  private readonly locations = new Map<string, string>()
  private readonly values = new Map<string, string>()

  constructor(cluster: ServiceCluster, history: StreamHistory) {
    this.cluster = cluster
    this.history = history
  }

  begin(topicId: number | undefined, count: number): ModelAppend {
    const padding = 'x'.repeat(this.cluster.rng.pick([0, 200]))
    const values = Array.from({ length: count }, (_, i) => `${this.appends.size + i}${padding}`)
    const append: ModelAppend = { topicId, values, outcome: 'unknown' }
    for (const value of values) this.appends.set(value, append)
    return append
  }

  acknowledge(append: ModelAppend, topicId: number, offset: number): void {
    append.outcome = 'acknowledged'
    for (const [i, value] of append.values.entries()) this.see(topicId, offset + i, value)
  }

  /** Checks that the items are the values in `[from, to)`. */
  checkRead(topicId: number, from: number, to: number, items: readonly Item[]): void {
    // A read that was in flight while the stream was deleted and the log was trimmed reports its records as trimmed.
    if (items.some(item => 'gap' in item && item.gap === 'trimmed')) return this.checkGone(topicId)
    // A batch may start before `from`.
    const records = recordsOf(items).filter(({ offset }) => offset >= from)
    checkEqual(
      `the offsets that were read from stream ${topicId}`,
      records.map(({ offset }) => offset),
      Array.from({ length: to - from }, (_, i) => from + i),
    )
    for (const { offset, value } of records) this.see(topicId, offset, value)
  }

  /** For a client that got UNKNOWN_TOPIC. */
  checkGone(topicId: number): void {
    checkEqual(`missing stream ${topicId}`, lastVersion(this.history.of(topicId)).state, 'deleted')
  }

  /** For a client that was told that the stream is closed. @returns its last version before any deletion */
  closed(topicId: number): { readonly state: string; readonly end: number } {
    const { versions } = this.history.of(topicId)
    const last = versions.at(-1)
    // One entry can close a stream and delete it.
    if (last?.state === 'deleted' && versions.at(-2)?.state === 'open') return last
    const closed = versions.find(({ state }) => state === 'ended' || state === 'failed')
    check(closed !== undefined, `open stream ${topicId} was reported as closed`)
    return closed
  }

  /** A snapshot has exactly the streams and values of its position. */
  checkArchive({ position, topics, partitions }: Archive): void {
    const lives = this.history.at(position)
    checkEqual(
      `the streams of the snapshot at ${position}`,
      topics
        .filter(({ config }) => streamKeys.state in config)
        .map(({ topic, config, ranges }) => `${topic} ${config[streamKeys.state]} ${ranges.join()}`)
        .sort(),
      lives.map(({ stream, state, end }) => `${streamTopic(stream)} ${state} 0,${end}`).sort(),
    )
    for (const life of lives) {
      const archived = partitions.find(({ topic }) => topic === streamTopic(life.stream))
      this.checkRead(life.topicId, 0, life.end, archived?.items ?? [])
      if (lastVersion(life).state === 'deleted') this.cluster.count('archived a deleted stream')
    }
  }

  /** Call it after the last append. */
  verifyAppends(): void {
    const appends = [...new Set(this.appends.values())]
    for (const { values, outcome } of appends) {
      const found = values.filter(value => this.locations.has(value))
      if (outcome === 'refused') checkEqual('the stored values of a refused append', found, [])
    }
    for (const life of this.history.lives.values()) {
      const count = (outcome: ModelAppend['outcome']): number =>
        appends
          .filter(each => each.topicId === life.topicId && each.outcome === outcome)
          .reduce((sum, { values }) => sum + values.length, 0)
      const { end } = lastVersion(life)
      const hasInitial = life.versions[0]?.state === 'creating' && end > 0
      const least = count('acknowledged') + Number(hasInitial)
      // The history misses the appends of an entry that also deletes the stream.
      const isExact = lastVersion(life).state !== 'deleted'
      check(
        (end >= least || !isExact) && end <= least + count('unknown'),
        `stream ${life.topicId} has ${end} values, but ${least} were acknowledged`,
      )
    }
  }

  verifyHistory(): void {
    for (const life of this.history.lives.values()) {
      checkTransitions(life)
      const [used, last] = [life.versions.at(-2), lastVersion(life)]
      if (last.state !== 'deleted' || this.deleted.has(life.topicId)) continue
      // A stream without its initial content has a timeout instead of its TTL.
      if (used === undefined || used.state === 'creating') continue
      const idleMs = last.latest - used.earliest
      check(
        idleMs >= life.ttlMs,
        `stream ${life.topicId} expired after ${idleMs} of ${life.ttlMs} ms`,
      )
    }
  }

  private see(topicId: number, offset: number, value: string): void {
    const append = this.appends.get(value)
    const location = `offset ${offset} of stream ${topicId}`
    check(append !== undefined, `nobody wrote the value at ${location}`)
    checkEqual(`the stream of value ${value}`, topicId, append.topicId ?? topicId)
    if (append.topicId === undefined) checkEqual('the offset of initial content', offset, 0)
    checkEqual(`the location of value ${value}`, location, this.locations.get(value) ?? location)
    checkEqual(`the value at ${location}`, value, this.values.get(location) ?? value)
    this.locations.set(value, location)
    this.values.set(location, value)
  }
}

/** A closed stream can only be deleted, and a stream with initial content is never visible without it. */
function checkTransitions({ topicId, versions }: StreamLife): void {
  for (const [i, { state, end }] of versions.entries()) {
    const before = versions[i - 1]
    if (before === undefined || before.state === 'open') continue
    const isAllowed =
      state === 'deleted'
        ? end === before.end || before.state === 'creating'
        : before.state === 'creating' && end > 0
    check(isAllowed, `stream ${topicId} went from ${before.state} to ${state} with ${end} values`)
  }
}
