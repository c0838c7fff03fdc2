// Notifies a group's members of the disconnected ones, whose partitions nobody reads (protocol.md 10.2).
//
// The broker cannot tell a crash from a network partition, so it keeps such a member until its session times out. A
// member on the same machine can tell (wire/transport/process-tag.ts), and removes it. If none does, the members get a
// warning. A check takes time linear in the size of the group, however many members have disconnected.

import { pluralize } from '../../../wire/text/plural.ts'
import type { BrokerCore } from '../../core/api.ts'
import type { Timers } from '../../core/host/timers.ts'
import type { Group, Member } from '../../core/state/groups/group.ts'
import {
  closeOnExit,
  type DisconnectNotice,
  describeWait,
  identifyMachine,
} from './disconnect-notice.ts'

/** Times are numbers of the group's checks. */
interface Listener {
  readonly memberId: string
  readonly notify: (notice: DisconnectNotice) => void
  readonly joinedAt: number
  /** It has been warned of the disconnects up to this time. */
  warnedUpTo: number
}

interface WatchedGroup {
  readonly listeners: Set<Listener>
  checks: number
  /** The check that first saw each disconnected member, oldest first. */
  readonly disconnects: Map<Member, number>
}

const checkMs = 1000
/** Leaves time for a reconnect with the SDK's default backoff. */
const checksBeforeWarning = 3
const idsPerNoticeMax = 100

export class DisconnectedMembers {
  private readonly broker: Pick<BrokerCore, 'group' | 'now'>
  private readonly timers: Timers
  private readonly groups = new Map<string, WatchedGroup>()

  constructor(broker: Pick<BrokerCore, 'group' | 'now'>, timers: Timers) {
    this.broker = broker
    this.timers = timers
  }

  /** @returns a function that stops the notices */
  watch(name: string, memberId: string, notify: Listener['notify']): () => void {
    const { checks, listeners } = this.groups.getOrInsertComputed(name, () => {
      const watched: WatchedGroup = { listeners: new Set(), checks: 0, disconnects: new Map() }
      this.timers.after(checkMs, () => this.check(name, watched))
      return watched
    })
    const listener = { memberId, notify, joinedAt: checks, warnedUpTo: 0 }
    listeners.add(listener)
    return () => listeners.delete(listener)
  }

  private check(name: string, watched: WatchedGroup): void {
    const { disconnects, listeners } = watched
    if (listeners.size === 0) {
      this.groups.delete(name)
      return
    }
    this.timers.after(checkMs, () => this.check(name, watched))
    const group = this.broker.group(name)
    if (group === undefined) return
    watched.checks++
    // While this broker replaces its session, the log counts its members as disconnected.
    const local = new Set([...listeners].map(({ memberId }) => memberId))
    const isDisconnected = ({ detachedAt, id }: Member): boolean =>
      detachedAt !== undefined && !local.has(id)
    for (const member of disconnects.keys()) {
      if (group.members.get(member.id) !== member || !isDisconnected(member))
        disconnects.delete(member)
    }
    for (const member of group.members.values()) {
      if (isDisconnected(member) && !disconnects.has(member))
        disconnects.set(member, watched.checks)
    }
    if (disconnects.size === 0) return
    notifySameMachine(group, watched)
    warnWaiting(group, watched, this.broker.now)
  }
}

/** Notifies one member per machine. It is repeated, because a process can exit some time after its socket closes. */
function notifySameMachine(group: Group, { disconnects, listeners }: WatchedGroup): void {
  const byMachine = new Map<string | undefined, string[]>()
  for (const member of disconnects.keys()) {
    // A static member's partitions are reserved for its restart.
    if (member.instanceId !== undefined) continue
    const machine = identifyMachine(member.id, member.client?.host)
    if (machine !== undefined) byMachine.getOrInsertComputed(machine, () => []).push(member.id)
  }
  for (const { memberId, notify } of [...listeners].reverse()) {
    const machine = identifyMachine(memberId, group.members.get(memberId)?.client?.host)
    const ids = byMachine.get(machine)
    byMachine.delete(machine)
    if (ids !== undefined) notify({ disconnected: ids.slice(0, idsPerNoticeMax) })
  }
}

/** A static member's restart is routine, so it concerns only those that need its partitions, or are new and idle. */
function warnWaiting(
  group: Group,
  { checks, disconnects, listeners }: WatchedGroup,
  now: number,
): void {
  const { holdings } = group
  const overdue = [...disconnects]
    .map(([member, since]) => ({ member, since }))
    .filter(
      ({ member, since }) =>
        checks - since >= checksBeforeWarning && holdings.of(member.id).size > 0,
    )
  const latest = overdue.at(-1)
  if (latest === undefined) return
  const latestDynamic = overdue.findLast(({ member }) => member.instanceId === undefined)
  const byTarget = new Map(
    overdue.flatMap(entry =>
      [...holdings.of(entry.member.id)].map(({ target }) => [target, entry] as const),
    ),
  )
  for (const listener of listeners) {
    const { joinedAt, memberId, warnedUpTo } = listener
    // A new member first gets the chance to remove its predecessor.
    if (checks - joinedAt <= 1) continue
    const isNewAndIdle = joinedAt + 1 >= latest.since && holdings.of(memberId).size === 0
    const awaited = latestDynamic ?? (isNewAndIdle ? latest : byTarget.get(memberId))
    if (awaited === undefined || awaited.since <= warnedUpTo) continue
    listener.warnedUpTo = latest.since
    listener.notify({ disconnected: [], warning: describeMemberWait(group, awaited.member, now) })
  }
}

function describeMemberWait({ holdings, name }: Group, member: Member, now: number): string {
  const { client, detachedAt = now, id, instanceId, sessionTimeoutMs } = member
  const remedy =
    instanceId === undefined
      ? `${closeOnExit}, set a groupInstanceId`
      : `restart it with the groupInstanceId ${instanceId}`
  return describeWait({
    subject: `group ${name}: member ${id}`,
    client: client?.id,
    address: client?.host,
    leftMs: detachedAt + sessionTimeoutMs - now,
    held: pluralize(holdings.of(id).size, 'partition'),
    remedy: `${remedy}, or lower sessionTimeoutMs (${sessionTimeoutMs})`,
  })
}
