// Small Kafka batches that decompress to 48 MiB, for each codec. Native readers fetch them as records, and they are
// produced to a compacted topic, which validates keys.

import { gzipSync } from 'node:zlib'
import { kafkaBatch } from '../../../broker/core/batches/convert.ts'
import { type Frame, packFrame, type WireError } from '../../../wire/index.ts'
import { kafkaCodecs } from '../../../wire/kafka/kafka-batch.ts'
import { produce } from '../../../wire/kafka/messages/records.ts'
import {
  lz4Block,
  lz4Frame,
  snappyBlock,
  uvarint,
  zstdFrame,
} from '../../support/broker/core/batches/encoders.ts'
import { kafkaRequest } from '../../support/kafka/kafka-request.ts'
import { RawSocket } from '../../support/raw-socket.ts'
import type { Attack } from './attacks.ts'

const valueBytes = 48 << 20
/** Snappy's matches are short, so no more than this fits into a batch. */
const snappyValueBytes = 18 << 20
const zstdBlockBytes = 128 << 10

/**
 * A valid record whose value is `value` zeros: the bytes up to the first zero, the count of further zeros, and the
 * rest.
 */
function recordOf(value: number) {
  // No key, all deltas 0. Numbers are zigzag.
  const fields = [0, 0, 0, 1, ...uvarint(2 * value)]
  const before = Buffer.from([...uvarint(2 * (fields.length + value + 1)), ...fields, 0])
  return { before, zeros: value - 1, after: Buffer.of(0) }
}

const { after, before, zeros } = recordOf(valueBytes)

const bodies: Readonly<Record<string, () => Buffer>> = {
  gzip: () => gzipSync(Buffer.concat([before, Buffer.alloc(zeros), after])),
  snappy: () => {
    const small = recordOf(snappyValueBytes)
    const size = small.before.length + small.zeros + after.length
    return snappyBlock([{ literals: small.before, distance: 1, length: small.zeros }], size, after)
  },
  lz4: () => lz4Frame([lz4Block([{ literals: before, distance: 1, length: zeros }], after)]),
  zstd: () => {
    const whole = Math.floor(zeros / zstdBlockBytes)
    const blocks = Array.from({ length: whole }, () => ({ byte: 0, times: zstdBlockBytes }))
    const rest = { byte: 0, times: zeros % zstdBlockBytes }
    return zstdFrame([before, ...blocks, rest, after], 8 << 20)
  },
}

const cache = new Map<string, Uint8Array>()

function bomb(codec: string): Uint8Array {
  let batch = cache.get(codec)
  if (batch === undefined) {
    const attributes = (kafkaCodecs as readonly string[]).indexOf(codec)
    const shape = { attributes, span: 1, count: 1, baseTimestamp: 1, maxTimestamp: 1 }
    batch = kafkaBatch(bodies[codec]?.() ?? Buffer.alloc(0), shape)
    cache.set(codec, batch)
  }
  return batch
}

const written = (topic: string, codec: string): Buffer =>
  kafkaRequest(produce, 7, {
    transactionalId: null,
    acks: -1,
    timeoutMs: 10_000,
    topics: [{ name: topic, partitions: [{ index: 0, records: bomb(codec) }] }],
  })

async function withTopic(port: number, topic: string, config: Frame): Promise<RawSocket> {
  const raw = await RawSocket.afterHandshake(port)
  raw.message(packFrame({ op: 'createTopic', id: 2, topic, ifNotExists: true, config }))
  await raw.until(() => raw.replies.length > 0)
  raw.received = Buffer.alloc(0)
  return raw
}

/** Expects four responses on each of four Kafka connections. */
async function writeAll(port: number, topic: string, codec: string): Promise<boolean> {
  const some = await Promise.all(Array.from({ length: 4 }, () => RawSocket.dial(port)))
  for (const raw of some) for (let i = 0; i < 4; i++) raw.write(written(topic, codec))
  const good = await Promise.all(some.map(raw => raw.until(() => responsesIn(raw) === 4, 120_000)))
  for (const raw of some) raw.destroy()
  return good.every(Boolean)
}

function responsesIn({ received }: RawSocket): number {
  let count = 0
  for (let at = 0; at + 4 <= received.length; count++) {
    at += 4 + received.readInt32BE(at)
    if (at > received.length) break
  }
  return count
}

export const kafkaBombs: readonly Attack[] = Object.keys(bodies).flatMap(codec => [
  {
    name: `Kafka: large records in ${codec}, to a compacted topic`,
    wants: 'tolerated',
    run: async port => {
      const topic = 'kafka-keys'
      const raw = await withTopic(port, topic, { 'cleanup.policy': 'compact' })
      raw.destroy()
      return writeAll(port, topic, codec)
    },
  },
  {
    name: `Kafka: large records in ${codec}, read one by one`,
    wants: 'tolerated',
    run: async port => {
      const topic = `kafka-${codec}`
      const raw = await withTopic(port, topic, {})
      const isWritten = await writeAll(port, topic, codec)
      for (let id = 3; id < 7; id++)
        raw.message(packFrame({ op: 'fetch', id, topic, partition: 0, from: 0, format: 'records' }))
      await raw.until(() => raw.replies.length === 4, 120_000)
      const codes = raw.replies.map(({ error }) => (error as WireError | undefined)?.code)
      raw.destroy()
      return isWritten && codes.length === 4 && codes.every(code => code === 'MESSAGE_TOO_LARGE')
    },
  },
])
