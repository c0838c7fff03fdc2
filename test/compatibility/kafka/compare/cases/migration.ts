// A running group that changes between `group.protocol=classic` and `consumer`.

import { setTimeout as sleep } from 'node:timers/promises'
import {
  readAssignment,
  writeAssignment,
  writeSubscription,
} from '../../../../../broker/core/state/groups/consumer-protocol.ts'
import {
  consumerGroupDescribe,
  consumerGroupHeartbeat,
} from '../../../../../wire/kafka/messages/consumer-groups.ts'
import { heartbeat, joinGroup, syncGroup } from '../../../../../wire/kafka/messages/groups.ts'
import { offsetCommit } from '../../../../../wire/kafka/messages/offsets.ts'
import { beatOf } from '../../../../support/kafka/members.ts'
import type { Side } from '../../../../support/kafka/side.ts'
import { coordinatorOf, untilRebalancing } from '../../../../support/kafka/steps.ts'
import { suite } from '../suite.ts'

export const allPartitions = [0, 1, 2, 3]

/** A classic member of `OWN-group` that reads the topic `full`, and assigns all of it to itself as the leader. */
export class ClassicMember {
  side: Side
  memberId = ''
  generationId = -1
  readonly groupId: string
  readonly instanceId: string | null

  constructor(side: Side, instanceId: string | null = null) {
    this.side = side
    this.groupId = `${side.own}-group`
    this.instanceId = instanceId
  }

  get identity() {
    const { generationId, groupId, instanceId, memberId } = this
    return { generationId, groupId, instanceId, memberId }
  }

  /** `owned` is what a cooperative member reports. @returns the ids of the members, if this one is the leader */
  async join(owned: readonly number[] = [], protocol = 'range'): Promise<readonly string[]> {
    const { side } = this
    const topic = side.found.full.name
    await coordinatorOf(side, this.groupId)
    const ownedList = writeAssignment([{ topic, partitions: owned }]).subarray(2, -4)
    const metadata = Buffer.concat([writeSubscription([topic]), ownedList])
    metadata.writeInt16BE(1)
    const timeouts = { sessionTimeoutMs: 120_000, rebalanceTimeoutMs: 120_000 }
    const offer = { protocolType: 'consumer', protocols: [{ name: protocol, metadata }] }
    const join = () => side.prepare(joinGroup, { ...this.identity, ...timeouts, ...offer }, 7)
    let joined = await join()
    if (joined.errorCode === 79) {
      this.memberId = joined.memberId
      joined = await join()
    }
    if (joined.errorCode !== 0) throw new Error(`JoinGroup failed with ${joined.errorCode}`)
    this.memberId = joined.memberId
    this.generationId = joined.generationId
    return joined.members.map(({ memberId }) => memberId)
  }

  /** Joins and syncs. @returns the assigned partitions */
  async rebalance(
    owned: readonly number[] = [],
    { assigned = allPartitions, protocol = 'range', userData = '' } = {},
  ): Promise<readonly number[]> {
    const { side } = this
    const topic = side.found.full.name
    const memberIds = await this.join(owned, protocol)
    const assignment = Buffer.concat([
      writeAssignment([{ topic, partitions: assigned }]).subarray(0, -4),
      Buffer.from([0, 0, 0, userData.length, ...Buffer.from(userData)]),
    ])
    const assignments = memberIds.map(memberId => ({ memberId, assignment }))
    const synced = await side.prepare(syncGroup, { ...this.identity, assignments }, 3)
    return readAssignment(synced.assignment).flatMap(({ partitions }) => partitions)
  }

  async heartbeat(): Promise<number> {
    return (await this.side.prepare(heartbeat, this.identity, 4)).errorCode
  }

  async commit(index: number, generationOrEpoch = this.generationId): Promise<number | undefined> {
    const topics = [{ ...this.side.found.full, partitions: [{ index, offset: 1, metadata: '' }] }]
    const request = { ...this.identity, generationOrEpoch, topics }
    return (await this.side.prepare(offsetCommit, request, 8)).topics[0]?.partitions[0]?.errorCode
  }
}

/** A member of `OWN-group` with `group.protocol=consumer` that releases revoked partitions with its next heartbeat. */
export class ConsumerMember {
  side: Side
  epoch = 0
  owned: readonly number[] = []
  private readonly memberId: string
  private readonly instanceId: string | null

