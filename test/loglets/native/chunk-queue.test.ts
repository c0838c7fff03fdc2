// Repair leaves most of the time to clients, and sizes its chunks by the device.

import { expect, it } from 'vitest'
import { ChunkQueue } from '../../../loglets/native/backfill/chunk-queue.ts'

/** Paces chunks on a device with that latency and bandwidth. */
async function pace(latencyMs: number, bytesPerMs: number, isBusy: boolean) {
  let time = 0
  const clock = {
    now: () => time,
    wall: () => time,
    sleep: async (ms: number) => void (time += ms),
  }
  const queue = new ChunkQueue(clock, () => isBusy, new AbortController().signal)
  let workMs = 0
  let chunkBytes = 0
  for (let i = 0; i < 500; i++) {
    await queue.run(undefined, async bytes => {
      chunkBytes = Math.max(chunkBytes, bytes)
      workMs += latencyMs + bytes / bytesPerMs
      time += latencyMs + bytes / bytesPerMs
    })
  }
  return { share: workMs / time, chunkBytes }
}

it('works for a third of the time while clients write, and all of it otherwise', async () => {
  expect((await pace(1, 100_000, true)).share).toBeCloseTo(1 / 3)
  expect((await pace(1, 100_000, false)).share).toBeCloseTo(1)
})

it('uses larger chunks if the latency is high, but not if the bandwidth is low', async () => {
  expect((await pace(10, 100_000, true)).chunkBytes / 1e6).toBeCloseTo(1, 0)
  expect((await pace(1, 10_000, true)).chunkBytes).toBe(256 << 10)
})
