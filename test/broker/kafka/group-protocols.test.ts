// Commits, transactions and group administration, with each group protocol. test/compatibility/kafka/compare checks the
// same error codes against Kafka.

import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { createSnapshot } from '../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../broker/cli/snapshot/snapshot-restore.ts'
import { connect } from '../../../client/index.ts'
import { metadata } from '../../../wire/kafka/messages/cluster.ts'
import {
  consumerGroupDescribe,
  consumerGroupHeartbeat,
} from '../../../wire/kafka/messages/consumer-groups.ts'
import {
  deleteGroups,
  describeGroups,
  joinGroup,
  leaveGroup,
  listGroups,
} from '../../../wire/kafka/messages/groups.ts'
import { offsetCommit, offsetDelete, offsetFetch } from '../../../wire/kafka/messages/offsets.ts'
import { createTopics } from '../../../wire/kafka/messages/topics.ts'
import { addOffsetsToTxn, txnOffsetCommit } from '../../../wire/kafka/messages/transactions.ts'
import { settled } from '../../compatibility/kafka/compare/cases/consumer-groups.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import {
  beatOf,
  type Committer,
  groupProtocols,
  handOver,
  joinWith,
  leaveWith,
} from '../../support/kafka/members.ts'
import type { Side, Topic } from '../../support/kafka/side.ts'
import { end, joinOf, makeTopic, transactional, write } from '../../support/kafka/steps.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { type KafkaTestBroker, startKafkaBroker } from './start-kafka-broker.ts'

let server: KafkaTestBroker
let full: Topic
let other: Topic
let side: Side
let tests = 0

beforeAll(async () => {
  server = await startKafkaBroker({ groupInitialRebalanceDelayMs: 0 })
  const admin = sideOf(server)
  full = await makeTopic(admin, 'full', 4)
  other = await makeTopic(admin, 'other')
  await write(admin, { name: full.name, index: 0 }, { count: 10 })
  admin.close()
})

beforeEach(() => {
  side = sideOf(server, { own: `test${++tests}`, full })
  return () => side.close()
})

afterAll(() => server.close())

const nonMember = { memberId: '', generationOrEpoch: -1, instanceId: null }

function offsets(offset: number, partitions: readonly number[] = [0], { name } = full) {
  const rows = partitions.map(index => ({ index, offset, leaderEpoch: 7, metadata: 'm' }))
  return [{ name, partitions: rows }]
}

type Codes = {
  readonly topics: readonly { readonly partitions: readonly { errorCode: number }[] }[]
}
const codesOf = ({ topics }: Codes): number[] =>
  topics.flatMap(({ partitions }) => partitions.map(({ errorCode }) => errorCode))

async function commit(member: Committer, topics = offsets(3)): Promise<number[]> {
  return codesOf(await side.request(offsetCommit, { ...member, topics }, 9))
}

async function stored(groupId: string, { name } = full, from = side) {
  const request = { groupId, topics: [{ name, partitions: [0] }], requireStable: true }
  return (await from.request(offsetFetch, request, 7)).topics[0]?.partitions[0]
}

async function begin(groupId: string) {
  const producer = await transactional(side)
  await side.request(addOffsetsToTxn, { ...producer, groupId }, 3)
  return {
    send: async (member: Committer, topics = offsets(3)) =>
      codesOf(await side.request(txnOffsetCommit, { ...producer, ...member, topics }, 3)),
    end: (commits: boolean) => end(side, producer, commits),
  }
}

async function listed(groupId: string, types: readonly string[] = []) {
  const { groups } = await side.request(listGroups, { states: [], types }, 5)
  return groups.find(group => group.groupId === groupId)
}

/** Exits the loop. Otherwise, closing the consumer and its client would each wait a second for the loop's body. */
async function readFirst<T>(consumer: AsyncIterable<T>): Promise<T | undefined> {
  for await (const record of consumer) return record
  return undefined
}

