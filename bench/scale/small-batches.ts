// Fills a topic with single-record batches as fast as a broker takes them, from pre-encoded `publish` frames.

import { encodeBatch, packFrame } from '../../wire/index.ts'
import { clientFrame, rawLink } from '../speed/raw-link.ts'
import { helloFrame, retryIfThrottled } from '../speed/replies.ts'

export const batchesPerRequest = 100
/** Values vary in size, and partitions in order, so that delta encoding gains no more than it would in practice. */
export const valueBytes = { min: 50, max: 150 } as const
const framesMin = 500
const inFlight = 32

/** Writes `batches`, a multiple of `batchesPerRequest`, and resolves once they are acked. */
export type Fill = (url: string, batches: number) => Promise<void>

/** @param partitions a multiple of `batchesPerRequest`; each gets the same number of batches */
export function smallBatchFill(topic: string, partitions: number): Fill {
  const frames = framesOf(topic, partitions)
  return async (url, batches) => {
    const requests = batches / batchesPerRequest
    let onReply: (reply: Buffer) => void = () => {}
    const link = await rawLink(url, reply => onReply(reply))
    const send = (index: number): void => link.send(frames[index % frames.length] as Uint8Array)
    try {
      await new Promise((resolve, reject) => {
        link.lost.catch(reject)
        onReply = resolve
        link.send(clientFrame(helloFrame))
      })
      await new Promise<void>((resolve, reject) => {
        link.lost.catch(reject)
        let [sent, acked] = [0, 0]
        onReply = reply => {
          try {
            if (retryIfThrottled(reply, send)) return
            if (++acked === requests) resolve()
            else if (sent < requests) send(sent++)
          } catch (error) {
            reject(error)
          }
        }
        while (sent < Math.min(inFlight, requests)) send(sent++)
      })
    } finally {
      link.close()
    }
  }
}

function framesOf(topic: string, partitions: number): readonly Uint8Array[] {
  const frames: Uint8Array[] = []
  while (frames.length < framesMin) {
    const batches = Array.from(
      { length: partitions },
      (_, partition) => [Math.random(), partition] as const,
    )
      .sort(([a], [b]) => a - b)
      .map(([, partition]) => ({ topic, partition, batch: randomBatch() }))
    while (batches.length > 0) {
      const request = { op: 'publish', id: frames.length + 1 }
      frames.push(
        clientFrame(packFrame({ ...request, batches: batches.splice(0, batchesPerRequest) })),
      )
    }
  }
  return frames
}

function randomBatch(): Uint8Array {
  const bytes = valueBytes.min + Math.floor(Math.random() * (valueBytes.max - valueBytes.min + 1))
  return encodeBatch([{ value: 'x'.repeat(bytes) }], { now: Date.now() })
}
