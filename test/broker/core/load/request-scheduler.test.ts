// Connections with a backlog are served round-robin, and those that got only one message go first in the next slice.

import { expect, it, onTestFinished, vi } from 'vitest'
import {
  burstMessagesMax,
  deferRequest,
  enqueueBurst,
  isSliceOver,
  mustYield,
} from '../../../../broker/core/load/request-scheduler.ts'
import { sliceClock } from '../../../../wire/async/time-slice.ts'

/** Each name processes as many messages as it may, `rounds` times. @returns the message counts by name, in order */
async function served(
  names: readonly string[],
  rounds: number,
  spend: () => void,
): Promise<readonly (readonly [name: string, messages: number])[]> {
  const seen: [string, number][] = []
  // The slice in which the test itself runs may be over.
  await new Promise(setImmediate)
  await new Promise<void>(resolve => {
    let open = names.length
    for (const name of names) {
      let left = rounds
      const go = (): void => {
        let messages = 0
        do messages++
        while (!mustYield())
        seen.push([name, messages])
        spend()
        if (--left > 0) enqueueBurst(go)
        else if (--open === 0) resolve()
      }
      enqueueBurst(go)
    }
  })
  return seen
}

it('serves bursts round-robin', async () => {
  // A slice that ends early changes the order.
  const stopped = vi.spyOn(sliceClock, 'now').mockReturnValue(0)
  onTestFinished(() => stopped.mockRestore())
  const seen = await served(['a', 'b', 'c'], 20, () => {})
  expect(seen.map(([, messages]) => messages)).toContain(burstMessagesMax + 1)
  for (let end = 1; end <= seen.length; end++) {
    const times = ['a', 'b', 'c'].map(
      each => seen.slice(0, end).filter(([name]) => name === each).length,
    )
    expect(Math.max(...times) - Math.min(...times)).toBeLessThanOrEqual(1)
  }
})

it('starts with the connections that got only one message in the previous slice', async () => {
  // In real time, a slice can end before the first burst.
  let nowMs = sliceClock.now()
  const manual = vi.spyOn(sliceClock, 'now').mockImplementation(() => nowMs)
  onTestFinished(() => manual.mockRestore())
  const seen = await served(['a', 'b', 'c'], 3, () => {
    while (!isSliceOver()) nowMs++
  })
  expect(seen.map(([name]) => name)).toEqual('abcbcacab'.split(''))
  expect(seen.filter(([, messages]) => messages > 1).map(([name]) => name)).toEqual('abc'.split(''))
})

it('lets promises run between bursts', async () => {
  const steps: string[] = []
  await served(['a', 'b'], 2, () => {
    let hops = Promise.resolve()
    for (let i = 0; i < 5; i++) hops = hops.then(() => void steps.push(`${i}`))
  })
  await new Promise(setImmediate)
  expect(steps.join('')).toBe('01234'.repeat(4))
})

it('runs deferred requests in order over several slices, interleaved with others', async () => {
  const seen: string[] = []
  const count = 200
  await new Promise<void>(resolve => {
    for (let i = 0; i < count; i++)
      deferRequest(() => {
        const until = performance.now() + 0.2
        while (performance.now() < until);
        seen.push(`${i}`)
        if (i === 0) setImmediate(() => seen.push('other'))
        if (i === count - 1) resolve()
      })
  })
  expect(seen.indexOf('other')).toBeLessThan(count / 2)
  expect(seen.filter(name => name !== 'other')).toEqual(
    Array.from({ length: count }, (_, i) => `${i}`),
  )
})
