// Offsets, transactions and group administration, with a member of each group protocol.

import { metadata } from '../../../../../wire/kafka/messages/cluster.ts'
import { consumerGroupHeartbeat } from '../../../../../wire/kafka/messages/consumer-groups.ts'
import {
  deleteGroups,
  joinGroup,
  leaveGroup,
  listGroups,
} from '../../../../../wire/kafka/messages/groups.ts'
import {
  offsetCommit,
  offsetDelete,
  offsetFetch,
} from '../../../../../wire/kafka/messages/offsets.ts'
import {
  addOffsetsToTxn,
  txnOffsetCommit,
} from '../../../../../wire/kafka/messages/transactions.ts'
import {
  beatOf,
  type Committer,
  type GroupProtocol,
  groupProtocols,
  handOver,
  joinWith,
  leaveWith,
} from '../../../../support/kafka/members.ts'
import type { Side } from '../../../../support/kafka/side.ts'
import { end, joinOf, transactional } from '../../../../support/kafka/steps.ts'
import { type Case, type Suite, suite } from '../suite.ts'

type Change = (member: Committer) => Partial<Committer>

const committers: Readonly<Record<string, Change>> = {
  'a member': () => ({}),
  'a member without its instance id': () => ({ instanceId: null }),
  'a newer epoch': ({ generationOrEpoch }) => ({ generationOrEpoch: generationOrEpoch + 1 }),
  'an older epoch': ({ generationOrEpoch }) => ({ generationOrEpoch: generationOrEpoch - 1 }),
  'a member without an epoch': () => ({ generationOrEpoch: -1 }),
  'an unknown member': () => ({ memberId: 'made-up', instanceId: null }),
  'an unknown member with the instance id': () => ({ memberId: 'made-up' }),
  'an unknown instance id': () => ({ instanceId: 'made-up' }),
  'no member': () => ({ memberId: '', generationOrEpoch: -1, instanceId: null }),
}

function offsets(side: Side, ...partitions: readonly number[]) {
  const rows = partitions.map(index => ({ index, offset: 999, leaderEpoch: 0, metadata: 'here' }))
  return [{ ...side.found.full, partitions: rows }]
}

async function fetchBack(side: Side, groupId: string): Promise<void> {
  const query = [side.found.full, side.found.fresh].map(({ name }) => ({ name, partitions: [0] }))
  const request = { groupId, topics: query, requireStable: true }
  await side.requestUntil(offsetFetch, request, 7, ({ topics }) =>
    topics.every(({ partitions }) => partitions.every(({ errorCode }) => errorCode === 0)),
  )
}

async function listed(side: Side, groupId: string): Promise<void> {
  const { groups } = await side.prepare(listGroups, { states: [], types: [] }, 5)
  side.note('ListGroups', { groups: groups.filter(group => group.groupId === groupId) })
}

async function inTransaction(side: Side, groupId: string) {
  const producer = await transactional(side)
  await side.prepare(addOffsetsToTxn, { ...producer, groupId }, 3)
  return producer
}

