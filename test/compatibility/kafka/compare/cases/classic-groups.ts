// JoinGroup, SyncGroup, Heartbeat, LeaveGroup, DescribeGroups and ListGroups.

import { setTimeout as sleep } from 'node:timers/promises'
import { writeAssignment } from '../../../../../broker/core/state/groups/consumer-protocol.ts'
import type { RequestOf } from '../../../../../wire/kafka/codec/api.ts'
import {
  deleteGroups,
  describeGroups,
  heartbeat,
  joinGroup,
  leaveGroup,
  listGroups,
  syncGroup,
} from '../../../../../wire/kafka/messages/groups.ts'
import type { Loose, Side } from '../../../../support/kafka/side.ts'
import {
  coordinatorOf,
  type JoinOptions,
  joinOf,
  member,
  untilRebalancing,
} from '../../../../support/kafka/steps.ts'
import { type Case, suite } from '../suite.ts'
import { committed } from './offsets.ts'

const memberIdRequired = 79

type Join = Loose<RequestOf<typeof joinGroup>>

/** Joins the group, first obtaining a member id if the version requires one. */
async function join(side: Side, groupId: string, options: JoinOptions = {}, change: Join = {}) {
  const request = { ...joinOf(side, groupId, options), ...change }
  const first = await side.request(joinGroup, request)
  if (first.errorCode !== memberIdRequired) return first
  return side.request(joinGroup, { ...request, memberId: first.memberId })
}

const joined =
  (change: Join, options: JoinOptions = {}): Case =>
  async side => {
    const group = `${side.own}-group`
    await coordinatorOf(side, group)
    await join(side, group, options, change)
  }

export const joinGroupSuite = suite(joinGroup, {
  'the first member': joined({}),
  'a member with an instance id': joined({}, { instanceId: 'one' }),
  'a member id that was never issued': joined({}, { memberId: 'made-up' }),
  'no group': joined({ groupId: '' }),
  'no protocols': joined({ protocols: [] }),
  'no protocol type': joined({ protocolType: '' }),
  'a session timeout that is too short': joined({ sessionTimeoutMs: 10 }),
  'a session timeout that is too long': joined({ sessionTimeoutMs: 3_600_000 }),
  'a second member': async side => {
    const group = `${side.own}-group`
    const { generationId, memberId } = await member(side, group)
    const second = join(side.other(), group)
    // The first member must rejoin once the second has joined.
    await untilRebalancing(side, group, { generationId, memberId })
    await side.request(joinGroup, joinOf(side, group, { memberId }))
    await second
  },
  'a second member of another protocol': async side => {
    const group = `${side.own}-group`
    await member(side, group)
    const protocols = [{ name: 'other', metadata: Buffer.alloc(0) }]
    await join(side.other(), group, {}, { protocols })
  },
  'a second member of another type': async side => {
    const group = `${side.own}-group`
    await member(side, group)
    await join(side.other(), group, {}, { protocolType: 'connect' })
  },
  'the only member again': async side => {
    const group = `${side.own}-group`
    const { memberId } = await member(side, group)
    await join(side, group, { memberId })
  },
  'a static member that rejoins': async side => {
    const group = `${side.own}-group`
    await member(side, group, { instanceId: 'one' })
    if (side.version >= 5) await join(side, group, { instanceId: 'one' })
  },
})

interface SyncOptions {
  readonly generation?: number
  readonly change?: Loose<RequestOf<typeof syncGroup>>
}

function syncCase({ change = {}, generation = 0 }: SyncOptions): Case {
  return async side => {
    const groupId = `${side.own}-group`
    await coordinatorOf(side, groupId)
    const first = await side.prepare(joinGroup, joinOf(side, groupId), 3)
    const { memberId } = first
    const assignment = writeAssignment([{ topic: side.found.full.name, partitions: [0] }])
    const request = {
      groupId,
      generationId: first.generationId + generation,
      memberId,
      assignments: [{ memberId, assignment }],
      protocolType: 'consumer',
      protocolName: 'range',
      ...change,
    }
    await side.request(syncGroup, request)
    await side.request(syncGroup, { ...request, assignments: [] })
  }
}

export const syncGroupSuite = suite(syncGroup, {
  'the leader': syncCase({}),
  'the next generation': syncCase({ generation: 1 }),
  'the previous generation': syncCase({ generation: -1 }),
  'an unknown member': syncCase({ change: { memberId: 'made-up' } }),
  'an unknown group': syncCase({ change: { groupId: 'none-at-all' } }),
  'no group': syncCase({ change: { groupId: '' } }),
  'another protocol type': syncCase({ change: { protocolType: 'connect' } }),
  'another protocol': syncCase({ change: { protocolName: 'other' } }),
  'no assignments': syncCase({ change: { assignments: [] } }),
  'an unknown instance id': syncCase({ change: { instanceId: 'made-up' } }),
})

function heartbeatCase(change: Loose<RequestOf<typeof heartbeat>>, instanceId?: string): Case {
  return async side => {
    const groupId = `${side.own}-group`
    const options = instanceId === undefined ? {} : { instanceId }
    const { generationId, memberId } = await member(side, groupId, options)
    await side.request(heartbeat, { groupId, generationId, memberId, ...change })
  }
}

