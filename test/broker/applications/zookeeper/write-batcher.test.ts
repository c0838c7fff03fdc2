// When the batcher proposes a command, on a fake clock.

import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import {
  lingerMsMax,
  WriteBatcher,
} from '../../../../broker/applications/zookeeper/write-batcher.ts'
import type { ServiceContext } from '../../../../broker/service/context.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** A batcher whose first command, of `runs` runs, has just been applied after `latencyMs`. */
async function batcherAfter(runs: number, latencyMs: number) {
  const propose = vi.fn(() => new Promise(resolve => setTimeout(resolve, latencyMs, { ok: true })))
  const context = {
    broker: { now: 0, clock: nodeClock, propose },
    settings: { zookeeperBytesMax: 1 },
  }
  const batcher = new WriteBatcher(context as unknown as ServiceContext)
  const connection = { closed: false, fail: expect.unreachable as () => void }
  /** Adds one run per event loop iteration. */
  const add = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) {
      batcher.add({ writes: [i, 1, [], []], bytes: 1, rows: 1, connection })
      await vi.advanceTimersByTimeAsync(0)
    }
  }
  for (let i = 0; i < runs; i++)
    batcher.add({ writes: [i, 1, [], []], bytes: 1, rows: 1, connection })
  await vi.advanceTimersByTimeAsync(latencyMs)
  expect(propose).toHaveBeenCalledTimes(1)
  propose.mockClear()
  return { add, propose }
}

it.for([1, 5])('proposes one command as soon as %i sessions have written again', async runs => {
  const { add, propose } = await batcherAfter(runs, 100)
  await add(runs - 1)
  expect(propose).not.toHaveBeenCalled()
  await add(1)
  expect(propose).toHaveBeenCalledTimes(1)
})

it.for([
  { latencyMs: 4, lingerMs: 2 },
  { latencyMs: 100, lingerMs: lingerMsMax },
])('lingers for $lingerMs ms after a latency of $latencyMs ms', async ({ latencyMs, lingerMs }) => {
  const { add, propose } = await batcherAfter(5, latencyMs)
  await add(2)
  await vi.advanceTimersByTimeAsync(lingerMs - 1)
  expect(propose).not.toHaveBeenCalled()
  await vi.advanceTimersByTimeAsync(2)
  expect(propose).toHaveBeenCalledTimes(1)
})

it('does not linger on a fast log', async () => {
  const { add, propose } = await batcherAfter(5, 1)
  await add(2)
  expect(propose).toHaveBeenCalledTimes(2)
})
