// Applies snapshot and restore commands (docs/internals/adr/0007-snapshots.md). Deterministic; uses log time.
//
// A topic stays hidden until the whole restore is complete. A batch takes effect once, at its original offsets, and
// only after all earlier ones. Topics outside the restore are never changed.

import { isInternalTopicName, sourceTopicName } from '../../../../wire/topic-name.ts'
import {
  type ApplyContext,
  done,
  limitReached,
  type Outcome,
  type Rejection,
  rejectedUnstored,
  wrongGroupKind,
} from '../decisions.ts'
import type { SummarizedBatch } from '../entry/batch-summary.ts'
import type { GroupConfigs } from '../groups/group-configs.ts'
import { groupsMax } from '../groups/registry.ts'
import { transactionalIdsMax } from '../producers/producers.ts'
import { restoreSecurityEntry } from '../security/restore-entry.ts'
import type { SecurityRegistry } from '../security/security-registry.ts'
import { unlockedDelivery } from '../share/delivery.ts'
import { topicPartitionKey } from '../share/share-group.ts'
import { SharePartition } from '../share/share-partition.ts'
import { shareGroupsMax } from '../share/share-registry.ts'
import type { StateParts } from '../state-parts.ts'
import { expectedLossMark } from '../topics/lost-ranges.ts'
import { isHidden, type PastRestore, type TopicState } from '../topics/topics.ts'
import { notRunning, type RestoreOperations } from '../undo/operations.ts'
import type { RestoredGroup, RestoredShareGroup, SnapshotCommand } from './commands.ts'
import {
  checkComplete,
  checkImportedBatches,
  checkIndexIsFree,
  checkNoLoss,
  checkPartitionCount,
  endLimitOf,
  fixImportedEnds,
  isImport,
  lastAppendTime,
  mergeImport,
  rangeOf,
  updateImport,
} from './hidden-topics.ts'
import { Holds, snapshotHoldsMax } from './holds.ts'

type Of<T extends SnapshotCommand['type']> = SnapshotCommand<SummarizedBatch> & { readonly type: T }

export interface RestoreDependencies extends StateParts {
  readonly security: SecurityRegistry
  readonly groupConfigs: GroupConfigs
  readonly operations: RestoreOperations
}

export class RestoreMachine {
  readonly holds = new Holds()
  private readonly deps: RestoreDependencies

  constructor(deps: RestoreDependencies) {
    this.deps = deps
  }

  apply(
    command: SnapshotCommand<SummarizedBatch>,
    batchStarts: readonly number[],
    context: ApplyContext,
  ): Outcome {
    switch (command.type) {
      case 'holdSnapshot':
        return this.hold(command, context)
      case 'releaseSnapshot':
        return { ok: true, result: { lasted: this.holds.end(command.hold, context.time) } }
      case 'restoreTopic':
        return this.createTopic(command, context)
      case 'restoreBatches':
        return this.restoreBatches(command, batchStarts, context)
      case 'restoreState':
        return this.restoreState(command, context)
      case 'finishRestore':
        return this.finish(command, context)
      case 'dropRestore':
        break
    }
    return this.drop(command, context)
  }

  private hold(command: Of<'holdSnapshot'>, { time }: ApplyContext): Outcome {
    const { hold, ms, maxMs, begins } = command
    const until = begins
      ? this.holds.begin(hold, Math.min(ms, maxMs), time)
      : this.holds.renew(hold, ms, maxMs, time)
    this.deps.hash.string(hold)
    this.deps.hash.number(until ?? 0)
    if (until !== undefined) return { ok: true, result: { until, time } }
    if (!begins)
      return rejectedUnstored(
        'SNAPSHOT_EXPIRED',
        'the snapshot hold has expired, and retention and compaction have resumed',
        { limit: maxMs },
      )
    return rejectedUnstored(
      'LIMIT_EXCEEDED',
      `${snapshotHoldsMax} snapshots are already in progress (snapshotHoldsMax)`,
      { limit: snapshotHoldsMax, actual: snapshotHoldsMax + 1 },
    )
  }

