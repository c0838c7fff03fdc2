// Removes replayed records that must not outlive their originals. A replay topic keeps all that its group has not
// finished (ADR 22), so a stopped group would otherwise keep erased data, and get it later.
//
// Compaction removes the replayed records of a key before it removes their originals. Records whose originals retention
// or a trim has deleted are removed only if erasure has a deadline, since a replay exists to deliver them.

import { TimeSlicer } from '../../../../wire/async/time-slice.ts'
import type { BatchRecord } from '../../../../wire/batches/batch.ts'
import { replayOffsetHeader } from '../../../../wire/dead-letters.ts'
import { hasCode, LogloomError } from '../../../../wire/errors.ts'
import { sourceTopicName } from '../../../../wire/topic-name.ts'
import { retainRecords } from '../../batches/retain-records.ts'
import { readStoredHeader, walkStored } from '../../batches/stored-batch.ts'
import { erasureGraceMs } from '../../config/erasure-times.ts'
import { isMissing, readBatches } from '../../engine/read/batch-reads.ts'
import type { BrokerLogger } from '../../host/logger.ts'
import type { Move } from '../../state/commands.ts'
import { memberCount } from '../../state/groups/classic.ts'
import { committed } from '../../state/groups/group.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import { rulesOf } from '../../state/topics/topic-roles.ts'
import {
  endOf,
  type IndexEntry,
  type PartitionState,
  type TopicState,
} from '../../state/topics/topics.ts'
import { downtimeMs } from '../task-context.ts'
import { flushMoves, MoveGroup, type MoverOptions } from './mover.ts'

/** Decides by a replayed record's key and by the offset of its original. */
export type IsErased = (key: Uint8Array | null, originalOffset: number) => boolean

function replayTopicsIn({ topics }: StateMachine, prefix = ''): readonly TopicState[] {
  const matches = (topic: TopicState): boolean =>
    topic.name.startsWith(prefix) && rulesOf(topic).erasedBy === 'source'
  return topics.internal.values().filter(matches).toArray()
}

/** Follows one compaction pass over a partition. */
export class SupersededReplays {
  private readonly options: MoverOptions
  private readonly source: TopicState
  private readonly partition: number
  private readonly isSuperseded: IsErased
  private readonly checkedTo = new Map<PartitionState, number>()

  constructor(
    options: MoverOptions,
    source: TopicState,
    partition: number,
    isSuperseded: IsErased,
  ) {
    this.options = options
    this.source = source
    this.partition = partition
    this.isSuperseded = isSuperseded
  }

  /** Checks the records that were replayed since the last call. @returns whether the pass may continue */
  async remove(signal: AbortSignal): Promise<boolean> {
    const { checkedTo, options, source } = this
    const replayTopics = replayTopicsIn(options.machine, `${source.name}/`)
    for (const state of replayTopics.flatMap(each => each.partitions[this.partition] ?? [])) {
      const range = [checkedTo.get(state) ?? 0, state.next] as const
      if ((await removeRecords(options, state, range, this.isSuperseded, signal)) === undefined)
        return false
      checkedTo.set(state, range[1])
    }
    return true
  }
}

export interface ExpiredReplaysOptions extends MoverOptions {
  readonly eraseIntervalMs: number
  readonly logger?: BrokerLogger | undefined
}

/** Removes the records that have waited for the grace period, and whose originals are below their partition's start. */
export class ExpiredReplays {
  private readonly options: ExpiredReplaysOptions
  /** The end of the checked records, and the lowest original offset among those that were kept. */
  private readonly checked = new WeakMap<PartitionState, { to: number; lowest: number }>()

  constructor(options: ExpiredReplaysOptions) {
    this.options = options
  }

  async run(signal: AbortSignal): Promise<void> {
    const { eraseIntervalMs, isLeader, logger, machine, now } = this.options
    if (eraseIntervalMs < 0) return
    for (const topic of replayTopicsIn(machine)) {
      const source = machine.topics.byName.get(sourceTopicName(topic.name))
      let records = 0
      for (const state of topic.partitions) {
        const start = source?.partitions[state.partition]?.start ?? 0
        if (state.bytes === 0 || start === 0) continue
        if (!isLeader() || machine.restores.holds.isActive(now())) return
        records += await this.removeBelow(state, start, signal)
      }
      if (records > 0)
        logger?.warn(
          { topic: topic.name, records },
          'erased replayed records that were still waiting for their group, since their originals are deleted',
        )
    }
  }

