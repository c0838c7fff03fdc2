import { expect, it } from 'vitest'
import { Timers } from '../../../../broker/core/host/timers.ts'
import { Process, World } from '../../../simulation/world.ts'

it('fires each timer at the next tick after its timeout, also beyond the longest timer of Node', async () => {
  const world = new World(1)
  const clock = new Process(world)
  const timers = new Timers(20, clock)
  const fired: number[] = []
  for (const ms of [1e10, 5, -100, 5000]) timers.after(ms, () => fired.push(clock.now()))
  timers.after(5, () => fired.push(-1))()
  await world.run(() => clock.sleep(2e10), 3e10)
  expect(fired).toEqual([20, 20, 5020, 1e10 + 20])
})

it('fires the due timers after a pause, and none once it is closed', async () => {
  const world = new World(1)
  const [clock, outside] = [new Process(world), new Process(world)]
  const timers = new Timers(20, clock)
  const fired: number[] = []
  for (const ms of [900, 5, 2000, 500]) timers.after(ms, () => fired.push(ms))
  await world.run(async () => {
    clock.pause()
    await outside.sleep(1000)
    clock.resume()
    await outside.sleep(100)
    timers.close()
    timers.after(5, () => fired.push(-1))
    await outside.sleep(5000)
  }, 10_000)
  expect(fired.toSorted((a, b) => a - b)).toEqual([5, 500, 900])
})