describe.each(groupProtocols)('a group with group.protocol=%s', protocol => {
  const staleEpoch = protocol === 'classic' ? 22 : 113

  it('stores the offset and leader epoch of a member, even beyond the end', async () => {
    const member = await joinWith(side, protocol)
    expect(await commit(member, offsets(999, [0, 1]))).toEqual([0, 0])
    expect(await stored(member.groupId)).toMatchObject({
      offset: 999,
      leaderEpoch: 7,
      metadata: 'm',
    })
  })

  it('rejects commits with another epoch, of unknown members, and of admin clients until it is empty', async () => {
    const member = await joinWith(side, protocol)
    for (const generationOrEpoch of [
      member.generationOrEpoch + 1,
      member.generationOrEpoch - 1,
      -1,
    ])
      expect(await commit({ ...member, generationOrEpoch })).toEqual([staleEpoch])
    expect(await commit({ ...member, memberId: 'made-up' })).toEqual([25])
    expect(await commit({ ...member, ...nonMember })).toEqual([25])
    expect(await stored(member.groupId)).toMatchObject({ offset: -1 })
    await leaveWith(side, protocol, member)
    expect(await commit(member)).toEqual([25])
    expect(await commit({ ...member, ...nonMember })).toEqual([0])
  })

  it('applies the offsets of a transaction when it commits', async () => {
    const member = await joinWith(side, protocol, 'one')
    for (const [commits, committer, offset, expected] of [
      [false, member, 4, { offset: -1, leaderEpoch: -1 }],
      [true, member, 5, { offset: 5, leaderEpoch: 7 }],
      [true, { ...member, ...nonMember }, 6, { offset: 6, leaderEpoch: 7 }],
    ] as const) {
      const transaction = await begin(member.groupId)
      expect(await transaction.send(committer, offsets(offset))).toEqual([0])
      expect(await stored(member.groupId)).toMatchObject({ errorCode: 88 })
      await transaction.end(commits)
      expect(await stored(member.groupId)).toMatchObject({ errorCode: 0, ...expected })
    }
  })

  it('fences the transactions of outdated, unknown and former members', async () => {
    const member = await joinWith(side, protocol)
    const transaction = await begin(member.groupId)
    for (const generationOrEpoch of [member.generationOrEpoch + 1, member.generationOrEpoch - 1])
      expect(await transaction.send({ ...member, generationOrEpoch })).toEqual([22])
    expect(await transaction.send({ ...member, memberId: 'made-up' })).toEqual([25])
    await leaveWith(side, protocol, member)
    expect(await transaction.send(member)).toEqual([25])
    // With `consumer` the client keeps its member id when it joins again.
    await joinWith(side, protocol)
    expect(await transaction.send(member)).toEqual([protocol === 'classic' ? 25 : 22])
    await transaction.end(true)
    expect(await stored(member.groupId)).toMatchObject({ offset: -1 })
  })

  it('deletes only the offsets of topics that no member subscribes to', async () => {
    const member = await joinWith(side, protocol)
    const topics = [...offsets(3), ...offsets(3, [0], other)]
    await commit(member, topics)
    const response = await side.request(offsetDelete, { groupId: member.groupId, topics }, 0)
    expect([response.errorCode, ...codesOf(response)]).toEqual([0, 86, 0])
    expect(await stored(member.groupId)).toMatchObject({ offset: 3 })
    expect(await stored(member.groupId, other)).toMatchObject({ offset: -1 })
  })

  it.each([
    ['instance id', { memberId: '' }],
    ['member id', { instanceId: null }],
  ])('lets an admin client remove a member by its %s', async (_, named) => {
    const member = await joinWith(side, protocol, 'one')
    const { groupId } = member
    const members = [
      { memberId: 'made-up', instanceId: 'one' },
      { memberId: '', instanceId: 'made-up' },
      { ...member, ...named },
    ]
    const response = await side.request(leaveGroup, { groupId, members }, 5)
    expect(response.members.map(({ errorCode }) => errorCode)).toEqual([82, 25, 0])
    expect(await commit({ ...member, instanceId: null })).toEqual([25])
  })

  it('is listed with its type, and can be deleted once it is empty, even without offsets', async () => {
    const member = await joinWith(side, protocol)
    const { groupId } = member
    const deleted = async () =>
      (await side.request(deleteGroups, { groupIds: [groupId] }, 2)).groups[0]?.errorCode
    const kind = { type: protocol, protocolType: 'consumer' }
    expect(await listed(groupId, [protocol])).toMatchObject({ ...kind, state: 'Stable' })
    expect(await deleted()).toBe(68)
    await leaveWith(side, protocol, member)
    await expect.poll(() => listed(groupId, [protocol])).toMatchObject({ ...kind, state: 'Empty' })
    const { groups } = await side.request(consumerGroupDescribe, { groupIds: [groupId] }, 1)
    expect(groups[0]?.errorCode).toBe(protocol === 'consumer' ? 0 : 69)
    expect(await deleted()).toBe(0)
    expect(await listed(groupId)).toBeUndefined()
  })

  it('is shown and administered by the SDK and in the metrics', async () => {
    const member = await joinWith(side, protocol, 'one')
    const { groupId, memberId } = member
    await commit(member)
    const { groups } = await side.request(describeGroups, { groupIds: [groupId] }, 5)
    expect(groups).toMatchObject([{ state: 'Stable', members: [{ memberId, instanceId: 'one' }] }])
    await using client = await connect(server.broker.url)
    const admin = client.admin()
    const described = await admin.describeGroup(groupId)
    expect(described.members).toMatchObject([{ memberId, groupInstanceId: 'one', attached: true }])
    expect(described.partitions[0]).toMatchObject({ offset: 3, lag: 7, memberId })
    const page = await (await fetch(`${server.broker.url.replace('ws', 'http')}/metrics`)).text()
    expect(page).toContain(`logloom_consumer_group_members{group="${groupId}"} 1`)
    expect(page).toContain(`logloom_consumer_group_commits_total{group="${groupId}"} 1`)
    const notEmpty = { code: 'GROUP_NOT_EMPTY' }
    await expect(admin.resetOffsets(groupId, { to: 'end' })).rejects.toMatchObject(notEmpty)
    await expect(admin.deleteGroup(groupId)).rejects.toMatchObject(notEmpty)
    await leaveWith(side, protocol, member)
    await expect.poll(async () => (await admin.describeGroup(groupId)).state).toBe('empty')
    await admin.resetOffsets(groupId, { to: 'end' })
    expect(await stored(groupId)).toMatchObject({ offset: 10, leaderEpoch: -1 })
    await admin.deleteGroup(groupId)
    expect(await listed(groupId)).toBeUndefined()
  })

  it('keeps the partitions of a static member across a restart, and fences the old process', async () => {
    const former = await joinWith(side, protocol, 'one')
    const { groupId } = former
    if (protocol === 'consumer') {
      await side.request(consumerGroupHeartbeat, beatOf(former, -2), 1)
      await settled(side, { memberId: 'successor', instanceId: 'one' })
    } else await joinWith(side, protocol, 'one')
    await using client = await connect(server.broker.url)
    const { members } = await client.admin().describeGroup(groupId)
    expect(members).toMatchObject([{ partitions: protocol === 'consumer' ? 4 : 2 }])
    expect(members[0]?.memberId).not.toBe(former.memberId)
    expect(await commit(former)).toEqual([protocol === 'consumer' ? 25 : 82])
  })

  it('accepts the other protocol once it is empty, and keeps its offsets', async () => {
    const member = await joinWith(side, protocol)
    const { groupId } = member
    await commit(member)
    await leaveWith(side, protocol, member)
    await expect.poll(() => listed(groupId)).toMatchObject({ state: 'Empty' })
    const next = protocol === 'classic' ? 'consumer' : 'classic'
    const successor = await joinWith(side, next)
    expect(await stored(groupId)).toMatchObject({ offset: 3 })
    expect(await commit(successor)).toEqual([0])
    expect(await listed(groupId)).toMatchObject({ type: next })
  })

  it.each([-1, 999])(
    'makes an SDK consumer apply autoOffsetReset to the offset %i',
    async offset => {
      const member = await joinWith(side, protocol)
      await commit(member, offsets(offset))
      await leaveWith(side, protocol, member)
      await expect.poll(() => listed(member.groupId)).toMatchObject({ state: 'Empty' })
      await using client = await connect(server.broker.url)
      expect((await client.admin().describeGroup(member.groupId)).partitions).toHaveLength(1)
      const options = { groupId: member.groupId, topics: [full.name] }
      await using consumer = client.consumer({ ...options, autoOffsetReset: 'earliest' })
      expect(await readFirst(consumer)).toMatchObject({ offset: 0 })
    },
  )

  it.each([
    [true, 5],
    [false, 3],
  ])(
    'hands a partition to an SDK consumer after its open transaction ends (commits: %s)',
    async (commits, offset) => {
      const member = await joinWith(side, protocol)
      await commit(member)
      const transaction = await begin(member.groupId)
      await transaction.send(member, offsets(5))
      await leaveWith(side, protocol, member)
      await expect.poll(() => listed(member.groupId)).toMatchObject({ state: 'Empty' })
      await using client = await connect(server.broker.url)
      await using consumer = client.consumer({ groupId: member.groupId, topics: [full.name] })
      const first = readFirst(consumer)
      await expect.poll(() => consumer.assignment.map(each => each.partition)).toEqual([1, 2, 3])
      await transaction.end(commits)
      expect(await first).toMatchObject({ partition: 0, offset })
    },
  )

  it('is restored from a snapshot with its leader epochs, and with offsets within their partitions', async () => {
    const member = await joinWith(side, protocol)
    await commit(member, [...offsets(999), ...offsets(-1, [0], other)])
    const folder = temporaryDirectory()
    const target = await startKafkaBroker()
    const restored = sideOf(target)
    onTestFinished(async () => {
      restored.close()
      await target.close()
    })
    const file = join(folder, 'one.snapshot')
    await connected(server.broker.url, connection => createSnapshot(connection, file, {}))
    await connected(target.broker.url, connection => restoreSnapshot(connection, file))
    expect(await stored(member.groupId, full, restored)).toMatchObject({
      offset: 10,
      leaderEpoch: 7,
    })
    expect(await stored(member.groupId, other, restored)).toMatchObject({ offset: -1 })
  })
})

