// Setup steps for share groups and group configs.

import { setTimeout as sleep } from 'node:timers/promises'
import {
  describeConfigs,
  incrementalAlterConfigs,
  resourceTypes,
} from '../../../wire/kafka/messages/configs.ts'
import { shareFetch, shareGroupHeartbeat } from '../../../wire/kafka/messages/share.ts'
import type { Side, Topic } from './side.ts'
import { coordinatorOf, makeTopic, write } from './steps.ts'

/** Long enough for Kafka to initialize a share partition on a loaded machine. */
const setupMsMax = 30_000

/** Repeats `attempt` until it returns a value. */
async function retry<T>(what: string, attempt: () => Promise<T | undefined>): Promise<T> {
  for (
    const deadline = performance.now() + setupMsMax;
    performance.now() < deadline;
    await sleep(50)
  ) {
    const result = await attempt()
    if (result !== undefined) return result
  }
  throw new Error(`timed out waiting for ${what}`)
}

export const groupResource = (resourceName: string) => ({
  resourceType: resourceTypes.group,
  resourceName,
})

/** Sets configs, and waits until Kafka has propagated them. @returns the error code */
export async function setGroupConfig(
  side: Side,
  group: string,
  config: Readonly<Record<string, string>>,
): Promise<number | undefined> {
  const configs = Object.entries(config).map(([name, value]) => ({ name, operation: 0, value }))
  const change = { resources: [{ ...groupResource(group), configs }], validateOnly: false }
  const errorCode = (await side.prepare(incrementalAlterConfigs, change, 1)).resources[0]?.errorCode
  if (errorCode !== 0) return errorCode
  return retry('the group config', async () => {
    const shown = await groupConfigOf(side, group)
    return configs.every(({ name, value }) => shown[name] === value) ? 0 : undefined
  })
}

/** The group's own configs. */
export async function groupConfigOf(
  side: Side,
  group: string,
): Promise<Readonly<Record<string, string | null>>> {
  const query = {
    resources: [{ ...groupResource(group), configNames: null }],
    includeSynonyms: false,
  }
  const { configs = [] } = (await side.prepare(describeConfigs, query, 4)).resources[0] ?? {}
  return Object.fromEntries(
    configs.filter(({ source }) => source === 8).map(({ name, value }) => [name, value]),
  )
}

export interface ShareMember {
  readonly groupId: string
  readonly memberId: string
  readonly memberEpoch: number
  readonly topic: Topic
}

/** Member ids are UUIDs in base64. */
export const shareMemberId = (n: number): string => `${String(n).padStart(21, 'M')}A`

export const shareBeatOf = (
  groupId: string,
  memberId: string,
  memberEpoch: number,
  subscribedTopicNames: readonly string[] | null = null,
) => ({ groupId, memberId, memberEpoch, rackId: null as string | null, subscribedTopicNames })

/** Joins a group and waits until the topic is assigned. */
export async function joinShareGroup(
  side: Side,
  groupId: string,
  topic: Topic,
  memberId = shareMemberId(1),
): Promise<ShareMember> {
  await coordinatorOf(side, groupId)
  let memberEpoch = 0
  return retry('the assignment', async () => {
    const beat = shareBeatOf(groupId, memberId, memberEpoch, [topic.name])
    const response = await side.prepare(shareGroupHeartbeat, beat, 1)
    if (response.errorCode !== 0) throw new Error(`joining failed with ${response.errorCode}`)
    memberEpoch = response.memberEpoch
    return response.assignment?.topics.length
      ? { groupId, memberId, memberEpoch, topic }
      : undefined
  })
}

/** The only member of a new group that reads a new topic with five records from the beginning. */
export async function shareMember(
  side: Side,
  config: Readonly<Record<string, string>> = {},
): Promise<ShareMember> {
  const topic = await makeTopic(side, 'jobs', 1, { 'retention.ms': '-1' })
  await write(side, { name: topic.name, index: 0 }, { count: 5 })
  const groupId = `${side.own}-group`
  await setGroupConfig(side, groupId, { 'share.auto.offset.reset': 'earliest', ...config })
  return joinShareGroup(side, groupId, topic)
}

export const leaveShareGroup = (side: Side, { groupId, memberId }: ShareMember) =>
  side.prepare(shareGroupHeartbeat, shareBeatOf(groupId, memberId, -1), 1)

export type Ack = readonly [firstOffset: number, lastOffset: number, ...types: readonly number[]]

/** The fields that ShareFetch and ShareAcknowledge have in common, for partition 0. */
export function sessionOf(
  { groupId, memberId, topic }: Omit<ShareMember, 'memberEpoch'>,
  sessionEpoch: number,
  ...acks: readonly Ack[]
) {
  const batches = acks.map(([firstOffset, lastOffset, ...types]) => ({
    firstOffset,
    lastOffset,
    types,
  }))
  return {
    groupId,
    memberId,
    sessionEpoch,
    topics: [{ topicId: topic.topicId, partitions: [{ index: 0, batches }] }],
  }
}

export const fetchLimits = {
  maxWaitMs: 200,
  minBytes: 1,
  maxBytes: 1 << 20,
  maxRecords: 100,
  batchSize: 100,
  forgottenTopics: [],
}

/** Opens a share session and acquires the available records. The session's next epoch is 1. */
export function acquire(side: Side, member: ShareMember, version = 1) {
  return side.prepare(
    shareFetch,
    { ...fetchLimits, maxWaitMs: 8000, ...sessionOf(member, 0) },
    version,
  )
}
