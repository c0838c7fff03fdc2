import { expect, it } from 'vitest'
import { ClockGuard } from '../../../broker/core/engine/time/clock-guard.ts'
import { clocksScenario } from './sim-deployment.ts'

const getters = Object.entries(Object.getOwnPropertyDescriptors(ClockGuard.prototype))
  .filter(([, descriptor]) => 'get' in descriptor)
  .map(([name]) => name)

it("reading the clock's getters at random moments changes no trace", async () => {
  let reads = 0
  const idle = await clocksScenario(1, () => {})
  const reading = await clocksScenario(1, guard => {
    reads += getters.map((name): unknown => Reflect.get(guard, name)).length
  })
  expect(reads).toBeGreaterThan(1000)
  expect(reading).toEqual(idle)
})
