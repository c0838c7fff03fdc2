// ShareGroupHeartbeat, ShareFetch, ShareAcknowledge.

import {
  shareAcknowledge,
  shareFetch,
  shareGroupHeartbeat,
} from '../../../../../wire/kafka/messages/share.ts'
import {
  type Ack,
  acquire,
  fetchLimits,
  leaveShareGroup,
  type ShareMember,
  sessionOf,
  shareBeatOf,
  shareMember,
  shareMemberId,
} from '../../../../support/kafka/share-steps.ts'
import type { Side } from '../../../../support/kafka/side.ts'
import { coordinatorOf, member, wrongTopicId } from '../../../../support/kafka/steps.ts'
import { type Case, suite } from '../suite.ts'

const [gap, accept, release, reject, renew] = [0, 1, 2, 3, 4]

type Step = (side: Side, member: ShareMember) => Promise<unknown>

const joined =
  (step: Step, config?: Readonly<Record<string, string>>): Case =>
  async side =>
    step(side, await shareMember(side, config))

/** The member has locked offsets 0 to 4, and its session's next epoch is 1. */
const holding = (step: Step, config?: Readonly<Record<string, string>>): Case =>
  joined(async (side, member) => {
    await acquire(side, member, side.version)
    await step(side, member)
  }, config)

const firstBeat =
  (fields: Partial<ReturnType<typeof shareBeatOf>>): Case =>
  async side => {
    await coordinatorOf(side, side.own)
    const beat = shareBeatOf(side.own, shareMemberId(1), 0, ['none-at-all'])
    await side.request(shareGroupHeartbeat, { ...beat, ...fields })
  }

const nextBeat =
  (epochOf: (epoch: number) => number, memberId?: string): Step =>
  (side, member) =>
    side.request(
      shareGroupHeartbeat,
      shareBeatOf(member.groupId, memberId ?? member.memberId, epochOf(member.memberEpoch)),
    )

export const heartbeatSuite = suite(shareGroupHeartbeat, {
  'an unknown topic': firstBeat({}),
  'no subscription': firstBeat({ subscribedTopicNames: null }),
  'an empty subscription': firstBeat({ subscribedTopicNames: [] }),
  'no member id': firstBeat({ memberId: '' }),
  'an empty group id': firstBeat({ groupId: '' }),
  'an empty rack': firstBeat({ rackId: '' }),
  'an epoch without having joined': firstBeat({ memberEpoch: 3 }),
  'an epoch below -1': firstBeat({ memberEpoch: -2 }),
  'a group with a classic member': async side => {
    await member(side, side.own)
    await firstBeat({})(side)
  },
  'a heartbeat': joined(nextBeat(epoch => epoch)),
  'a future epoch': joined(nextBeat(epoch => epoch + 50)),
  'an unknown member': joined(nextBeat(epoch => epoch, shareMemberId(9))),
  'joining again': joined((side, { groupId, topic }) =>
    side.request(shareGroupHeartbeat, shareBeatOf(groupId, shareMemberId(1), 0, [topic.name])),
  ),
  leaving: joined(nextBeat(() => -1)),
  'a heartbeat after leaving': joined(async (side, member) => {
    await leaveShareGroup(side, member)
    await nextBeat(epoch => epoch)(side, member)
  }),
})

function fetch(
  side: Side,
  member: ShareMember,
  epoch: number,
  acks: readonly Ack[] = [],
  fields = {},
) {
  return side.request(
    shareFetch,
    { ...fetchLimits, ...sessionOf(member, epoch, ...acks), ...fields },
    side.version,
  )
}

const firstFetch = (fields = {}): Case =>
  joined((side, member) => fetch(side, member, 0, [], { maxWaitMs: 8000, ...fields }))

