// Finds the largest value that a writer can produce, by bisection on a separate broker.

import { inspect } from 'node:util'
import { incompressible } from './records.ts'
import { TestBroker } from './test-broker.ts'
import type { Writer } from './writers.ts'

const found = new Map<Writer, Promise<number>>()

/** In bytes. */
export function largestValue(writer: Writer): Promise<number> {
  const probed = writer.sameLimitAs ?? writer
  const bytes = found.get(probed) ?? bisect(probed)
  found.set(probed, bytes)
  return bytes
}

async function bisect(writer: Writer): Promise<number> {
  const broker = await TestBroker.start()
  // The limit is about 1 MiB for a batch, or for a request that has the value in base64.
  const bounds = [700_000, 1_100_000] as const
  let [accepted, rejected]: [number, number] = [...bounds]
  try {
    await broker.client.admin().createTopic('probe')
    while (rejected - accepted > 1) {
      const bytes = Math.floor((accepted + rejected) / 2)
      try {
        await writer.write(broker, {
          topic: 'probe',
          partition: 0,
          batches: [[incompressible(bytes)]],
        })
        accepted = bytes
      } catch (error) {
        if (!/MESSAGE_TOO_LARGE|LIMIT_EXCEEDED/.test(inspect(error, { depth: 5 }))) throw error
        rejected = bytes
      }
    }
  } finally {
    await broker.close()
  }
  if (accepted === bounds[0] || rejected === bounds[1])
    throw new Error(`the limit of ${writer.name} is not between ${bounds.join(' and ')} bytes`)
  return accepted
}
