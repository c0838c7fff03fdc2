// Differences from Kafka that test/compatibility/kafka/generated has found, as its shrunk sequences.

import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import {
  describeConfigs,
  incrementalAlterConfigs,
  resourceTypes,
} from '../../../wire/kafka/messages/configs.ts'
import {
  consumerGroupDescribe,
  consumerGroupHeartbeat,
} from '../../../wire/kafka/messages/consumer-groups.ts'
import { deleteGroups, describeGroups, joinGroup } from '../../../wire/kafka/messages/groups.ts'
import { offsetCommit, offsetDelete, offsetFetch } from '../../../wire/kafka/messages/offsets.ts'
import { addOffsetsToTxn, txnOffsetCommit } from '../../../wire/kafka/messages/transactions.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { batchOf } from '../../support/kafka/batches.ts'
import { beatOf, type Committer, joinWith } from '../../support/kafka/members.ts'
import type { Side, Topic } from '../../support/kafka/side.ts'
import {
  end,
  type JoinOptions,
  joinOf,
  makeTopic,
  member,
  transactional,
  untilRebalancing,
  write,
} from '../../support/kafka/steps.ts'
import { type KafkaTestBroker, startKafkaBroker } from './start-kafka-broker.ts'

let server: KafkaTestBroker
let full: Topic
let other: Topic
let side: Side
let groupId: string
let tests = 0

beforeAll(async () => {
  server = await startKafkaBroker({ groupInitialRebalanceDelayMs: 0 })
  const admin = sideOf(server)
  full = await makeTopic(admin, 'full', 4)
  other = await makeTopic(admin, 'other')
  admin.close()
})

beforeEach(() => {
  side = sideOf(server, { own: `test${++tests}`, full })
  groupId = `${side.own}-group`
  return () => side.close()
})

afterAll(() => server.close())

type Codes = {
  readonly topics: readonly { readonly partitions: readonly { errorCode: number }[] }[]
}

function codesOf({ topics }: Codes): number[] {
  return topics.flatMap(({ partitions }) => partitions.map(({ errorCode }) => errorCode))
}

function offsets(partitions: readonly number[] = [0], { name } = full) {
  return [{ name, partitions: partitions.map(index => ({ index, offset: 3, metadata: '' })) }]
}

async function commit(sender: Committer, topics = offsets()): Promise<number[]> {
  return codesOf(await side.request(offsetCommit, { ...sender, topics }, 9))
}

async function fetchAs({ generationOrEpoch: memberEpoch, memberId }: Committer) {
  const groups = [{ groupId, memberId, memberEpoch, topics: null }]
  return (await side.request(offsetFetch, { groups }, 9)).groups[0]
}

async function commitInTransaction(sender: Committer): Promise<number[]> {
  const producer = await transactional(side)
  await side.request(addOffsetsToTxn, { ...producer, groupId }, 3)
  const request = { ...producer, ...sender, topics: offsets() }
  const codes = codesOf(await side.request(txnOffsetCommit, request, 3))
  await end(side, producer, true)
  return codes
}

describe('a classic group', () => {
  /** Joins without sending SyncGroup. */
  async function join(options: JoinOptions = {}): Promise<Committer> {
    const joined = await side.request(joinGroup, joinOf(side, groupId, options), 3)
    return {
      groupId,
      memberId: joined.memberId,
      generationOrEpoch: joined.generationId,
      instanceId: null,
    }
  }

  async function deleteOffset({ name }: Topic) {
    const request = { groupId, topics: [{ name, partitions: [{ index: 0 }] }] }
    const response = await side.request(offsetDelete, request, 0)
    return [response.errorCode, ...codesOf(response)]
  }

  it.each(['new', 'rejoining'])(
    'accepts transactional offsets of a %s member before its assignment',
    async kind => {
      const memberId = kind === 'new' ? '' : (await member(side, groupId)).memberId
      const sender = await join({ memberId })
      expect(await commit(sender)).toEqual([27])
      expect(
        await commitInTransaction({ ...sender, generationOrEpoch: sender.generationOrEpoch - 1 }),
      ).toEqual([22])
      expect(await commitInTransaction(sender)).toEqual([0])
      expect((await fetchAs(sender))?.topics[0]?.partitions).toMatchObject([{ offset: 3 }])
    },
  )

  it('does not wait in its first rebalance for a client that only asked for a member id', async () => {
    const request = {
      ...joinOf(side, groupId),
      rebalanceTimeoutMs: 600_000,
      sessionTimeoutMs: 600_000,
    }
    expect((await side.request(joinGroup, request, 5)).errorCode).toBe(79)
    expect((await side.request(joinGroup, request, 3)).errorCode).toBe(0)
  })

  it('forgets the member ids that it has issued when it is deleted', async () => {
    const { memberId } = await side.request(joinGroup, joinOf(side, groupId), 5)
    const deleted = await side.request(deleteGroups, { groupIds: [groupId] }, 2)
    expect(deleted.groups).toMatchObject([{ errorCode: 0 }])
    expect((await side.request(joinGroup, joinOf(side, groupId, { memberId }), 5)).errorCode).toBe(
      25,
    )
  })

  it('shows the last assignments during a rebalance', async () => {
    const first = await member(side, groupId)
    const assignments = async () => {
      const { groups } = await side.request(describeGroups, { groupIds: [groupId] }, 5)
      return groups[0]?.members.map(({ assignment }) => assignment.length)
    }
    const [length = 0] = (await assignments()) ?? []
    expect(length).toBeGreaterThan(0)
    const second = side.other().request(joinGroup, joinOf(side, groupId), 3)
    await untilRebalancing(side, groupId, first)
    await join({ memberId: first.memberId })
    await second
    expect(await assignments()).toEqual([length, 0])
  })

  it('protects the offsets of topics that members have subscribed to since the last assignment', async () => {
    const { memberId } = await member(side, groupId)
    await join({ memberId, topics: [other.name] })
    expect(await deleteOffset(other)).toEqual([0, 86])
    expect(await deleteOffset(full)).toEqual([0, 0])
  })

  it('exists for OffsetDelete during its first rebalance', async () => {
    await join()
    expect(await deleteOffset(full)).toEqual([0, 86])
  })

  it('reports an unknown partition in a commit that it rejects', async () => {
    const sender = await joinWith(side, 'classic')
    const stale = { ...sender, generationOrEpoch: 0 }
    expect(await commit(stale, offsets([0, 9]))).toEqual([22, 3])
  })
})