  private createTopic(command: Of<'restoreTopic'>, { time, effectLsn }: ApplyContext): Outcome {
    const { topics, hash, operations } = this.deps
    const { restore, index, topic: name, epochs, operation } = command
    if (operation !== undefined && operations.byId.get(operation)?.outcome !== 'running')
      return notRunning(operation)
    const visible =
      operation === undefined
        ? (topics.byName.get(name) ?? topics.internal.get(name))
        : this.topicsOf(restore).get(index)
    const existing = visible ?? topics.hidden.get(name) ?? topics.managed.byName.get(name)
    if (existing !== undefined) {
      const { restore: origin } = existing
      if (origin?.id === restore && origin.index === index)
        return updateImport(this.deps, existing, command, effectLsn) ?? topicResult(existing, false)
      if (isHidden(existing)) return topicRestoring(name, origin?.id ?? '')
      return rejectedUnstored('TOPIC_EXISTS', `topic ${name} already exists`, { topic: name })
    }
    if (
      operation === undefined &&
      isInternalTopicName(name) &&
      topics.hidden.get(sourceTopicName(name))?.restore?.id !== restore
    )
      return rejectedUnstored('INVALID_REQUEST', `${name} can be restored only with its source`, {
        topic: name,
      })
    const rejection =
      checkIndexIsFree(topics, command) ?? checkPartitionCount(topics, epochs.at(-1)?.[0] ?? 0)
    if (rejection !== undefined) return rejection
    const topic = topics.createHidden(command, Math.min(command.createdAt, time), effectLsn)
    if (command.origins !== undefined) topics.setOrigins(topic, command.origins)
    hash.string(name)
    hash.number(topic.id)
    if (command.source !== undefined)
      mergeImport(this.deps, topic, command, command.source, effectLsn)
    this.deps.applications.topicCreated(topic)
    return topicResult(topic, true)
  }

  /** Skips batches that have already been restored. */
  private restoreBatches(
    command: Of<'restoreBatches'>,
    batchStarts: readonly number[],
    context: ApplyContext,
  ): Outcome {
    const { topicId, partition: number, after, items } = command
    const { time, effectLsn, entryLsn } = context
    const { topics, applications, hash } = this.deps
    const topic = topics.byId.get(topicId)
    const partition = topic?.partitions[number]
    if (topic === undefined || partition === undefined)
      return rejectedUnstored('UNKNOWN_TOPIC', `topic ${topicId} has no partition ${number}`, {
        topicId,
      })
    const { next } = partition
    if (!isHidden(topic) || (items.at(-1)?.next ?? 0) <= next)
      return { ok: true, result: { next, taken: 0 } }
    const loss = checkNoLoss(topic)
    if (loss !== undefined) return loss
    if (after > next)
      return rejectedUnstored(
        'OUT_OF_ORDER_SEQUENCE',
        `${topic.name}[${number}] is restored up to ${next}, but the batches start at ${after}`,
        { expected: next, actual: after },
      )
    const rejection = isImport(topic)
      ? checkImportedBatches(topic, partition, items, command.leaderEpoch)
      : undefined
    if (rejection !== undefined) return rejection
    const opened = applications.openBatches(
      command,
      items.map(({ batch }) => ({ topicId, batch })),
    )
    if ('ok' in opened) return opened
    const end = endLimitOf(topic, number)
    // Each importer derives append times from its own clock, but they must not decrease in a partition.
    const earliest = isImport(topic) ? lastAppendTime(topics, partition) : 0
    let taken = 0
    items.forEach(({ offset, next: to, timestamp, batch, header, removed, jumpMark }, i) => {
      if (offset < partition.next || to > end) return
      taken++
      if (removed === true) {
        topics.skipTo(partition, to)
        return
      }
      topics.append(partition, {
        base: offset,
        span: to - offset,
        count: header?.count ?? 0,
        lsn: entryLsn,
        start: jumpMark ?? (batchStarts[i] as number),
        length: batch.length,
        effectLsn,
        // Cap at log time, in case the source cluster's clock was ahead.
        timestamp: Math.min(Math.max(timestamp, earliest), time),
        maxTimestamp: Math.max(partition.maxTimestamp, header?.maxTimestamp ?? 0),
      })
      opened[i]?.(offset, context)
    })
    hash.number(partition.next)
    return { ok: true, result: { next: partition.next, taken } }
  }

  /** Skips offsets of topics outside the restore. An existing group keeps its other state. */
  private restoreState(command: Of<'restoreState'>, context: ApplyContext): Outcome {
    const { producers, hash } = this.deps
    const topics = this.topicsOf(command.restore)
    const { groups = [], shares = [] } = command
    const rejection = this.checkGroups(groups, shares)
    if (rejection !== undefined) return rejection
    hash.string(command.restore)
    for (const group of groups) this.restoreGroup(group, topics, context)
    for (const group of shares) this.restoreShareGroup(group, topics, context)
    for (const [group, config] of command.groupConfigs ?? []) {
      const { groupConfigs } = this.deps
      if (groupConfigs.byName.has(group)) continue
      const outcome = groupConfigs.alter({ group, config, remove: [] })
      if (!outcome.ok) return outcome
    }
    const { nextProducerId = 0 } = command
    producers.nextProducerId = Math.max(producers.nextProducerId, nextProducerId)
    for (const { id, epoch, transactionalId } of command.producers ?? []) {
      if (producers.named(transactionalId) !== undefined) continue
      if (producers.namedCount >= transactionalIdsMax) break
      producers.restore(id, epoch, context.time, transactionalId)
      hash.number(id)
    }
    const { security } = this.deps
    for (const entry of command.rights ?? []) {
      // Skipping a revocation would let its user back in.
      const limit = entry.kind === 'revocation' && security.revocations.limitFor(entry.revocation)
      if (limit) return limitReached('revocations', limit[1], limit[0])
      for (const text of restoreSecurityEntry(security, entry)) hash.string(text)
    }
    return done
  }

