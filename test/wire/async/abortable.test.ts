// Waits that a signal or a timeout ends, and that leak no listeners or timers.

import { getEventListeners } from 'node:events'
import { describe, expect, it } from 'vitest'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { abortable, sleepUnless, withTimeout } from '../../../wire/async/abortable.ts'

const listeners = (signal: AbortSignal): number => getEventListeners(signal, 'abort').length

describe('a sleep that signals can end', () => {
  it('ends on the first signal, or immediately if one is already aborted', async () => {
    const [one, two] = [new AbortController(), new AbortController()]
    const begun = performance.now()
    const sleep = sleepUnless(nodeClock, 60_000, one.signal, two.signal)
    two.abort()
    await sleep
    await sleepUnless(nodeClock, 60_000, one.signal, two.signal)
    expect(performance.now() - begun).toBeLessThan(30_000)
    expect([listeners(one.signal), listeners(two.signal)]).toEqual([0, 0])
  })

  it('ends when the time has elapsed', async () => {
    const { signal } = new AbortController()
    await sleepUnless(nodeClock, 5, signal)
    expect(signal.aborted).toBe(false)
    expect(listeners(signal)).toBe(0)
  })
})

describe('abortable', () => {
  it('rejects with the reason of the signal that aborts, and ignores a later failure', async () => {
    const [one, two] = [new AbortController(), new AbortController()]
    const work = nodeClock.sleep(1).then(() => Promise.reject(new Error('late')))
    const wait = abortable(work, one.signal, undefined, two.signal)
    two.abort(new Error('stopped'))
    await expect(wait).rejects.toThrow('stopped')
    expect(listeners(one.signal)).toBe(0)
    await expect(abortable(Promise.resolve(1), two.signal)).rejects.toThrow('stopped')
  })

  it('settles like its promise, and removes its listeners', async () => {
    const { signal } = new AbortController()
    expect(await abortable(Promise.resolve(1), signal)).toBe(1)
    await expect(abortable(Promise.reject(new Error('failed')), signal)).rejects.toThrow('failed')
    expect(listeners(signal)).toBe(0)
  })
})

describe('withTimeout', () => {
  it('returns the fallback when the time is up', async () => {
    expect(await withTimeout(nodeClock, 1, new Promise(() => {}), () => 'late')).toBe('late')
  })

  it('cancels its timer when the promise settles first', async () => {
    let timer: AbortSignal | undefined
    const clock = {
      sleep: (ms: number, signal?: AbortSignal) => nodeClock.sleep(ms, (timer = signal)),
    }
    expect(await withTimeout(clock, 60_000, Promise.resolve(1), () => 0)).toBe(1)
    expect(timer?.aborted).toBe(true)
  })
})
