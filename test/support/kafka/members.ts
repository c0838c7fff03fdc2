// A group member of either protocol, so that one test or case covers `classic` and `consumer`.

import { setTimeout as sleep } from 'node:timers/promises'
import { consumerGroupHeartbeat } from '../../../wire/kafka/messages/consumer-groups.ts'
import { leaveGroup } from '../../../wire/kafka/messages/groups.ts'
import { settled } from '../../compatibility/kafka/compare/cases/consumer-groups.ts'
import type { Side } from './side.ts'
import { member } from './steps.ts'

export const groupProtocols = ['classic', 'consumer'] as const
export type GroupProtocol = (typeof groupProtocols)[number]

/** How a member identifies itself in a commit. */
export interface Committer {
  readonly groupId: string
  readonly memberId: string
  readonly generationOrEpoch: number
  readonly instanceId: string | null
}

/** Joins the group `OWN-group` as its only member, subscribed to the topic `full`, and waits for its assignment. */
export async function joinWith(
  side: Side,
  protocol: GroupProtocol,
  instanceId: string | null = null,
): Promise<Committer> {
  const groupId = `${side.own}-group`
  if (protocol === 'consumer') {
    const { memberEpoch, memberId } = await settled(side, { instanceId })
    return { groupId, memberId, generationOrEpoch: memberEpoch, instanceId }
  }
  const joined = await member(side, groupId, instanceId === null ? {} : { instanceId })
  return { groupId, memberId: joined.memberId, generationOrEpoch: joined.generationId, instanceId }
}

export async function leaveWith(
  side: Side,
  protocol: GroupProtocol,
  { groupId, instanceId, memberId }: Committer,
): Promise<void> {
  if (protocol === 'classic')
    await side.prepare(leaveGroup, { groupId, members: [{ memberId, instanceId }] }, 3)
  else await side.prepare(consumerGroupHeartbeat, beatOf({ groupId, memberId, instanceId }, -1), 1)
}

/** A heartbeat that changes nothing but the epoch. */
export function beatOf(
  { groupId, instanceId, memberId }: Omit<Committer, 'generationOrEpoch'>,
  memberEpoch: number,
) {
  const unchanged = { subscribedTopicNames: null, serverAssignor: null, rackId: null, topics: null }
  return { ...unchanged, groupId, memberId, instanceId, memberEpoch, rebalanceTimeoutMs: -1 }
}

/**
 * A second member joins the consumer group of `first`, which releases half of its partitions.
 * @returns `first` with its new epoch, a partition that it kept, and one that it released
 */
export async function handOver(side: Side, first: Committer) {
  const { name, topicId } = side.found.full
  const second = { ...first, memberId: 'BBBBBBBBBBBBBBBBBBBBBB', instanceId: null }
  const join = { subscribedTopicNames: [name], rebalanceTimeoutMs: 60_000, topics: [] }
  await side.prepare(consumerGroupHeartbeat, { ...beatOf(second, 0), ...join }, 1)
  const all = [0, 1, 2, 3]
  let owned: readonly number[] = all
  let epoch = first.generationOrEpoch
  const beat = async (): Promise<void> => {
    const request = { ...beatOf(first, epoch), topics: [{ topicId, partitions: owned }] }
    const response = await side.prepare(consumerGroupHeartbeat, request, 1)
    epoch = response.memberEpoch
    owned = response.assignment?.topics[0]?.partitions ?? owned
  }
  for (let tries = 0; tries < 100 && owned.length === all.length; tries++) {
    // Kafka computes the assignment after it has responded.
    if (tries > 0) await sleep(50)
    await beat()
  }
  const epochWhileRevoking = epoch
  await beat()
  return {
    member: { ...first, generationOrEpoch: epoch },
    epochWhileRevoking,
    kept: owned[0] ?? -1,
    released: all.find(partition => !owned.includes(partition)) ?? -1,
  }
}
