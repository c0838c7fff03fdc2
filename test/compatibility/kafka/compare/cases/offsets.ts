// OffsetCommit, OffsetFetch, OffsetDelete.

import {
  offsetCommit,
  offsetDelete,
  offsetFetch,
} from '../../../../../wire/kafka/messages/offsets.ts'
import type { Side } from '../../../../support/kafka/side.ts'
import {
  coordinatorOf,
  type JoinOptions,
  member,
  noTopicId,
} from '../../../../support/kafka/steps.ts'
import { type Case, suite } from '../suite.ts'

interface Commit {
  readonly groupId?: string
  readonly memberId?: string
  readonly generationOrEpoch?: number
  readonly instanceId?: string
  readonly topic?: string
  readonly index?: number
  readonly offset?: number
  readonly metadata?: string | null
}

function commitOf(side: Side, options: Commit = {}) {
  const { index = 0, metadata = 'here', offset = 4 } = options
  const topic =
    options.topic === undefined ? side.found.full : { name: options.topic, topicId: noTopicId }
  return {
    groupId: options.groupId ?? `${side.own}-group`,
    generationOrEpoch: options.generationOrEpoch ?? -1,
    memberId: options.memberId ?? '',
    instanceId: options.instanceId ?? null,
    topics: [{ ...topic, partitions: [{ index, offset, metadata }] }],
  }
}

/** A group that has an offset and no members. */
export async function committed(side: Side): Promise<string> {
  const request = commitOf(side)
  await coordinatorOf(side, request.groupId)
  await side.prepare(offsetCommit, request, 7)
  return request.groupId
}

async function fetchBack(side: Side, groupId: string): Promise<void> {
  await side.request(offsetFetch, { groupId, topics: null }, 7)
}

/** A commit by a client that is not a group member. */
function withoutMember(options: Commit): Case {
  return async side => {
    const request = commitOf(side, options)
    await coordinatorOf(side, request.groupId)
    await side.request(offsetCommit, request)
    await fetchBack(side, request.groupId)
  }
}

/** A commit by a group member; `options` overrides its request fields. */
function asMember(options: Commit, joins: JoinOptions = {}): Case {
  return async side => {
    const groupId = `${side.own}-group`
    const { generationId, memberId } = await member(side, groupId, joins)
    await side.request(
      offsetCommit,
      commitOf(side, { memberId, generationOrEpoch: generationId, ...options }),
    )
    await fetchBack(side, groupId)
  }
}

export const offsetCommitSuite = suite(offsetCommit, {
  'an offset': withoutMember({}),
  'an offset beyond the end': withoutMember({ offset: 1_000_000 }),
  'an offset below 0': withoutMember({ offset: -1 }),
  'no metadata': withoutMember({ metadata: null }),
  'long metadata': withoutMember({ metadata: 'x'.repeat(4096) }),
  'metadata that is too long': withoutMember({ metadata: 'x'.repeat(4097) }),
  'an unknown topic': withoutMember({ topic: 'none-at-all' }),
  'an unknown partition': withoutMember({ index: 99 }),
  'no group': async side => side.request(offsetCommit, commitOf(side, { groupId: '' })),
  'a generation of a group that does not exist': withoutMember({ generationOrEpoch: 3 }),
  'a member of a group that does not exist': withoutMember({
    generationOrEpoch: 3,
    memberId: 'made-up',
  }),
  'no topics': async side => {
    const groupId = `${side.own}-group`
    await coordinatorOf(side, groupId)
    await side.request(offsetCommit, { ...commitOf(side), groupId, topics: [] })
  },
  'a member': asMember({}),
  'another generation': asMember({ generationOrEpoch: 9 }),
  'an unknown member': asMember({ memberId: 'made-up' }),
  'a non-member, while the group has a member': asMember({ memberId: '', generationOrEpoch: -1 }),
  'a member without its generation': asMember({ generationOrEpoch: -1 }),
  'an instance id': asMember({ instanceId: 'one' }, { instanceId: 'one' }),
  'an unknown instance id': asMember({ instanceId: 'made-up' }),
  'an instance id with another member': asMember(
    { instanceId: 'one', memberId: 'made-up' },
    { instanceId: 'one' },
  ),
})

interface FetchOptions {
  readonly groupId?: string
  readonly memberId?: string
  readonly memberEpoch?: number
  readonly topics?:
    | readonly { readonly name: string; readonly partitions: readonly number[] }[]
    | null
}

async function fetched(side: Side, { groupId = '', topics, ...who }: FetchOptions): Promise<void> {
  const query =
    topics === undefined ? [{ ...side.found.full, partitions: [0, 1] }] : (topics ?? null)
  const groups = [{ groupId, ...who, topics: query }]
  // The oldest versions cannot request all topics.
  if (side.version < 2 && query === null) return
  await side.request(offsetFetch, { groupId, topics: query, groups })
}

const fetchCase =
  (query: FetchOptions): Case =>
  async side => {
    const groupId = await committed(side)
    await fetched(side, { groupId, ...query })
  }

export const offsetFetchSuite = suite(offsetFetch, {
  'two partitions, one of them committed': fetchCase({}),
  'all topics': fetchCase({ topics: null }),
  'no topics': fetchCase({ topics: [] }),
  'an unknown topic': fetchCase({ topics: [{ name: 'none-at-all', partitions: [0] }] }),
  'an unknown partition': async side => {
    const groupId = await committed(side)
    await fetched(side, { groupId, topics: [{ ...side.found.full, partitions: [99] }] })
  },
  'a partition twice': async side => {
    const groupId = await committed(side)
    await fetched(side, { groupId, topics: [{ ...side.found.full, partitions: [0, 0] }] })
  },
  'an unknown group': async side => {
    await coordinatorOf(side, 'none-at-all')
    await fetched(side, { groupId: 'none-at-all' })
  },
  'all topics of an unknown group': async side => {
    await coordinatorOf(side, 'none-at-all')
    await fetched(side, { groupId: 'none-at-all', topics: null })
  },
  'no group': side => fetched(side, {}),
  'a member of a group without members': fetchCase({ memberId: 'made-up', memberEpoch: 3 }),
  'a group twice': async side => {
    if (side.version < 8) return
    const groupId = await committed(side)
    const group = { groupId, topics: null }
    await side.request(offsetFetch, { groups: [group, group] })
  },
})

const forgotten =
  (topic?: string, index = 0): Case =>
  async side => {
    const groupId = await committed(side)
    const name = topic ?? side.found.full.name
    await side.request(offsetDelete, { groupId, topics: [{ name, partitions: [{ index }] }] })
    await fetchBack(side, groupId)
  }

export const offsetDeleteSuite = suite(offsetDelete, {
  'an offset': forgotten(),
  'an offset that was never committed': forgotten(undefined, 1),
  'an unknown topic': forgotten('none-at-all'),
  'an unknown partition': forgotten(undefined, 99),
  'an unknown group': async side => {
    const groupId = 'none-at-all'
    await coordinatorOf(side, groupId)
    const topics = [{ name: side.found.full.name, partitions: [{ index: 0 }] }]
    await side.request(offsetDelete, { groupId, topics })
  },
  'a topic that a member reads': async side => {
    const groupId = `${side.own}-group`
    await member(side, groupId)
    const topics = [{ name: side.found.full.name, partitions: [{ index: 0 }] }]
    await side.request(offsetDelete, { groupId, topics })
  },
  'no topics': async side => {
    const groupId = await committed(side)
    await side.request(offsetDelete, { groupId, topics: [] })
  },
})
