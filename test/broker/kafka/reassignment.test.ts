// Leader elections and partition reassignments are no-ops.

import { expect, it } from 'vitest'
import {
  alterPartitionReassignments,
  electLeaders,
  listPartitionReassignments,
} from '../../../wire/kafka/messages/topics.ts'
import { useClient } from './use-client.ts'

const timeoutMs = 5000
const client = useClient()

it('no partition needs an election', async () => {
  const topics = [{ name: 'orders', partitions: [0, 1] }]
  const response = await client().request(electLeaders, { electionType: 0, topics, timeoutMs }, 2)
  expect(response.topics[0]?.partitions.map(({ errorCode }) => errorCode)).toEqual([84, 3])
})

it('a reassignment to any brokers is accepted and moves nothing', async () => {
  const replicas = [[1, 2, 3], [], [1, 1], null]
  const response = []
  for (const replicaNodes of replicas) {
    const topics = [{ name: 'orders', partitions: [{ index: 0, replicaNodes }] }]
    const moved = await client().request(alterPartitionReassignments, { timeoutMs, topics }, 1)
    response.push(moved.topics[0]?.partitions[0]?.errorCode)
  }
  expect(response).toEqual([0, 39, 39, 85])
  const listed = await client().request(listPartitionReassignments, { timeoutMs, topics: null }, 0)
  expect(listed).toMatchObject({ errorCode: 0, topics: [] })
})
