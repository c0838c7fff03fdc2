// Groups with several members, and groups of one protocol accessed through the APIs of the other.

import { setTimeout as sleep } from 'node:timers/promises'
import { consumerGroupHeartbeat } from '../../../../../wire/kafka/messages/consumer-groups.ts'
import {
  deleteGroups,
  describeGroups,
  joinGroup,
  leaveGroup,
  listGroups,
  syncGroup,
} from '../../../../../wire/kafka/messages/groups.ts'
import { offsetCommit, offsetDelete } from '../../../../../wire/kafka/messages/offsets.ts'
import type { Side } from '../../../../support/kafka/side.ts'
import { joinOf, member, untilRebalancing } from '../../../../support/kafka/steps.ts'
import { suite } from '../suite.ts'
import { settled } from './consumer-groups.ts'

/** Two members of a classic group, the first being the leader. `offers` lists the protocols of each. */
async function two(side: Side, offers: readonly (readonly string[])[]) {
  const groupId = `${side.own}-group`
  const [ofFirst = [], ofSecond = []] = offers
  const first = await member(side, groupId, { protocols: ofFirst })
  const other = side.other()
  const second = other.prepare(joinGroup, joinOf(side, groupId, { protocols: ofSecond }), 3)
  await untilRebalancing(side, groupId, first)
  const again = joinOf(side, groupId, { memberId: first.memberId, protocols: ofFirst })
  const leader = await side.prepare(joinGroup, again, 3)
  return { groupId, leader, follower: await second, other }
}

const range = ['range']
const common = { protocolType: 'consumer', protocolName: 'range' }

export const groupsOfTwo = [
  suite(joinGroup, {
    'two members with one protocol in common': async side => {
      const { leader } = await two(side, [['range', 'sticky'], ['sticky']])
      side.note('JoinGroup', { protocolName: leader.protocolName, members: leader.members.length })
    },
  }),
  suite(syncGroup, {
    'two members': async side => {
      const { follower, groupId, leader, other } = await two(side, [range, range])
      const { generationId } = leader
      const assignments = [leader, follower].map(({ memberId }, i) => ({
        memberId,
        assignment: Buffer.from([i]),
      }))
      const all = { ...common, groupId, generationId }
      const query = { ...all, memberId: follower.memberId, assignments: [] }
      const second = other.request(syncGroup, query)
      await side.request(syncGroup, { ...all, memberId: leader.memberId, assignments })
      await second
      side.note('JoinGroup', { leader: leader.memberId, memberId: follower.memberId })
      await side.request(describeGroups, { groupIds: [groupId] }, 5)
    },
    'a follower while others join': async side => {
      const { follower, groupId, leader, other } = await two(side, [range, range])
      await side.prepare(leaveGroup, { groupId, memberId: leader.memberId }, 2)
      const { generationId, memberId } = follower
      const query = { ...common, groupId, generationId, memberId, assignments: [] }
      await other.request(syncGroup, query)
    },
  }),
  suite(describeGroups, {
    'a group of the other kind': async side => {
      await settled(side)
      await side.request(describeGroups, { groupIds: [`${side.own}-group`] })
    },
  }),
  suite(listGroups, {
    'a group of the other kind': async side => {
      await settled(side)
      const response = await side.prepare(listGroups, { states: [], types: [] }, side.version)
      const groups = response.groups.filter(({ groupId }) => groupId === `${side.own}-group`)
      side.note('ListGroups', { ...response, groups })
    },
  }),
  suite(deleteGroups, {
    'a group of the other kind, with a member': async side => {
      await settled(side)
      await side.request(deleteGroups, { groupIds: [`${side.own}-group`] })
    },
  }),
  suite(joinGroup, {
    'a group of the other kind': async side => {
      await settled(side)
      await side.request(joinGroup, joinOf(side, `${side.own}-group`))
    },
  }),
  suite(offsetCommit, {
    'a non-member, to a group of the other kind': async side => {
      await settled(side)
      const partitions = [{ index: 0, offset: 3, metadata: '' }]
      const topics = [{ ...side.found.full, partitions }]
      const who = { generationOrEpoch: -1, memberId: '' }
      await side.request(offsetCommit, { groupId: `${side.own}-group`, ...who, topics })
    },
  }),
  suite(offsetDelete, {
    'a topic that a member of the other kind reads': async side => {
      await settled(side)
      const topics = [{ name: side.found.full.name, partitions: [{ index: 0 }] }]
      await side.request(offsetDelete, { groupId: `${side.own}-group`, topics })
    },
  }),
  suite(consumerGroupHeartbeat, {
    'a second member': async side => {
      const { memberEpoch, memberId } = await settled(side)
      const groupId = `${side.own}-group`
      const usual = { instanceId: null, rackId: null, serverAssignor: null }
      const subscribedTopicNames = [side.found.full.name]
      const joining = {
        ...usual,
        groupId,
        rebalanceTimeoutMs: 5000,
        subscribedTopicNames,
        topics: [],
      }
      const second = { ...joining, memberId: 'BBBBBBBBBBBBBBBBBBBBBB', memberEpoch: 0 }
      await side.prepare(consumerGroupHeartbeat, second, 1)
      // The first member must release some partitions.
      const kept = { ...usual, rebalanceTimeoutMs: -1, subscribedTopicNames: null, topics: null }
      for (let tries = 0; tries < 100; tries++) {
        const beat = { ...kept, groupId, memberId, memberEpoch }
        const response = await side.prepare(consumerGroupHeartbeat, beat, side.version)
        const partitions = response.assignment?.topics.flatMap(topic => topic.partitions)
        if (partitions !== undefined) {
          side.note('ConsumerGroupHeartbeat', { kept: partitions.length })
          return
        }
        await sleep(50)
      }
      side.note('ConsumerGroupHeartbeat', { kept: 'all' })
    },
  }),
]
