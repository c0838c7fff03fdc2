// Appends the records of a topic that was created after a deletion to the restored topic, which then replaces it
// (docs/internals/design/restore.md). Producers wait only while the last records are appended.
//
//   restored partition   |--- old records ---|·····|--- the newer topic's records ---|
//                                                  above each offset that either topic has issued

import { forEachConcurrentDrained } from '../../../wire/async/map-concurrent.ts'
import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { partitionForKey } from '../../../wire/batches/partitioner.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { splitBatch } from '../../core/batches/split-batch.ts'
import { readStoredHeader } from '../../core/batches/stored-batch.ts'
import { readRange } from '../../core/engine/read/read-range.ts'
import type { ReadItem } from '../../core/engine/read/read-result.ts'
import { notWhole } from '../../core/snapshot/past-snapshot.ts'
import type { RestoredBatch } from '../../core/state/restore/commands.ts'
import { topicPartitionKey } from '../../core/state/share/share-group.ts'
import { countUnreadable } from '../../core/state/topics/lost-ranges.ts'
import {
  lastStableOffset,
  type PartitionState,
  type TopicState,
} from '../../core/state/topics/topics.ts'
import type { ReplacedTopic } from '../../core/state/undo/commands.ts'
import type { AdminContext, ClusterContext } from '../context.ts'
import type { BatchIndexer } from './batch-indexer.ts'
import type { HiddenTopics, PendingTopic } from './hidden-topics.ts'
import { OffsetMap } from './offset-map.ts'
import type { RestoreAttempt } from './restore-attempt.ts'

type Attempt = RestoreAttempt<ClusterContext & AdminContext>

/** Also the most that is left to append when producers start to wait, unless they outpace the restore. */
const pageBytes = 256 << 10
const roundsMax = 10
const marginMin = 1000
const partitionsInFlightMax = 64
/** An open transaction that reaches the fence's limit cannot finish. */
const transactionMarginMin = 1_000_000
const waitReason = 'a transaction is open in the topic; `logloom transaction list` shows it'

export function sizeOf({ partitions }: TopicState): { records: number; bytes: number } {
  return {
    records: partitions.reduce(
      (sum, each) => sum + Math.min(each.records, each.next - each.start),
      0,
    ),
    bytes: partitions.reduce((sum, { bytes }) => sum + bytes, 0),
  }
}

/** A group's replayed dead letters would be deleted with the topic. @throws CONFLICT */
export function checkNoReplays({ context: { broker } }: Attempt, live: TopicState): void {
  for (const { name } of [...broker.groups(), ...broker.shareGroups()]) {
    const replay = broker.replayTopics(name).get(live.name)
    const finished = ({ topicId, partition }: PartitionState): number =>
      broker.group(name)?.offsets.get(topicId)?.get(partition)?.offset ??
      broker.shareGroup(name)?.partitions.get(topicPartitionKey(topicId, partition))?.start ??
      0
    const count =
      replay?.partitions.reduce(
        (sum, each) => sum + each.next - Math.max(each.start, finished(each)),
        0,
      ) ?? 0
    if (count === 0) continue
    throw new LogloomError(
      'CONFLICT',
      `group ${name} has not finished ${pluralize(count, 'replayed dead letter')} of the new topic ${live.name}`,
      { group: name },
      { hint: 'let the group finish them, and try again' },
    )
  }
}

export class TopicReplacement {
  appended = 0
  private readonly attempt: Attempt
  private readonly hidden: HiddenTopics
  private readonly restored: PendingTopic
  private readonly live: TopicState
  /** By partition of the live topic: the next offset to append. */
  private readonly cursors: number[]
  /** By partition of the restored topic. */
  private readonly appendTimes: number[] = []
  private readonly offsets = new OffsetMap()
  private count: (bytes: number) => void = () => {}

  constructor(attempt: Attempt, hidden: HiddenTopics, restored: PendingTopic, live: TopicState) {
    this.attempt = attempt
    this.hidden = hidden
    this.restored = restored
    this.live = live
    this.cursors = live.partitions.map(({ start }) => start)
  }

  /** Leaves the live topic fenced. `existed` says whether a group is older than the deletion. */
  async run(indexer: BatchIndexer, existed: (group: string) => boolean): Promise<ReplacedTopic> {
    const { attempt, live } = this
    const { broker } = attempt.context
    const successor = this.hidden.topicOf(this.restored)
    this.count = attempt.beginStage('appending', sizeOf(live).bytes)
    // Behind the fence, all producers would wait for a transaction that its client has left open.
    const ends = live.partitions.map(({ next }) => next)
    const isStable = (): boolean =>
      ends.every(
        (end, partition) => lastStableOffset(live.partitions[partition] as PartitionState) >= end,
      )
    await attempt.waitUntil(() => isStable() || broker.topicById(live.id) !== live, waitReason)
    await attempt.update({ locked: [live.id], fence: { topicId: live.id, margin: this.margin } })
    const limits = broker.undo.operations.fence?.limits ?? []
    for (const { partition, next } of successor.partitions) {
      const limit = limits[partition] ?? 0
      if (limit > next) await indexer.skip(successor.id, partition, next, limit)
    }
    await indexer.flush()
    for (let round = 1; round < roundsMax && (await this.appendStable()) > pageBytes; round++);
    await attempt.update({ closesFence: true })
    await attempt.waitUntil(() => !broker.undo.checks.hasOpenTransaction(live.id), waitReason)
    await this.appendStable()
    const offsets = this.mapGroups(successor, existed)
    return { topicId: live.id, successorId: successor.id, ends: this.cursors, offsets }
  }

