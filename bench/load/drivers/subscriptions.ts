// Replays a topic as a client without the SDK would: one connection, with a `subscribe` for each partition
// (protocol.md 6.4). It accepts uncompressed batches of both formats.

import { once } from 'node:events'
import { WebSocket } from 'ws'
import type { BatchRecord } from '../../../wire/batches/batch.ts'
import { decodeBatchSync, type Frame, packFrame, unpackFrame } from '../../../wire/index.ts'
import {
  declaredTimestamps,
  isKafkaBatch,
  recordsOf,
  verifyKafkaBatch,
} from '../../../wire/kafka/kafka-batch.ts'
import { decodeRecords } from '../../../wire/kafka/kafka-records.ts'
import { socketOptions } from '../socket-options.ts'
import { type Driver, partitionsOf } from './driver.ts'

/** The fields of a response, or of a push. */
interface Received {
  readonly id?: number
  readonly op?: string
  readonly error?: unknown
  readonly sub: number
  readonly bytes: number
  readonly items: readonly { readonly offset: number; readonly batch?: Uint8Array }[]
}

/** Of each subscription. */
const credit = 65_536
/** What protocol.md 1.1 requires a client to accept. */
const messageBytesMax = 8 << 20
const frameLimits = { elementsMax: 1_000_000 }
const helloId = 0

export function subscriptionsDriver(url: string): Driver {
  return {
    replay: async (replay, tally) => {
      const socket = new WebSocket(url, { ...socketOptions, maxPayload: messageBytesMax })
      await once(socket, 'open')
      const send = (frame: Frame): void => socket.send(packFrame(frame))
      const partitionsBySub = new Map<number, number>()
      const done = Promise.withResolvers<void>()
      // A request's id is its partition plus one.
      const subscribe = (partition: number): void =>
        send({
          op: 'subscribe',
          id: partition + 1,
          topic: replay.topic,
          partition,
          from: 0,
          credit,
        })
      const onDelivery = ({ sub, items, bytes }: Received): void => {
        const partition = partitionsBySub.get(sub) as number
        for (const { offset, batch } of items) {
          if (batch === undefined) throw new Error(`partition ${partition} has a gap at ${offset}`)
          for (const { offsetDelta, timestamp, key, value } of decode(batch))
            tally.add({ partition, offset: offset + offsetDelta, timestamp, key, value })
        }
        send({ op: 'credit', sub, bytes })
        if (tally.records >= replay.records) done.resolve()
      }
      socket.on('close', code => done.reject(new Error(`the connection was closed with ${code}`)))
      socket.on('message', (data: Buffer) => {
        const frame = unpackFrame(data, frameLimits) as unknown as Received
        if (frame.error !== undefined) done.reject(new Error(JSON.stringify(frame.error)))
        else if (frame.op === 'deliver') onDelivery(frame)
        else if (frame.id === helloId) partitionsOf(replay).forEach(subscribe)
        else if (frame.id !== undefined) partitionsBySub.set(frame.sub, frame.id - 1)
      })
      send({ op: 'hello', id: helloId, protocol: 1, client: 'bench', kafkaCodecs: ['none'] })
      await done.promise
      return async () => socket.terminate()
    },
  }
}

function decode(batch: Uint8Array): readonly BatchRecord[] {
  if (!isKafkaBatch(batch)) return decodeBatchSync(batch)
  return decodeRecords(recordsOf(batch), verifyKafkaBatch(batch), declaredTimestamps(batch).base)
}
