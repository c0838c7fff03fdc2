import { describe, expect, it } from 'vitest'
import { backoffMs, fullJitterMs, retry } from '../../../wire/async/backoff.ts'

const backoff = { baseMs: 10, maxMs: 50 }

describe('backoff', () => {
  it('doubles up to its maximum', () => {
    expect([0, 1, 2, 3, 5000].map(n => backoffMs(backoff, n))).toEqual([10, 20, 40, 50, 50])
  })

  it('stays 0 with a base of 0, however many attempts failed', () => {
    expect(backoffMs({ baseMs: 0, maxMs: 50 }, 5000)).toBe(0)
  })

  it('scales the whole delay with full jitter', () => {
    expect(fullJitterMs(2, backoff, { random: () => 0.25 })).toBe(10)
  })
})

describe('retry', () => {
  async function run(errors: readonly string[]) {
    const sleeps: number[] = []
    const work = async (): Promise<string> => {
      if (sleeps.length < errors.length) throw new Error(errors[sleeps.length])
      return 'done'
    }
    const outcome = await retry(work, {
      backoff,
      shouldRetry: error => (error as Error).message === 'transient',
      sleep: async ms => void sleeps.push(ms),
    }).catch((error: Error) => error.message)
    return { outcome, sleeps }
  }

  it('backs off between attempts until one succeeds', async () => {
    expect(await run(['transient', 'transient'])).toEqual({ outcome: 'done', sleeps: [10, 20] })
  })

  it('throws the first error that is not retried', async () => {
    expect(await run(['transient', 'fatal'])).toEqual({ outcome: 'fatal', sleeps: [10] })
  })
})