function suitesOf(protocol: GroupProtocol): readonly Suite[] {
  /** A case for each change, in a group with one static member. */
  const cases = (
    changes: Readonly<Record<string, Change>>,
    run: (side: Side, changed: Committer, member: Committer) => Promise<unknown>,
  ): Suite['cases'] =>
    Object.fromEntries(
      Object.entries(changes).map(([name, change]): [string, Case] => [
        `${name} (${protocol})`,
        async side => {
          const member = await joinWith(side, protocol, 'one')
          await run(side, { ...member, ...change(member) }, member)
        },
      ]),
    )
  const one = (name: string, run: Parameters<typeof cases>[1]) => cases({ [name]: () => ({}) }, run)
  return [
    suite(offsetCommit, {
      ...cases(committers, async (side, committer) => {
        // Clients of the consumer protocol use version 9 and later.
        if (protocol === 'consumer' && side.version < 9) return
        await side.request(offsetCommit, { ...committer, topics: offsets(side, 0) })
        await fetchBack(side, committer.groupId)
      }),
      ...one('a member that has left, then no member', async (side, member) => {
        await leaveWith(side, protocol, member)
        await side.request(offsetCommit, { ...member, topics: offsets(side, 0) })
        const nonMember = { groupId: member.groupId, memberId: '', generationOrEpoch: -1 }
        await side.request(offsetCommit, { ...nonMember, topics: offsets(side, 0) })
        await listed(side, member.groupId)
      }),
    }),
    suite(
      txnOffsetCommit,
      cases(committers, async (side, committer) => {
        const producer = await inTransaction(side, committer.groupId)
        await side.request(txnOffsetCommit, { ...producer, ...committer, topics: offsets(side, 0) })
        await end(side, producer, true)
        await fetchBack(side, committer.groupId)
      }),
    ),
    suite(
      offsetFetch,
      cases(committers, async (side, { generationOrEpoch: memberEpoch, groupId, memberId }) => {
        if (side.version < 9) return
        const group = { groupId, memberId: memberId === '' ? null : memberId, memberEpoch }
        await side.request(offsetFetch, { groups: [{ ...group, topics: null }] })
      }),
    ),
    suite(
      leaveGroup,
      cases(
        {
          'a member id': () => ({ instanceId: null }),
          'an instance id alone': () => ({ memberId: '' }),
          'both ids': () => ({}),
          'the instance id of another member': () => ({ memberId: 'made-up' }),
          'an unused instance id': () => ({ instanceId: 'made-up' }),
          'an unused member id': () => ({ memberId: 'made-up', instanceId: null }),
        },
        async (side, { groupId, instanceId, memberId }) => {
          await side.request(leaveGroup, { groupId, memberId, members: [{ memberId, instanceId }] })
          await listed(side, groupId)
        },
      ),
    ),
    suite(
      offsetDelete,
      one('a subscribed topic and another one', async (side, member) => {
        const { fresh, full } = side.found
        const topics = [full, fresh].map(({ name }) => ({
          name,
          partitions: [{ index: 0, offset: 1, metadata: '' }],
        }))
        await side.prepare(offsetCommit, { ...member, topics }, 9)
        await side.request(offsetDelete, { groupId: member.groupId, topics })
        await fetchBack(side, member.groupId)
      }),
    ),
    suite(
      deleteGroups,
      one('before and after its member leaves', async (side, member) => {
        const groupIds = [member.groupId]
        await side.request(deleteGroups, { groupIds })
        await leaveWith(side, protocol, member)
        await listed(side, member.groupId)
        await side.request(deleteGroups, { groupIds })
        await listed(side, member.groupId)
      }),
    ),
  ]
}

export const bothProtocols = groupProtocols.flatMap(suitesOf)

const fenced =
  (change: Partial<Committer>, memberEpoch?: number): Case =>
  async side => {
    const member = await joinWith(side, 'consumer', 'one')
    const beat = beatOf({ ...member, ...change }, memberEpoch ?? member.generationOrEpoch)
    await side.request(consumerGroupHeartbeat, beat)
  }

export const consumerProtocol = [
  suite(consumerGroupHeartbeat, {
    'an unknown member with an instance id that is taken': fenced({ memberId: 'made-up' }),
    'an unknown member that leaves with such an id': fenced({ memberId: 'made-up' }, -1),
    'a member with an unknown instance id': fenced({ instanceId: 'made-up' }),
    'commits after a partition has moved': async side => {
      const before = await joinWith(side, 'consumer')
      const { epochWhileRevoking, kept, member, released } = await handOver(side, before)
      const producer = await inTransaction(side, member.groupId)
      const codes = []
      for (const committer of [member, before])
        for (const partitions of [[kept], [released], [kept, released]]) {
          const request = { ...producer, ...committer, topics: offsets(side, ...partitions) }
          for (const { topics } of [
            await side.prepare(offsetCommit, request, 9),
            await side.prepare(txnOffsetCommit, request, 3),
          ])
            codes.push(topics[0]?.partitions.map(({ errorCode }) => errorCode).join())
        }
      await end(side, producer, false)
      const isHeld = epochWhileRevoking === before.generationOrEpoch
      side.note('OffsetCommit', { codes: codes.join(' '), isHeld })
    },
  }),
  suite(joinGroup, {
    'an empty group id and a wrong timeout': side =>
      side.request(joinGroup, { ...joinOf(side, ''), sessionTimeoutMs: 1 }),
  }),
  suite(metadata, {
    'the metadata topic, which may be created': side =>
      side.request(metadata, {
        topics: [{ name: '__cluster_metadata' }],
        allowAutoTopicCreation: true,
      }),
  }),
]
