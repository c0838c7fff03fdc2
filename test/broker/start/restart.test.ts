// Restarts within the process.

import { expect, it, vi } from 'vitest'
import { startWithRestarts } from '../../../broker/start/restart.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { turn } from '../../loglets/slow-loglet.ts'
import { until } from '../../support/until.ts'

it('runs one broker at a time if each falls behind before its start has returned', async () => {
  const events: string[] = []
  const onFatal = vi.fn()
  let runs = 0
  const running = await startWithRestarts(
    async (_, fail) => {
      const run = ++runs
      events.push(`start ${run}`)
      await turn()
      if (run < 3) fail(new LogloomError('STATE_BEHIND', 'the log was trimmed'))
      await turn()
      return {
        port: 1,
        broker: run,
        reloadCertificates: () => {},
        reloadLogDirs: async () => {},
        close: async () => void events.push(`close ${run}`),
      }
    },
    onFatal,
    { info: () => {}, warn: () => {}, error: () => {} },
  )
  await until(() => running.broker === 3)
  expect(events).toEqual(['start 1', 'close 1', 'start 2', 'close 2', 'start 3'])
  expect(onFatal).not.toHaveBeenCalled()
})
