// Writes a topic's records with Kafka's protocol, and tallies them at the offsets that the broker has assigned.
//
// It builds the requests itself, so that each broker stores the same batches, however fast it is. A client library
// would also take longer than the broker for batches this small.

import { createHash } from 'node:crypto'
import { connectKafka } from '../../loglets/kafka/connection.ts'
import type { Connection } from '../../loglets/kafka/port.ts'
import { forEachConcurrent } from '../../wire/async/map-concurrent.ts'
import { crc32c } from '../../wire/bytes/crc32c.ts'
import { at, kafkaHeaderBytes, kafkaVersion } from '../../wire/kafka/kafka-batch.ts'
import { metadata } from '../../wire/kafka/messages/cluster.ts'
import { produce } from '../../wire/kafka/messages/records.ts'
import { Tally, type Totals } from '../load/tally.ts'
import { type Topic, valueBytes } from './conditions.ts'

/** By topic and partition. */
export type Written = Readonly<Record<string, readonly Totals[]>>

interface Partition {
  readonly topic: string
  readonly index: number
  readonly leader: Connection
  readonly tally: Tally
}

interface Entry {
  readonly key: Uint8Array
  readonly value: Uint8Array
}

type Batch = readonly [Partition, readonly Entry[]]

/** Later versions identify topics by their ids. */
const produceByName: typeof produce = { ...produce, versions: [3, 12] }
const requestsInFlight = 5
/** ASCII, so that HTTP and SQL return the values as text. */
const noise = Buffer.from(createHash('shake256', { outputLength: 1 << 20 }).digest('base64url'))
const keys = Array.from({ length: 1000 }, (_, i) => Buffer.from(`user-${100_000 + i}`))
/** A record's key, value and framing. */
const recordBytesMax = valueBytes + 32

/** The topic and its companion must exist. `bootstrap` is `HOST:PORT` of one or more brokers. */
export async function writeTopic(bootstrap: string, topic: Topic): Promise<Written> {
  const connections = new Map<string, Connection>()
  const connectionTo = (host: string): Connection =>
    connections.getOrInsertComputed(host, () =>
      connectKafka(host, { hosts: [host], tls: false, sasl: undefined }),
    )
  const names = [topic.name, ...(topic.companion === undefined ? [] : [topic.companion])]
  const [host = ''] = bootstrap.split(',')
  try {
    const topics = await Promise.all(names.map(name => findPartitions(name, host, connectionTo)))
    const [main = [], companion = []] = topics
    const random = seededRandom()
    const nextEntry = (): Entry => {
      const from = random(noise.length - valueBytes)
      return {
        key: keys[random(keys.length)] as Buffer,
        value: noise.subarray(from, from + valueBytes),
      }
    }
    const steps = Array.from({ length: Math.ceil(topic.records / topic.step) }, (_, i) =>
      Math.min(topic.step, topic.records - i * topic.step),
    )
    await forEachConcurrent(steps, requestsInFlight, async length => {
      const entries = Array.from({ length }, nextEntry)
      const batches: readonly Batch[] = [
        ...Map.groupBy(entries, () => main[random(main.length)] as Partition),
        ...companion.map((partition): Batch => [partition, [nextEntry()]]),
      ]
      const byLeader = Map.groupBy(batches, ([{ leader }]) => leader)
      await Promise.all([...byLeader].map(([leader, own]) => send(leader, own)))
    })
    return Object.fromEntries(names.map((name, i) => [name, topics[i]?.map(p => p.tally) ?? []]))
  } finally {
    for (const connection of connections.values()) connection.close()
  }
}

/** In the order of their indexes. */
async function findPartitions(
  topic: string,
  host: string,
  connectionTo: (host: string) => Connection,
): Promise<readonly Partition[]> {
  const { brokers, topics } = await connectionTo(host).send(metadata, { topics: [{ name: topic }] })
  const partitions = topics.flatMap(({ partitions }) =>
    partitions.map(({ index, leaderId }) => {
      const broker = brokers.find(({ nodeId }) => nodeId === leaderId)
      if (broker === undefined) throw new Error(`partition ${index} of ${topic} has no leader`)
      const leader = connectionTo(`${broker.host}:${broker.port}`)
      return { topic, index, leader, tally: new Tally() }
    }),
  )
  return partitions.toSorted((a, b) => a.index - b.index)
}

