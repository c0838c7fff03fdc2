// Puts an in-process broker under memory pressure, without the traffic that this would take.

import { onTestFinished, vi } from 'vitest'
import { Timers } from '../../../broker/core/host/timers.ts'
import type { MemoryBudget } from '../../../broker/core/load/memory-budget.ts'
import { Gateway } from '../../../broker/gateway/gateway.ts'
import { until } from '../until.ts'

/** Calls `start`, which starts one broker. @returns its result and that broker's budget */
export async function withBudget<T>(start: () => Promise<T>): Promise<[T, MemoryBudget]> {
  const listen = vi.spyOn(Gateway.prototype, 'listen')
  try {
    return [await start(), (listen.mock.contexts[0] as Gateway).context.load.budget]
  } finally {
    listen.mockRestore()
  }
}

/** Counts more writes as in flight than the budget admits, until the result is called. */
export function fillWithWrites(budget: MemoryBudget): () => void {
  const bytes = budget.softBytes + 1
  budget.addRequest('produce', bytes)
  return () => budget.addRequest('produce', -bytes)
}

/** Waits until a send buffer no longer drains. Any output is briefly counted, so one sample would not show that. */
export async function untilOutputBlocks(budget: MemoryBudget): Promise<void> {
  const samples: number[] = []
  await until(() => {
    const bytes = budget.heldOf('output')
    return samples.push(bytes) > 4 && bytes > 0 && samples.slice(-4).every(each => each === bytes)
  })
}

/** Until the test ends, memory that is held for a reader expires ten times as fast. Longer timeouts do not change. */
export function shortenExpiries(): void {
  const after = Reflect.get(Timers.prototype, 'after')
  const spy = vi.spyOn(Timers.prototype, 'after')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementation(function (this: Timers, ms, fn) {
    return after.call(this, ms <= 1000 ? ms / 10 : ms, fn)
  })
}
