// Follows the tail of one partition for all its filtered subscribers. It decodes each new batch once, and notifies only
// the subscribers whose selector it has, so the cost of a record does not depend on the number of the others.
//
// Guarantees: a subscriber is notified of each range that may have a match or a loss before `next` passes it. The
// others learn of their progress within a minute, and at once if it matters: after retention has passed them, and when
// partitions are added, because clients then wait until the old partitions reach their ends.

import { yieldIfNeeded } from '../../../../wire/async/time-slice.ts'
import type { StateView } from '../../../core/api.ts'
import { detachFromCache } from '../../../core/engine/read/reader.ts'
import type { Timers } from '../../../core/host/timers.ts'
import { addTo, removeFrom } from '../../../core/state/set-map.ts'
import {
  lastStableOffset,
  type PartitionState,
  type TopicState,
} from '../../../core/state/topics/topics.ts'
import type { DecodedBatches } from './decoded-batches.ts'
import type { HashCache } from './hash-cache.ts'
import type { PackedRecords } from './packed-records.ts'
import { type Field, hashField, keyField, type RecordFilter } from './record-filter.ts'

export interface TailSubscriber {
  readonly filter: RecordFilter
  /** The position that its client knows. */
  readonly next: number
  /** The offsets `[from, to)` may have matches. */
  onCandidates(from: number, to: number): void
  /** It should report its position up to `next`, and check whether the topic has changed. */
  onProgress(next: number): void
}

export interface TailSources {
  readonly broker: Pick<StateView, 'read' | 'onAppend' | 'topicById'>
  readonly batches: DecodedBatches
  readonly hashes: HashCache
  readonly timers: Timers
}

interface FieldSubscribers {
  readonly field: Field
  readonly byHash: Map<number, Set<TailSubscriber>>
}

const readBytesMax = 256 << 10
const progressIntervalMs = 30_000
/** Each field costs a hash for each record. Subscribers on further ones, except the key, scan at their own quota. */
const fieldsMax = 128

export class TailDispatcher {
  /** The offset up to which it has notified the subscribers. */
  next: number
  private readonly sources: TailSources
  private readonly topic: TopicState
  private readonly state: PartitionState
  private readonly subscribers = new Set<TailSubscriber>()
  private readonly fields = new Map<string, FieldSubscribers>()
  private readonly unindexed = new Set<TailSubscriber>()
  private readonly stopListening: () => void
  private isRunning = false
  private cancelTimer: (() => void) | undefined
  /** The values at the last check for changes. */
  private start: number
  private partitions: number
  private passedEpochs: number

  constructor(sources: TailSources, topic: TopicState, state: PartitionState) {
    this.sources = sources
    this.topic = topic
    this.state = state
    this.next = lastStableOffset(state)
    this.start = state.start
    this.partitions = topic.partitions.length
    this.passedEpochs = this.countPassedEpochs()
    this.stopListening = sources.broker.onAppend(topic.id, state.partition, () => void this.run())
  }

  /** The subscriber has to scan the offsets before the last stable one itself. */
  add(subscriber: TailSubscriber): void {
    const { field, hash } = subscriber.filter
    this.subscribers.add(subscriber)
    if (!this.fields.has(field.name) && (field === keyField || this.fields.size < fieldsMax))
      this.fields.set(field.name, { field, byHash: new Map() })
    const byHash = this.fields.get(field.name)?.byHash
    if (byHash === undefined) this.unindexed.add(subscriber)
    else addTo(byHash, hash, subscriber)
  }

  /** @returns true if it was the last one; the dispatcher has then stopped */
  remove(subscriber: TailSubscriber): boolean {
    const { field, hash } = subscriber.filter
    if (!this.subscribers.delete(subscriber)) return false
    const byHash = this.unindexed.delete(subscriber)
      ? undefined
      : this.fields.get(field.name)?.byHash
    if (byHash !== undefined) removeFrom(byHash, hash, subscriber)
    if (byHash?.size === 0) {
      this.fields.delete(field.name)
      const waiting = [...this.unindexed]
      this.unindexed.clear()
      for (const each of waiting) this.add(each)
      // They may have been left out of the batch that is being dispatched.
      this.notify(waiting, this.next, lastStableOffset(this.state))
    }
    if (this.subscribers.size > 0) return false
    this.stopListening()
    this.cancelTimer?.()
    return true
  }

