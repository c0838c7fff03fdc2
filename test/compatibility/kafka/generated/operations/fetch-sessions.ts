// Steps of consumers with a fetch session (KIP-227). An incremental response lists only what has changed, and in Kafka
// that includes a new marker. So the steps compare what the consumer knows after the response.

import { fetch } from '../../../../../wire/kafka/messages/records.ts'
import type { Clients, TopicPartition } from '../clients.ts'
import { consume, findPartition } from './consumed.ts'
import type { Position } from './reads.ts'

interface SessionPartition {
  readonly at: TopicPartition
  readonly topicId: string
  /** As Logloom counts it. */
  position: number
  /** The fetch offset that the broker has in the session. */
  sentOffset?: number
  bounds?: object
}

export interface FetchSession {
  readonly version: number
  readonly isolationLevel: number
  id: number
  epoch: number
  partitions: readonly SessionPartition[]
}

export interface OpenSession {
  readonly consumer: number
  readonly version: number
  readonly isolationLevel: number
  readonly positions: readonly Position[]
}

/** Replaces the consumer's session, if it has one. */
export function openSession(clients: Clients, step: OpenSession) {
  const { consumer, isolationLevel, positions, version } = step
  const id = clients.sessions.get(consumer)?.id ?? 0
  clients.sessions.set(consumer, { version, isolationLevel, id, epoch: 0, partitions: [] })
  return pollSession(clients, { consumer, positions, forgotten: [] })
}

export interface PollSession {
  readonly consumer: number
  /** Partitions to add, or to seek in. */
  readonly positions: readonly Position[]
  readonly forgotten: readonly TopicPartition[]
}

export async function pollSession(clients: Clients, step: PollSession) {
  const session = clients.sessions.get(step.consumer)
  if (session === undefined) return undefined
  const forgottenTopics = changePartitions(clients, session, step)
  const changed = []
  for (const partition of session.partitions) {
    const fetchOffset = await clients.brokerOffset(partition.at, partition.position)
    if (fetchOffset !== partition.sentOffset) changed.push({ at: partition.at, fetchOffset })
    partition.sentOffset = fetchOffset
  }
  const topics = clients.byTopic(changed, ({ fetchOffset }, index) => {
    return { index, fetchOffset, maxBytes: 1 << 20 }
  })
  const response = await send(clients, step.consumer, session, { topics, forgottenTopics })
  const { errorCode, sessionId } = response
  Object.assign(session, { id: sessionId, epoch: session.epoch + 1 })
  if (errorCode !== 0 || sessionId === 0) clients.sessions.delete(step.consumer)
  const partitions = session.partitions.map(partition => {
    const { at } = partition
    const data = findPartition(clients, at, response)
    const consumed = data && consume(clients, at, data)
    if (consumed?.errorCode === 0) partition.bounds = consumed.bounds
    if (consumed?.next !== undefined)
      partition.position = clients.comparableOffset(at, consumed.next)
    return {
      name: at.join('/'),
      errorCode: consumed?.errorCode ?? 0,
      ...partition.bounds,
      batches: consumed?.batches ?? [],
      isListed: clients.partition(at).hasMarkers ? null : data !== undefined,
    }
  })
  return { errorCode, sessionId, partitions }
}

/** Sends a wrong epoch, which must leave the session as it is. */
export async function pollWithWrongEpoch(clients: Clients, step: { readonly consumer: number }) {
  const session = clients.sessions.get(step.consumer)
  return session && send(clients, step.consumer, { ...session, epoch: session.epoch + 1 })
}

/** Closes the session, and then tries to use it. */
export async function closeSession(clients: Clients, { consumer }: { readonly consumer: number }) {
  const session = clients.sessions.get(consumer)
  if (session === undefined) return undefined
  clients.sessions.delete(consumer)
  const closed = await send(clients, consumer, { ...session, epoch: -1 })
  return { ...closed, laterCode: (await send(clients, consumer, session)).errorCode }
}

/** A consumer also drops the partitions of a topic that has a new id. @returns the topics to forget */
function changePartitions(clients: Clients, session: FetchSession, step: PollSession) {
  const lists = (list: readonly TopicPartition[], at: TopicPartition): boolean =>
    list.some(each => each.join() === at.join())
  const sought = step.positions.map(({ at }) => at)
  const forgotten = session.partitions.filter(
    ({ at, topicId }) => lists(step.forgotten, at) || topicId !== clients.topicId(at[0]),
  )
  const dropped = forgotten.map(({ at }) => at)
  const added = step.positions
    .filter(({ at }) => !lists(dropped, at))
    .map(({ at, percent }) => ({
      ...session.partitions.find(each => lists([each.at], at)),
      at,
      topicId: clients.topicId(at[0]),
      position: clients.offsetAt(at, percent),
    }))
  const kept = session.partitions.filter(({ at }) => !lists([...dropped, ...sought], at))
  session.partitions = [...kept, ...added]
  return forgotten.map(({ at: [topic, index], topicId }) => {
    return { name: clients.topicName(topic), topicId, partitions: [index] }
  })
}

function send(clients: Clients, consumer: number, session: FetchSession, changes: object = {}) {
  const { epoch: sessionEpoch, id: sessionId, isolationLevel, version } = session
  const limits = { maxWaitMs: 0, minBytes: 0, maxBytes: 1 << 24 }
  const request = { ...limits, isolationLevel, sessionId, sessionEpoch, topics: [], ...changes }
  return clients.connections.request(fetch, version, request, `consumer${consumer}`)
}
