// Starts clusters, and reads what they tell a Kafka client about themselves.

import { expect, onTestFinished } from 'vitest'
import { describeCluster } from '../../../wire/kafka/messages/brokers.ts'
import { findCoordinator, metadata } from '../../../wire/kafka/messages/cluster.ts'
import { describeConfigs } from '../../../wire/kafka/messages/configs.ts'
import { LocalNodes } from '../../support/broker/cluster/three-nodes.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import type { Side, Topic } from '../../support/kafka/side.ts'

export const soon = { timeout: 30_000 }
export const sorted = (ids: readonly number[]): string => ids.toSorted((a, b) => a - b).join()

export async function prepare(count: number): Promise<LocalNodes<string>> {
  const nodes = await LocalNodes.prepare(Array.from({ length: count }, (_, i) => `n${i + 1}`))
  onTestFinished(() => nodes.close())
  return nodes
}

export function connect(port: number | undefined): Side {
  const side = sideOf({ broker: { port: port as number } })
  onTestFinished(() => side.close())
  return side
}

export const sideAt = (nodes: LocalNodes<string>, node: string): Side =>
  connect(nodes.running.get(node)?.port)

export async function partitionsOf(side: Side, { name }: Topic) {
  const { topics } = await side.request(metadata, { topics: [{ name }] }, 12)
  return topics[0]?.partitions ?? []
}

/** The distinct states of the topic's partitions. */
export async function replication(side: Side, topic: Topic): Promise<readonly string[]> {
  const states = (await partitionsOf(side, topic)).map(
    ({ replicaNodes, isrNodes, offlineReplicas, leaderId }) =>
      `replicas ${sorted(replicaNodes)}; isr ${sorted(isrNodes)}; offline ${sorted(offlineReplicas)}` +
      (isrNodes.includes(leaderId) ? '' : '; the leader is not in sync'),
  )
  return [...new Set(states)]
}

export async function configsOf(side: Side, resourceType: number, resourceName: string) {
  const resources = [{ resourceType, resourceName, configNames: null }]
  const response = await side.request(describeConfigs, { resources }, 4)
  return Object.fromEntries(response.resources[0]?.configs.map(c => [c.name, c.value]) ?? [])
}

export async function addressesAt(port: number | undefined): Promise<readonly string[]> {
  const side = connect(port)
  const format = ({ host, port }: { host: string; port: number }): string => `${host} ${port}`
  const { brokers } = await side.request(metadata, { topics: [] }, 12)
  const described = await side.request(describeCluster, {}, 1)
  expect(described.brokers.map(format)).toEqual(brokers.map(format))
  for (const keyType of [0, 1]) {
    const coordinator = await side.request(findCoordinator, { key: 'name', keyType }, 3)
    expect(brokers.map(format)).toContain(format(coordinator))
  }
  return brokers.map(format)
}
