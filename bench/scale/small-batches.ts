// Fills a topic with single-record batches as fast as a broker takes them, from pre-encoded `publish` frames.

import { encodeBatch, packFrame } from '../../wire/index.ts'
import { connectFrames } from '../load/drivers/frames.ts'
import { clientFrame } from '../load/drivers/raw-link.ts'
import { Meter } from '../load/meter.ts'
import { runShape } from '../load/shapes.ts'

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
    // In this process, because the frames take long to create and are used for many fills.
    const connection = await connectFrames({
      driver: 'frames',
      url,

      isPremasked: true,
    })
    const sender = connection.sender(frames, batchesPerRequest)
    try {
      await runShape(
        { kind: 'closed', callers: inFlight },
        [sender],
        new Meter({ records: batches }),
      )
    } finally {
      connection.close()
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
