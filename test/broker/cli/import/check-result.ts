// Compares what a client of Logloom gets after an import with the Kafka model.

import { expect } from 'vitest'
import type { Client } from '../../../../client/index.ts'
import type { Connection } from '../../../../loglets/kafka/port.ts'
import type { ModelRecord } from './model-batch.ts'
import { isCompacted, type ModelCluster, type ModelTopic } from './model-cluster.ts'
import { readRecords } from './read-records.ts'

export interface Readers {
  readonly client: Client
  /** To Logloom, with Kafka's protocol. */
  readonly consumer: Connection
}

export async function checkResult(readers: Readers, kafka: ModelCluster): Promise<void> {
  const { client } = readers
  for (const topic of kafka.topics.values()) await checkTopic(readers, topic)
  for (const { name, offsets } of kafka.groups) {
    const expected = offsets.map(({ topic, partition, offset, metadata }) => {
      const stable = kafka.topics.get(topic)?.partitions[partition]?.stable as number
      return `${topic}[${partition}] ${Math.min(offset, stable)} ${metadata}`
    })
    const found = (await client.admin().fetchOffsets(name)).offsets.map(
      ({ topic, partition, offset, metadata }) => `${topic}[${partition}] ${offset} ${metadata}`,
    )
    expect(found.sort(), name).toEqual(expected.sort())
  }
}

async function checkTopic({ client, consumer }: Readers, topic: ModelTopic): Promise<void> {
  const { name, partitions } = topic
  const described = await client.admin().describeTopic(name)
  expect(described.config, name).toMatchObject(topic.config)
  expect(
    described.partitions.map(({ startOffset, endOffset }) => [startOffset, endOffset]),
    name,
  ).toEqual(partitions.map(({ start, stable }) => [start, stable]))
  for (const [index, { committed, history, start, stable }] of partitions.entries()) {
    const found = await readRecords(consumer, name, index, [start, stable])
    const label = `${name}[${index}]`
    if (!isCompacted(topic)) {
      expect(found, label).toEqual(committed)
      continue
    }
    const offsets = new Set(committed.map(({ offset }) => offset))
    expect(
      found.filter(({ offset }) => offsets.has(offset)),
      label,
    ).toEqual(committed)
    expect(found, label).toEqual(found.map(({ offset }) => history.get(offset)))
    expect(latestValues(found), label).toEqual(latestValues(committed))
  }
}

function latestValues(records: readonly ModelRecord[]): ReadonlyMap<string | null, string | null> {
  const latest = new Map(records.map(({ key, value }) => [key, value]))
  return new Map([...latest].filter(([key, value]) => key !== null && value !== null))
}
