// Collects the batches that retention and trims have removed from some topics since a past moment, while a replay
// follows the log from there. The index entries are kept in the scratch store, so their number is not limited.

import type { Follower } from '../../core/engine/undo/rebuild-past.ts'
import { decodeRows, encodeBlocks } from '../../core/state/index/index-block.ts'
import type { Rows } from '../../core/state/rows/rows.ts'
import { topicPartitionKey } from '../../core/state/share/share-group.ts'
import type { StateMachine } from '../../core/state/state-machine.ts'
import { baseOfKey, batchKey } from '../../core/state/store/keys.ts'
import type { IndexObserver } from '../../core/state/topics/topic-registry.ts'
import {
  endOf,
  type PartitionState,
  type TopicIdPartition,
  type TopicState,
} from '../../core/state/topics/topics.ts'
import type { AbortedRange } from '../../core/state/transactions/history.ts'
import type { EntryRange } from './batch-indexer.ts'

export interface RemovedPart {
  /** The partition's start at the moment. */
  readonly from: number
  /** The batches below this offset are collected. An earlier restore may have put them back meanwhile. */
  collectedTo: number
  readonly aborted: AbortedRange[]
}

/** About as many entries as fit into a command. */
const blocksPerRange = 8

export class RemovedBatches implements Follower, IndexObserver {
  /** The topics that did not exist at the moment. */
  readonly missing = new Set<number>()
  /** By topic id, the records that compaction has removed. */
  readonly compacted = new Map<number, number>()
  /** By topic id, the settings at the moment. */
  readonly configs = new Map<number, TopicState['config']>()
  /** By topic id, the groups that had not finished some records when those were removed. */
  readonly lagging = new Map<number, Set<string>>()
  private readonly ids: ReadonlySet<number>
  private readonly followsToTail: boolean
  private readonly parts = new Map<string, RemovedPart>()
  /** The present start of each partition that the replay has not trimmed that far yet. */
  private readonly pending = new Map<string, number>()
  private machine: StateMachine | undefined
  private rows: Rows | undefined

  constructor(topics: readonly TopicState[], followsToTail: boolean) {
    this.ids = new Set(topics.map(({ id }) => id))
    this.followsToTail = followsToTail
    for (const state of topics.flatMap(({ partitions }) => partitions))
      if (state.start > 0) this.pending.set(keyOf(state), state.start)
  }

  begin(machine: StateMachine, rows: Rows): void {
    this.machine = machine
    this.rows = rows
    machine.topics.observer = this
    for (const id of this.ids) {
      const topic = machine.topics.byId.get(id)
      if (topic === undefined || topic.restore?.done === false) this.missing.add(id)
      else this.configs.set(id, topic.config)
      for (const state of topic?.partitions ?? []) this.reached(state, this.track(state).from)
    }
  }

  isDone(): boolean {
    if (this.missing.size > 0) return true
    // A trim may have passed the records of a transaction that aborts later.
    const isOpen = (id: number): boolean => this.machine?.transactions.isOpenIn(id) === true
    return !this.followsToTail && this.pending.size === 0 && !this.ids.values().some(isOpen)
  }

  trimming(state: PartitionState, offset: number): void {
    if (!this.ids.has(state.topicId)) return
    const part = this.track(state)
    this.findLagging(state, offset)
    const entries = (this.machine as StateMachine).topics.entriesFrom(state, part.collectedTo)
    const removed = (function* () {
      for (const entry of entries) {
        if (endOf(entry) > offset) return
        part.collectedTo = endOf(entry)
        yield entry
      }
    })()
    for (const [base, block] of encodeBlocks(removed))
      this.rows?.put(batchKey(state.topicId, state.partition, base), block)
    this.reached(state, offset)
  }

  removing({ topicId }: PartitionState, records: number): void {
    if (this.ids.has(topicId))
      this.compacted.set(topicId, (this.compacted.get(topicId) ?? 0) + records)
  }

  aborting(state: PartitionState, producerId: number, first: number): void {
    if (this.ids.has(state.topicId))
      this.track(state).aborted.push({ producerId, first, end: state.next })
  }

  /** Undefined if nothing was removed from it. */
  partOf(state: PartitionState, start: number): RemovedPart | undefined {
    const part = this.parts.get(keyOf(state))
    return part !== undefined && part.from < start ? part : undefined
  }

  /** The ranges that lower the partition's `start` to that of the moment, the highest first. */
  *rangesBelow(state: PartitionState, start: number): Generator<EntryRange> {
    const { topicId, partition } = state
    const { from } = this.parts.get(keyOf(state)) as RemovedPart
    const first = batchKey(topicId, partition, 0)
    for (let [to, below] = [start, start]; to > from; ) {
      const keys = { from: first, to: batchKey(topicId, partition, below) }
      const found = this.rows?.range({ ...keys, reverse: true, limit: blocksPerRange }) ?? []
      const blocks = found.map(([key, value]) => [baseOfKey(key), value] as const).reverse()
      const entries = [...decodeRows(blocks).entries()].filter(each => endOf(each) <= to)
      below = blocks[0]?.[0] ?? 0
      const lowest = blocks.length < blocksPerRange ? from : Math.max(from, below)
      if (lowest < to) yield { from: lowest, to, entries }
      to = Math.min(to, lowest)
    }
  }

  private findLagging({ topicId, partition, start }: PartitionState, offset: number): void {
    const { groups, shares, topics } = this.machine as StateMachine
    const lagging = this.lagging.getOrInsertComputed(topicId, () => new Set())
    for (const { name, offsets } of groups.registry.onTopic(topics.byId.get(topicId) as TopicState))
      if ((offsets.get(topicId)?.get(partition)?.offset ?? start) < offset) lagging.add(name)
    for (const { name, partitions } of shares.registry.onTopic(topicId))
      if ((partitions.get(topicPartitionKey(topicId, partition))?.start ?? offset) < offset)
        lagging.add(name)
  }

  private track(state: PartitionState): RemovedPart {
    return this.parts.getOrInsertComputed(keyOf(state), () => {
      const { history } = (this.machine as StateMachine).transactions
      const aborted = [...history.abortedIn(state, state.start, state.next)]
      return { from: state.start, collectedTo: state.start, aborted }
    })
  }

  private reached(state: PartitionState, start: number): void {
    if (start >= (this.pending.get(keyOf(state)) ?? 0)) this.pending.delete(keyOf(state))
  }
}

function keyOf({ topicId, partition }: TopicIdPartition): string {
  return topicPartitionKey(topicId, partition)
}
