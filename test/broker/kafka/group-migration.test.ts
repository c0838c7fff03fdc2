// Running groups that change their protocol, and static members. test/compatibility/kafka/migration.ts does it with
// real clients.

import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest'
import { kafkaError } from '../../../broker/kafka/errors.ts'
import type { GroupDescription } from '../../../client/index.ts'
import { describeGroups, leaveGroup } from '../../../wire/kafka/messages/groups.ts'
import { addOffsetsToTxn, txnOffsetCommit } from '../../../wire/kafka/messages/transactions.ts'
import {
  allPartitions,
  ClassicMember,
  ConsumerMember,
  commitInInterruptedRebalance,
  memberTypes,
} from '../../compatibility/kafka/compare/cases/migration.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import type { Side, Topic } from '../../support/kafka/side.ts'
import { makeTopic, transactional } from '../../support/kafka/steps.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { type KafkaTestBroker, startKafkaBroker } from './start-kafka-broker.ts'

const { fencedInstanceId, groupIdNotFound, illegalGeneration, rebalanceInProgress } = kafkaError
const settings = { groupInitialRebalanceDelayMs: 0 }
let server: KafkaTestBroker
let full: Topic
let side: Side
let tests = 0

beforeAll(async () => {
  server = await startKafkaBroker(settings)
  const admin = sideOf(server)
  full = await makeTopic(admin, 'full', 4)
  admin.close()
})

beforeEach(() => {
  side = sideOf(server, { own: `test ${++tests}`, full })
  return () => side.close()
})

afterAll(() => server.close())

const others = (partitions: readonly number[]): readonly number[] =>
  allPartitions.filter(partition => !partitions.includes(partition))

it('moves partitions only after a cooperative member has revoked them, and converts back', async () => {
  const [classic, consumer] = [new ClassicMember(side), new ConsumerMember(side)]
  await classic.rebalance()
  expect(await consumer.heartbeat()).toBe(0)
  expect(await memberTypes(side)).toEqual([0, 1])
  expect(await classic.commit(0)).toBe(0)
  expect(await classic.heartbeat()).toBe(rebalanceInProgress)
  const kept = await classic.rebalance(allPartitions)
  const whileRevoking = classic.generationId
  await consumer.heartbeat()
  expect([kept.length, consumer.owned]).toEqual([2, []])

  expect(await classic.rebalance(kept)).toEqual(kept)
  await consumer.heartbeat()
  expect(consumer.owned).toEqual(others(kept))
  expect(await classic.heartbeat()).toBe(0)
  expect(await classic.commit(others(kept)[0] ?? 0, whileRevoking)).toBe(illegalGeneration)

  await consumer.heartbeat(-1)
  expect(await classic.heartbeat()).toBe(rebalanceInProgress)
  expect(await classic.rebalance(kept)).toEqual(allPartitions)
  expect(await classic.heartbeat()).toBe(rebalanceInProgress)
  expect(await memberTypes(side)).toBe(groupIdNotFound)
  expect(await classic.commit(0)).toBe(0)
  expect(await classic.rebalance([], { assigned: [3] })).toEqual([3])
})

it('withholds partitions that a classic member was still revoking at the conversion', async () => {
  const [classic, consumer] = [new ClassicMember(side), new ConsumerMember(side)]
  await classic.rebalance(allPartitions, { assigned: [0] })
  await consumer.heartbeat()
  await consumer.heartbeat()
  expect(consumer.owned).toEqual([])
  const kept = await classic.rebalance()
  await consumer.heartbeat()
  expect(consumer.owned).toEqual(others(kept))
})

it('does not wait for a member that left the classic group before its rebalance completed', async () => {
  const [staying, leaving] = [new ClassicMember(side), new ClassicMember(side.other())]
  await staying.rebalance()
  const joining = leaving.rebalance()
  await expect.poll(() => staying.heartbeat()).toBe(rebalanceInProgress)
  await Promise.all([staying.rebalance(), joining])
  await side.prepare(leaveGroup, leaving.identity, 2)
  await new ConsumerMember(side).heartbeat()
  await expect.poll(() => memberTypes(side)).toEqual([0, 1])
})

it('accepts a commit with the generation of a classic rebalance that was interrupted', async () => {
  expect(await commitInInterruptedRebalance(side)).toBe(0)
})

