import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { SerialQueue } from '../../../wire/async/serial-queue.ts'

it('runs one task at a time, and reports a failure only to its caller', async () => {
  const queue = new SerialQueue()
  const events: string[] = []
  const failure = new Error('first')
  const results = Promise.allSettled([
    queue.run(async () => {
      await nextTurn()
      events.push('first ends')
      throw failure
    }),
    queue.run(async () => {
      events.push('second starts')
      await nextTurn()
      return events.push('second ends')
    }),
  ])
  await queue.settled()
  expect(events).toEqual(['first ends', 'second starts', 'second ends'])
  expect(await results).toEqual([
    { status: 'rejected', reason: failure },
    { status: 'fulfilled', value: 3 },
  ])
})
