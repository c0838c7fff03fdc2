// Finds expired parts of the state, and proposes their removal. Each function runs one sweep, and returns the number of
// items that it proposed.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { scanLimits, TimeSlicer } from '../../../wire/async/time-slice.ts'
import { memberCount } from '../state/groups/classic.ts'
import { type Group, isExpired } from '../state/groups/group.ts'
import { expiredTopics, hasOutdatedError } from '../state/groups/status-machine.ts'
import { hasExpired, isRemovable } from '../state/security/security-machine.ts'
import { dueOf } from '../state/share/share-group.ts'
import { deadlineOf } from '../state/transactions/transaction.ts'
import { downtimeMs, type TaskContext } from './task-context.ts'
import { groupSparedBy, queueSparedBy } from './unread-groups.ts'

export interface GroupSweepOptions extends TaskContext {
  readonly clock: Clock
  /** Unused groups are removed after this time (Kafka's offsets.retention.minutes). */
  readonly retentionMs: number
  /** Whether that time is the default, which spares some groups (unread-groups.ts). */
  readonly sparesUnread: boolean
  /** When this broker started serving, on the clock of `now`. */
  readonly startedAt: number
}

/** How long after startup a broker waits for clients to rejoin their groups. */
const startupGraceMs = 300_000
const groupsPerSweepMax = 500
const shareGroupsPerSweepMax = 100
const nameCharactersPerSweepMax = 250_000
const tokensPerSweepMax = 1000
/** Their names can be long. */
const revocationsPerCommandMax = 250
const idsPerCommandMax = 1000

/** Finds members whose session has timed out, revoked partitions that were not released in time, and unused groups. */
export function sweepGroupsOnce(options: GroupSweepOptions): Promise<number> {
  const { machine, sparesUnread } = options
  return sweepOnce(options, machine.groups.registry.byName.values(), {
    type: 'sweepGroups',
    costOf: ({ members, claims, offsets }) => 1 + members.size + claims.size + offsets.size,
    hasTimeout: hasMemberTimeout,
    isUnused: (group, time, retentionMs) =>
      memberCount(group) === 0 &&
      isExpired(group, time, retentionMs) &&
      !(sparesUnread && groupSparedBy(machine.topics, group) !== undefined),
    limit: groupsPerSweepMax,
  })
}

/** Finds expired locks and delays in share groups that no client is fetching from, and unused share groups. */
export function sweepShareGroupsOnce(options: GroupSweepOptions): Promise<number> {
  const { machine, sparesUnread } = options
  return sweepOnce(options, machine.shares.registry.byName.values(), {
    type: 'sweepShareGroups',
    costOf: ({ partitions }) => 1 + partitions.size,
    hasTimeout: (group, time) => dueOf(group) <= time,
    isUnused: (group, time, retentionMs) =>
      time - group.usedAt >= retentionMs &&
      !machine.shares.isPermanent(group) &&
      !(sparesUnread && queueSparedBy(machine.topics, group) !== undefined),
    limit: shareGroupsPerSweepMax,
  })
}

/** Finds groups and queues with offsets in topics that they left long ago, or with an outdated error. */
export async function sweepGroupStatusOnce(options: GroupSweepOptions): Promise<number> {
  const { clock, isLeader, machine, now, propose } = options
  if (!isLeader()) return 0
  const time = now()
  const retentionMs = effectiveRetention(options, time)
  const due: string[] = []
  const slicer = new TimeSlicer(clock, scanLimits)
  for (const { registry } of [machine.groups, machine.shares])
    for (const group of registry.byName.values()) {
      if (slicer.step(1 + (group.leftAt?.size ?? 0))) await slicer.next()
      const isDue =
        expiredTopics(group, time, retentionMs).length > 0 ||
        hasOutdatedError(machine.topics, group, time, retentionMs)
      if (isDue && due.length < shareGroupsPerSweepMax) due.push(group.name)
    }
  const command = {
    type: 'sweepGroupStatus',
    retentionMs: effectiveRetention(options, now()),
  } as const
  await Promise.all(due.map(group => propose({ ...command, group })))
  return due.length
}

/** Removes API keys some time after they expire, so that short-lived keys do not accumulate, and old revocations. */
export async function sweepTokensOnce(context: TaskContext): Promise<number> {
  const { machine, now, isLeader, propose } = context
  if (!isLeader()) return 0
  const time = now() - downtimeMs(context)
  const ids: string[] = []
  for (const key of machine.security.registry.apiKeys()) {
    if (isRemovable(key, time)) ids.push(key.id)
    if (ids.length >= tokensPerSweepMax) break
  }
  if (ids.length > 0) await propose({ type: 'sweepTokens', ids })
  const expired: (readonly [string, string])[] = []
  for (const revocation of machine.security.registry.revocations.all())
    if (hasExpired(revocation, time)) expired.push([revocation.minter, revocation.subject])
  for (let at = 0; at < expired.length; at += revocationsPerCommandMax) {
    const revocations = expired.slice(at, at + revocationsPerCommandMax)
    await propose({ type: 'sweepTokens', ids: [], revocations })
  }
  return ids.length + expired.length
}

