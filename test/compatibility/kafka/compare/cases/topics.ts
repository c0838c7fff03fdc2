// CreateTopics, DeleteTopics, CreatePartitions, Metadata.

import { metadata } from '../../../../../wire/kafka/messages/cluster.ts'
import {
  createPartitions,
  createTopics,
  deleteTopics,
} from '../../../../../wire/kafka/messages/topics.ts'
import type { Side } from '../../../../support/kafka/side.ts'
import { makeTopic, noTopicId, wrongTopicId } from '../../../../support/kafka/steps.ts'
import { type Case, suite } from '../suite.ts'

interface NewTopic {
  readonly name?: string
  readonly numPartitions?: number
  readonly replicationFactor?: number
  readonly assignments?: readonly { readonly index: number; readonly replicaNodes: number[] }[]
  readonly configs?: readonly { readonly name: string; readonly value: string | null }[]
}

/** Creates topics, named after the case by default. */
function createCase(topics: readonly NewTopic[], validateOnly = false): Case {
  return side =>
    side.request(createTopics, {
      topics: topics.map(topic => ({
        name: `${side.own}-new`,
        numPartitions: 2,
        replicationFactor: 1,
        assignments: [],
        configs: [],
        ...topic,
      })),
      timeoutMs: 5000,
      validateOnly,
    })
}

const config = (name: string, value: string | null): NewTopic => ({ configs: [{ name, value }] })

export const createTopicsSuite = suite(createTopics, {
  'a topic': createCase([{}]),
  'no topics': createCase([]),
  'a topic, validate only': createCase([{}], true),
  'a topic that exists': async side => {
    const { name } = await makeTopic(side, 'there')
    await createCase([{ name }])(side)
    await createCase([{ name }], true)(side)
  },
  'a topic twice': createCase([{}, {}]),
  'the default partition count and replication factor': createCase([
    { numPartitions: -1, replicationFactor: -1 },
  ]),
  'no partitions': createCase([{ numPartitions: 0 }]),
  'a negative partition count': createCase([{ numPartitions: -5 }]),
  'no replicas': createCase([{ replicationFactor: 0 }]),
  'more replicas than brokers': createCase([{ replicationFactor: 3 }]),
  'an empty name': createCase([{ name: '' }]),
  'a name of a dot': createCase([{ name: '.' }]),
  'a name with a slash': createCase([{ name: 'not/allowed' }]),
  'a name that is too long': createCase([{ name: 'x'.repeat(250) }]),
  'a name that differs only in a dot': async side => {
    await makeTopic(side, 'a_b')
    await createCase([{ name: `${side.own}-a.b` }])(side)
  },
  'a replica assignment for each partition': createCase([
    {
      numPartitions: -1,
      replicationFactor: -1,
      assignments: [{ index: 0, replicaNodes: [1] }],
    },
  ]),
  'a replica assignment, and a partition count': createCase([
    { assignments: [{ index: 0, replicaNodes: [1] }] },
  ]),
  'a replica assignment to an unknown broker': createCase([
    {
      numPartitions: -1,
      replicationFactor: -1,
      assignments: [{ index: 0, replicaNodes: [77] }],
    },
  ]),
  'a replica assignment with a gap': createCase([
    {
      numPartitions: -1,
      replicationFactor: -1,
      assignments: [{ index: 3, replicaNodes: [1] }],
    },
  ]),
  'a setting': createCase([config('retention.ms', '3600000')]),
  'a setting that does not exist': createCase([config('no.such.setting', '1')]),
  'a setting with a wrong value': createCase([config('retention.ms', 'soon')]),
  'a setting that is out of range': createCase([config('retention.ms', '-7')]),
  'a setting without a value': createCase([config('retention.ms', null)]),
})

function deleteCase(names: readonly string[], ids: readonly string[] = []): Case {
  return side =>
    side.request(deleteTopics, {
      names,
      topics: [
        ...names.map(name => ({ name, topicId: noTopicId })),
        ...ids.map(topicId => ({ name: null, topicId })),
      ],
      timeoutMs: 5000,
    })
}

export const deleteTopicsSuite = suite(deleteTopics, {
  'a topic': async side => deleteCase([(await makeTopic(side, 'old')).name])(side),
  'a topic by its id': async side => {
    if (side.version >= 6) await deleteCase([], [(await makeTopic(side, 'old')).topicId])(side)
  },
  'a topic twice': async side => {
    const { name } = await makeTopic(side, 'old')
    await deleteCase([name, name])(side)
  },
  'an already deleted topic': async side => {
    const { name } = await makeTopic(side, 'old')
    await deleteCase([name])(side)
    await deleteCase([name])(side)
  },
  'an unknown topic': deleteCase(['none-at-all']),
  'an unknown id': async side => {
    if (side.version >= 6) await deleteCase([], [wrongTopicId])(side)
  },
  'neither name nor id': async side => {
    if (side.version >= 6) await deleteCase([], [noTopicId])(side)
  },
  'a name and an id': async side => {
    if (side.version < 6) return
    const topic = await makeTopic(side, 'old')
    await side.request(deleteTopics, { topics: [topic], timeoutMs: 5000 })
  },
  'a name that is not allowed': deleteCase(['not/allowed']),
  'no topics': deleteCase([]),
})