export const fetchSuite = suite(shareFetch, {
  'the first records': firstFetch(),
  'fewer records than a batch has': firstFetch({ maxRecords: 2, batchSize: 2 }),
  'a strict record limit': firstFetch({ maxRecords: 2, batchSize: 2, acquireMode: 1 }),
  'one byte': firstFetch({ maxBytes: 1 }),
  'no member id': firstFetch({ memberId: null }),
  'no group id': firstFetch({ groupId: null }),
  'a configured lock duration': joined(
    (side, member) => fetch(side, member, 0, [], { maxWaitMs: 8000 }),
    { 'share.record.lock.duration.ms': '20000' },
  ),
  'an unknown topic id': joined((side, member) =>
    fetch(side, { ...member, topic: { name: '', topicId: wrongTopicId } }, 0),
  ),
  'an unknown partition': joined((side, member) =>
    fetch(side, member, 0, [], {
      topics: [{ topicId: member.topic.topicId, partitions: [{ index: 9, batches: [] }] }],
    }),
  ),
  'an epoch without a session': joined((side, member) => fetch(side, member, 1)),
  'acknowledgments in a new session': joined((side, member) =>
    fetch(side, member, 0, [[0, 0, accept]]),
  ),
  'a wrong session epoch': holding((side, member) => fetch(side, member, 5)),
  'nothing new': holding((side, member) => fetch(side, member, 1)),
  'records that another member holds': holding((side, member) =>
    fetch(side.other(), { ...member, memberId: shareMemberId(2) }, 0),
  ),
  accepting: holding((side, member) => fetch(side, member, 1, [[0, 4, accept]])),
  'accepting records that it does not hold': holding((side, member) =>
    fetch(side, member, 1, [[7, 8, accept]]),
  ),
  'closing the session': holding(async (side, member) => {
    await fetch(side, member, -1, [[0, 1, accept]])
    await fetch(side, member, 0, [], { maxWaitMs: 3000 })
  }),
})

/** Acknowledges, then shows which records are delivered again. */
const acknowledging =
  (acks: readonly Ack[], redelivers = false): Step =>
  async (side, member) => {
    const isRenewAck = acks.some(([, , ...types]) => types.includes(renew))
    const { errorCode } = await side.request(shareAcknowledge, {
      ...sessionOf(member, 1, ...acks),
      isRenewAck,
    })
    if (errorCode === 0) await fetch(side, member, 2, [], redelivers ? { maxWaitMs: 3000 } : {})
  }

export const acknowledgeSuite = suite(shareAcknowledge, {
  accept: holding(acknowledging([[0, 4, accept]])),
  release: holding(acknowledging([[0, 4, release]], true)),
  reject: holding(acknowledging([[0, 4, reject]])),
  renew: holding(acknowledging([[0, 4, renew]])),
  'renew, if the group forbids it': holding(acknowledging([[0, 4, renew]]), {
    'share.renew.acknowledge.enable': 'false',
  }),
  'a type for each offset': holding(
    acknowledging([[0, 4, accept, release, reject, gap, release]], true),
  ),
  'too few types': holding(acknowledging([[0, 4, accept, release]])),
  'no types': holding(acknowledging([[0, 4]])),
  'an unknown type': holding(acknowledging([[0, 4, 9]])),
  'a reversed range': holding(acknowledging([[4, 0, accept]])),
  'overlapping ranges': holding(
    acknowledging([
      [0, 2, accept],
      [1, 4, accept],
    ]),
  ),
  'records that it does not hold': holding(acknowledging([[7, 8, accept]])),
  'a record twice': holding(async (side, member) => {
    for (const epoch of [1, 2])
      await side.request(shareAcknowledge, sessionOf(member, epoch, [2, 2, accept]))
  }),
  'the delivery limit': holding(
    async (side, member) => {
      await acknowledging([[0, 4, release]], true)(side, member)
      await side.request(shareAcknowledge, sessionOf(member, 3, [0, 4, release]))
      await fetch(side, member, 4)
    },
    { 'share.delivery.count.limit': '2' },
  ),
  'epoch 0': holding((side, member) =>
    side.request(shareAcknowledge, sessionOf(member, 0, [0, 4, accept])),
  ),
  'a wrong session epoch': holding((side, member) =>
    side.request(shareAcknowledge, sessionOf(member, 5, [0, 4, accept])),
  ),
  'no session': joined((side, member) =>
    side.request(shareAcknowledge, sessionOf(member, 1, [0, 4, accept])),
  ),
  'closing the session': holding((side, member) =>
    side.request(shareAcknowledge, sessionOf(member, -1, [0, 4, accept])),
  ),
})
