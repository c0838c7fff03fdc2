// Requests with many elements are processed a few at a time, and a waiting one does not block the others.

import { expect, it } from 'vitest'
import { MemoryBudget } from '../../../broker/core/load/memory-budget.ts'
import { concurrentElementsMax, LargeRequest } from '../../../broker/kafka/large-request.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { WeightedSemaphore } from '../../../wire/async/weighted-semaphore.ts'

const budgetBytes = 64 << 20

function requests(count: number) {
  const semaphore = new WeightedSemaphore(concurrentElementsMax)
  const budget = new MemoryBudget(budgetBytes, nodeClock)
  return { budget, all: Array.from({ length: count }, () => new LargeRequest(semaphore, budget)) }
}

/** Which of the waits have completed so far. */
async function completed(
  waits: readonly (Promise<unknown> | undefined)[],
): Promise<readonly boolean[]> {
  const over = waits.map(() => false)
  waits.forEach((wait, i) => void wait?.then(() => (over[i] = true)))
  await new Promise(resolve => setImmediate(resolve))
  return over
}

it('large requests are processed one at a time, and small ones immediately', async () => {
  const { all, budget } = requests(3)
  const waits = all.map(each => each.grow(concurrentElementsMax))
  expect(new LargeRequest(new WeightedSemaphore(1), budget).grow(100)).toBeUndefined()
  expect(await completed(waits)).toEqual([true, false, false])
  all[0]?.end()
  expect(await completed(waits)).toEqual([true, true, false])
  // Its client disconnects before it gets a permit.
  all[2]?.end()
  all[1]?.end()
  expect(budget.heldBytes).toBe(0)
  expect(() => all[2]?.grow(5000)).toThrow('disconnected')
})

it('a waiting request releases its permit, and reacquires it after the others', async () => {
  const { all } = requests(2)
  const [first, second] = all as [LargeRequest, LargeRequest]
  await first.grow(concurrentElementsMax)
  const next = second.grow(concurrentElementsMax)
  let come = (): void => {}
  const aside = first.withoutPermit(new Promise<void>(resolve => (come = resolve)))
  expect(await completed([next, aside])).toEqual([true, false])
  come()
  expect(await completed([aside])).toEqual([false])
  second.end()
  await aside
  first.end()
})

it('waiting requests use at most half of the memory for writes', async () => {
  const { all, budget } = requests(100)
  for (const each of all) {
    await each.grow(10_000)
    each.release()
  }
  expect(all[0]?.mayWait).toBe(false)
  for (const each of all.slice(1)) each.end()
  expect(all[0]?.mayWait).toBe(true)
  all[0]?.end()
  expect(budget.heldBytes).toBe(0)
})
