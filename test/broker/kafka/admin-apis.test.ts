// Group configs, share group administration and cluster description, where they meet snapshots, restarts, permissions
// and clusters. test/compatibility/kafka/compare checks the responses against Kafka's.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { createSnapshot } from '../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../broker/cli/snapshot/snapshot-restore.ts'
import { groupConfigsMax } from '../../../broker/core/state/groups/group-configs.ts'
import type { RunningBroker } from '../../../broker/index.ts'
import { kafkaError } from '../../../broker/kafka/errors.ts'
import { connect } from '../../../client/index.ts'
import { describeQuorum } from '../../../wire/kafka/messages/brokers.ts'
import { consumerGroupHeartbeat } from '../../../wire/kafka/messages/consumer-groups.ts'
import { listGroups } from '../../../wire/kafka/messages/groups.ts'
import { offsetForLeaderEpoch } from '../../../wire/kafka/messages/records.ts'
import { saslAuthenticate, saslHandshake } from '../../../wire/kafka/messages/security.ts'
import {
  alterShareGroupOffsets,
  deleteShareGroupOffsets,
  describeShareGroupOffsets,
  shareGroupDescribe,
} from '../../../wire/kafka/messages/share-admin.ts'
import { describeTopicPartitions } from '../../../wire/kafka/messages/topics.ts'
import { ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { useSnapshotFixture } from '../../support/broker/core/snapshot/fixture.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { beatOf } from '../../support/kafka/members.ts'
import {
  groupConfigOf,
  joinShareGroup,
  leaveShareGroup,
  setGroupConfig,
} from '../../support/kafka/share-steps.ts'
import type { Side } from '../../support/kafka/side.ts'
import { makeTopic, write } from '../../support/kafka/steps.ts'
import { until } from '../../support/until.ts'

const fixture = useSnapshotFixture()
const start = () => fixture.broker({ loglet: 'memory' })

function kafkaClientOf(broker: RunningBroker): Side {
  const side = sideOf({ broker })
  fixture.open.push({ close: async () => side.close() })
  return side
}

const offsetsOf = async (side: Side, groupId: string) =>
  (await side.request(describeShareGroupOffsets, { groups: [{ groupId, topics: null }] }, 1))
    .groups[0]

const quorumRequest = { topics: [{ name: '__cluster_metadata', partitions: [{ index: 0 }] }] }

it('keeps group configs through a restart and a snapshot', async () => {
  const group = `ü ${'x'.repeat(5000)}`
  const config = { 'share.auto.offset.reset': 'by_duration:PT1H' }
  const options = { data: join(fixture.directory, 'data') }
  const first = await fixture.broker(options)
  await setGroupConfig(kafkaClientOf(first), group, config)
  await first.close()
  const second = await fixture.broker(options)
  expect(await groupConfigOf(kafkaClientOf(second), group)).toEqual(config)
  await connected(second.url, connection => createSnapshot(connection, fixture.snapshot))
  const target = await start()
  await connected(target.url, connection => restoreSnapshot(connection, fixture.snapshot))
  expect(await groupConfigOf(kafkaClientOf(target), group)).toEqual(config)
})

it('limits the number of groups with configs', async () => {
  const running = await start()
  const config = { 'share.auto.offset.reset': 'earliest' }
  const groupConfigs = Array.from({ length: groupConfigsMax }, (_, i) => [`g${i}`, config] as const)
  await running.broker.propose({ type: 'restoreState', restore: 'fill', groupConfigs })
  const side = kafkaClientOf(running)
  expect(await setGroupConfig(side, 'another', config)).toBe(kafkaError.policyViolation)
  expect(await setGroupConfig(side, 'g1', config)).toBe(0)
})

it('applies the configured heartbeat interval and session timeout to consumers', async () => {
  const running = await start()
  const side = kafkaClientOf(running)
  const config = { 'consumer.heartbeat.interval.ms': '20', 'consumer.session.timeout.ms': '50' }
  await setGroupConfig(side, 'quick', config)
  const beat = {
    ...beatOf({ groupId: 'quick', memberId: 'A'.repeat(22), instanceId: null }, 0),
    rebalanceTimeoutMs: 60_000,
    topics: [],
    subscribedTopicNames: ['none'],
  }
  expect(await side.request(consumerGroupHeartbeat, beat, 1)).toMatchObject({
    heartbeatIntervalMs: 20,
  })
  // Less than the default session timeout.
  await until(() => running.broker.group('quick')?.members.size === 0, 30_000)
})

it('administers a queue that only SDK workers use', async () => {
  const running = await start()
  const side = kafkaClientOf(running)
  const { name } = await makeTopic(side, 'jobs', 2)
  await write(side, { name, index: 0 }, { count: 3 })
  const groupId = 'workers'
  const client = await fixture.clientOf(running.url)
  await setGroupConfig(side, groupId, { 'share.delivery.count.limit': '9' })
  const queue = client.queue({
    group: groupId,
    topics: name,
    autoOffsetReset: 'earliest',
    deadLetter: false,
  })
  const jobs = queue[Symbol.asyncIterator]()
  const job = (await jobs.next()).value
  expect(await client.admin().describeShareGroup(groupId)).toMatchObject({ deliveryCountLimit: 9 })
  const described = await side.request(
    shareGroupDescribe,
    { groupIds: [groupId], includeAuthorizedOperations: false },
    1,
  )
  expect(described.groups).toMatchObject([
    { state: 'Stable', members: [{ assignment: { topics: [{ name, partitions: [0, 1] }] } }] },
  ])
  const reset = { groupId, topics: [{ name, partitions: [{ index: 0, startOffset: 2 }] }] }
  const removal = { groupId, topics: [{ name }] }
  const notEmpty = { errorCode: kafkaError.nonEmptyGroup }
  expect(await side.request(alterShareGroupOffsets, reset, 0)).toMatchObject(notEmpty)
  expect(await side.request(deleteShareGroupOffsets, removal, 0)).toMatchObject(notEmpty)
  await job?.ack()
  // Otherwise, closing waits for the loop until its timeout.
  await jobs.return?.()
  await queue.close({ timeoutMs: 30_000 })
  expect((await offsetsOf(side, groupId))?.topics[0]?.partitions[0]).toMatchObject({
    startOffset: 1,
    lag: 2,
  })
  expect(
    (await side.request(listGroups, { states: ['Empty'], types: ['share'] }, 5)).groups,
  ).toMatchObject([{ groupId }])
  await side.request(alterShareGroupOffsets, reset, 0)
  expect((await offsetsOf(side, groupId))?.topics[0]?.partitions[0]).toMatchObject({
    startOffset: 2,
    lag: 1,
  })
  await side.request(deleteShareGroupOffsets, removal, 0)
  expect(await offsetsOf(side, groupId)).toMatchObject({ errorCode: 0, topics: [] })
})

it('checks permissions', async () => {
  const data = join(fixture.directory, 'data')
  const running = await fixture.broker({ data, authentication: 'required' })
  const client = await connect(running.url, {
    token: readFileSync(join(data, 'admin.token'), 'utf8').trim(),
  })
  fixture.open.push(client)
  const admin = client.admin()
  const principal = 'User:alice'
  for (const topic of ['hers', 'secret']) await admin.createTopic(topic)
  await admin.createAcls([
    { principal, resource: 'topic', name: 'hers', operation: 'read' },
    { principal, resource: 'group', name: 'hers', operation: 'read' },
  ])
  const { token } = await admin.createToken({ principal })
  const side = kafkaClientOf(running)
  await side.request(saslHandshake, { mechanism: 'PLAIN' }, 1)
  await side.request(saslAuthenticate, { authBytes: Buffer.from(`\0token\0${token}`) }, 2)
  const group = { errorCode: kafkaError.groupAuthorizationFailed }
  const topic = { errorCode: kafkaError.topicAuthorizationFailed }

  const page = (...names: string[]) =>
    side.request(
      describeTopicPartitions,
      { topics: names.map(name => ({ name })), partitionsMax: 1, cursor: null },
      0,
    )
  expect(await page()).toMatchObject({ topics: [{ name: 'hers' }], nextCursor: null })
  expect(await page('secret', 'unknown')).toMatchObject({ topics: [topic, topic] })
  const epochs = [
    { name: 'secret', partitions: [{ index: 0, currentLeaderEpoch: 0, leaderEpoch: 0 }] },
  ]
  expect(await side.request(offsetForLeaderEpoch, { topics: epochs }, 4)).toMatchObject({
    topics: [{ partitions: [topic] }],
  })
  expect(await side.request(describeQuorum, quorumRequest, 2)).toMatchObject({
    errorCode: kafkaError.clusterAuthorizationFailed,
  })
  expect(await setGroupConfig(side, 'hers', { 'share.auto.offset.reset': 'earliest' })).toBe(
    group.errorCode,
  )
  const topics = ['hers', 'secret'].map(name => ({
    name,
    partitions: [{ index: 0, startOffset: 0 }],
  }))
  expect(await side.request(alterShareGroupOffsets, { groupId: 'hers', topics }, 0)).toMatchObject(
    group,
  )
  await admin.createAcls([{ principal, resource: 'group', name: 'hers', operation: 'alter' }])
  expect(await side.request(alterShareGroupOffsets, { groupId: 'hers', topics }, 0)).toMatchObject({
    topics: [{ partitions: [{ errorCode: 0 }] }, { partitions: [topic] }],
  })
  expect(await side.request(deleteShareGroupOffsets, { groupId: 'hers', topics }, 0)).toMatchObject(
    group,
  )
  expect(await offsetsOf(side, 'other')).toMatchObject(group)
  expect(
    await side.request(
      shareGroupDescribe,
      { groupIds: ['other'], includeAuthorizedOperations: false },
      1,
    ),
  ).toMatchObject({ groups: [group] })
  await admin.resetOffsets('hers', { topics: ['secret'], to: 'beginning' })
  expect(await offsetsOf(side, 'hers')).toMatchObject({ topics: [{ name: 'hers' }] })
})

it('shows idle share consumers and the quorum on each broker of a cluster', async () => {
  const nodes = await ThreeNodes.prepare()
  fixture.open.push(nodes)
  await nodes.startAll(() => ({ loglet: 'native' }))
  const brokers = [...nodes.running]
  const side = kafkaClientOf(nodes.running.get('n1') as RunningBroker)
  await until(
    async () =>
      (await setGroupConfig(side, 'jobs', { 'share.session.timeout.ms': '600000' })) === 0,
  )
  const topic = await makeTopic(side, 'jobs')
  await Promise.all(brokers.map(([, { broker }]) => broker.fresh()))
  const [, coordinator] =
    brokers.find(([, { broker }]) => broker.coordinator('jobs')?.isSelf) ?? expect.unreachable()
  const consumer = kafkaClientOf(coordinator)
  const member = await joinShareGroup(consumer, 'jobs', topic)
  const [, other] = brokers.find(([, each]) => each !== coordinator) ?? expect.unreachable()
  await connected(other.url, async connection => {
    const call = (op: string) => connection.call(op, { group: 'jobs' })
    const members = [{ memberId: member.memberId, host: '127.0.0.1', records: 0 }]
    await expect.poll(() => call('describeGroup')).toMatchObject({ state: 'stable', members })
    await expect.poll(() => call('listGroups')).toMatchObject({ groups: [{ members: 1 }] })
    await expect(call('deleteGroup')).rejects.toMatchObject({ code: 'GROUP_NOT_EMPTY' })
    await leaveShareGroup(consumer, member)
    await call('deleteGroup')
  })

  const lags = async () => {
    const quorum = (await side.request(describeQuorum, quorumRequest, 2)).topics[0]?.partitions[0]
    return quorum?.voters.map(({ replicaId, logEndOffset }) => [
      replicaId,
      logEndOffset < 0 ? 'down' : quorum.highWatermark - logEndOffset,
    ])
  }
  await expect.poll(lags).toEqual([
    [1, 0],
    [2, 0],
    [3, 0],
  ])
  await nodes.stop('n3')
  await expect.poll(lags).toEqual([
    [1, 0],
    [2, 0],
    [3, 'down'],
  ])
})
