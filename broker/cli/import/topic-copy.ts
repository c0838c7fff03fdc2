// What one importer knows of one unfinished topic. It is discarded after any error or leader change, and loaded again
// from the hidden topic.

import { readI64 } from '../../../wire/bytes/u64.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { at } from '../../../wire/kafka/kafka-batch.ts'
import { zeroUuid } from '../../../wire/kafka/messages/records.ts'
import type { RequestWindow } from '../base/request-window.ts'
import type { ComparedRange } from './compare.ts'
import {
  type HiddenTopic,
  type ImportRow,
  type ImportState,
  itemBytesOf,
  type TimedBatch,
} from './hidden-topic.ts'
import { sourceChanged } from './import-error.ts'
import { nameOf, type SourcePartition, type SourceTopic } from './kafka-source.ts'
import type { SourcePage } from './source-batches.ts'
import { type TopicSettings, tombstoneMsOf } from './topic-settings.ts'

interface PartitionCopy {
  /** A new leader may still have records below it, which its predecessor had deleted. */
  start: number
  /** The end of the last batch that was sent. */
  next: number
  /** The offset of the next fetch. Aborted records and markers may lie between the two. */
  position: number
  /** Where a gap before `position` begins that no later batch has confirmed yet. */
  assumedFrom?: number | undefined
  appendTime: number
  /** Whether Kafka may have removed records that were not read yet. */
  mayHaveMissed: boolean
}

export interface CopyRange extends ComparedRange {
  readonly copy: TopicCopy
}

const requestBytes = 1 << 20
/** How many offsets before the end of a copy are compared with the source. */
const comparedOffsets = 4
/** Kafka deletes whole segments, so it still has records that have expired. They get this share of the retention. */
const expiredGrace = 0.1
const copiedAtIntervalMs = 60_000

export class TopicCopy {
  readonly target: HiddenTopic
  source: SourceTopic
  settings: TopicSettings
  /** See `ImportSource.copiedAt`. */
  private copiedAt: number
  private readonly partitions: PartitionCopy[]
  /** The lowest `delete.retention.ms` since the last check for lost tombstones; infinite without compaction. */
  private tombstoneMs: number
  private topicId: number | undefined
  private written: ImportRow | undefined

  constructor(
    target: HiddenTopic,
    source: SourceTopic,
    settings: TopicSettings,
    state?: ImportState,
  ) {
    this.target = target
    this.source = source
    this.settings = settings
    this.tombstoneMs = Math.min(settings.tombstoneMs, tombstoneMsOf(state?.config ?? {}))
    this.topicId = state?.topicId
    this.copiedAt = state?.copiedAt ?? 0
    this.partitions = (state?.partitions ?? []).map(({ start, next }) => {
      return { start, next, position: next, appendTime: 0, mayHaveMissed: next > 0 }
    })
  }

  /** The offsets that Kafka has after those that were read, including those of open transactions. */
  get lag(): number {
    return this.source.partitions.reduce(
      (sum, each) => sum + Math.max(0, each.end - this.fromOf(each)),
      0,
    )
  }

  /** The committed offsets that were not read yet. */
  get pending(): readonly CopyRange[] {
    return this.source.partitions.map(each => {
      const { position, assumedFrom = position } = this.of(each)
      const from = each.stable > position ? assumedFrom : position
      return this.rangeOf(each, Math.max(each.start, from), each.stable)
    })
  }

  /** The last offsets that were copied. */
  get tails(): readonly CopyRange[] {
    return this.source.partitions.map(each => {
      const { start, next, position } = this.of(each)
      const from = Math.max(each.start, start, next - comparedOffsets)
      return { ...this.rangeOf(each, from, Math.min(position, each.stable)), isSample: true }
    })
  }

  /**
   * Without a topic id, the last offsets of one partition, to compare before more is copied. A recreated topic differs
   * in all of its partitions.
   */
  get identityTails(): readonly CopyRange[] {
    if (this.source.id !== zeroUuid || this.pending.every(({ from, to }) => from >= to)) return []
    const newestFirst = this.tails
      .filter(({ partition }) => this.of(partition).next > partition.start)
      .sort((a, b) => this.of(b.partition).appendTime - this.of(a.partition).appendTime)
    return newestFirst
      .slice(0, 1)
      .map(tail => ({ ...tail, to: Math.min(tail.to, this.of(tail.partition).next) }))
  }

  /**
   * Without a topic id, all copied offsets, of which the first batch is compared. If a topic was recreated during a
   * round, only the beginning of its copy differs.
   */
  get heads(): readonly CopyRange[] {
    if (this.source.id !== zeroUuid) return []
    return this.tails.map(tail => {
      const { partition } = tail
      return { ...tail, from: Math.max(partition.start, this.of(partition).start), isHead: true }
    })
  }

  /** Takes what a new round has read from Kafka. */
  observe(source: SourceTopic, settings: TopicSettings): this {
    this.source = source
    this.settings = settings
    this.tombstoneMs = Math.min(this.tombstoneMs, settings.tombstoneMs)
    return this
  }