it('lets a static member change its protocol in both directions without a rebalance', async () => {
  const classic = new ClassicMember(side, 'one')
  const consumer = new ConsumerMember(side, 'A', 'one')
  await classic.rebalance()
  await consumer.heartbeat()
  expect(consumer.owned).toEqual(allPartitions)
  expect(await classic.heartbeat()).toBe(fencedInstanceId)
  await consumer.heartbeat(-2)
  expect(await new ClassicMember(side, 'one').rebalance()).toEqual(allPartitions)
})

it('rejects a second member with an instance id until the first has left', async () => {
  const first = new ConsumerMember(side, 'A', 'pod 1')
  const second = new ConsumerMember(side, 'B', 'pod 1')
  await first.heartbeat()
  const { epoch } = first
  expect(await second.heartbeat()).toBe(kafkaError.unreleasedInstanceId)
  expect(await first.heartbeat(-2)).toBe(0)
  expect(await first.heartbeat(epoch)).toBe(kafkaError.fencedMemberEpoch)
  expect(await second.heartbeat()).toBe(0)
  expect(second.owned).toEqual(allPartitions)
  expect(await first.heartbeat(epoch)).toBe(fencedInstanceId)
})

it('does not convert a group whose assignor sends data of its own', async () => {
  const classic = new ClassicMember(side)
  await classic.rebalance([], { protocol: 'stream', userData: 'tasks' })
  expect(await new ConsumerMember(side).heartbeat()).toBe(groupIdNotFound)
  expect(await classic.heartbeat()).toBe(0)
})

it('shares a group between classic and SDK members, and shows their clients', async () => {
  const classic = new ClassicMember(side)
  const { groupId } = classic
  await classic.rebalance()
  await connected(server.broker.url, async client => {
    await client.call('joinGroup', { group: groupId, memberId: 'sdk', topics: [full.name] })
    expect(await classic.heartbeat()).toBe(rebalanceInProgress)
    expect(await classic.rebalance()).toHaveLength(2)
    const producer = await transactional(side)
    await side.request(addOffsetsToTxn, { ...producer, groupId }, 3)
    const topics = [{ name: full.name, partitions: [{ index: 0, offset: 1, metadata: '' }] }]
    const committer = { ...classic.identity, generationOrEpoch: classic.generationId }
    const committed = await side.request(txnOffsetCommit, { ...producer, ...committer, topics }, 3)
    expect(committed.topics[0]?.partitions[0]?.errorCode).toBe(0)

    const described = await client.call('describeGroup', { group: groupId })
    const { members } = described as unknown as GroupDescription
    const member = { clientId: expect.stringMatching(/./), host: '127.0.0.1', partitions: 2 }
    expect(members).toMatchObject([member, member])
    const { groups } = await side.request(describeGroups, { groupIds: [groupId] }, 5)
    expect(groups[0]?.members).toMatchObject(
      members.map(({ clientId }) => ({ clientId, clientHost: '/127.0.0.1' })),
    )
  })
})

it('keeps a mixed group and its static members through a restart', async () => {
  const data = temporaryDirectory()
  const start = () => startKafkaBroker({ ...settings, loglet: 'file', data })
  let own = await start()
  onTestFinished(async () => {
    side.close()
    await own.close()
  })
  const admin = sideOf(own)
  const topic = await makeTopic(admin, 'full', 4)
  admin.close()
  side = sideOf(own, { full: topic })
  const [classic, consumer] = [new ClassicMember(side), new ConsumerMember(side, 'A', 'one')]
  await classic.rebalance()
  await consumer.heartbeat()
  const kept = await classic.rebalance()
  side.close()
  await own.close()

  own = await start()
  side = classic.side = consumer.side = sideOf(own, { full: topic })
  expect(await new ConsumerMember(side, 'B', 'one').heartbeat()).toBe(
    kafkaError.unreleasedInstanceId,
  )
  expect(await classic.commit(kept[0] ?? 0)).toBe(0)
  expect(await classic.heartbeat()).toBe(rebalanceInProgress)
  expect(await classic.rebalance(kept)).toEqual(kept)
  await consumer.heartbeat()
  expect(consumer.owned).toEqual(others(kept))
})