  constructor(side: Side, letter = 'A', instanceId: string | null = null) {
    this.side = side
    this.memberId = letter.repeat(22)
    this.instanceId = instanceId
  }

  /** @returns the error code */
  async heartbeat(epoch = this.epoch): Promise<number> {
    const { instanceId, memberId, owned, side } = this
    const { name, topicId } = side.found.full
    const request = {
      ...beatOf({ groupId: `${side.own}-group`, instanceId, memberId }, epoch),
      subscribedTopicNames: [name],
      rebalanceTimeoutMs: 120_000,
      topics: owned.length === 0 || epoch === 0 ? [] : [{ topicId, partitions: owned }],
    }
    const response = await side.prepare(consumerGroupHeartbeat, request, 1)
    if (response.errorCode !== 0) return response.errorCode
    this.epoch = response.memberEpoch
    this.owned = response.assignment?.topics.flatMap(({ partitions }) => partitions) ?? owned
    return 0
  }
}

/** The `memberType` of each member, sorted; or the error code if it is not a consumer group. */
export async function memberTypes(side: Side): Promise<readonly number[] | number | undefined> {
  const request = { groupIds: [`${side.own}-group`], includeAuthorizedOperations: false }
  const [group] = (await side.prepare(consumerGroupDescribe, request, 1)).groups
  if (group?.errorCode !== 0) return group?.errorCode
  return group.members.map(({ memberType }) => memberType).sort((a, b) => a - b)
}

/** A classic member commits after another one has interrupted the rebalance. @returns the error code */
export async function commitInInterruptedRebalance(side: Side): Promise<number | undefined> {
  const [first, second] = [new ClassicMember(side), new ClassicMember(side.other())]
  await first.rebalance()
  await first.join(allPartitions)
  const joining = second.join()
  await untilRebalancing(side, first.groupId, first.identity)
  const errorCode = await first.commit(0)
  await Promise.all([first.join(), joining])
  return errorCode
}

export const migrationSuite = suite(consumerGroupHeartbeat, {
  'a classic commit in an interrupted rebalance': async side => {
    side.note('commit', { errorCode: await commitInInterruptedRebalance(side) })
  },
  'a migration in both directions': async side => {
    const [classic, consumer] = [new ClassicMember(side), new ConsumerMember(side)]
    await classic.rebalance()
    const joined = await consumer.heartbeat()
    const upgraded = { joined, types: await memberTypes(side), commit: await classic.commit(0) }
    let kept = allPartitions as readonly number[]
    // Kafka computes assignments in the background.
    for (let tries = 0; tries < 100 && consumer.owned.length === 0; tries++) {
      await sleep(50)
      if ((await classic.heartbeat()) !== 0) kept = await classic.rebalance()
      await consumer.heartbeat()
    }
    const shares = [kept.length, consumer.owned.length]
    const future = await classic.commit(0, classic.generationId + 5)
    await consumer.heartbeat(-1)
    while ((await classic.heartbeat()) === 27) kept = await classic.rebalance()
    side.note('migration', { upgraded, shares, future, kept, types: await memberTypes(side) })
  },
  'a migration of a static member': async side => {
    const [classic, consumer] = [
      new ClassicMember(side, 'one'),
      new ConsumerMember(side, 'A', 'one'),
    ]
    await classic.rebalance()
    const joined = await consumer.heartbeat()
    side.note('migration', { joined, fenced: await classic.heartbeat() })
  },
  'a migration from a custom assignor': async side => {
    await new ClassicMember(side).rebalance([], { protocol: 'stream', userData: 'tasks' })
    side.note('migration', { joined: await new ConsumerMember(side).heartbeat() })
  },
  'a migration between two static members': async side => {
    const [first, second] = ['A', 'B'].map(letter => new ConsumerMember(side, letter, 'one'))
    await coordinatorOf(side, `${side.own}-group`)
    const codes: unknown[] = [await first?.heartbeat(), await second?.heartbeat()]
    const epoch = first?.epoch
    codes.push(await first?.heartbeat(-2), await first?.heartbeat(epoch))
    codes.push(await second?.heartbeat(), await first?.heartbeat(epoch), await first?.heartbeat(0))
    codes.push(await second?.heartbeat(-2), await first?.heartbeat(0))
    side.note('migration', { codes: codes.join() })
  },
})
