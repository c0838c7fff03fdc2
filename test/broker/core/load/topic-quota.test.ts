// Topic and partition quotas reject before anything is created, are named in the error, and are freed by deletion.

import { afterEach, describe, expect, it } from 'vitest'
import { anonymous } from '../../../../broker/core/security/principal.ts'
import type { TopicState } from '../../../../broker/core/state/topics/topics.ts'
import {
  type RunningBroker,
  type StartBrokerOptions,
  startBroker,
} from '../../../../broker/index.ts'
import { ownerOf, ownership } from '../../../../broker/service/admin/topic-quota.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'

const started: RunningBroker[] = []

afterEach(async () => {
  await Promise.all(started.splice(0).map(broker => broker.close()))
})

async function connectTo(options: StartBrokerOptions): Promise<RawClient> {
  const broker = await startBroker({ loglet: 'memory', port: 0, ...options })
  started.push(broker)
  return RawClient.connect(broker.url)
}

describe('a topic quota', () => {
  it('counts explicitly created and auto-created topics, and is freed by deletion', async () => {
    const client = await connectTo({ quotaTopics: 2 })
    await client.call('createTopic', { topic: 'a' })
    await client.call('publish', { records: [{ topic: 'b', value: 'v' }] })
    const error = {
      code: 'QUOTA_EXCEEDED',
      retriable: false,
      quota: 'topics',
      limit: 2,
      actual: 3,
      message: expect.stringContaining('quota topics'),
      hint: expect.stringContaining('logloom quota'),
    }
    expect(await client.errorOf('createTopic', { topic: 'c' })).toMatchObject(error)
    expect(
      await client.errorOf('publish', { records: [{ topic: 'd', value: 'v' }] }),
    ).toMatchObject(error)
    const { topics } = await client.call('listTopics')
    expect(topics).toHaveLength(2)
    // Existing topics can still be created with ifNotExists, and written to.
    await client.call('createTopic', { topic: 'a', ifNotExists: true })
    await client.call('publish', { records: [{ topic: 'b', value: 'v' }] })
    await client.call('deleteTopic', { topic: 'a' })
    await client.call('createTopic', { topic: 'c' })
    await client.close()
  })
})

describe('a partition quota', () => {
  it('counts the partitions of all topics, including added ones', async () => {
    const client = await connectTo({ quotaPartitions: 5 })
    await client.call('createTopic', { topic: 'a', partitions: 3 })
    const error = { code: 'QUOTA_EXCEEDED', quota: 'partitions', limit: 5 }
    expect(await client.errorOf('createTopic', { topic: 'b', partitions: 3 })).toMatchObject({
      ...error,
      actual: 6,
    })
    await client.call('alterTopic', { topic: 'a', partitions: 5 })
    expect(await client.errorOf('alterTopic', { topic: 'a', partitions: 6 })).toMatchObject(error)
    await client.call('alterTopic', { topic: 'a', config: { 'retention.ms': '1000' } })
    await client.close()
  })
})

describe("a topic's owner", () => {
  it('is the authenticated principal and cannot be set by the client', async () => {
    const alice = { name: 'User:alice', mechanism: 'api-key', superUser: false } as const
    const made = (config: Readonly<Record<string, string>>): TopicState =>
      ({ config }) as unknown as TopicState
    expect(ownerOf(made({ ...ownership(alice) }))).toBe('User:alice')
    expect(ownerOf(made(ownership(anonymous)))).toBe(anonymous.name)
    const client = await connectTo({})
    expect(
      await client.errorOf('createTopic', { topic: 'a', config: { owner: 'User:bob' } }),
    ).toMatchObject({ code: 'INVALID_CONFIG' })
    await client.close()
  })
})
