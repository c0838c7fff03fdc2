// Scripts of groups. One script acts for all members of a group, so that rebalances usually complete.

import { joinGroup } from '../../../../../wire/kafka/messages/groups.ts'
import { offsetCommit, offsetFetch } from '../../../../../wire/kafka/messages/offsets.ts'
import type { Commit } from '../operations/offsets.ts'
import type { Step } from '../step.ts'
import type { Choices, Script } from './choices.ts'

const memberCount = 3

export function commitOf(random: Choices, group: number, isMember: boolean): Commit {
  // In Kafka, a non-member's rejected commit creates a group that stays invisible until any group is next written.
  const lengthMax = isMember ? 4097 : 4096
  const offsets = random.partitions(2).map(at => ({
    at,
    offset: random.oneIn(30) ? -1 : random.below(1000),
    leaderEpoch: random.pick([-1, -1, 0, 3]),
    metadataLength: random.oneIn(20)
      ? Math.min(lengthMax, random.between(4096, 4097))
      : random.between(-1, 2),
  }))
  const member = isMember ? random.pick([0, 0, 1, 2]) : null
  return { group, member, offsets, ...wrongGeneration(random) }
}

function wrongGeneration(random: Choices) {
  return random.rarely(6, { generation: random.pick(['stale', 'future'] as const) })
}

function subscription(random: Choices): readonly number[] {
  return random.pick([[0], [0], [0, 1], [0, 1], [1, 0], [1]])
}

export function* classicGroup(random: Choices, group: number): Script {
  const members = Array.from({ length: memberCount }, (_, member) => {
    const join = random.version(joinGroup)
    const instance = join >= 5 && random.oneIn(3) ? random.below(2) : null
    const protocols = random.pick([
      ['range'],
      ['range'],
      ['range', 'roundrobin'],
      ['roundrobin', 'range'],
    ])
    // It cannot join a group with a member that has only `range`.
    const isOdd = member === 2 && random.oneIn(6)
    return {
      member,
      join,
      instance,
      protocols: isOdd ? ['roundrobin'] : protocols,
      topics: subscription(random),
    }
  })
  const active = new Set<(typeof members)[number]>()
  // The other APIs are in the versions of the same client release.
  const using = ({ join, member }: (typeof members)[number], last: number) => {
    return { group, member, version: join >= 5 ? Math.min(last, join - 2) : Math.min(2, join) }
  }
  const join = ({ join: version, member, protocols, topics }: (typeof members)[number]) => {
    const protocolType = random.oneIn(40) ? 'connect' : 'consumer'
    const offered = random.oneIn(200) ? ['roundrobin'] : protocols
    return { op: 'join', version, group, member, protocolType, protocols: offered, topics } as const
  }
  const stale = () => random.rarely(10, { isStale: true })
  for (;;) {
    const one = active.size === 0 ? (members[0] as (typeof members)[number]) : random.pick(members)
    if (!active.has(one) || (one.instance !== null && random.oneIn(2))) {
      yield { ...join(one), start: { instance: one.instance } }
      if (one.join >= 4 && one.instance === null && !random.oneIn(10)) yield join(one)
      active.add(one)
    } else if (random.oneIn(2)) {
      const byInstanceId =
        one.instance === null ? undefined : random.rarely(2, { byInstanceId: true })
      yield { op: 'leave', ...using(one, 5), ...byInstanceId }
      active.delete(one)
    } else {
      if (random.oneIn(2)) one.topics = subscription(random)
      yield join(one)
    }
    for (const each of active) {
      if (random.oneIn(3)) yield { op: 'heartbeat', ...using(each, 4), ...stale() }
      if (random.oneIn(6)) yield offsetStep(random, group, true)
      if (each !== one && !random.oneIn(10)) yield join(each)
    }
    if (random.oneIn(5)) yield offsetStep(random, group, true)
    for (const each of random.oneIn(2) ? [...active] : [...active].reverse()) {
      if (!random.oneIn(10)) yield { op: 'sync', ...using(each, 5), ...stale() }
    }
    if (random.oneIn(2)) yield { op: 'heartbeat', ...using(random.pick(members), 4), ...stale() }
    while (random.oneIn(2)) yield offsetStep(random, group, true)
    if (random.oneIn(3)) yield { op: 'describeGroup', version: random.below(7), group }
  }
}

export function* consumerGroup(random: Choices, group: number): Script {
  const assignor = random.pick([null, null, 'uniform', 'range'])
  const hasStaticMembers = random.oneIn(2)
  const active = new Set<number>()
  for (let incarnation = 0; ; incarnation++) {
    const member = active.size === 0 ? 0 : random.below(memberCount)
    const sender = { group, member }
    if (!active.has(member) || random.oneIn(hasStaticMembers ? 30 : 8)) {
      const instance = hasStaticMembers && random.oneIn(2) ? random.below(2) : null
      const fields = { version: random.below(2), instance, assignor, incarnation }
      yield { op: 'consumerJoin', ...sender, ...fields, topics: subscription(random) }
      active.add(member)
    } else if (random.oneIn(2)) {
      yield { op: 'consumerLeave', ...sender, ...random.rarely(3, { isFinal: true }) }
      active.delete(member)
    } else yield { op: 'consumerSubscribe', ...sender, topics: subscription(random) }
    if (random.oneIn(3)) {
      const future = random.rarely(4, { isFuture: true })
      yield { op: 'consumerHeartbeat', group, member: random.below(memberCount), ...future }
    }
    if (!random.oneIn(3)) yield { op: 'reconcile', group }
    while (random.oneIn(2)) yield offsetStep(random, group, true)
  }
}

export function* groupAdministrator(random: Choices): Script {
  for (;;) {
    const group = random.below(2)
    yield offsetStep(random, group, false)
    yield random.pick<Step>([
      { op: 'describeGroup', version: random.below(7), group },
      {
        op: 'listGroups',
        version: random.below(6),
        types: random.pick([[], ['classic'], ['Consumer']]),
      },
      { op: 'deleteGroup', version: random.below(3), group },
      { op: 'deleteOffsets', group, partitions: random.partitions(2) },
    ])
  }
}

function offsetStep(random: Choices, group: number, isMember: boolean): Step {
  if (!random.oneIn(3)) {
    const version = random.version(offsetCommit, 9)
    return { op: 'commitOffsets', version, ...commitOf(random, group, isMember) }
  }
  return {
    op: 'fetchOffsets',
    version: random.version(offsetFetch, 9),
    group,
    partitions: random.oneIn(2) ? [] : random.partitions(3),
    requireStable: random.oneIn(2),
    member: isMember ? random.below(memberCount) : null,
    ...wrongGeneration(random),
  }
}
