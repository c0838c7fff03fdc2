// The results of an entry with thousands of commands are delivered in order, yielding to the event loop in between.

import { expect, it } from 'vitest'
import { ResultQueue } from '../../../../broker/core/engine/result-queue.ts'

interface Fixture {
  readonly results: ResultQueue<number>
  readonly resolved: number[]
  readonly turn: () => boolean
  readonly proposals: (count: number) => { resolve: (answer: number) => void }[]
  readonly over: () => number
}

function setUp(): Fixture {
  const later: (() => void)[] = []
  const resolved: number[] = []
  let over = 0
  const results = new ResultQueue<number>(
    fn => later.push(fn),
    () => over++,
  )
  return {
    results,
    resolved,
    turn: () => {
      const next = later.shift()
      next?.()
      return next !== undefined
    },
    proposals: count => Array.from({ length: count }, () => ({ resolve: n => resolved.push(n) })),
    over: () => over,
  }
}

it('delivers a few results synchronously', () => {
  const { results, resolved, proposals } = setUp()
  results.deliver(proposals(3), i => i)
  expect(resolved).toEqual([0, 1, 2])
  expect(results.hasPending).toBe(false)
})

it('delivers many results over several iterations, before those of later entries', () => {
  const { results, resolved, over, proposals, turn } = setUp()
  results.deliver(proposals(1000), i => i)
  results.deliver(proposals(1), () => 1000)
  expect(resolved.length).toBeLessThan(500)
  expect([results.hasPending, over()]).toEqual([true, 0])
  while (turn());
  expect(resolved).toEqual(Array.from({ length: 1001 }, (_, i) => i))
  expect([results.hasPending, over()]).toEqual([false, 1])
})

it('delivers all pending results when the broker stops', () => {
  const { results, resolved, proposals, turn } = setUp()
  results.deliver(proposals(1000), i => i)
  results.flush()
  while (turn());
  expect(resolved).toEqual(Array.from({ length: 1000 }, (_, i) => i))
})