  /** Producers may continue during a long copy, and open transactions until they end. That costs unused offsets. */
  private get margin(): number {
    const { partitions } = this.live
    const half = partitions.reduce(
      (most, { records }) => Math.max(most, Math.floor(records / 2)),
      0,
    )
    if (partitions.some(each => each.transactions)) return Math.max(transactionMarginMin, half)
    return sizeOf(this.live).bytes <= pageBytes ? 0 : Math.max(marginMin, half)
  }

  /** A key may have moved when partitions were added, so the epochs are appended in order. @returns the bytes */
  private async appendStable(): Promise<number> {
    const { attempt, cursors, live } = this
    let bytes = 0
    for (const ends of [...live.epochs.slice(1).map(epoch => epoch.ends), undefined]) {
      for (const state of live.partitions.slice(0, ends?.length)) {
        const { topicId, partition } = state
        const from = (cursors[partition] ??= state.start)
        const to = Math.min(lastStableOffset(state), ends?.[partition] ?? Infinity)
        const range = { topicId, partition, from, to, bytesMax: pageBytes }
        for await (const page of readRange(attempt.context.broker, range)) {
          await this.appendPage(partition, page.items)
          cursors[partition] = page.next
          bytes += page.bytes
          this.count(page.bytes)
        }
      }
    }
    return bytes
  }

  private async appendPage(source: number, items: readonly ReadItem[]): Promise<void> {
    const { appendTimes, hidden, restored } = this
    const { partitions } = hidden.topicOf(restored)
    const byPartition = new Map<number, RestoredBatch[]>()
    for (const item of items) {
      if (item.kind === 'gap') {
        const isJump = item.cause !== undefined || item.shortJump
        if (item.gap === 'lost' && !isJump && countUnreadable(item.next - item.offset) > 0)
          throw notWhole(this.live.name, source, item.offset, 'cannot read')
        continue
      }
      for (const [partition, batch] of await this.route(source, item, partitions.length)) {
        const pending = byPartition.getOrInsert(partition, [])
        const offset = pending.at(-1)?.next ?? (partitions[partition] as PartitionState).next
        const { count, span } = readStoredHeader(batch)
        const timestamp = Math.max(item.timestamp, appendTimes[partition] ?? 0)
        appendTimes[partition] = timestamp
        pending.push({ offset, next: offset + span, timestamp, batch })
        this.offsets.add(source, item.offset + item.span, partition, offset)
        this.appended += count
      }
      await yieldIfNeeded('background')
    }
    await forEachConcurrentDrained(
      [...byPartition],
      partitionsInFlightMax,
      ([partition, batches]) =>
        hidden.append(restored, partition, batches[0]?.offset ?? 0, batches),
    )
  }

  /** With the same count, a record stays in the partition that its producer chose. */
  private async route(
    source: number,
    { batch, offset }: Extract<ReadItem, { kind: 'batch' }>,
    count: number,
  ): Promise<ReadonlyMap<number, Uint8Array>> {
    const { epochs, partitions } = this.live
    const isSame = epochs.length === 1 && partitions.length === count
    // A trim may have ended inside the batch.
    const trimmed = (this.cursors[source] ?? 0) - offset
    if (trimmed <= 0 && (isSame || count === 1)) return new Map([[source % count, batch]])
    return splitBatch(batch, ({ key, offsetDelta }) => {
      if (offsetDelta < trimmed) return undefined
      return isSame || key === null ? source % count : partitionForKey(key, count)
    })
  }

  /** A group skips the appended records that it has read, in each partition whose old records it does not need. */
  private mapGroups(
    successor: TopicState,
    existed: (group: string) => boolean,
  ): ReplacedTopic['offsets'] {
    const mapped: ReplacedTopic['offsets'][number][] = []
    for (const { name, offsets, history } of this.attempt.context.broker.groups()) {
      const read = offsets.get(this.live.id)
      if (read === undefined) continue
      // Kafka's clients start at the end of a new topic by default, so their commits may be past unread records.
      const mayHaveSkipped = history === undefined && existed(name)
      const committed = (source: number): number =>
        mayHaveSkipped ? 0 : (read.get(source)?.offset ?? 0)
      for (const { partition, next } of successor.partitions) {
        const [start = 0, end = 0] = this.restored.row.ranges[partition] ?? []
        const before = offsets.get(successor.id)?.get(partition)?.offset
        const position = before ?? (existed(name) ? start : end)
        if (position >= end)
          mapped.push([name, partition, this.offsets.firstUnread(partition, committed) ?? next])
        else if (before === undefined) mapped.push([name, partition, start])
      }
    }
    return mapped
  }
}
