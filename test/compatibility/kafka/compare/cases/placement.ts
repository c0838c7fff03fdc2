// ElectLeaders, AlterPartitionReassignments, ListPartitionReassignments, AlterReplicaLogDirs.

import { alterReplicaLogDirs } from '../../../../../wire/kafka/messages/brokers.ts'
import {
  alterPartitionReassignments,
  electLeaders,
  listPartitionReassignments,
} from '../../../../../wire/kafka/messages/topics.ts'
import { type Case, suite } from '../suite.ts'

const timeoutMs = 5000

/** By default, partition 0 of the topic with records. */
function electionCase(
  electionType: number,
  { index = 0, topic }: { readonly index?: number; readonly topic?: string } = {},
): Case {
  return side => {
    const topics = [{ name: topic ?? side.found.full.name, partitions: [index] }]
    return side.request(electLeaders, { electionType, topics, timeoutMs })
  }
}

export const electLeadersSuite = suite(electLeaders, {
  'the preferred leader': electionCase(0),
  'any leader': electionCase(1),
  'an unknown partition': electionCase(0, { index: 999_999 }),
  'an unknown topic': electionCase(0, { topic: 'none-at-all' }),
  'no topics': side => side.request(electLeaders, { electionType: 0, topics: [], timeoutMs }),
})

function reassignmentCase(
  replicaNodes: readonly number[] | null,
  { index = 0, topic }: { readonly index?: number; readonly topic?: string } = {},
): Case {
  return side => {
    const partitions = [{ index, replicaNodes }]
    const topics = [{ name: topic ?? side.found.full.name, partitions }]
    return side.request(alterPartitionReassignments, { timeoutMs, topics })
  }
}

export const alterPartitionReassignmentsSuite = suite(alterPartitionReassignments, {
  'to its current replicas': reassignmentCase([1]),
  'to a broker that does not exist': reassignmentCase([77]),
  'to no broker': reassignmentCase([]),
  'to a broker twice': reassignmentCase([1, 1]),
  'canceling a reassignment': reassignmentCase(null),
  'an unknown partition': reassignmentCase([1], { index: 999_999 }),
  'an unknown topic': reassignmentCase([1], { topic: 'none-at-all' }),
  'no topics': side => side.request(alterPartitionReassignments, { timeoutMs, topics: [] }),
})

export const listPartitionReassignmentsSuite = suite(listPartitionReassignments, {
  'all topics': side => side.request(listPartitionReassignments, { timeoutMs, topics: null }),
  'a topic': side => {
    const topics = [{ name: side.found.full.name, partitions: [0] }]
    return side.request(listPartitionReassignments, { timeoutMs, topics })
  },
  'an unknown topic': side => {
    const topics = [{ name: 'none-at-all', partitions: [0] }]
    return side.request(listPartitionReassignments, { timeoutMs, topics })
  },
})

export const alterReplicaLogDirsSuite = suite(alterReplicaLogDirs, {
  'an unknown directory': side => {
    const topics = [{ name: side.found.full.name, partitions: [0] }]
    return side.request(alterReplicaLogDirs, { dirs: [{ path: '/none', topics }] })
  },
  'no directories': side => side.request(alterReplicaLogDirs, { dirs: [] }),
})