describe('a member with group.protocol=consumer', () => {
  const beat = (member: Committer, more = {}) =>
    side.request(
      consumerGroupHeartbeat,
      { ...beatOf(member, member.generationOrEpoch), ...more },
      1,
    )
  const joinAs = (member: Committer, memberId: string) =>
    beat(
      { ...member, memberId, generationOrEpoch: 0 },
      { subscribedTopicNames: [full.name], topics: [] },
    )

  it('commits a partition that has moved with its current epoch, but not with the one from before', async () => {
    const before = await joinWith(side, 'consumer')
    const { epochWhileRevoking, kept, member, released } = await handOver(side, before)
    expect(epochWhileRevoking).toBe(before.generationOrEpoch)
    const both = offsets(3, [kept, released])
    const transaction = await begin(member.groupId)
    expect(await commit(before, both)).toEqual([113, 113])
    expect(await transaction.send(before, both)).toEqual([22, 22])
    expect(await commit(before, offsets(3, [kept]))).toEqual([0])
    expect(await transaction.send(before, offsets(3, [kept]))).toEqual([0])
    // Its epoch stays valid if the group advances before its next heartbeat.
    await joinAs(member, 'third')
    expect(await commit(member, both)).toEqual([0, 0])
    expect(await transaction.send(member, both)).toEqual([0, 0])
    await transaction.end(false)
  })

  it('fetches offsets only with its id and a current epoch', async () => {
    const before = await joinWith(side, 'consumer')
    const { member } = await handOver(side, before)
    const requester = [member, before, { ...member, memberId: 'made-up' }]
    const groups = requester.map(each => ({
      ...each,
      memberEpoch: each.generationOrEpoch,
      topics: null,
    }))
    const response = await side.request(offsetFetch, { groups }, 9)
    expect(response.groups.map(({ errorCode }) => errorCode)).toEqual([0, 113, 25])
  })

  it('need not acknowledge the revocation of a partition that it was never sent', async () => {
    const first = await joinWith(side, 'consumer')
    const { member } = await handOver(side, first)
    const second = { ...member, memberId: 'BBBBBBBBBBBBBBBBBBBBBB' }
    await joinAs(member, 'third')
    await joinAs(member, 'fourth')
    const revoking = () =>
      server.broker.broker.memberView(member.groupId, second.memberId)?.revoking
    expect(revoking()).toHaveLength(1)
    await beat(second)
    expect(revoking()).toEqual([])
  })

  it('is fenced if its instance id belongs to another member', async () => {
    const member = await joinWith(side, 'consumer', 'one')
    for (const generationOrEpoch of [member.generationOrEpoch, -1, -2])
      expect(await beat({ ...member, memberId: 'made-up', generationOrEpoch })).toMatchObject({
        errorCode: 82,
      })
    expect(await beat({ ...member, instanceId: 'made-up' })).toMatchObject({ errorCode: 25 })
    await beat({ ...member, generationOrEpoch: -2 })
    await joinAs(member, 'successor')
    expect(await beat({ ...member, instanceId: null })).toMatchObject({ errorCode: 82 })
  })

  it('keeps the offsets of topics that its pattern matches from being deleted', async () => {
    const member = { groupId: side.own, memberId: 'a', generationOrEpoch: 0, instanceId: null }
    await beat(member, { subscribedTopicRegex: '.*-other' })
    const topics = [...offsets(3), ...offsets(3, [0], other)]
    expect(codesOf(await side.request(offsetDelete, { groupId: side.own, topics }, 0))).toEqual([
      0, 86,
    ])
  })
})

it('JoinGroup checks the group id before the session timeout', async () => {
  const request = { ...joinOf(side, ''), sessionTimeoutMs: 1 }
  expect(await side.request(joinGroup, request, 9)).toMatchObject({ errorCode: 24 })
})

it.each(['__consumer_offsets', '__transaction_state', '__share_group_state', '__cluster_metadata'])(
  'no protocol creates the topic %s',
  async name => {
    const requested = await side.request(
      metadata,
      { topics: [{ name }], allowAutoTopicCreation: true },
      9,
    )
    expect(requested.topics[0]?.errorCode).toBe(3)
    const topics = [{ name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }]
    const created = await side.request(
      createTopics,
      { topics, timeoutMs: 5000, validateOnly: false },
      7,
    )
    expect(created.topics[0]?.errorCode).toBe(17)
    await using client = await connect(server.broker.url)
    await expect(client.admin().createTopic(name)).rejects.toMatchObject({
      code: 'INVALID_TOPIC_NAME',
    })
    await expect(client.producer().send(name, { value: 'v' })).rejects.toMatchObject({
      code: 'INVALID_TOPIC_NAME',
    })
    expect(server.broker.broker.topicByName(name)).toBeUndefined()
  },
)
