// A sequencer's flow control on generated links and disks, in virtual time: it uses their capacity, keeps little in
// flight, and bounds the lag of a replica.

import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { LogletClosedError } from '../../../loglets/contract.ts'
import { World } from '../../simulation/world.ts'
import { ModeledReplica, type Path, sequencerOf } from './modeled-replicas.ts'

beforeEach(
  () =>
    void vi.useFakeTimers({
      toFake: ['setTimeout', 'clearTimeout', 'setImmediate', 'performance', 'Date'],
      now: 0,
    }),
)
afterEach(() => void vi.useRealTimers())

const bytes = 64_000
const seeds = Array.from({ length: 3 }, (_, i) => i + 1)

/** Returns a function that draws from a range, uniformly in the logarithm. */
function drawFrom(seed: number): (min: number, max: number) => number {
  const { rng } = new World(seed)
  return (min, max) => min * (max / min) ** rng.next()
}

/** Keeps 20 MB of appends in flight. The result runs for a time, and returns the worst figures of the last replica. */
function saturate(...paths: Path[]) {
  const replicas = paths.map(path => new ModeledReplica(path))
  const last = replicas.at(-1) as ModeledReplica
  const sequencer = sequencerOf(replicas)
  const entry = [new Uint8Array(bytes)]
  const none = { inFlightBytes: 0, lagBytes: 0, leadBytes: 0, gapMs: 0 }
  let worst = none
  let ackedAt = performance.now()
  const onAck = (): void => {
    worst = {
      inFlightBytes: Math.max(worst.inFlightBytes, bytes * (last.sent - last.stored)),
      lagBytes: Math.max(worst.lagBytes, bytes * (sequencer.knownTail - last.stored)),
      leadBytes: Math.max(worst.leadBytes, bytes * (last.sent - sequencer.knownTail)),
      gapMs: Math.max(worst.gapMs, performance.now() - ackedAt),
    }
    ackedAt = performance.now()
    append()
  }
  const append = (): void =>
    void sequencer.append({ entry }).then(onAck, (error: unknown) => {
      if (!(error instanceof LogletClosedError)) throw error
    })
  for (let i = 0; i < 320; i++) append()
  return async (ms: number) => {
    const from = sequencer.knownTail
    worst = none
    await vi.advanceTimersByTimeAsync(ms)
    return { ...worst, bytesPerMs: (bytes * (sequencer.knownTail - from)) / ms }
  }
}

describe.each(seeds)('under full load, with seed %i', seed => {
  it('fills a path with little in flight, also after the path has changed', async () => {
    const draw = drawFrom(seed)
    const path = { bytesPerMs: 0, roundTripMs: 0, syncMs: 0 }
    const run = saturate(path)
    for (let change = 0; change < 3; change++) {
      Object.assign(path, {
        bytesPerMs: draw(200, 4000),
        roundTripMs: draw(1, 800),
        syncMs: draw(1, 900),
      })
      const latencyMs = path.roundTripMs + 2 * path.syncMs + bytes / path.bytesPerMs
      await run(35_000 + 30 * latencyMs)
      const { bytesPerMs, inFlightBytes } = await run(32_000)
      const label = JSON.stringify(path)
      expect(bytesPerMs / path.bytesPerMs, label).toBeGreaterThan(0.85)
      expect(inFlightBytes / path.bytesPerMs, label).toBeLessThan(250 + 5 * latencyMs)
    }
  })

  it('runs at the rate of a replica that is somewhat slower, and bounds its lag', async () => {
    const draw = drawFrom(seed)
    const bytesPerMs = draw(500, 8000)
    const slow = { bytesPerMs: bytesPerMs * draw(0.45, 0.95), syncMs: draw(1, 20) }
    const result = await saturate({ bytesPerMs }, { bytesPerMs }, slow)(60_000)
    expect(result.lagBytes / slow.bytesPerMs).toBeLessThan(7000)
    expect(result.bytesPerMs / slow.bytesPerMs).toBeGreaterThan(0.9)
    expect(result.gapMs).toBeLessThan(1000)
  })

  it('lets a replica of equal speed catch up after an outage', async () => {
    const bytesPerMs = drawFrom(seed)(500, 3000)
    const run = saturate({ bytesPerMs }, { bytesPerMs }, { bytesPerMs, lost: 2 })
    expect((await run(12_000)).lagBytes / bytesPerMs).toBeGreaterThan(5000)
    await run(50_000)
    expect((await run(5000)).lagBytes / bytesPerMs).toBeLessThan(3000)
  })

  it.each(['has stopped', 'is far slower', 'is far away'] as const)(
    'keeps its rate if a replica %s',
    async fault => {
      const draw = drawFrom(seed)
      const bytesPerMs = draw(1000, 8000)
      const third = { bytesPerMs: 2 * bytesPerMs }
      const run = saturate({ bytesPerMs }, { bytesPerMs }, third)
      await run(3000)
      const faults = {
        'has stopped': { lost: Infinity },
        'is far slower': { bytesPerMs: bytesPerMs / draw(5, 50) },
        'is far away': { roundTripMs: draw(100, 800) },
      }
      Object.assign(third, faults[fault])
      const result = await run(20_000)
      expect(result.bytesPerMs / bytesPerMs).toBeGreaterThan(0.85)
      expect(result.gapMs).toBeLessThan(1000)
    },
  )

  it('keeps a fast replica close to the quorum', async () => {
    const bytesPerMs = drawFrom(seed)(500, 8000)
    const result = await saturate({ bytesPerMs }, { bytesPerMs }, { bytesPerMs: 1e6 })(5000)
    expect(result.leadBytes / bytesPerMs).toBeLessThan(1500)
  })
})

it('does not wait for a replica that is far slower from the start', async () => {
  const run = saturate({ bytesPerMs: 100_000 }, { bytesPerMs: 100_000 }, { bytesPerMs: 15_000 })
  expect((await run(5000)).bytesPerMs).toBeGreaterThan(95_000)
})

/** Replicates `count` entries of `size`, and returns the number of entries in each message. */
async function replicate(count: number, size: number, path: Path): Promise<readonly number[]> {
  const replica = new ModeledReplica(path)
  const sequencer = sequencerOf([replica])
  const entry = [new Uint8Array(size)]
  const appends = Array.from({ length: count }, () => sequencer.append({ entry }))
  await vi.runAllTimersAsync()
  await Promise.all(appends)
  return replica.sizes
}

it('opens its window within a few slow syncs', async () => {
  const { bytesPerMs } = await saturate({ bytesPerMs: 100_000, syncMs: 300 })(3100)
  expect(3100 * bytesPerMs).toBeGreaterThan(4e6)
})

it('sends a fast server messages of 4 MiB', async () => {
  expect(Math.max(...(await replicate(200, 100_000, { bytesPerMs: 500_000 })))).toBe(41)
})

it('has no more entries in a message than a log server accepts', async () => {
  expect(Math.max(...(await replicate(60_000, 100, { bytesPerMs: 500_000 })))).toBe(8192)
})

it('sends each entry once, even if its transfer takes 20 s', async () => {
  expect(await replicate(6, 1_000_000, { bytesPerMs: 50 })).toEqual([1, 1, 1, 1, 1, 1])
})

it('repeats a message that is never acked within 35 s', async () => {
  const startedAt = performance.now()
  expect(await replicate(1, 4_000_000, { bytesPerMs: 100_000, lost: 1 })).toEqual([1, 1])
  // The time is virtual, and includes the last check of the timeout.
  expect(performance.now() - startedAt).toBeLessThan(41_000)
})
