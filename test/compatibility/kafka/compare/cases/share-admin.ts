// The admin APIs for share groups.

import {
  deleteGroups,
  describeGroups,
  listGroups,
} from '../../../../../wire/kafka/messages/groups.ts'
import { shareAcknowledge } from '../../../../../wire/kafka/messages/share.ts'
import {
  alterShareGroupOffsets,
  deleteShareGroupOffsets,
  describeShareGroupOffsets,
  shareGroupDescribe,
} from '../../../../../wire/kafka/messages/share-admin.ts'
import {
  acquire,
  leaveShareGroup,
  type ShareMember,
  sessionOf,
  shareMember,
} from '../../../../support/kafka/share-steps.ts'
import type { Side } from '../../../../support/kafka/side.ts'
import { coordinatorOf, member } from '../../../../support/kafka/steps.ts'
import { type Case, suite } from '../suite.ts'

type Group = Pick<ShareMember, 'groupId' | 'topic'>
type Step = (side: Side, group: Group) => Promise<unknown>

/** A group whose member has accepted the first two of five records. */
async function active(side: Side): Promise<ShareMember> {
  const joined = await shareMember(side)
  await acquire(side, joined)
  await side.prepare(shareAcknowledge, sessionOf(joined, -1, [0, 1, 1]), 1)
  return joined
}

const groups: Readonly<Record<string, (side: Side) => Promise<Group>>> = {
  'a share group with a member': active,
  'an empty share group': async side => {
    const joined = await active(side)
    await leaveShareGroup(side, joined)
    return joined
  },
  'a share group that does not exist': async side => {
    await coordinatorOf(side, side.own)
    return { groupId: side.own, topic: side.found.full }
  },
  'a classic group instead of a share group': async side => {
    await member(side, side.own)
    return { groupId: side.own, topic: side.found.full }
  },
}

const forEachGroup = (step: Step, names = Object.keys(groups)): Record<string, Case> =>
  Object.fromEntries(
    names.map(name => [
      name,
      async (side: Side) => step(side, await (groups[name] ?? active)(side)),
    ]),
  )

const existing = Object.keys(groups).slice(0, 2)
const inEmptyGroup = (step: Step): Case => forEachGroup(step)['an empty share group'] as Case

/** Kafka stores share state asynchronously, so this waits for the expected start offset. */
function showOffsets(side: Side, { groupId }: Group, expected: number | undefined, version = 1) {
  return side.requestUntil(
    describeShareGroupOffsets,
    { groups: [{ groupId, topics: null }] },
    version,
    response => response.groups[0]?.topics[0]?.partitions[0]?.startOffset === expected,
  )
}

const describeOffsets =
  (name: string | undefined, ...partitions: readonly number[]): Step =>
  (side, { groupId, topic }) =>
    side.request(describeShareGroupOffsets, {
      groups: [{ groupId, topics: [{ name: name ?? topic.name, partitions }] }],
    })

const alter =
  (startOffset: number, index = 0, name?: string): Step =>
  async (side, group) => {
    const topics = [{ name: name ?? group.topic.name, partitions: [{ index, startOffset }] }]
    const response = await side.request(alterShareGroupOffsets, { groupId: group.groupId, topics })
    if (response.topics[0]?.partitions[0]?.errorCode !== 0) return
    const query = [{ name: group.topic.name, partitions: [index] }]
    await side.request(
      describeShareGroupOffsets,
      { groups: [{ groupId: group.groupId, topics: query }] },
      1,
    )
  }

const remove =
  (nameOf: (side: Side, group: Group) => string): Step =>
  async (side, group) => {
    const request = { groupId: group.groupId, topics: [{ name: nameOf(side, group) }] }
    const response = await side.request(deleteShareGroupOffsets, request)
    if (response.topics[0]?.errorCode === 0) await showOffsets(side, group, undefined)
  }

export const suites = [
  suite(
    shareGroupDescribe,
    forEachGroup((side, { groupId }) =>
      side.request(shareGroupDescribe, { groupIds: [groupId], includeAuthorizedOperations: true }),
    ),
  ),
  suite(describeShareGroupOffsets, {
    ...forEachGroup((side, group) =>
      showOffsets(side, group, group.topic === side.found.full ? undefined : 2, side.version),
    ),
    'a partition': inEmptyGroup(async (side, group) => {
      await showOffsets(side, group, 2)
      await describeOffsets(undefined, 0)(side, group)
    }),
    'an unknown partition': inEmptyGroup(describeOffsets(undefined, 9)),
    'an unknown topic': inEmptyGroup(describeOffsets('none-at-all', 0)),
    'a topic that the group does not read': inEmptyGroup((side, group) =>
      describeOffsets(side.found.full.name, 0)(side, group),
    ),
  }),
  suite(alterShareGroupOffsets, {
    ...forEachGroup(alter(1)),
    'the end': inEmptyGroup(alter(5)),
    'past the end': inEmptyGroup(alter(99)),
    'an unknown partition': inEmptyGroup(alter(0, 9)),
    'an unknown topic': inEmptyGroup(alter(0, 0, 'none-at-all')),
  }),
  suite(deleteShareGroupOffsets, {
    ...forEachGroup(remove((_, { topic }) => topic.name)),
    'an unknown topic': inEmptyGroup(remove(() => 'none-at-all')),
    'a topic that the group does not read': inEmptyGroup(remove(side => side.found.full.name)),
  }),
  suite(
    listGroups,
    forEachGroup(async (side, { groupId }) => {
      const { groups } = await side.prepare(
        listGroups,
        { states: [], types: ['share'] },
        side.version,
      )
      side.note('ListGroups', { groups: groups.filter(each => each.groupId === groupId) })
    }, existing),
  ),
  suite(
    describeGroups,
    forEachGroup(
      (side, { groupId }) => side.request(describeGroups, { groupIds: [groupId] }),
      existing.slice(0, 1),
    ),
  ),
  suite(
    deleteGroups,
    forEachGroup(async (side, { groupId }) => {
      await side.request(deleteGroups, { groupIds: [groupId] })
      await side.request(
        shareGroupDescribe,
        { groupIds: [groupId], includeAuthorizedOperations: false },
        1,
      )
    }, existing),
  ),
]
