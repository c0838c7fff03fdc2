import { describe, expect, it } from 'vitest'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { runAfter, runEvery, runSoon } from '../../../loglets/ports/timers.ts'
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

  it.each([runAfter, runEvery])('keep the process alive unless they are unreferenced', start => {
    const active = () => process.getActiveResourcesInfo().filter(kind => kind === 'Timeout').length
    const before = active()
    const cancels = [false, true].map(unref => start(nodeClock, 60_000, () => {}, { unref }))
    expect(active()).toBe(before + 1)
    for (const cancel of cancels) cancel()
    expect(active()).toBe(before)
  })
})
