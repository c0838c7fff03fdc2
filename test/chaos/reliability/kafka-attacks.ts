// Kafka protocol attacks: wrong lengths, huge lists, unread responses and decompression bombs.

import { packFrame } from '../../../wire/index.ts'
import { apiVersions, findCoordinator, metadata } from '../../../wire/kafka/messages/cluster.ts'
import { describeGroups, joinGroup } from '../../../wire/kafka/messages/groups.ts'
import { fetch, produce } from '../../../wire/kafka/messages/records.ts'
import { kafkaFrame, kafkaRequest } from '../../support/kafka/kafka-request.ts'
import { RawSocket } from '../../support/raw-socket.ts'
import type { Attack } from './attacks.ts'
import { kafkaBombs } from './kafka-bombs.ts'

const times = <T>(count: number, make: (i: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => make(i))

/** The first request identifies the protocol; after it, the broker accepts larger requests. */
async function afterHandshake(port: number): Promise<RawSocket> {
  const raw = await RawSocket.dial(port)
  raw.write(kafkaRequest(apiVersions, 0, {}))
  await raw.until(() => raw.receivedBytes > 100)
  return raw
}

const isClosed = (raw: RawSocket): boolean => raw.isClosed

/** Sends the bytes on each connection; the broker must close them all. */
function closing(name: string, bytes: () => Uint8Array, connections = 2): Attack {
  return {
    name: `Kafka: ${name}`,
    wants: 'closed',
    run: async port => {
      const some = await Promise.all(times(connections, () => afterHandshake(port)))
      const made = bytes()
      for (const raw of some) raw.write(made)
      const ended = await Promise.all(some.map(raw => raw.until(() => isClosed(raw), 15_000)))
      for (const raw of some) raw.destroy()
      return ended.every(Boolean)
    },
  }
}

/** Each request on each connection must get a response longer than `bytesMin`. */
function answered(
  name: string,
  requests: () => readonly Uint8Array[],
  connections = 4,
  bytesMin = 8,
): Attack {
  return {
    name: `Kafka: ${name}`,
    wants: 'tolerated',
    run: async port => {
      const some = await Promise.all(times(connections, () => RawSocket.dial(port)))
      const made = requests()
      for (const raw of some) for (const each of made) raw.write(each)
      const wanted = made.length * bytesMin
      const good = await Promise.all(
        some.map(raw => raw.until(() => raw.receivedBytes >= wanted, 120_000)),
      )
      for (const raw of some) raw.destroy()
      return good.every(Boolean)
    },
  }
}

/** Sends requests and never reads the responses. */
function unread(name: string, request: () => Uint8Array, count: number): Attack {
  return {
    name: `Kafka: ${name}`,
    wants: 'tolerated',
    run: async port => {
      const some = await Promise.all(times(4, () => RawSocket.dial(port)))
      const all = Buffer.concat(Array<Uint8Array>(count).fill(request()))
      for (const raw of some) {
        raw.socket.pause()
        raw.write(all)
      }
      await Promise.all(some.map(raw => raw.drained(1000)))
      for (const raw of some) raw.destroy()
      return true
    },
  }
}

/** A request header for `key` and `version`, without a client id. */
const head = (key: number, version: number, flexible: boolean): Buffer =>
  Buffer.from([0, key, 0, version, 0, 0, 0, 1, 0xff, 0xff, ...(flexible ? [0] : [])])

const lies: readonly Attack[] = [
  closing('a request of two bytes, then a length below zero', () =>
    Buffer.from([0, 0, 0, 2, 0, 3, 0xff, 0xff, 0xff, 0xff, 0, 3]),
  ),
  closing('a length of 128 MiB', () => kafkaFrame(head(3, 1, false), 128 << 20)),
  closing('an array of 2^31 - 1', () =>
    kafkaFrame(Buffer.concat([head(3, 1, false), Buffer.from([0x7f, 0xff, 0xff, 0xff])])),
  ),
  closing('a varint of 2^35', () =>
    kafkaFrame(Buffer.concat([head(3, 12, true), Buffer.from([0xff, 0xff, 0xff, 0xff, 0x7f])])),
  ),
  closing('a string that is longer than the request', () =>
    kafkaFrame(Buffer.concat([head(10, 0, false), Buffer.from([0x7f, 0xff, 1])])),
  ),
  closing('an unknown API', () => kafkaFrame(head(99, 0, false))),
  closing('an unknown version', () => kafkaFrame(head(1, 99, true))),
  closing('30 MiB of tagged fields', () => {
    const tags = 15 << 20
    const count = times(4, i => ((tags >>> (7 * i)) & 127) | (i < 3 ? 128 : 0))
    // No topics and no flags, then tagged fields without content.
    const body = Buffer.alloc(2 * tags)
    for (let at = 0; at < body.length; at += 2) body[at] = 100
    return kafkaFrame(Buffer.concat([head(3, 12, true), Buffer.from([0, 0, 0, ...count]), body]))
  }),
  closing('30 million groups in a byte each', () => {
    const groups = 30 << 20
    const count = times(4, i => (((groups + 1) >>> (7 * i)) & 127) | (i < 3 ? 128 : 0))
    return kafkaFrame(
      Buffer.concat([
        head(15, 5, true),
        Buffer.from(count),
        Buffer.alloc(groups, 1),
        Buffer.alloc(2),
      ]),
    )
  }),
]

const manyPartitions = (count: number, sessionEpoch = -1): unknown => ({
  maxWaitMs: 0,
  minBytes: 0,
  maxBytes: 1 << 20,
  isolationLevel: 0,
  replicaId: -1,
  sessionId: 0,
  sessionEpoch,
  forgottenTopics: [],
  rackId: '',
  topics: [
    {
      name: 'many',
      partitions: times(count, index => ({
        index,
        currentLeaderEpoch: -1,
        fetchOffset: 0,
        lastFetchedEpoch: -1,
        logStartOffset: -1,
        maxBytes: 1 << 20,
      })),
    },
  ],
})

/** Runs the attack with a topic of 10,000 partitions, which is created once. */
function withTopic(attack: Attack): Attack {
  return {
    ...attack,
    run: async port => {
      const raw = await RawSocket.afterHandshake(port)
      raw.message(
        packFrame({
          op: 'createTopic',
          id: 2,
          topic: 'many',
          partitions: 10_000,
          ifNotExists: true,
        }),
      )
      await raw.until(() => raw.replies.length > 0, 120_000)
      raw.destroy()
      return attack.run(port)
    },
  }
}

const names = (count: number): string[] => times(count, i => `g${i}`)

const lists: readonly Attack[] = [
  withTopic(answered('fetches of 10,000 partitions', () => times(10, () => kafkaRequest(fetch, 11, manyPartitions(10_000))), 4, 300_000)),
  withTopic(answered('abandoned fetch sessions of 10,000 partitions', () => times(10, () => kafkaRequest(fetch, 11, manyPartitions(10_000, 0))), 4, 300_000)),
  withTopic(answered('12,000 abandoned fetch sessions', () => [Buffer.concat(Array<Buffer>(3000).fill(kafkaRequest(fetch, 11, manyPartitions(1, 0))))], 4, 3000 * 60)),
  withTopic(answered('metadata of 10,000 partitions', () => times(10, () => kafkaRequest(metadata, 7, { topics: [{ name: 'many' }], allowAutoTopicCreation: false })), 4, 200_000)),
  answered('coordinators of 40,000 groups', () => [kafkaRequest(findCoordinator, 4, { keyType: 0, keys: names(40_000) })], 4, 40_000),
  answered('descriptions of 40,000 groups', () => [kafkaRequest(describeGroups, 4, { groupIds: names(40_000), includeAuthorizedOperations: false })], 4, 40_000),
  answered('40,000 unknown topics', () => [kafkaRequest(metadata, 7, { topics: names(40_000).map(name => ({ name })), allowAutoTopicCreation: false })], 4, 40_000),
  answered('40,000 empty writes', () => [kafkaRequest(produce, 7, { transactionalId: null, acks: -1, timeoutMs: 1000, topics: [{ name: 'many', partitions: times(40_000, index => ({ index, records: null })) }] })], 4, 40_000),
] // biome-ignore format: one request a line

const joins = (group: string): Buffer =>
  kafkaRequest(joinGroup, 3, { groupId: group, sessionTimeoutMs: 30_000, rebalanceTimeoutMs: 30_000, memberId: '', protocolType: 'consumer', protocols: [{ name: 'range', metadata: Buffer.alloc(3 << 20, 1) }] }) // biome-ignore format: a request

const floods: readonly Attack[] = [
  {
    name: 'Kafka: 500 connections with a few bytes of 30 MiB',
    wants: 'tolerated',
    run: async port => {
      const some = await Promise.all(times(500, () => afterHandshake(port)))
      for (const raw of some) raw.write(kafkaFrame(head(3, 1, false), 30 << 20))
      const probe = await RawSocket.dial(port)
      probe.write(kafkaRequest(apiVersions, 0, {}))
      const isServed = await probe.until(() => probe.receivedBytes > 100)
      for (const raw of [...some, probe]) raw.destroy()
      return isServed
    },
  },
  unread('20,000 ApiVersions requests, no response read', () => kafkaRequest(apiVersions, 0, {}), 20_000),
  unread('20,000 Metadata requests, no response read', () => kafkaRequest(metadata, 1, { topics: null }), 20_000),
  answered('20,000 pipelined requests', () => [Buffer.concat(Array<Buffer>(20_000).fill(kafkaRequest(apiVersions, 0, {})))], 4, 20_000 * 100),
  {
    name: 'Kafka: 200 groups with subscriptions of 3 MiB',
    wants: 'tolerated',
    run: async port => {
      const some = await Promise.all(times(20, () => RawSocket.dial(port)))
      for (const [i, raw] of some.entries()) for (let n = 0; n < 10; n++) raw.write(joins(`large-${i}-${n}`))
      await Promise.all(some.map(raw => raw.until(() => raw.receivedBytes > 10 * 20, 20_000)))
      for (const raw of some) raw.destroy()
      return true
    },
  },
] // biome-ignore format: long requests

export const kafkaAttacks: readonly Attack[] = [...lies, ...lists, ...floods, ...kafkaBombs]