async function send(leader: Connection, batches: readonly Batch[]): Promise<void> {
  const timestamp = Date.now()
  const bytesMax = batches.reduce(
    (sum, [, entries]) => sum + kafkaHeaderBytes + entries.length * recordBytesMax,
    0,
  )
  const encoder = new BatchEncoder(bytesMax, timestamp)
  const byTopic = Map.groupBy(batches, ([{ topic }]) => topic)
  const topics = [...byTopic].map(([name, own]) => ({
    name,
    partitions: own.map(([{ index }, entries]) => ({ index, records: encoder.encode(entries) })),
  }))
  const request = { transactionalId: null, acks: -1, timeoutMs: 30_000, topics }
  for (const { name, partitions } of (await leader.send(produceByName, request)).topics) {
    const sent = new Map(byTopic.get(name)?.map(batch => [batch[0].index, batch]))
    for (const { index, errorCode, baseOffset } of partitions) {
      const [{ tally, topic }, entries] = sent.get(index) as Batch
      if (errorCode !== 0) throw new Error(`writing to ${topic} failed with error ${errorCode}`)
      for (const [i, { key, value }] of entries.entries())
        tally.add({ partition: index, offset: baseOffset + i, timestamp, key, value })
    }
  }
}

/** Encodes uncompressed batches into one buffer. They have no producer id, and all records have one timestamp. */
class BatchEncoder {
  readonly #bytes: Buffer
  readonly #timestamp: number
  #end = 0

  constructor(bytesMax: number, timestamp: number) {
    this.#bytes = Buffer.alloc(bytesMax)
    this.#timestamp = timestamp
  }

  encode(entries: readonly Entry[]): Uint8Array {
    const from = this.#end
    this.#end += kafkaHeaderBytes
    for (const [i, { key, value }] of entries.entries()) {
      const fieldBytes =
        varintBytes(key.length) + key.length + varintBytes(value.length) + value.length
      // The attributes, the timestamp delta and the header count are a zero byte each.
      this.#varint(3 + varintBytes(i) + fieldBytes)
      this.#end += 2
      this.#varint(i)
      this.#field(key)
      this.#field(value)
      this.#end += 1
    }
    const batch = this.#bytes.subarray(from, this.#end)
    batch.writeInt32BE(batch.length - at.leaderEpoch, at.length)
    batch.writeInt32BE(-1, at.leaderEpoch)
    batch[at.magic] = kafkaVersion
    batch.writeInt32BE(entries.length - 1, at.lastOffsetDelta)
    batch.writeUIntBE(this.#timestamp, at.baseTimestamp + 2, 6)
    batch.writeUIntBE(this.#timestamp, at.maxTimestamp + 2, 6)
    batch.fill(0xff, at.producerId, at.count)
    batch.writeInt32BE(entries.length, at.count)
    batch.writeUInt32BE(crc32c(batch.subarray(at.attributes)), at.crc)
    return batch
  }

  #field(bytes: Uint8Array): void {
    this.#varint(bytes.length)
    this.#bytes.set(bytes, this.#end)
    this.#end += bytes.length
  }

  /** Zigzag, for values in [0, 8192). */
  #varint(value: number): void {
    if (value < 64) this.#bytes[this.#end] = 2 * value
    else this.#bytes.writeUInt16LE(((2 * value) & 127) | 128 | ((value >> 6) << 8), this.#end)
    this.#end += varintBytes(value)
  }
}

const varintBytes = (value: number): number => (value < 64 ? 1 : 2)

/** Lehmer's generator. The function returns an integer in [0, limit). */
function seededRandom(): (limit: number) => number {
  let state = 1
  return limit => {
    state = (state * 48_271) % 2_147_483_647
    return state % limit
  }
}
