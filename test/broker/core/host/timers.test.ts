import { expect, it, onTestFinished } from 'vitest'
import { Timers } from '../../../../broker/core/host/timers.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'
import { until } from '../../../support/until.ts'

it('fires the due timers in order after a pause of any length', async () => {
  let now = 0
  const timers = new Timers(1, { ...nodeClock, now: () => now })
  onTestFinished(() => timers.close())
  const fired: number[] = []
  for (const ms of [1e12, 5, 1e15, 5000]) timers.after(ms, () => fired.push(ms))
  now = 1e14
  await until(() => fired.length > 0)
  expect(fired).toEqual([5, 5000, 1e12])
})