describe('a consumer group', () => {
  async function join(memberId: string, fields: object = {}): Promise<Committer> {
    const sender = { groupId, memberId, instanceId: null }
    const subscription = {
      subscribedTopicNames: [other.name],
      rebalanceTimeoutMs: 60_000,
      topics: [],
    }
    const request = { ...beatOf(sender, 0), ...subscription, ...fields }
    const { memberEpoch } = await side.request(consumerGroupHeartbeat, request, 1)
    return { ...sender, generationOrEpoch: memberEpoch }
  }

  it('rejects the offset requests of a static member that has left temporarily', async () => {
    const sender = await joinWith(side, 'consumer', 'one')
    await side.request(consumerGroupHeartbeat, beatOf(sender, -2), 1)
    expect(await commit(sender)).toEqual([113])
    expect(await commitInTransaction(sender)).toEqual([22])
    expect((await fetchAs(sender))?.errorCode).toBe(113)
  })

  it('keeps the epoch of a member valid whose join has moved no partition', async () => {
    const first = await join('first')
    const idle = await join('idle')
    await side.request(consumerGroupHeartbeat, beatOf(first, -1), 1)
    expect((await fetchAs(idle))?.errorCode).toBe(0)
    expect(await commit(idle)).toEqual([0])
  })

  it('returns to the default assignor once the members that chose another have left', async () => {
    const first = await join('first', { serverAssignor: 'range' })
    await side.request(consumerGroupHeartbeat, beatOf(first, -1), 1)
    await join('second')
    const request = { groupIds: [groupId], includeAuthorizedOperations: false }
    const { groups } = await side.request(consumerGroupDescribe, request, 1)
    expect(groups).toMatchObject([{ assignorName: 'uniform' }])
  })
})

describe('settings', () => {
  it('max.message.bytes admits a batch of exactly that size', async () => {
    const bytes = batchOf({ count: 10 }).length
    for (const [limit, code] of [
      [bytes, 0],
      [bytes - 1, 10],
    ] as const) {
      const { name } = await makeTopic(side, String(limit), 1, {
        'max.message.bytes': String(limit),
      })
      expect(await write(side, { name, index: 0 }, { count: 10 })).toBe(code)
    }
  })

  it.each([
    ['topic', 'flush.ms', '+20000', '20000'],
    ['topic', 'cleanup.policy', 'compact,compact', 'compact'],
    ['group', 'share.isolation.level', ' read_uncommitted ', 'read_uncommitted'],
    ['group', 'share.renew.acknowledge.enable', ' false', 'false'],
  ] as const)('a %s accepts %s=%j, as in Kafka', async (type, name, value, expected) => {
    const resourceName = type === 'topic' ? (await makeTopic(side, 'topic')).name : groupId
    const resource = { resourceType: resourceTypes[type], resourceName }
    const resources = [
      { ...resource, configs: [{ name, value, operation: 0 }], configNames: [name] },
    ]
    const altered = await side.request(
      incrementalAlterConfigs,
      { resources, validateOnly: false },
      1,
    )
    expect(altered.resources).toMatchObject([{ errorCode: 0 }])
    const described = await side.request(describeConfigs, { resources, includeSynonyms: false }, 4)
    expect(described.resources[0]?.configs).toMatchObject([{ value: expected }])
  })
})