  private checkGroups(
    groups: readonly RestoredGroup[],
    shares: readonly RestoredShareGroup[],
  ): Rejection | undefined {
    const { registry } = this.deps.groups
    const { registry: shareRegistry } = this.deps.shares
    for (const { group } of groups)
      if (shareRegistry.byName.has(group)) return wrongGroupKind(group, 'share')
    for (const { group } of shares)
      if (registry.byName.has(group)) return wrongGroupKind(group, 'consumer')
    const more = countNewNames(groups, registry.byName)
    if (registry.byName.size + more > groupsMax)
      return rejectedUnstored(
        'LIMIT_EXCEEDED',
        `the restore exceeds the limit of ${groupsMax} consumer groups (groupsMax)`,
        { limit: groupsMax, actual: registry.byName.size + more },
      )
    const moreShares = countNewNames(shares, shareRegistry.byName)
    if (shareRegistry.byName.size + moreShares > shareGroupsMax)
      return rejectedUnstored(
        'LIMIT_EXCEEDED',
        `the restore exceeds the limit of ${shareGroupsMax} share groups (shareGroupsMax)`,
        { limit: shareGroupsMax, actual: shareRegistry.byName.size + moreShares },
      )
    return undefined
  }

  private restoreGroup(
    { group: name, assignor, history, offsets }: RestoredGroup,
    topics: ReadonlyMap<number, TopicState>,
    { time }: ApplyContext,
  ): void {
    const { registry } = this.deps.groups
    const { hash } = this.deps
    const known = registry.byName.get(name)
    const found = offsets.flatMap(
      ([index, partition, offset, metadata, committedAt, leaderEpoch]) => {
        const topic = topics.get(index)
        if (topic === undefined || !isHidden(topic)) return []
        if (partition >= topic.partitions.length || offset > rangeOf(topic, partition).end)
          return []
        const at = Math.min(committedAt, time)
        const value = {
          offset,
          metadata,
          committedAt: at,
          ...(leaderEpoch === undefined ? {} : { leaderEpoch }),
        }
        return [{ topicId: topic.id, partition, value }]
      },
    )
    if (found.length === 0) return
    const group = known ?? registry.create(name, assignor, time)
    if (known === undefined) group.history = history
    registry.markProgress(group)
    hash.string(name)
    for (const { topicId, partition, value } of found) {
      registry.commit(group, topicId, partition, value)
      hash.number(value.offset)
    }
    if (group.members.size === 0) group.emptySince = time
    this.deps.groups.changed(group)
  }

  private restoreShareGroup(
    { group: name, topics: indexes, partitions, subscribed = [], ...rules }: RestoredShareGroup,
    topics: ReadonlyMap<number, TopicState>,
    { time }: ApplyContext,
  ): void {
    const { registry } = this.deps.shares
    const { hash } = this.deps
    const hidden = (index: number): TopicState | undefined => {
      const topic = topics.get(index)
      return topic !== undefined && isHidden(topic) ? topic : undefined
    }
    const restored = indexes.flatMap(index => hidden(index) ?? [])
    if (restored.length === 0) return
    const known = registry.byName.get(name)
    const group = known ?? registry.create(name, time)
    // An existing group keeps its own rules.
    if (known === undefined) {
      Object.assign(group, rules)
      registry.setSubscribed(group, subscribed)
    }
    group.usedAt = time
    hash.string(name)
    for (const topic of restored) registry.subscribe(group, topic.id)
    for (const [index, number, end, counters, records, suspects] of partitions) {
      const topic = hidden(index)
      if (topic === undefined || number >= topic.partitions.length) continue
      if (end > rangeOf(topic, number).end) continue
      const partition = new SharePartition(topic.id, number, end)
      partition.restoreCounters(counters)
      const expiredLocks = new Map(suspects)
      for (const [offset, count] of records)
        partition.restore(offset, unlockedDelivery(count, expiredLocks.get(offset)))
      const before = group.partitions.get(topicPartitionKey(topic.id, number))
      if (before !== undefined) registry.drop(group, before)
      registry.add(group, partition)
      hash.number(end)
    }
    registry.changed(group)
  }

