// Topics, producers, consumer groups, queues, security and the log.

import { randomBytes } from 'node:crypto'
import type { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { until } from '../../../support/until.ts'
import { dayMs } from '../process-clock.ts'
import { type Activity, connectRaw, permanent } from './round.ts'

export const topics: Activity = async ({ client, cluster, name, raw }) => {
  const admin = client.admin()
  const producer = client.producer()
  await admin.createTopic(name)
  await admin.alterTopic(name, { 'retention.ms': String(dayMs) })

  for (const topic of [name, permanent.topic, permanent.compacted]) {
    await producer.send(topic, { key: name, value: randomBytes(4000) })
    await producer.send(topic, { key: name, value: null })
    await raw.call('subscribe', { topic, partition: 0, from: 'beginning', credit: 1 << 20 })
  }
  await producer.close()
  await client.transaction(tx => tx.send(name, { value: name }))
  for await (const _ of client.read(name, { from: 'beginning', as: 'bytes' })) break
  await cluster.http('n1', `/topics/${name}/records`, { value: name }, { 'idempotency-key': name })
  await cluster.http('n1', `/topics/${name}/records`)
  await raw.call('searchRecords', { topic: name, text: name })
  await raw.call('initProducer', { transactionalId: name })
  await raw.errorOf('describeTopic', { topic: `${name}.missing` })
  await admin.deleteRecords(name, 0, 1)
  await admin.createPartitions(name, 2)
  return () => admin.deleteTopic(name)
}

export const groups: Activity = async ({ client, name, raw }) => {
  const admin = client.admin()
  await admin.createTopic(name, { partitions: 2 })
  await raw.call('publish', { records: [{ topic: name, partition: 0, value: name }] })
  for (const group of [permanent.group, `${name}.deleted`, `${name}.abandoned`]) {
    const consumer = client.consumer({
      groupId: group,
      topics: [name],
      autoOffsetReset: 'earliest',
    })
    for await (const _ of consumer) break
    await consumer.close()
    await admin.resetOffsets(group, { to: 'beginning', topics: [name, permanent.topic] })
    if (group.endsWith('.deleted')) {
      await admin.deleteGroup(group)
      continue
    }
    await raw.call('commitOffsets', { group, offsets: [{ topic: name, partition: 0, offset: 1 }] })
    await raw.call('joinGroup', {
      group,
      memberId: name,
      groupInstanceId: name,
      pattern: `${name}.*`,
    })
    await raw.call('releasePartitions', {
      group,
      memberId: name,
      partitions: [{ topic: name, partition: 0, generation: 1 }],
    })
  }
  return () => admin.deleteTopic(name)
}

export const replays: Activity = async ({ client, name }) => {
  const admin = client.admin()
  await admin.createTopic(name)
  const origin = { topic: name, partition: '0', offset: '0' }
  for (const group of [permanent.idleGroup, `${name}.deleted`, `${name}.abandoned`]) {
    await admin.resetOffsets(group, { to: 'end', topics: [name] })
    const headers = Object.entries({ ...origin, group }).map(
      ([field, text]) => [`__dlq.errors.${field}`, text] as const,
    )
    await client.transaction(tx => tx.send(`${name}.dlq`, { value: name, headers }))
  }
  await admin.replayDeadLetters(`${name}.dlq`)
  await admin.deleteGroup(`${name}.deleted`)
  // The deleted group's replay has become a dead letter again.
  const topics = [name, `${name}.dlq`, `__dlq.${name}`]
  return () => Promise.all(topics.map(topic => admin.deleteTopic(topic)))
}

export const queues: Activity = async ({ client, name, raw }) => {
  await raw.call('publish', { records: [1, 2, 3].map(() => ({ topic: name, value: name })) })
  for (const group of [permanent.queue, `${name}.deleted`, `${name}.abandoned`]) {
    await raw.call('openShareGroup', {
      group,
      topics: [name, permanent.topic],
      autoOffsetReset: 'earliest',
    })
    await raw.call('shareFetch', { group, memberId: name, maxWaitMs: 1000 })
  }
  await raw.call('leaveShareGroup', { group: `${name}.deleted`, memberId: name })
  return async () => {
    await client.admin().deleteGroup(`${name}.deleted`)
    await client.admin().deleteTopic(name)
  }
}

export const security: Activity = async ({ client, cluster, name, raw }) => {
  const admin = client.admin()
  const [principal, mechanism, salt] = [`User:${name}`, 'SCRAM-SHA-256', randomBytes(32)] as const
  const resource = { resource: 'topic', pattern: 'literal', name: permanent.topic } as const
  const grants = [{ ...resource, operations: ['read' as const] }]
  await admin.createAcls(
    [name, permanent.topic].map(topic => ({
      ...resource,
      name: topic,
      principal,
      operation: 'read',
    })),
  )
  await admin.setQuota(principal, { consumerByteRate: 1e8 })
  await admin.setClientQuota({ clientId: name }, { consumerByteRate: 1e8 })
  await raw.call('setScramCredential', {
    principal,
    mechanism,
    password: { iterations: 4096, salt, saltedPassword: salt },
  })
  const revoked = await admin.createToken({ principal })
  const tokens = [
    revoked,
    await admin.createToken({ principal, ttlMs: dayMs }),
    await admin.mintToken({ grants, subject: name }),
    await admin.mintToken({ grants, subject: `${name}.abandoned` }),
  ]
  for (const { token } of tokens) {
    const user = await connectRaw(cluster, name, token)
    await user.call('fetch', { topic: permanent.topic, partition: 0, from: 'beginning' })
    await user.errorOf('createTopic', { topic: name })
    await user.close()
  }
  await admin.revokeToken(revoked.tokenId)
  await admin.revokeSubject(name)
  return async () => {
    await admin.deleteAcls({ principal })
    await admin.setQuota(principal, null)
    await admin.setClientQuota({ clientId: name }, null)
    await admin.deleteScramCredential({ principal, mechanism })
  }
}

export const segments: Activity = async ({ client, raw }) => {
  const admin = client.admin()
  await admin.switchLog('striped:2:native')
  const index = (await admin.describeLog()).segments.at(-1)?.index as number
  await raw.call('publish', { records: [{ topic: permanent.topic, value: 'striped' }] })
  await admin.switchLog('native')
  await admin.moveSegment(index, 'native')
}

/** Proposes what only faults cause: a refused entry's placeholder, and the expiry of a running broker's session. */
export const brokerSessions: Activity = async ({ cluster, name, raw }) => {
  const { broker } = cluster.node('n1')
  await raw.call('joinGroup', { group: name, memberId: name, topics: [permanent.topic] })
  await broker.propose({ type: 'void' })
  const { live } = (Reflect.get(broker, 'machine') as StateMachine).sessions
  const { id } = await until(() => [...live.values()].find(({ node }) => node === 'n2'))
  for (let session = live.get(id); session !== undefined; session = live.get(id)) {
    await broker.propose({ type: 'expire', session: id, next: session.next })
  }
  await cluster.advance(0)
}