  /** False if the subscriber has to pay for scanning new batches. */
  isIndexed(subscriber: TailSubscriber): boolean {
    return !this.unindexed.has(subscriber)
  }

  /** Never rejects. */
  private async run(): Promise<void> {
    this.reportChanges()
    if (this.isRunning) return
    this.isRunning = true
    while (this.subscribers.size > 0 && this.next < lastStableOffset(this.state)) {
      try {
        await this.dispatch()
      } catch {
        // Each subscriber then reads these offsets itself, and gets the error or the gap.
        this.notify(this.subscribers, this.next, lastStableOffset(this.state))
        this.next = lastStableOffset(this.state)
      }
      this.reportChanges()
    }
    this.isRunning = false
    this.scheduleProgress()
  }

  private async dispatch(): Promise<void> {
    const { batches, broker } = this.sources
    const { state } = this
    const reading = broker.read(state.topicId, state.partition, this.next, readBytesMax)
    for (const item of (await detachFromCache(reading)).items) {
      const to = item.kind === 'gap' ? item.next : item.offset + item.span
      if (item.kind === 'batch') {
        for (let from = this.next; from < to; ) {
          const wait = yieldIfNeeded()
          if (wait !== undefined) await wait
          const part = await batches.decode(state, item, from)
          if (part.records === undefined) this.notify(this.subscribers, from, part.to)
          else await this.notifyMatching(item.offset, part.records)
          from = part.to
        }
      } else if (item.gap === 'lost' || item.gap === 'trimmed')
        this.notify(this.subscribers, this.next, to)
      this.notify(this.unindexed, this.next, to)
      this.next = to
    }
    this.scheduleProgress()
  }

  /** It also caches the hashes, so that a subscriber that falls behind reads only the batches with its matches. */
  private async notifyMatching(base: number, records: PackedRecords): Promise<void> {
    for (const { field, byHash } of this.fields.values()) {
      const ranges = new Map<Set<TailSubscriber>, [from: number, to: number]>()
      const hashes = this.sources.hashes.of(this.state, field)
      for (let i = 0; i < records.length; i++) {
        const [offset, hash] = [base + records.offsetDeltaAt(i), hashField(field, records, i)]
        hashes.set(offset, hash)
        const subscribers = byHash.get(hash)
        if (subscribers !== undefined)
          ranges.set(subscribers, [ranges.get(subscribers)?.[0] ?? offset, offset + 1])
      }
      for (const [subscribers, [from, to]] of ranges) this.notify(subscribers, from, to)
      if (this.fields.size > 1) await yieldIfNeeded()
    }
  }

  private notify(subscribers: Iterable<TailSubscriber>, from: number, to: number): void {
    for (const subscriber of subscribers) subscriber.onCandidates(from, to)
  }

  private reportChanges(): void {
    const { state, topic } = this
    const passedEpochs = this.countPassedEpochs()
    const hasChanged =
      this.sources.broker.topicById(topic.id) === undefined ||
      topic.partitions.length !== this.partitions ||
      passedEpochs !== this.passedEpochs
    if (hasChanged) this.reportProgress(Number.POSITIVE_INFINITY)
    else if (state.start !== this.start) this.reportProgress(state.start)
    this.start = state.start
    this.partitions = topic.partitions.length
    this.passedEpochs = passedEpochs
  }

  private countPassedEpochs(): number {
    const { partition } = this.state
    return this.topic.epochs.findLastIndex(({ ends }) => (ends[partition] ?? 0) <= this.next) + 1
  }

  /** A subscriber that has had a delivery during the interval is skipped until the next one. */
  private scheduleProgress(): void {
    if (this.cancelTimer !== undefined || this.subscribers.size === 0) return
    const { next } = this
    this.cancelTimer = this.sources.timers.after(progressIntervalMs, () => {
      this.cancelTimer = undefined
      this.reportProgress(next)
      if (this.next > next) this.scheduleProgress()
    })
  }

  private reportProgress(below: number): void {
    for (const subscriber of this.subscribers)
      if (subscriber.next < below) subscriber.onProgress(this.next)
  }
}
