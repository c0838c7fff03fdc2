// Creates the selected topics of a past state as hidden ones, and gives them their batches, their groups' offsets and
// the rows of applications. Each step skips what an earlier attempt has done.

import { forEachConcurrentDrained } from '../../../wire/async/map-concurrent.ts'
import { runSliced } from '../../../wire/async/time-slice.ts'
import { joinBytes } from '../../../wire/bytes/join-bytes.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { renamedGroups } from '../../../wire/renames.ts'
import type { PastState } from '../../core/engine/undo/rebuild-past.ts'
import { inCommands } from '../../core/maintenance/cleaner/mover.ts'
import { type ImagePage, packImage } from '../../core/snapshot/image.ts'
import { itemHeader } from '../../core/snapshot/items.ts'
import { renameGroups } from '../../core/snapshot/rename-groups.ts'
import {
  packPage,
  parseTopicStatePage,
  parseTopics,
  type TopicRow,
  topicRow,
} from '../../core/snapshot/rows.ts'
import { copyState, selectTopics } from '../../core/snapshot/state-copy.ts'
import type { ReusedEntry } from '../../core/state/index/index-entries.ts'
import type { RestoredBatch } from '../../core/state/restore/commands.ts'
import { withRestoreSource } from '../../core/state/restore/restore-source.ts'
import {
  endOf,
  type IndexEntry,
  type PartitionState,
  type TopicState,
} from '../../core/state/topics/topics.ts'
import { restoreCompactedEnds } from '../admin/restore-compaction.ts'
import { checkTopicRow, restoreBatches, restoreState } from '../admin/snapshots.ts'
import type { AdminContext, ClusterContext } from '../context.ts'
import { hooksOf } from '../topic-hooks.ts'
import {
  type BatchIndexer,
  type EntryRange,
  entriesPerCommand,
  type PastPartition,
} from './batch-indexer.ts'
import type { RestoreAttempt } from './restore-attempt.ts'
import type { SelectedTopic } from './select-topics.ts'

type Attempt = RestoreAttempt<ClusterContext & AdminContext>

/** A selected topic with its row in the image of the past. */
export interface PendingTopic extends SelectedTopic {
  readonly index: number
  readonly row: TopicRow
}

/** The batches of older origins are only slower to read. */
const originsMax = 3
const topicsInFlightMax = 16

export class HiddenTopics {
  /** Those that are not restored yet. */
  readonly pending: readonly PendingTopic[]
  private readonly attempt: Attempt
  private readonly state: PastState
  private readonly indexer: BatchIndexer
  private readonly restore: string
  private readonly all: readonly PendingTopic[]
  private readonly pages: readonly ImagePage[]

  private constructor(
    attempt: Attempt,
    state: PastState,
    indexer: BatchIndexer,
    selected: readonly SelectedTopic[],
    pages: readonly ImagePage[],
  ) {
    const { history } = attempt.context.broker
    const { key } = attempt.operation
    const source = { logId: history.logId, position: state.moment.position }
    const byName = new Map(selected.map(each => [each.past.name, each]))
    this.attempt = attempt
    this.state = state
    this.indexer = indexer
    this.pages = pages
    this.restore = history.hasBegun ? withRestoreSource(key, source) : key
    this.all = pages
      .flatMap(({ type, page }) => (type === 'topics' ? parseTopics(page) : []))
      .map((row, index) => ({ ...(byName.get(row.topic) as SelectedTopic), index, row }))
    this.pending = this.all.filter(({ isDone }) => !isDone)
  }

  /** Writes nothing. @throws HISTORY_UNAVAILABLE, and what the creation of a topic would */
  static async check(
    attempt: Attempt,
    state: PastState,
    indexer: BatchIndexer,
    selected: readonly SelectedTopic[],
  ): Promise<HiddenTopics> {
    const ids = new Set(selected.map(({ past }) => past.id))
    const copy = await runSliced(copyState(state.machine, false), 'background')
    const { pages } = await packImage(selectTopics(copy, ids))
    const hidden = new HiddenTopics(attempt, state, indexer, selected, pages)
    for (const topic of hidden.pending) {
      hidden.commandOf(topic)
      for (const partition of topic.past.partitions) {
        const of = hidden.describe(topic, partition)
        for (const { entries } of hidden.rangesOf(topic, partition, 0))
          await indexer.check(of, entries, hidden.isOwned(topic))
      }
    }
    return hidden
  }

  topicOf({ index }: PendingTopic): TopicState {
    const topic = this.attempt.context.broker.restoredTopics(this.restore).get(index)
    if (topic !== undefined) return topic
    throw new LogloomError('RESTORE_INCOMPLETE', 'a topic was dropped during the restore')
  }

  async create(): Promise<void> {
    const { attempt } = this
    await this.dropOutdated()
    await forEachConcurrentDrained(this.pending, topicsInFlightMax, async topic => {
      const { id, partitions } = topic.past
      const own = [id, this.state.moment.position + 1] as const
      const origins = [...(partitions[0]?.origins ?? []), own].slice(-originsMax)
      await attempt.propose({ ...this.commandOf(topic), operation: attempt.operation.id, origins })
    })
  }

  async fill(): Promise<void> {
    const { attempt, indexer } = this
    const { indexedBytes, copiedBytes } = indexer.needs
    const count = attempt.beginStage('restoring', indexedBytes + copiedBytes)
    for (const topic of this.pending) {
      const { id, partitions } = this.topicOf(topic)
      for (const past of topic.past.partitions) {
        const of = this.describe(topic, past)
        const { next, bytes } = partitions[past.partition] as PartitionState
        count(bytes)
        for (const range of this.rangesOf(topic, past, next)) {
          if (this.isOwned(topic)) await this.copyRange(topic, of, range)
          else await indexer.add(id, of, range)
          count(range.entries.reduce((sum, { length }) => sum + length, 0))
        }
      }
    }
    await indexer.flush()
    for (const topic of this.pending) await this.restoreCompaction(topic)
    await this.restorePages()
  }

