// Resolving topics that this broker does not know yet.

import { expect, it } from 'vitest'
import { resolveSettings } from '../../../broker/applications/settings.ts'
import type { Broker } from '../../../broker/broker.ts'
import type { TopicState } from '../../../broker/core/state/topics/topics.ts'
import { ClusterMetadata } from '../../../broker/kafka/cluster-metadata.ts'
import { TopicResolver } from '../../../broker/kafka/topic-resolver.ts'
import type { ServiceContext } from '../../../broker/service/context.ts'
import { TopicDirectory } from '../../../broker/service/topic-directory.ts'

/** A broker that discovers one more topic with each catch-up. */
function laggingBroker() {
  const known: TopicState[] = []
  const broker = {
    catchUps: 0,
    topicByName: (key: string) => known.find(({ name }) => name === key),
    topicById: (key: number) => known.find(({ id }) => id === key),
    topics: () => known,
    fresh: async () => {
      const id = ++broker.catchUps
      known.push({ id, name: `t${id}`, createdAt: 0, partitions: [] } as unknown as TopicState)
    },
  }
  const topics = new TopicDirectory(broker as unknown as Broker, resolveSettings(), () => ({}))
  const context = { broker, topics } as unknown as ServiceContext
  const metadata = new ClusterMetadata(context)
  return { broker, metadata, newResolver: () => new TopicResolver(context, metadata) }
}

it('catches up with the log once per request', async () => {
  const { newResolver, broker } = laggingBroker()
  const topics = newResolver()
  const names = Array.from({ length: 1000 }, (_, i) => `t${i}`)
  const found = await Promise.allSettled(names.map(async name => topics.find(name)))
  expect(found.flatMap(({ status }, i) => (status === 'fulfilled' ? [names[i]] : []))).toEqual([
    't1',
  ])
  expect(broker.catchUps).toBe(1)
  const t1 = await topics.find('t1')
  await expect(async () => topics.findPartition(t1, 7)).rejects.toThrow(
    'partition 7 does not exist',
  )
  expect(broker.catchUps).toBe(1)
  expect(await newResolver().find('t2')).toMatchObject({ name: 't2' })
})

it('loads topic ids once per request', async () => {
  const { newResolver, broker, metadata } = laggingBroker()
  const t1 = metadata.topicId({ id: 1, name: 't1', createdAt: 0 } as unknown as TopicState)
  const topics = newResolver()
  const ids = [t1, ...Array.from({ length: 100 }, (_, i) => String(i).padStart(32, '0'))]
  const found = await Promise.allSettled(ids.map(id => topics.findById(id)))
  expect(found.filter(({ status }) => status === 'fulfilled')).toHaveLength(1)
  expect(broker.catchUps).toBe(1)
  expect(await topics.findById(t1)).toMatchObject({ name: 't1' })
})