export const heartbeatSuite = suite(heartbeat, {
  'a member': heartbeatCase({}),
  'another generation': heartbeatCase({ generationId: 7 }),
  'no generation': heartbeatCase({ generationId: -1 }),
  'an unknown member': heartbeatCase({ memberId: 'made-up' }),
  'an unknown group': heartbeatCase({ groupId: 'none-at-all' }),
  'no group': heartbeatCase({ groupId: '' }),
  'an unknown instance id': heartbeatCase({ instanceId: 'made-up' }),
  'its instance id': heartbeatCase({ instanceId: 'one' }, 'one'),
  'an instance id with another member': heartbeatCase(
    { instanceId: 'one', memberId: 'made-up' },
    'one',
  ),
  'a member that must rejoin': async side => {
    const groupId = `${side.own}-group`
    const { generationId, memberId } = await member(side, groupId)
    const other = side.other()
    const second = other.prepare(joinGroup, joinOf(side, groupId), 3)
    await sleep(200)
    await side.request(heartbeat, { groupId, generationId, memberId })
    await second
  },
})

interface LeavingMember {
  readonly memberId?: string
  readonly instanceId?: string | null
}

/** `who` maps the actual member id to the members that the request names. */
function leaveCase(who: (memberId: string) => readonly LeavingMember[], groupId?: string): Case {
  return async side => {
    const group = `${side.own}-group`
    const { memberId } = await member(side, group, { instanceId: 'one' })
    const members = who(memberId).map(each => ({ memberId: '', instanceId: null, ...each }))
    const first = members[0]?.memberId ?? ''
    await side.request(leaveGroup, { groupId: groupId ?? group, memberId: first, members })
  }
}

export const leaveGroupSuite = suite(leaveGroup, {
  'a member': leaveCase(memberId => [{ memberId }]),
  'a member twice': leaveCase(memberId => [{ memberId }, { memberId }]),
  'an instance id': leaveCase(() => [{ instanceId: 'one' }]),
  'an instance id with its member': leaveCase(memberId => [{ instanceId: 'one', memberId }]),
  'an instance id with another member': leaveCase(() => [
    { instanceId: 'one', memberId: 'made-up' },
  ]),
  'an unknown member': leaveCase(() => [{ memberId: 'made-up' }]),
  'an unknown group': leaveCase(memberId => [{ memberId }], 'none-at-all'),
  'no group': leaveCase(memberId => [{ memberId }], ''),
  nobody: leaveCase(() => []),
})

const shown =
  (...names: readonly string[]): Case =>
  async side => {
    for (const name of names) await coordinatorOf(side, name)
    await side.request(describeGroups, { groupIds: names })
  }

export const describeGroupsSuite = suite(describeGroups, {
  'a group with a member': async side => {
    const group = `${side.own}-group`
    await member(side, group)
    await side.request(describeGroups, { groupIds: [group], includeAuthorizedOperations: true })
  },
  'a group with only offsets': async side => {
    const group = await committed(side)
    await side.request(describeGroups, { groupIds: [group] })
  },
  'a group whose member has left': async side => {
    const groupId = `${side.own}-group`
    const { memberId } = await member(side, groupId)
    await side.prepare(leaveGroup, { groupId, memberId }, 2)
    await side.request(describeGroups, { groupIds: [groupId] })
  },
  'an unknown group': shown('none-at-all'),
  'a group twice': shown('none-at-all', 'none-at-all'),
  'no name': side => side.request(describeGroups, { groupIds: [''] }),
  'no groups': shown(),
})

/** Other cases create groups concurrently. */
function listCase(states: readonly string[], types: readonly string[] = []): Case {
  return async side => {
    const group = `${side.own}-group`
    await member(side, group)
    const { groups, ...rest } = await side.prepare(listGroups, { states, types }, side.version)
    const found = groups.filter(({ groupId }) => groupId === group)
    side.note('ListGroups', { ...rest, groups: found })
  }
}

export const listGroupsSuite = suite(listGroups, {
  'all groups': listCase([]),
  'stable groups': listCase(['Stable']),
  'empty groups': listCase(['Empty']),
  'a lowercase state': listCase(['stable']),
  'a state that does not exist': listCase(['Sleeping']),
  'classic groups': listCase([], ['classic']),
  'groups of another type': listCase([], ['consumer']),
  'a type that does not exist': listCase([], ['strange']),
})

const deleted =
  (...groupIds: readonly string[]): Case =>
  async side => {
    for (const group of groupIds) await coordinatorOf(side, group)
    await side.request(deleteGroups, { groupIds })
  }

export const deleteGroupsSuite = suite(deleteGroups, {
  'a group with offsets': async side => deleted(await committed(side))(side),
  'a group with a member': async side => {
    const group = `${side.own}-group`
    await member(side, group)
    await deleted(group)(side)
  },
  'an unknown group': deleted('none-at-all'),
  'a group twice': async side => {
    const group = await committed(side)
    await deleted(group, group)(side)
  },
  'no name': side => side.request(deleteGroups, { groupIds: [''] }),
  'no groups': deleted(),
})