  moveStart(partition: SourcePartition, start: number): void {
    const partitions = this.source.partitions.with(partition.index, { ...partition, start })
    this.source = { ...this.source, partitions }
  }

  /** @throws SOURCE_CHANGED */
  checkEnds(): void {
    for (const partition of this.source.partitions) {
      const { position } = this.of(partition)
      if (partition.end < position)
        throw sourceChanged(
          partition.topic,
          `${nameOf(partition)} was truncated or recreated in Kafka: it ends at ${partition.end}, ` +
            `but was copied up to ${position}`,
        )
    }
  }

  /** The partitions whose next records Kafka has deleted. */
  get overtaken(): readonly SourcePartition[] {
    return this.source.partitions.filter(
      each => this.of(each).next > 0 && this.of(each).position < each.start,
    )
  }

  /** The partitions that may lack a tombstone, because Kafka has compacted records before they were read. */
  takeUnverified(now: number): readonly SourcePartition[] {
    const isLate = now - this.copiedAt >= this.tombstoneMs
    const found = this.source.partitions.filter(each => isLate && this.of(each).mayHaveMissed)
    for (const partition of this.partitions) partition.mayHaveMissed = false
    return found
  }

  /** All that Kafka had at `time` is copied and checked. */
  markCopied(time: number): void {
    this.copiedAt = time
    this.tombstoneMs = this.settings.tombstoneMs
  }

  /** Whether the topic's row has changed since it was written. */
  get isOutdated(): boolean {
    const { written } = this
    if (written === undefined) return true
    const row = this.rowOf(false)
    const isDue =
      this.tombstoneMs < Infinity && row.copiedAt - written.copiedAt >= copiedAtIntervalMs
    return isDue || JSON.stringify({ ...written, copiedAt: row.copiedAt }) !== JSON.stringify(row)
  }

  /** Writes the topic's row. With `isFinal`, the topic ends at the stable offsets. */
  async update(isFinal: boolean): Promise<void> {
    const row = this.rowOf(isFinal)
    const topicId = await this.target.write(
      row,
      this.source.partitions.map(each => this.of(each).next),
    )
    if ((this.topicId ?? topicId) !== topicId)
      throw new LogloomError(
        'RESTORE_INCOMPLETE',
        `the copy of ${this.target.name} was dropped during the import`,
        { topic: this.target.name },
        { hint: 'repeat the command to import it again' },
      )
    this.topicId = topicId
    this.written = row
  }

  rowOf(isFinal: boolean): ImportRow {
    const { source, settings, copiedAt } = this
    const partitions = source.partitions.map(({ start, stable, leaderEpoch }) => {
      return { start, end: isFinal ? stable : start, leaderEpoch }
    })
    return { sourceId: source.id, config: settings.config, copiedAt, partitions }
  }

  /** Resolves once the requests have started. */
  async send(
    partition: SourcePartition,
    page: SourcePage,
    window: RequestWindow,
    now: number,
  ): Promise<void> {
    const copy = this.of(partition)
    const oldest = Math.ceil(now - this.settings.retentionMs * (1 - expiredGrace))
    let [batches, bytes]: [TimedBatch[], number] = [[], 0]
    const flush = async (): Promise<void> => {
      const [sent, after] = [batches, copy.next]
      copy.next = sent.at(-1)?.next ?? after
      if (sent.length > 0)
        await window.run(
          bytes,
          (signal, failOn) => this.target.append(partition, after, sent, signal, failOn),
          nameOf(partition),
        )
      batches = []
      bytes = 0
    }
    if ((page.batches[0]?.offset ?? copy.next) < copy.next)
      throw sourceChanged(
        partition.topic,
        `${nameOf(partition)} has other batches than its copy at ${copy.next}`,
      )
    for (const batch of page.batches) {
      if (bytes + itemBytesOf(batch) > requestBytes) await flush()
      // Retention counts from the append time here, and from the highest timestamp in Kafka.
      const timestamp = readI64(batch.bytes, at.maxTimestamp)
      copy.appendTime = Math.max(
        copy.appendTime,
        oldest,
        timestamp < 0 || this.settings.agesFromArrival ? now : Math.min(timestamp, now),
      )
      batches.push({ ...batch, timestamp: copy.appendTime })
      bytes += itemBytesOf(batch)
    }
    await flush()
    copy.assumedFrom = page.isAssumed ? (copy.assumedFrom ?? copy.position) : undefined
    copy.position = page.next
    copy.mayHaveMissed ||= page.isCompacted
  }

  rangeOf(partition: SourcePartition, from: number, to: number): CopyRange {
    const isCompacted = this.tombstoneMs < Infinity
    return { copy: this, target: this.target, partition, from, to, isCompacted }
  }

  private fromOf(partition: SourcePartition): number {
    return Math.max(partition.start, this.of(partition).position)
  }

  private of({ index }: SourcePartition): PartitionCopy {
    return (this.partitions[index] ??= {
      start: 0,
      next: 0,
      position: 0,
      appendTime: 0,
      mayHaveMissed: false,
    })
  }
}