interface CreatePartitionsOptions {
  readonly topic?: string
  readonly to: number
  readonly assignments?: readonly { readonly replicaNodes: readonly number[] }[]
  readonly validateOnly?: boolean
  readonly times?: number
}

/** Adds partitions to a topic that has two. */
function createPartitionsCase({
  assignments,
  times = 1,
  to,
  topic,
  validateOnly = false,
}: CreatePartitionsOptions): Case {
  return async side => {
    const name = topic ?? (await makeTopic(side, 'small', 2)).name
    const one = { name, numPartitions: to, assignments: assignments ?? null }
    const topics = Array.from({ length: times }, () => one)
    const result = await side.request(createPartitions, { topics, timeoutMs: 5000, validateOnly })
    if (topic !== undefined) return
    const isDone = result.topics[0]?.errorCode === 0 && !validateOnly
    const query = { topics: [{ name, topicId: noTopicId }], allowAutoTopicCreation: false }
    await side.requestUntil(
      metadata,
      query,
      9,
      response => response.topics[0]?.partitions.length === (isDone ? to : 2),
    )
  }
}

export const createPartitionsSuite = suite(createPartitions, {
  'more partitions': createPartitionsCase({ to: 4 }),
  'the same partition count': createPartitionsCase({ to: 2 }),
  'fewer partitions': createPartitionsCase({ to: 1 }),
  'no partitions': createPartitionsCase({ to: 0 }),
  'a negative partition count': createPartitionsCase({ to: -1 }),
  'more partitions, validate only': createPartitionsCase({ to: 4, validateOnly: true }),
  'a topic twice': createPartitionsCase({ to: 4, times: 2 }),
  'an unknown topic': createPartitionsCase({ to: 4, topic: 'none-at-all' }),
  'a name that is not allowed': createPartitionsCase({ to: 4, topic: 'not/allowed' }),
  'a replica assignment for each partition': createPartitionsCase({
    to: 3,
    assignments: [{ replicaNodes: [1] }],
  }),
  'too few replica assignments': createPartitionsCase({
    to: 4,
    assignments: [{ replicaNodes: [1] }],
  }),
  'no topics': side =>
    side.request(createPartitions, { topics: [], timeoutMs: 1000, validateOnly: false }),
})

function shown(side: Side, names: readonly string[], version = side.version) {
  const topics = names.map(name => ({ name, topicId: noTopicId }))
  return side.request(metadata, { topics, allowAutoTopicCreation: false }, version)
}

export const metadataSuite = suite(metadata, {
  'a topic': side => shown(side, [side.found.full.name]),
  'a topic twice': side => shown(side, [side.found.full.name, side.found.full.name]),
  'a topic by its id': async side => {
    const { topicId } = side.found.full
    if (side.version >= 10) await side.request(metadata, { topics: [{ name: null, topicId }] })
  },
  'an unknown id': async side => {
    const topics = [{ name: null, topicId: wrongTopicId }]
    if (side.version >= 10) await side.request(metadata, { topics })
  },
  'an unknown topic': async side => {
    // Older versions cannot disable auto-creation.
    if (side.version >= 4) await shown(side, ['none-at-all'])
  },
  'an auto-created topic': async side => {
    const name = `${side.own}-asked-for`
    const request = { topics: [{ name, topicId: noTopicId }], allowAutoTopicCreation: true }
    // Kafka reports the topic as unknown while it creates it.
    await side.requestUntil(metadata, request, side.version, ({ topics }) =>
      topics.every(({ errorCode }) => errorCode === 0),
    )
  },
  'a name that is not allowed': side => shown(side, ['not/allowed']),
  'an empty name': side => shown(side, ['']),
  'no topics': async side => {
    if (side.version >= 1) await shown(side, [])
  },
  'all topics': async side => {
    const request = { topics: side.version === 0 ? [] : null }
    const { topics, ...rest } = await side.prepare(metadata, request, side.version)
    const { name } = side.found.full
    side.note('Metadata', { ...rest, topics: topics.filter(topic => topic.name === name) })
    const internal = topics.filter(topic => topic.name?.startsWith('__') === true)
    side.note('Metadata', { internalTopics: internal.map(topic => topic.name) })
  },
  'authorized operations': side =>
    side.request(metadata, {
      topics: [{ name: side.found.full.name, topicId: noTopicId }],
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: true,
      includeTopicAuthorizedOperations: true,
    }),
})
