// The order in which connections push.

import { expect, it } from 'vitest'
import { PushLoop } from '../../../broker/service/read/push-loop.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { holdBackgroundWork } from '../../support/time-slice.ts'
import { until } from '../../support/until.ts'

it('pushes to a connection at the tail while one that replays waits', async () => {
  const flushed: string[] = []
  const connection = (name: string) => ({ pumpReady: () => 0, flush: () => flushed.push(name) })
  const loop = new PushLoop(nodeClock)
  const resume = holdBackgroundWork()
  loop.addInBackground(connection('replay'))
  loop.add(connection('tail'))
  await until(() => flushed.length > 0)
  expect(flushed).toEqual(['tail'])
  resume()
  await until(() => flushed.includes('replay'))
})
