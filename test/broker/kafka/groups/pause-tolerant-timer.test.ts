import { expect, it } from 'vitest'
import { pauseTolerant } from '../../../../broker/kafka/groups/pause-tolerant-timer.ts'
import { VirtualTime } from './virtual-time.ts'

it('a punctual timer runs immediately, and one delayed by a pause grants a grace period', async () => {
  const time = new VirtualTime()
  const after = pauseTolerant(time.after, time.now)
  const ran: number[] = []
  after(5000, () => ran.push(time.time))
  after(60_000, () => ran.push(time.time))
  const cancel = after(61_000, () => ran.push(-1))
  await time.advance(5000)
  expect(ran).toEqual([5000])
  // The process is paused for an hour, so no timer runs.
  time.time += 3_600_000
  const back = time.time
  await time.advance(2999)
  expect(ran).toEqual([5000])
  cancel()
  await time.advance(1)
  expect(ran).toEqual([5000, back + 3000])
})
