// Applies `produce` and `publish`. A publish is atomic across its batches, conditions, action and consumed input.

import type { OpenedBatch } from '../applications.ts'
import type {
  Decision,
  Expectation,
  ParsedCommand,
  PartitionBatch,
  PartitionOffset,
} from '../commands.ts'
import {
  type ApplyContext,
  type Rejection,
  rejected,
  rejectedUnstored,
  unknownPartition,
  unknownTopic,
  wrongGroupKind,
} from '../decisions.ts'
import type { SummarizedBatch } from '../entry/batch-summary.ts'
import { isShareGroupName } from '../group-kind.ts'
import { emptyEntry } from '../index/index-entries.ts'
import type { StateParts } from '../state-parts.ts'
import type { TransactionMachine } from '../transactions/transaction-machine.ts'
import type { PartitionState } from './topics.ts'

type Of<T extends ParsedCommand['type']> = ParsedCommand & { readonly type: T }

export interface AppendDependencies extends StateParts {
  readonly transactions: TransactionMachine
}

export class AppendMachine {
  private readonly deps: AppendDependencies
  private readonly entry = emptyEntry()

  constructor(deps: AppendDependencies) {
    this.deps = deps
  }

  produce(command: Of<'produce'>, batchStarts: readonly number[], context: ApplyContext): Decision {
    const { topicId, partition, expect: offset, partitions } = command
    const rejection =
      (partitions === undefined ? undefined : this.checkPartitionCount(topicId, partitions)) ??
      this.deps.transactions.checkBatch(command) ??
      this.checkExists(command) ??
      (offset === undefined ? undefined : this.checkExpected({ topicId, partition, offset }))
    if (rejection !== undefined) return rejection
    const opened = this.deps.applications.openBatch(command, command)
    if (typeof opened === 'object') return opened
    const offsets = [this.appendBatch(command, batchStarts[0] as number, opened, context)]
    return { ok: true, lsn: context.effectLsn, timestamp: context.time, offsets }
  }

  /** Appends all batches or none: everything is validated against one state before anything changes. */
  publish(command: Of<'publish'>, batchStarts: readonly number[], context: ApplyContext): Decision {
    const { ack, action, batches, commit, conditions, expect, maps = [] } = command
    const { applications } = this.deps
    const rejection =
      firstRejection(maps, ([topicId, count]) => this.checkPartitionCount(topicId, count)) ??
      this.checkConsumed(command) ??
      firstRejection(batches, batch => this.checkExists(batch)) ??
      firstRejection(expect, expectation => this.checkExpected(expectation)) ??
      (conditions && applications.checkConditions(conditions, context))
    if (rejection !== undefined) return rejection
    const opened = applications.openBatches(command, batches)
    if ('ok' in opened) return opened
    const prepared = action && applications.prepare(action, context)
    if (prepared !== undefined && 'ok' in prepared) return prepared
    const append = (i: number): PartitionOffset =>
      this.appendBatch(
        batches[i] as (typeof batches)[number],
        batchStarts[i] as number,
        opened[i],
        context,
      )
    const offsets: PartitionOffset[] = []
    while (offsets.length < batches.length - (action?.batches ?? 0))
      offsets.push(append(offsets.length))
    const result = prepared?.({ offsets, append: i => append(offsets.length + i) })
    if (commit !== undefined) this.deps.groups.commit(commit, context)
    if (ack !== undefined) this.deps.shares.applyAck(ack, context.time)
    const decision = { ok: true, lsn: context.effectLsn, timestamp: context.time, offsets } as const
    return result === undefined ? decision : { ...decision, result }
  }

  /** The partition MUST exist. */
  private appendBatch(
    { topicId, partition, header, batch }: PartitionBatch<SummarizedBatch>,
    start: number,
    opened: OpenedBatch | undefined,
    context: ApplyContext,
  ): PartitionOffset {
    const { time, effectLsn, entryLsn } = context
    const { topics, touched, transactions } = this.deps
    const state = topics.partition(topicId, partition) as PartitionState
    const base = state.next
    transactions.addBatch(header, state, time)
    const { entry } = this
    entry.base = base
    entry.span = header.span
    entry.count = header.count
    entry.lsn = entryLsn
    entry.start = start
    entry.length = batch.length
    entry.effectLsn = effectLsn
    entry.timestamp = time
    entry.maxTimestamp = Math.max(state.maxTimestamp, header.maxTimestamp)
    topics.append(state, entry)
    touched.add(state)
    opened?.(base, context)
    return { topicId, partition, offset: base }
  }

  private checkExists({
    topicId,
    partition,
  }: PartitionBatch<SummarizedBatch>): Rejection | undefined {
    const topic = this.deps.topics.byId.get(topicId)
    if (topic === undefined) return unknownTopic(topicId)
    return topic.partitions[partition] === undefined
      ? unknownPartition(topic, partition)
      : undefined
  }

  private checkExpected({
    topicId,
    partition,
    offset: expected,
  }: Expectation): Rejection | undefined {
    const { topics } = this.deps
    const actual = topics.partition(topicId, partition)?.next
    if (actual === undefined) return unknownTopic(topicId)
    if (actual === expected) return undefined
    const topic = topics.byId.get(topicId)?.name ?? ''
    const message = `next offset of ${topic}[${partition}] is ${actual}, expected ${expected}`
    return rejected('OFFSET_CONFLICT', message, { topic, partition, expected, actual })
  }

  /** Returns the rejection for a publish's offsets or acknowledgments, or undefined. Has no side effects. */
  private checkConsumed({ commit, ack }: Of<'publish'>): Rejection | undefined {
    const { groups, shares } = this.deps
    if (commit !== undefined && isShareGroupName(this.deps, commit.group))
      return wrongGroupKind(commit.group, 'share')
    const rejection = commit === undefined ? undefined : groups.checkAtomicCommit(commit)
    return rejection ?? (ack === undefined ? undefined : shares.checkAck(ack))
  }

  /**
   * Rejects a request that was partitioned with an outdated partition count, because it would put a key's records in
   * the wrong partition. The rejection is not recorded and consumes no sequence number. That is safe, because the count
   * only grows, so the same request can never succeed later.
   */
  private checkPartitionCount(topicId: number, assumed: number): Rejection | undefined {
    const topic = this.deps.topics.byId.get(topicId)
    if (topic === undefined) return undefined
    const partitions = topic.partitions.length
    if (partitions === assumed) return undefined
    return rejectedUnstored(
      'STALE_PARTITIONS',
      `${topic.name} has ${partitions} partitions, but the request assumed ${assumed}`,
      { topic: topic.name, partitions, actual: assumed },
    )
  }
}

function firstRejection<T>(
  items: readonly T[],
  check: (item: T) => Rejection | undefined,
): Rejection | undefined {
  for (const item of items) {
    const rejection = check(item)
    if (rejection !== undefined) return rejection
  }
  return undefined
}