  /** @returns the number of removed records */
  private async removeBelow(
    state: PartitionState,
    start: number,
    signal: AbortSignal,
  ): Promise<number> {
    const { options } = this
    const { topics } = options.machine
    const known = this.checked.get(state)
    const isCurrent = known !== undefined && known.lowest >= start
    const from = isCurrent ? known.to : 0
    let lowest = isCurrent ? known.lowest : Infinity
    const due = options.now() - erasureGraceMs(options.eraseIntervalMs) - downtimeMs(options)
    let to = Math.max(from, state.start)
    for (const entry of topics.entriesFrom(state, to)) {
      if (topics.appendTime(entry) > due) break
      to = endOf(entry)
    }
    const isErased: IsErased = (_, offset) => {
      if (offset >= start) lowest = Math.min(lowest, offset)
      return offset < start
    }
    const removed = await removeRecords(options, state, [from, to], isErased, signal)
    if (removed !== undefined) this.checked.set(state, { to, lowest })
    return removed ?? 0
  }
}

/**
 * Rewrites the batches in `[from, to)` of a replay topic's partition. An unreadable batch stays as it is.
 * @returns the number of removed records; undefined if a rewrite was not applied
 */
async function removeRecords(
  options: MoverOptions,
  state: PartitionState,
  [from, to]: readonly [number, number],
  isErased: IsErased,
  signal: AbortSignal,
): Promise<number | undefined> {
  const { clock, log, machine, throttle } = options
  const { topicId, partition } = state
  const slicer = new TimeSlicer(clock)
  const group = new MoveGroup<Move>()
  let removed = 0
  for (let at = from; machine.topics.byId.has(topicId); ) {
    if (slicer.isOver) await slicer.next(signal)
    const entry = firstEntry(machine, state, at)
    if (entry === undefined || entry.base >= to) break
    at = endOf(entry)
    if (entry.length === 0) continue
    await throttle.acquire(entry.length, signal)
    const [stored] = await readBatches(log, [entry], { willBeStored: true })
    if (stored === undefined) continue
    if (isMissing(stored)) {
      if (stored.trimmed && entry.base >= state.start)
        throw new LogloomError('THROTTLED', `offset ${entry.base} was relocated concurrently`)
      continue
    }
    const kept = await findKept(stored, isErased)
    if (kept === undefined || kept.size === entry.count) continue
    removed += entry.count - kept.size
    const batch = kept.size === 0 ? new Uint8Array() : await retainRecords(stored, kept)
    const { base, lsn, start } = entry
    const header = batch.length > 0 && { header: readStoredHeader(batch) }
    const isFull = group.add(
      { topicId, partition, base, lsn, start, batch, ...header },
      batch.length,
    )
    if (isFull && !(await flushMoves(options, group))) return undefined
  }
  if (group.length > 0 && !(await flushMoves(options, group))) return undefined
  if (removed > 0) await skipLeadingGap(options, state)
  return removed
}

/** Moves a stopped consumer group past the removed batches, so that they do not count as its lag. */
async function skipLeadingGap(
  { machine, propose }: MoverOptions,
  state: PartitionState,
): Promise<void> {
  const { topicId, partition } = state
  const topic = machine.topics.byId.get(topicId)
  const [group] = topic === undefined ? [] : machine.groups.registry.onTopic(topic)
  if (group === undefined || memberCount(group) > 0) return
  const from = committed(group, topicId, partition)?.offset ?? 0
  const to = firstEntry(machine, state, from)?.base ?? state.next
  if (to > from)
    await propose({ type: 'resetOffsets', group: group.name, offsets: [[topicId, partition, to]] })
}

function firstEntry(
  { topics }: StateMachine,
  state: PartitionState,
  from: number,
): IndexEntry | undefined {
  const at = Math.max(from, state.start)
  return topics.entriesFrom(state, at).find(entry => endOf(entry) > at)
}

/** The offset deltas of the records that stay. Undefined if the batch is corrupt. */
async function findKept(
  batch: Uint8Array,
  isErased: IsErased,
): Promise<ReadonlySet<number> | undefined> {
  const kept = new Set<number>()
  const visit = ({ headers, key, offsetDelta }: BatchRecord): boolean => {
    const [name, value] = headers.at(-1) ?? []
    const offset =
      name === replayOffsetHeader && value ? Number(Buffer.from(value).toString()) : NaN
    if (Number.isNaN(offset) || !isErased(key, offset)) kept.add(offsetDelta)
    return true
  }
  try {
    await walkStored(batch, { from: 0, recordBytesMax: Number.MAX_SAFE_INTEGER, visit })
    return kept
  } catch (error) {
    if (hasCode(error, ['BATCH_CORRUPT'])) return undefined
    throw error
  }
}
