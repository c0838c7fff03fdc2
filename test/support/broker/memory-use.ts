// Puts an in-process broker under memory pressure, without the traffic that this would take.

import { vi } from 'vitest'
import type { MemoryBudget } from '../../../broker/core/load/memory-budget.ts'
import { Gateway } from '../../../broker/gateway/gateway.ts'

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
