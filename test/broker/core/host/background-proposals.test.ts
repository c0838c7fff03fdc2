import { expect, it, vi } from 'vitest'
import {
  logUnexpected,
  proposeWithRetry,
} from '../../../../broker/core/host/background-proposals.ts'
import { silentLogger } from '../../../../broker/core/host/logger.ts'
import { type ErrorCode, LogloomError } from '../../../../wire/errors.ts'

/** Runs a proposal that fails a number of times, on timers that fire at once. */
async function run(code: ErrorCode, failures: number, isNeeded = () => true) {
  const delays: number[] = []
  const warn = vi.fn()
  let attempts = 0
  const after = (ms: number, fn: () => void): void => {
    delays.push(ms)
    fn()
  }
  const propose = async (): Promise<void> => {
    if (attempts++ < failures) throw new LogloomError(code, 'failed')
  }
  await proposeWithRetry(
    { logger: { ...silentLogger, warn }, timers: { after } },
    { operation: 'test', propose, isNeeded, expected: ['UNKNOWN_MEMBER'] },
  )
  return { attempts, delays, warnings: warn.mock.calls.length }
}

it.each(['STORAGE_FULL', 'THROTTLED'] as const)('retries %s with a capped backoff', async code => {
  const { attempts, delays, warnings } = await run(code, 50)
  expect([attempts, warnings]).toEqual([51, 0])
  expect([...new Set(delays)]).toEqual([100, 200, 400, 800, 1600, 2000])
})

it.each(['SHUTTING_DOWN', 'OUTCOME_UNKNOWN', 'UNKNOWN_MEMBER'] as const)(
  'stops at %s',
  async code => {
    expect(await run(code, 50)).toEqual({ attempts: 1, delays: [], warnings: 0 })
  },
)

it('does not retry a proposal that is no longer needed', async () => {
  expect(await run('STORAGE_FULL', 50, () => false)).toMatchObject({ attempts: 1, delays: [] })
  const answers = [true, false]
  expect(await run('STORAGE_FULL', 50, () => answers.shift() === true)).toMatchObject({
    attempts: 1,
    delays: [100],
  })
})

it('logs other errors, and gives up after ten', async () => {
  expect(await run('INTERNAL', 50)).toMatchObject({ attempts: 10, warnings: 10 })
})

it('logs the cause of a single attempt unless it is expected', () => {
  const lines: object[] = []
  const handler = logUnexpected({ ...silentLogger, warn: fields => lines.push(fields) }, 'test', [
    'THROTTLED',
  ])
  handler(new LogloomError('THROTTLED', 'slow'))
  handler(new LogloomError('STORAGE_FULL', 'full'))
  handler(new TypeError('bug'))
  expect(lines).toEqual([
    { operation: 'test', code: 'STORAGE_FULL', error: 'full' },
    { operation: 'test', error: 'bug' },
  ])
})
