// Warms up a new broker process with ordinary traffic: batches produced and consumed over several connections, small
// requests, and short-lived connections. All of it is small and valid.

import { setTimeout as sleep } from 'node:timers/promises'
import { encodeBatch, type Frame, LogloomError } from '../../../wire/index.ts'
import { openChannel } from '../../support/measure.ts'

const batchesPerConnection = 600
const connections = 4
const inFlight = 8
const partitions = 4

/** Produces 150 MB of records of 1 KB and fetches them. */
export async function warmUp(url: string): Promise<void> {
  const admin = await openChannel(url)
  await admin.request('createTopic', { topic: 'warm-up', partitions })
  const batch = encodeBatch(
    Array.from({ length: 62 }, () => ({ value: 'x'.repeat(1000) })),
    { now: 1 },
  )
  await Promise.all(
    Array.from({ length: connections }, async (_, i) => {
      const partition = i % partitions
      const channel = await openChannel(url)
      let sent = 0
      const lane = async (): Promise<void> => {
        while (sent++ < batchesPerConnection)
          await retryThrottled(() =>
            channel.request('produce', { topic: 'warm-up', partition, batch }),
          )
      }
      await Promise.all(Array.from({ length: inFlight }, lane))
      let from = 0
      for (let end = 1; from < end; ) {
        const reply = await channel.request('fetch', { topic: 'warm-up', partition, from })
        from = reply['next'] as number
        end = reply['end'] as number
      }
      channel.close()
    }),
  )
  for (let i = 0; i < 200; i++) {
    const channel = await openChannel(url)
    await Promise.all(Array.from({ length: 20 }, () => channel.request('describeBroker')))
    channel.close()
  }
  admin.close()
}

/** Retries while the broker throttles: the disks of shared machines are sometimes slow. */
async function retryThrottled(request: () => Promise<Frame>): Promise<Frame> {
  for (;;)
    try {
      return await request()
    } catch (error) {
      if (!(error instanceof LogloomError) || error.code !== 'THROTTLED') throw error
      await sleep(Number(error.details['retryAfterMs'] ?? 50))
    }
}
