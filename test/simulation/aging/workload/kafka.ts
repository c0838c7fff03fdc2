// Kafka's group protocols, fetch sessions and transactions. Most clients disconnect without leaving.

import {
  writeAssignment,
  writeSubscription,
} from '../../../../broker/core/state/groups/consumer-protocol.ts'
import type { Api } from '../../../../wire/kafka/codec/api.ts'
import { findCoordinator } from '../../../../wire/kafka/messages/cluster.ts'
import { incrementalAlterConfigs } from '../../../../wire/kafka/messages/configs.ts'
import { consumerGroupHeartbeat } from '../../../../wire/kafka/messages/consumer-groups.ts'
import { joinGroup, syncGroup } from '../../../../wire/kafka/messages/groups.ts'
import { offsetCommit, offsetDelete } from '../../../../wire/kafka/messages/offsets.ts'
import { fetch, produce } from '../../../../wire/kafka/messages/records.ts'
import { saslAuthenticate, saslHandshake } from '../../../../wire/kafka/messages/security.ts'
import { shareFetch, shareGroupHeartbeat } from '../../../../wire/kafka/messages/share.ts'
import {
  alterShareGroupOffsets,
  deleteShareGroupOffsets,
} from '../../../../wire/kafka/messages/share-admin.ts'
import {
  addOffsetsToTxn,
  addPartitionsToTxn,
  endTxn,
  initProducerId,
  txnOffsetCommit,
} from '../../../../wire/kafka/messages/transactions.ts'
import { sideOf } from '../../../support/broker/kafka/side-of.ts'
import type { Decoded, Loose } from '../../../support/kafka/side.ts'
import { encodeBatch } from '../../kafka/batches.ts'
import { errorsIn } from '../../kafka/kafka-client.ts'
import { adminToken } from '../cluster.ts'
import { type Activity, permanent, type Round } from './round.ts'

/** @throws if the response has an error code */
type Call = <Q, R>(api: Api<Q, R>, version: number, request: Loose<Q>) => Promise<Decoded<R>>

const { topic, compacted } = permanent
const timeouts = { sessionTimeoutMs: 30_000, rebalanceTimeoutMs: 30_000 }
const limits = { maxWaitMs: 0, minBytes: 1, maxBytes: 1 << 20 }
const offsets = [topic, compacted].map(name => ({
  name,
  partitions: [{ index: 0, offset: 1, metadata: '' }],
}))
const groupResource = 32
const configOperations = { set: 0, delete: 1 }

export const classicGroups: Activity = round =>
  withCoordinator(round, async (call, groupId) => {
    const protocols = [{ name: 'range', metadata: writeSubscription([topic]) }]
    const request = { ...timeouts, groupId, memberId: '', protocolType: 'consumer', protocols }
    const { memberId, generationId } = await call(joinGroup, 3, request)
    const assignments = [{ memberId, assignment: writeAssignment([{ topic, partitions: [0] }]) }]
    await call(syncGroup, 2, { groupId, memberId, generationId, assignments })
    await call(offsetCommit, 6, {
      groupId,
      memberId,
      generationOrEpoch: generationId,
      topics: offsets,
    })
    await call(offsetDelete, 0, {
      groupId,
      topics: [{ name: compacted, partitions: [{ index: 0 }] }],
    })
  })

export const consumerGroups: Activity = round =>
  withCoordinator(round, async (call, groupId) => {
    const member = {
      groupId,
      memberId: groupId,
      memberEpoch: 0,
      instanceId: null,
      rackId: null,
      serverAssignor: null,
    }
    await call(consumerGroupHeartbeat, 1, {
      ...member,
      ...timeouts,
      subscribedTopicNames: [topic],
      topics: [],
    })
    await round.raw.call('publish', { records: [{ topic: groupId, value: groupId }] })
    const topics = [
      { name: groupId, partitions: [{ index: 0, fetchOffset: 0, maxBytes: limits.maxBytes }] },
    ]
    await call(fetch, 12, { ...limits, isolationLevel: 1, sessionId: 0, sessionEpoch: 0, topics })
    await round.client.admin().deleteTopic(groupId)
  })

export const shareGroups: Activity = round =>
  withCoordinator(round, async (call, groupId) => {
    for (const operation of Object.values(configOperations)) {
      const configs = [{ name: 'share.auto.offset.reset', operation, value: 'earliest' }]
      const resources = [{ resourceType: groupResource, resourceName: groupId, configs }]
      await call(incrementalAlterConfigs, 1, { resources, validateOnly: false })
    }
    const starts = [topic, compacted].map(name => ({
      name,
      partitions: [{ index: 0, startOffset: 0 }],
    }))
    const altered = await call(alterShareGroupOffsets, 0, { groupId, topics: starts })
    await call(deleteShareGroupOffsets, 0, { groupId, topics: [{ name: compacted }] })
    const member = { groupId, memberId: groupId }
    await call(shareGroupHeartbeat, 1, {
      ...member,
      memberEpoch: 0,
      rackId: null,
      subscribedTopicNames: [topic],
    })
    const topics = [
      { topicId: altered.topics[0]?.topicId as string, partitions: [{ index: 0, batches: [] }] },
    ]
    await call(shareFetch, 1, {
      ...member,
      ...limits,
      maxRecords: 10,
      batchSize: 10,
      sessionEpoch: 0,
      topics,
      forgottenTopics: [],
    })
  })

export const transactions: Activity = async round => {
  // A compacted partition keeps its last `compactedTransactionsMax` transactions, so this one must not be permanent.
  await round.client.admin().createTopic(round.name, { config: { 'cleanup.policy': 'compact' } })
  await withCoordinator(round, async (call, groupId) => {
    for (const ending of ['commit', 'abort', 'abandon']) {
      const transactionalId = `${groupId}.${ending}`
      const { producerId, producerEpoch } = await call(initProducerId, 2, {
        transactionalId,
        transactionTimeoutMs: 60_000,
      })
      const producer = { transactionalId, producerId, producerEpoch }
      const records = encodeBatch([{ key: 'key', value: groupId }], producer, 0, Date.now())
      for (const name of [topic, round.name]) {
        await call(addPartitionsToTxn, 3, { ...producer, topics: [{ name, partitions: [0] }] })
        const topics = [{ name, partitions: [{ index: 0, records }] }]
        await call(produce, 9, { transactionalId, acks: -1, timeoutMs: 30_000, topics })
      }
      await call(addOffsetsToTxn, 3, { ...producer, groupId })
      await call(txnOffsetCommit, 2, { ...producer, groupId, topics: offsets })
      if (ending !== 'abandon')
        await call(endTxn, 3, { ...producer, committed: ending === 'commit' })
    }
  })
  return () => round.client.admin().deleteTopic(round.name)
}

/** Chooses a new group whose coordinator is a node that never restarts. */
async function withCoordinator(
  { cluster, name }: Round,
  work: (call: Call, groupId: string) => Promise<void>,
): Promise<void> {
  const broker = cluster.node('n1')
  const side = sideOf({ broker })
  const call: Call = async (api, version, request) => {
    const response = await side.prepare(api, request, version)
    const errors = errorsIn(response)
    if (errors.length > 0) throw new Error(`${api.name} failed with ${errors.join()}`)
    return response
  }
  await call(saslHandshake, 1, { mechanism: 'PLAIN' })
  await call(saslAuthenticate, 1, { authBytes: Buffer.from(`\0token\0${adminToken}`) })
  let n = 10
  while ((await call(findCoordinator, 3, { key: `${name}.${n}` })).port !== broker.port) n++
  await work(call, `${name}.${n}`)
  side.close()
}
