// DescribeTopicPartitions, OffsetForLeaderEpoch.

import { offsetForLeaderEpoch } from '../../../../../wire/kafka/messages/records.ts'
import { describeTopicPartitions } from '../../../../../wire/kafka/messages/topics.ts'
import { makeTopic } from '../../../../support/kafka/steps.ts'
import { type Case, suite } from '../suite.ts'

/** `full` stands for the shared topic, which has four partitions. */
function page(
  names: readonly string[],
  partitionsMax: number,
  cursor?: readonly [name: string, index: number],
): Case {
  return side => {
    const nameOf = (name: string): string => (name === 'full' ? side.found.full.name : name)
    return side.request(describeTopicPartitions, {
      topics: names.map(name => ({ name: nameOf(name) })),
      partitionsMax,
      cursor: cursor === undefined ? null : { name: nameOf(cursor[0]), index: cursor[1] },
    })
  }
}

export const describeTopicPartitionsSuite = suite(describeTopicPartitions, {
  'a topic': page(['full'], 2000),
  'the same topic again': page(['full', 'full'], 2000),
  'the first page': page(['full'], 3),
  'the last page': page(['full'], 3, ['full', 3]),
  'a page that ends with the topic': page(['full'], 4),
  'a limit of zero': page(['full'], 0),
  'a cursor past the end': page(['full'], 3, ['full', 9]),
  'a negative cursor': page(['full'], 3, ['full', -1]),
  'a cursor in another topic': page(['full'], 3, ['another', 0]),
  'an unknown topic': page(['none-at-all', 'full'], 2000),
  'an illegal name': page(['not/allowed'], 2000),
  'all topics from a cursor': page([], 2, ['full', 1]),
  'pages across topics': async side => {
    const topics = [await makeTopic(side, 'b', 2), await makeTopic(side, 'a', 3)]
    let cursor: { readonly name: string; readonly index: number } | null = null
    do
      ({ nextCursor: cursor } = await side.request(describeTopicPartitions, {
        topics,
        partitionsMax: 3,
        cursor,
      }))
    while (cursor !== null)
  },
})

function endOf(
  partition: {
    readonly index?: number
    readonly currentLeaderEpoch?: number
    readonly leaderEpoch?: number
  },
  name?: string,
): Case {
  return side => {
    const partitions = [{ index: 0, currentLeaderEpoch: 0, leaderEpoch: 0, ...partition }]
    const topics = [{ name: name ?? side.found.full.name, partitions }]
    return side.request(offsetForLeaderEpoch, { replicaId: -1, topics })
  }
}

export const offsetForLeaderEpochSuite = suite(offsetForLeaderEpoch, {
  'the current epoch': endOf({}),
  'an empty partition': endOf({ index: 1 }),
  'without the current epoch': endOf({ currentLeaderEpoch: -1 }),
  'no epoch': endOf({ leaderEpoch: -1 }),
  'an epoch of another cluster': endOf({ leaderEpoch: 7 }),
  'a future leader epoch': endOf({ currentLeaderEpoch: 7 }),
  'an unknown partition': endOf({ index: 99 }),
  'an unknown topic': endOf({}, 'none-at-all'),
})
