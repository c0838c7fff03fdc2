// Background work shares the event loop with requests. Time passes only when a test spends it.

import { setImmediate as nextIteration } from 'node:timers/promises'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import {
  backgroundMsMin,
  sliceClock,
  sliceMsMax,
  yieldIfNeeded,
} from '../../../wire/async/time-slice.ts'
import { trackPerIteration } from '../../support/time-slice.ts'

let now = 0
beforeEach(async () => {
  vi.spyOn(sliceClock, 'now').mockImplementation(() => now)
  // Ends the slices of earlier tests.
  await nextIteration()
  await nextIteration()
})
afterEach(() => vi.restoreAllMocks())

/** Starts tasks whose steps take `stepMs`. `order` has the task of each step so far. */
function startTasks(tasks: number, steps: number, stepMs: number) {
  const order: number[] = []
  const run = async (task: number): Promise<void> => {
    for (let i = 0; i < steps; i++) {
      const wait = yieldIfNeeded('background')
      if (wait !== undefined) await wait
      now += stepMs
      order.push(task)
    }
  }
  return { order, done: Promise.all(Array.from({ length: tasks }, (_, task) => run(task))) }
}

it('keeps iterations short however many tasks run, and serves the tasks in turn', async () => {
  const { done, order } = startTasks(8, 50, backgroundMsMin)
  const longestMs = trackPerIteration(() => now)
  await done
  expect(longestMs()).toBe(backgroundMsMin)
  expect(order.slice(1, 81)).toEqual(Array.from({ length: 80 }, (_, i) => i % 8))
})

it('never makes a request wait for a slice, even after a long step', async () => {
  const { done, order } = startTasks(8, 5, 2 * sliceMsMax)
  while (order.length < 40) {
    await nextIteration()
    expect(yieldIfNeeded()).toBeUndefined()
  }
  await done
})

it('resumes many tasks in one iteration if their steps are short', async () => {
  const blocker = startTasks(1, 1, backgroundMsMin)
  const { done, order } = startTasks(100, 1, backgroundMsMin / 32)
  const mostSteps = trackPerIteration(() => order.length)
  await Promise.all([blocker.done, done])
  expect(mostSteps()).toBe(32)
})

it('pauses while a request goes through its iterations', async () => {
  const { done, order } = startTasks(2, 20, backgroundMsMin)
  await nextIteration()
  await nextIteration()
  const before = order.length
  for (let i = 0; i < 5; i++) {
    now += 0.1
    await nextIteration()
  }
  expect(order.length).toBe(before)
  await done
})

it.each([
  [0.5, 1 / 2],
  [8, sliceMsMax / (8 + sliceMsMax)],
])('beside %d ms of other work in each iteration, gets %d of the time', async (otherMs, share) => {
  const stepMs = 1 / 16
  const { done, order } = startTasks(2, 4000, stepMs)
  const startedAt = now
  for (let i = 0; i < 200; i++) {
    await nextIteration()
    now += otherMs
  }
  expect((order.length * stepMs) / (now - startedAt)).toBeCloseTo(share, 1)
  await done
})
