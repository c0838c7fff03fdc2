import { expect, it } from 'vitest'
import { simulate } from './simulation.ts'

/** The times at which a worker's handlers have started. */
async function runJobs(seed: number): Promise<number[]> {
  const times: number[] = []
  await simulate(seed, {}, async simulation => {
    const process = simulation.spawn()
    const jobs = (await process.connect()).jobs('emails')
    void jobs.work(() => void times.push(process.now()))
    await jobs.add({}, { delayMs: 10_000 })
    await simulation.outage(60_000)
    await jobs.add({})
    await simulation.until('both jobs run', 10_000, () => times.length === 2)
  })
  return times
}

it('replays a seed exactly, across a restart of the broker', async () => {
  const times = await runJobs(1)
  expect(times[0]).toBeGreaterThan(60_000)
  expect(await runJobs(1)).toEqual(times)
  expect(await runJobs(2)).not.toEqual(times)
})

it('delays only the timers of the process that blocks', () =>
  simulate(1, {}, async simulation => {
    const [blocked, other, start] = [simulation.spawn(), simulation.spawn(), simulation.now]
    const delays = [blocked, other].map(async process => {
      await process.sleep(10)
      return Math.round(simulation.now - start)
    })
    blocked.block(500)
    expect(await Promise.all(delays)).toEqual([500, 10])
  }))