  /** Writes batches to the end of a partition. Their append times must not decrease. */
  async append(
    { index }: PendingTopic,
    partition: number,
    after: number,
    batches: readonly RestoredBatch[],
  ): Promise<void> {
    const { attempt, restore } = this
    const items = joinBytes(batches.flatMap(item => [itemHeader(item), item.batch]))
    await attempt.retry(() =>
      restoreBatches(attempt.context, { restore, index, partition, after, items }),
    )
  }

  /** An earlier attempt that had begun to append later records, or whose batches were trimmed, cannot be continued. */
  private async dropOutdated(): Promise<void> {
    const { attempt } = this
    const isOutdated = ({ restore, partitions }: TopicState): boolean => {
      const ranges = restore?.id === this.restore ? this.all[restore.index]?.row.ranges : undefined
      return partitions.some(({ start, next }, i) => start > 0 || next > (ranges?.[i]?.[1] ?? -1))
    }
    const own = [...attempt.context.broker.hiddenTopics()].filter(topic =>
      topic.restore?.id.startsWith(attempt.operation.key),
    )
    for (const restore of new Set(own.filter(isOutdated).map(topic => topic.restore?.id ?? '')))
      await attempt.propose({ type: 'dropRestore', restore })
  }

  private commandOf({ index, row, name, config }: PendingTopic) {
    const page = packPage([topicRow({ ...row, topic: name, config: { ...row.config, ...config } })])
    return checkTopicRow(this.attempt.context, { restore: this.restore, index, page }).command
  }

  /** An application derives rows from the records of such a topic, so apply needs them in the log again. */
  private isOwned({ past }: PendingTopic): boolean {
    return hooksOf(this.attempt.context, past) !== undefined
  }

  /** Kafka transactions that were open count as aborted. */
  private describe({ past }: PendingTopic, state: PartitionState): PastPartition {
    const { history, registry } = this.state.machine.transactions
    const { partition, start, next: end } = state
    const open = [...registry.openAt(state)].map(([producerId, first]) => ({
      producerId,
      first,
      end,
    }))
    return {
      topic: past.name,
      partition,
      aborted: [...history.abortedIn(state, start, end), ...open],
    }
  }

  /** The rest of a partition that is restored up to `next`. */
  private *rangesOf(
    { row }: PendingTopic,
    state: PartitionState,
    next: number,
  ): Generator<EntryRange> {
    const { topics } = this.state.machine
    const { corrections } = this.attempt.context.broker.clockGuard
    const [, end = 0] = row.ranges[state.partition] ?? []
    let [from, entries]: [number, IndexEntry[]] = [next, []]
    for (const entry of topics.entriesFrom(state, Math.max(next, state.start))) {
      if (entry.base >= end) break
      // The entry is a copy. It takes effect again, after the corrections of log time so far.
      const own: ReusedEntry = entry
      own.timestamp = corrections.correct(entry.timestamp, entry.effectLsn)
      own.effectLsn = entry.lsn
      if (entries.push(own) < entriesPerCommand) continue
      yield { from, to: endOf(entry), entries }
      ;[from, entries] = [endOf(entry), []]
    }
    if (from < end) yield { from, to: end, entries }
  }

  private async copyRange(
    topic: PendingTopic,
    of: PastPartition,
    range: EntryRange,
  ): Promise<void> {
    const { indexer } = this
    const { id } = this.topicOf(topic)
    let next = range.from
    let timestamp = 0
    for (const group of inCommands(range.entries, ({ length }) => length)) {
      const stored = group.filter(({ length }) => length > 0)
      const batches = new Map(
        (await indexer.read(of, stored)).map((batch, i) => [stored[i], batch]),
      )
      let items: RestoredBatch[] = []
      const send = async (): Promise<void> => {
        if (items.length > 0) await this.append(topic, of.partition, next, items)
        next = items.at(-1)?.next ?? next
        items = []
      }
      for (const entry of group) {
        const batch = batches.get(entry)
        timestamp = Math.max(timestamp, entry.timestamp)
        if (batch !== undefined) {
          items.push({ offset: entry.base, next: endOf(entry), timestamp, batch })
          continue
        }
        await send()
        await indexer.add(id, of, { from: next, to: endOf(entry), entries: [entry] })
        await indexer.flush()
        next = endOf(entry)
      }
      await send()
    }
    if (next < range.to) await indexer.skip(id, of.partition, next, range.to)
  }

  private async restoreCompaction(topic: PendingTopic): Promise<void> {
    const { attempt } = this
    const { compactedEnds = [], ranges } = topic.row
    const ends = compactedEnds.map((end, i) => (end > (ranges[i]?.[0] ?? 0) ? end : 0))
    if (ends.some(end => end > 0))
      await attempt.retry(() => restoreCompactedEnds(attempt.context, this.topicOf(topic), ends))
  }

  private async restorePages(): Promise<void> {
    const { attempt, all, restore } = this
    const names = new Map(all.map(({ index, name }) => [index, name]))
    const groups = renamedGroups(
      all.map(({ row }) => row),
      names,
    )
    for (const { type: kind, page } of this.pages) {
      if (
        kind === 'topics' ||
        (kind === 'topicState' && all[parseTopicStatePage(page).index]?.isDone)
      )
        continue
      const request = { restore, kind, page: renameGroups(kind, page, groups) }
      await attempt.retry(() => restoreState(attempt.context, request))
    }
  }
}
