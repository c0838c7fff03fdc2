// Several overloads on all protocols together: unfinished requests, unread responses and simultaneous requests.

import { FuzzRandom } from '../../support/fuzz/random.ts'
import { testSeed } from '../../support/seed.ts'
import {
  largestResponse,
  sendAtOnce,
  startUnreadResponses,
  startUploads,
} from './connection-overloads.ts'
import type { Context } from './context.ts'
import { type Probe, probe } from './probe.ts'
import type { Request } from './protocol.ts'
import type { Trial } from './trial.ts'

interface Part {
  readonly context: Context
  readonly largest: Probe
  readonly requests: readonly Request[]
}

export async function mix(trial: Trial, contexts: readonly Context[]): Promise<void> {
  const random = new FuzzRandom(testSeed)
  const parts: Part[] = []
  for (const context of contexts) {
    const probes = await probe(context)
    const largest = largestResponse(probes)
    if (largest === undefined) continue
    const drawn = Array.from({ length: 40 }, () => random.pick(probes).request)
    parts.push({ context, largest, requests: [...drawn, ...Array(10).fill(largest.request)] })
  }
  await trial.step('all protocols', async step => {
    const stall = async (): Promise<void> => {
      const stalled = await Promise.all(
        parts.flatMap(({ context, largest }) => [
          startUploads(context, step, context.protocol.requestBytes[0] ?? 0, 40),
          startUnreadResponses(context, step, largest, 30),
        ]),
      )
      await step.awaitBystander(20)
      // The other requests may wait for these, but must complete once they are gone.
      for (const connection of stalled.flat()) connection.close()
    }
    await Promise.all([
      stall(),
      ...parts.map(({ context, requests }) => sendAtOnce(context, step, requests)),
    ])
  })
}
