// Hedged requests, on the simulator's clock.

import { expect, it } from 'vitest'
import { type AttemptContext, Hedger } from '../../../loglets/s3/hedging.ts'
import { Process, World } from '../../simulation/world.ts'

type Respond = (request: number, clock: Process, context: AttemptContext) => Promise<unknown>

/** Sends requests one after another. An attempt that returns `failed` is not final. */
async function measure(
  requests: number,
  respond: Respond,
  uploadBytes = 100,
): Promise<{ hedges: number; slowestMs: number }> {
  const world = new World(1)
  const clock = new Process(world)
  const hedger = new Hedger(clock)
  const seen = { hedges: 0, slowestMs: 0 }
  await world.run(async () => {
    for (let i = 0; i < requests; i++) {
      const startedAt = clock.now()
      const attempt = (context: AttemptContext): Promise<unknown> => {
        if (context.isHedge) seen.hedges++
        return respond(i, clock, context)
      }
      const { signal } = new AbortController()
      const result = await hedger.run({
        uploadBytes,
        signal,
        attempt,
        isFinal: result => result !== 'failed',
      })
      expect(result).not.toBe('failed')
      seen.slowestMs = Math.max(seen.slowestMs, clock.now() - startedAt)
    }
  }, 1e8)
  return seen
}

it.each([1, 50, 200])(
  'hides unanswered requests within a second at a latency of %i ms',
  async ms => {
    const seen = await measure(500, (i, clock, { isHedge, signal }) =>
      clock.sleep(i % 20 === 0 && !isHedge ? 10_000 : ms, signal),
    )
    expect(seen.hedges).toBe(25)
    expect(seen.slowestMs).toBeLessThan(1000)
  },
)

it('stops hedging once all requests are slow', async () => {
  const { hedges } = await measure(500, (_, clock, { signal }) => clock.sleep(2000, signal))
  expect(hedges).toBeLessThanOrEqual(10)
})

it('hedges at most a tenth of the requests, after a burst', async () => {
  const { hedges } = await measure(500, (i, clock, { signal }) =>
    clock.sleep(i % 4 === 0 ? 9000 : 1, signal),
  )
  expect(hedges).toBeGreaterThan(40)
  expect(hedges).toBeLessThanOrEqual(60)
})

it('waits for the first attempt if its hedges fail', async () => {
  const seen = await measure(1, async (_, clock, { isHedge }) =>
    isHedge ? 'failed' : clock.sleep(5000),
  )
  expect(seen.hedges).toBe(2)
})

it('leaves a large upload and a steady download alone', async () => {
  expect(await measure(1, (_, clock) => clock.sleep(2000), 8 << 20)).toMatchObject({ hedges: 0 })
  const download: Respond = async (_, clock, { onProgress }) => {
    for (let i = 0; i < 50; i++) await clock.sleep(100).then(onProgress)
  }
  expect(await measure(1, download)).toMatchObject({ hedges: 0 })
})

/** A link that its transfers share equally. An upload shows no progress. */
class Link {
  bytesPerMs: number
  sentBytes = 0
  private readonly clock: Process
  private readonly hedger: Hedger
  private transfers = 0

  constructor(clock: Process, bytesPerMs: number) {
    this.clock = clock
    this.hedger = new Hedger(clock)
    this.bytesPerMs = bytesPerMs
  }

  /** @returns its duration */
  async request(kind: 'PUT' | 'GET' | 'unanswered PUT', bytes: number): Promise<number> {
    const { clock } = this
    const startedAt = clock.now()
    const attempt = async ({ isHedge, onProgress, signal }: AttemptContext): Promise<void> => {
      await clock.sleep(kind === 'unanswered PUT' && !isHedge ? 1e7 : 20, signal)
      this.transfers++
      try {
        for (let left = bytes; left > 0; left -= 16_384) {
          const part = Math.min(left, 16_384)
          await clock.sleep((part * this.transfers) / this.bytesPerMs, signal)
          this.sentBytes += part
          if (kind === 'GET') onProgress()
        }
      } finally {
        this.transfers--
      }
    }
    const { signal } = new AbortController()
    await this.hedger.run({
      uploadBytes: kind === 'GET' ? 0 : bytes,
      signal,
      attempt,
      isFinal: () => true,
    })
    return clock.now() - startedAt
  }

  /** Sends rounds of small requests and concurrent large ones. @returns the bytes sent per byte */
  async load(kind: 'PUT' | 'GET', { rng }: World): Promise<number> {
    let bytes = 0
    this.sentBytes = 0
    for (let round = 0; round < 8; round++) {
      for (let i = 0; i < 10; i++) await this.request(kind, 200)
      const sizes = Array.from({ length: rng.pick([1, 2, 8]) }, () => rng.pick([5e4, 3e5, 9e5]))
      await Promise.all(sizes.map(size => this.request(kind, size)))
      bytes += sizes.reduce((sum, size) => sum + size, 2000)
    }
    return this.sentBytes / bytes
  }
}

it.each([250, 1250, 50_000])('sends little twice on a link of %i kB/s', async rate => {
  for (const kind of ['PUT', 'GET'] as const) {
    const world = new World(rate)
    const link = new Link(new Process(world), rate)
    await world.run(async () => {
      expect(await link.load(kind, world), kind).toBeLessThan(1.05)
      link.bytesPerMs /= 10
      expect(await link.load(kind, world), `${kind} after a slowdown`).toBeLessThan(1.2)
    }, 1e9)
  }
})

it('hedges an unanswered large upload quickly, once a slow link has recovered', async () => {
  const world = new World(1)
  const link = new Link(new Process(world), 500)
  await world.run(async () => {
    await link.request('PUT', 9e5)
    expect(await link.request('unanswered PUT', 200)).toBeLessThan(1000)
    link.bytesPerMs = 50_000
    for (let i = 0; i < 10; i++) await link.request('PUT', 9e5)
    for (let i = 0; i < 100; i++) await link.request('PUT', 200)
    expect(await link.request('unanswered PUT', 9e5)).toBeLessThan(1000)
  }, 1e9)
})
