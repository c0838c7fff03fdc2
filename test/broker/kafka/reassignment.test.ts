// Leader elections and partition reassignments are no-ops.

import { expect, it } from 'vitest'
import { alterReplicaLogDirs, describeLogDirs } from '../../../wire/kafka/messages/brokers.ts'
import { incrementalAlterConfigs } from '../../../wire/kafka/messages/configs.ts'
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

it('a move to any listed log directory is accepted', async () => {
  const { logDirs } = await client().request(describeLogDirs, { topics: null }, 4)
  const topics = [{ name: 'orders', partitions: [0, 1] }]
  const dirs = [logDirs[0]?.path ?? '', '/none'].map(path => ({ path, topics }))
  const response = await client().request(alterReplicaLogDirs, { dirs }, 2)
  const codes = response.topics.map(({ partitions }) => partitions.map(each => each.errorCode))
  expect(codes).toEqual([
    [0, 3],
    [57, 3],
  ])
})

it("a broker accepts a reassignment's throttles, and no other setting", async () => {
  const alter = async (name: string, value: string | null, id = '1'): Promise<unknown> => {
    const configs = [{ name, operation: value === null ? 1 : 0, value }]
    const resources = [{ resourceType: 4, resourceName: id, configs }]
    const request = { resources, validateOnly: false }
    return (await client().request(incrementalAlterConfigs, request, 1)).resources[0]?.errorCode
  }
  const rate = 'leader.replication.throttled.rate'
  expect([await alter(rate, '1000'), await alter(rate, null)]).toEqual([0, 0])
  expect([await alter('log.retention.ms', '1000'), await alter(rate, null, '77')]).toEqual([42, 42])
})
