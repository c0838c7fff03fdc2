import { describe, expect, it } from 'vitest'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { runEvery } from '../../../loglets/ports/ticks.ts'
import { OnDemandInterval, runAfter, runSoon } from '../../../loglets/ports/timers.ts'
import { Process, World } from '../../simulation/world.ts'

describe('timers on a clock', () => {
  it('fire in simulated time until they are canceled', async () => {
    const world = new World(1)
    const clock = new Process(world)
    const calls: string[] = []
    const record = (name: string) => () => void calls.push(`${name} ${clock.now()}`)
    runSoon(clock, record('soon'))
    runAfter(clock, 15, record('after'))
    runAfter(clock, 5, runAfter(clock, 6, record('canceled')))
    runAfter(clock, 25, runEvery(clock, 10, record('every')))
    await world.run(() => clock.sleep(100), 1000)
    expect(calls).toEqual(['soon 0', 'every 10', 'after 15', 'every 20'])
  })

  it('share the ticks of their intervals, and never come later for that', async () => {
    const world = new World(1)
    const clock = new Process(world)
    const times = new Map<number, number[]>([250, 1000, 1500].map(ms => [ms, []]))
    await world.run(async () => {
      await clock.sleep(130)
      for (const [ms, calls] of times) runEvery(clock, ms, () => calls.push(clock.now()))
      await clock.sleep(2000)
    }, 10_000)
    expect([...times.values()]).toEqual([
      [250, 500, 750, 1000, 1250, 1500, 1750, 2000],
      [1000, 2000],
      [1000, 2000],
    ])
  })

  it('run on demand until their function has no more work', async () => {
    const world = new World(1)
    const clock = new Process(world)
    const calls: number[] = []
    const interval = new OnDemandInterval(clock, 10, () => calls.push(clock.now()) % 2 === 1)
    await world.run(async () => {
      for (const action of ['wake', 'wake', 'close', 'wake'] as const) {
        await clock.sleep(100)
        interval[action]()
        interval[action]()
      }
      await clock.sleep(100)
    }, 10_000)
    expect(calls).toEqual([110, 120, 210, 220])
  })

  it.each([runAfter, runEvery])('keep the process alive unless they are unreferenced', start => {
    const active = () => process.getActiveResourcesInfo().filter(kind => kind === 'Timeout').length
    const before = active()
    const cancels = [false, true].map(unref => start(nodeClock, 60_000, () => {}, { unref }))
    expect(active()).toBe(before + 1)
    for (const cancel of cancels) cancel()
    expect(active()).toBe(before)
  })
})