/** Removes producers that have been idle for `idleMs` (Kafka's producer.id.expiration.ms). */
export async function sweepProducersOnce(
  context: Pick<TaskContext, 'machine' | 'propose' | 'downtime'>,
  idleMs: number,
): Promise<number> {
  const { machine, propose } = context
  const time = machine.logTime - downtimeMs(context)
  const idle: number[] = []
  for (const producer of machine.producers.all())
    if (machine.producers.isIdle(producer, time, idleMs)) idle.push(producer.id)
  for (let at = 0; at < idle.length; at += idsPerCommandMax)
    await propose({ type: 'expireProducers', ids: idle.slice(at, at + idsPerCommandMax), idleMs })
  return idle.length
}

/** Aborts timed-out transactions, which hold back the last stable offset. @returns the number aborted */
export async function abortOverdueOnce(context: TaskContext): Promise<number> {
  const { machine, now, isLeader, propose } = context
  if (!isLeader()) return 0
  const time = now()
  let aborted = 0
  const overdue = [...machine.transactions.registry.open()].filter(each => deadlineOf(each) <= time)
  for (const { number: transaction, transactionalId } of overdue) {
    const target = { transactionalId, transaction, isOverdue: true }
    if ((await propose({ type: 'abortTransaction', ...target })).ok) aborted++
  }
  return aborted
}

function hasMemberTimeout(group: Group, time: number): boolean {
  for (const { detachedAt, sessionTimeoutMs } of group.members.values())
    if (detachedAt !== undefined && time - detachedAt >= sessionTimeoutMs) return true
  for (const { owner, revokedAt } of group.claims.values()) {
    const member = owner === undefined ? undefined : group.members.get(owner)
    if (revokedAt !== undefined && member !== undefined)
      if (time - revokedAt >= member.rebalanceTimeoutMs) return true
  }
  return false
}

/** Clients could not use their groups while the broker was down, so no group expires shortly after startup. */
export function effectiveRetention(options: GroupSweepOptions, time: number): number {
  const { machine, retentionMs, startedAt } = options
  // The same applies after a correction of the time, which may also be before `startedAt`.
  const correctedAt = machine.time.corrections.all.at(-1)?.to ?? startedAt
  const sinceMs = Math.min(Math.abs(time - startedAt), Math.abs(time - correctedAt))
  const isInGracePeriod = sinceMs < Math.min(startupGraceMs, retentionMs)
  return isInGracePeriod ? Number.MAX_SAFE_INTEGER : retentionMs + downtimeMs(options)
}

interface Sweep<G> {
  readonly type: 'sweepGroups' | 'sweepShareGroups'
  /** The cost of checking a group; see `scanLimits`. */
  readonly costOf: (group: G) => number
  readonly hasTimeout: (group: G, time: number) => boolean
  readonly isUnused: (group: G, time: number, retentionMs: number) => boolean
  readonly limit: number
}

/** Proposes the sweep of up to `limit` groups that are due. Yields to the event loop during the scan. */
async function sweepOnce<G extends { readonly name: string }>(
  options: GroupSweepOptions,
  groups: Iterable<G>,
  { type, costOf, hasTimeout, isUnused, limit }: Sweep<G>,
): Promise<number> {
  const { clock, isLeader, now, propose } = options
  if (!isLeader()) return 0
  const time = now()
  const retentionMs = effectiveRetention(options, time)
  const [unused, timedOut]: [string[], string[]] = [[], []]
  let characters = 0
  const slicer = new TimeSlicer(clock, scanLimits)
  for (const group of groups) {
    if (slicer.step(costOf(group))) await slicer.next()
    if (isUnused(group, time, retentionMs)) unused.push(group.name)
    else if (hasTimeout(group, time)) timedOut.push(group.name)
    else continue
    characters += group.name.length
    if (unused.length + timedOut.length >= limit || characters >= nameCharactersPerSweepMax) break
  }
  // Apply knows nothing of spared groups, so it gets no retention for those that only have a timeout.
  if (timedOut.length > 0)
    await propose({ type, groups: timedOut, retentionMs: Number.MAX_SAFE_INTEGER })
  // The clock may have jumped during the scan, so this computes the retention again.
  if (unused.length > 0)
    await propose({ type, groups: unused, retentionMs: effectiveRetention(options, now()) })
  return unused.length + timedOut.length
}