  private finish(command: Of<'finishRestore'>, context: ApplyContext): Outcome {
    const { restore, topics: count, offsetJump, jumps = 1, isPartial, asOfTime } = command
    const { topics, groups, hash } = this.deps
    const found = [...this.topicsOf(restore).values()]
    if (found.length !== count)
      return rejectedUnstored(
        'RESTORE_INCOMPLETE',
        `this restore has created ${found.length} of ${count} topics`,
        { limit: count, actual: found.length },
      )
    const hidden = found.filter(isHidden)
    const loss = hidden.map(checkComplete).find(each => each !== undefined)
    if (loss !== undefined) return loss
    for (const topic of hidden.filter(each => !isImport(each)))
      for (const { partition, next } of topic.partitions) {
        const { start, end } = rangeOf(topic, partition)
        if (start === end || next === end) continue
        return rejectedUnstored(
          'RESTORE_INCOMPLETE',
          `${topic.name}[${partition}] is restored only up to offset ${next} of ${end}`,
          { topic: topic.name, partition, expected: end, actual: next },
        )
      }
    for (const topic of hidden) {
      fixImportedEnds(topics, topic, context.effectLsn)
      topics.reveal(topic, n => rangeOf(topic, n), context.effectLsn)
      if (asOfTime !== undefined) topics.setPast(topic, pastOf(topic, asOfTime, context))
      hash.number(topic.id)
      if (topics.byName.has(topic.name)) groups.topicCreated(topic, context.time)
    }
    const restored = hidden.filter(each => !isImport(each))
    groups.topicsRestored(new Set(restored.map(({ name }) => name)), context)
    if (offsetJump !== undefined && hidden.length > 0) {
      const { firstOffset } = topics
      for (let left = jumps; left > 0; left--) this.jump(hidden, offsetJump, context)
      if (isPartial) topics.firstOffset = firstOffset
    }
    this.deps.applications.restoreEnded(restore, true)
    return { ok: true, result: { topics: count, finished: hidden.length > 0 } }
  }

  /** Skips the offsets that the source may have used after its snapshot, also in topics that it created later. */
  private jump(restored: readonly TopicState[], span: number, context: ApplyContext): void {
    const { topics, hash } = this.deps
    topics.firstOffset += span
    for (const { partitions, status } of restored) {
      for (const partition of status === 'closed' ? [] : partitions) {
        topics.appendJump(partition, span, expectedLossMark, context.effectLsn, context.time)
        // The source started its new partitions after its own jumps, which each older partition includes.
        topics.firstOffset = Math.max(topics.firstOffset, partition.next)
      }
    }
    hash.number(span)
  }

  private drop({ restore }: Of<'dropRestore'>, { time }: ApplyContext): Outcome {
    const { topics, groups, shares, hash } = this.deps
    const hidden = [...this.topicsOf(restore).values()].filter(isHidden)
    for (const topic of hidden) {
      topics.delete(topic)
      groups.topicDeleted(topic, time)
      shares.topicDeleted(topic)
      this.deps.applications.topicDeleted(topic)
      hash.number(topic.id)
    }
    this.deps.applications.restoreEnded(restore, false)
    return { ok: true, result: { topics: hidden.length } }
  }

  /** Topics created by the restore, by their index in the archive. */
  topicsOf(restore: string): ReadonlyMap<number, TopicState> {
    return this.deps.topics.restores.get(restore) ?? new Map<number, TopicState>()
  }
}

function pastOf(topic: TopicState, asOfTime: number, context: ApplyContext): PastRestore {
  const { time, effectLsn: lsn } = context
  return { time, lsn, ageMs: Math.max(0, time - asOfTime), end: topic.partitions[0]?.next ?? 0 }
}

function countNewNames(
  rows: readonly { readonly group: string }[],
  known: ReadonlyMap<string, unknown>,
): number {
  return new Set(rows.map(({ group }) => group).filter(name => !known.has(name))).size
}

function topicResult(topic: TopicState, created: boolean): Outcome {
  const { name, id, restore } = topic
  return { ok: true, result: { topic: name, topicId: id, created, done: restore?.done === true } }
}

/** The rejection for a name that belongs to a hidden topic. */
export function topicRestoring(topic: string, restore: string): Rejection {
  return rejectedUnstored('TOPIC_RESTORING', `topic ${topic} is being restored or imported`, {
    topic,
    restore,
  })
}
