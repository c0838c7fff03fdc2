// Waits for the tail time out while the log is unavailable, and share one timer while it is healthy.

import { describe, expect, it } from 'vitest'
import { TailTimeout } from '../../../../broker/core/engine/tail-timeout.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'

const waitMs = 3000

/** A clock whose sleeps end when the test advances it. */
class StepClock implements Clock {
  time = 0
  sleeps = 0
  private wake: (() => void)[] = []

  now(): number {
    return this.time
  }

  wall(): number {
    return this.time
  }

  sleep(): Promise<void> {
    this.sleeps++
    return new Promise(resolve => this.wake.push(resolve))
  }

  async pass(ms: number): Promise<void> {
    this.time += ms
    for (const wake of this.wake.splice(0)) wake()
    await new Promise(resolve => setImmediate(resolve))
  }
}

function setUp() {
  const clock = new StepClock()
  const outage: { problem?: string } = {}
  const timeout = new TailTimeout({
    clock,
    timeoutMs: waitMs,
    problem: () => outage.problem,
    signal: new AbortController().signal,
  })
  return { clock, patience: timeout, outage }
}

const never = new Promise<void>(() => {})
const outcomeOf = (promise: Promise<void>): Promise<unknown> =>
  Promise.race([
    promise.then(
      () => 'answered',
      (error: { code?: string; message: string }) => error.code ?? error.message,
    ),
    new Promise(resolve => setImmediate(() => resolve('waiting'))),
  ])

describe('a wait for the tail', () => {
  it('settles with its promise, and a thousand waits share one timer', async () => {
    const { clock, patience: timeout } = setUp()
    const waits = Array.from({ length: 1000 }, () => timeout.wait(Promise.resolve()))
    await Promise.all(waits)
    expect(clock.sleeps).toBe(1)
    expect(await outcomeOf(timeout.wait(Promise.reject(new Error('broken'))))).toBe('broken')
    // The timer stops once there are no waits.
    await clock.pass(waitMs)
    await clock.pass(waitMs)
    expect(clock.sleeps).toBe(1)
  })

  it('times out when the log is unavailable, but not early', async () => {
    const { clock, patience: timeout, outage } = setUp()
    outage.problem = 'no disk'
    const first = timeout.wait(never)
    first.catch(() => {})
    await clock.pass(waitMs / 2)
    const second = timeout.wait(never)
    second.catch(() => {})
    await clock.pass(waitMs / 2)
    expect(await outcomeOf(first)).toBe('LOG_UNAVAILABLE')
    expect(await outcomeOf(second)).toBe('waiting')
    await clock.pass(waitMs / 2)
    expect(await outcomeOf(second)).toBe('LOG_UNAVAILABLE')
  })

  it('does not time out while no problem is known', async () => {
    const { clock, patience: timeout, outage } = setUp()
    const wait = timeout.wait(never)
    wait.catch(() => {})
    for (let i = 0; i < 5; i++) await clock.pass(waitMs)
    expect(await outcomeOf(wait)).toBe('waiting')
    outage.problem = 'no disk'
    await clock.pass(1)
    expect(await outcomeOf(wait)).toBe('LOG_UNAVAILABLE')
  })
})
