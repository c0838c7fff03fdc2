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
