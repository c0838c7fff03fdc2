// Decodes large records for responses one at a time. A small batch can hold a record of many megabytes, which the
// reservation for its response does not cover.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import { wireLimits } from '../../../wire/limits.ts'
import type { MemoryBudget } from './memory-budget.ts'

/** As JSON, a record can grow sixfold, and the text is copied. */
const budgetShare = 1 / 8
const checkMs = 50

export class LargeRecordGate {
  /** The largest record that this broker has the memory to decode. */
  readonly bytesMax: number
  private readonly budget: MemoryBudget
  private readonly clock: Clock
  private readonly queue = new SerialQueue()

  constructor(budget: MemoryBudget, clock: Clock) {
    this.budget = budget
    this.clock = clock
    this.bytesMax = Math.min(
      wireLimits.batchRawBytesMax,
      Math.floor(budget.hardBytes * budgetShare),
    )
  }

  /** Waits while the unsent output exceeds its share. That is pressure, so the clients that do not read are closed. */
  run<T>(decode: () => Promise<T>): Promise<T> {
    const { budget, clock } = this
    return this.queue.run(async () => {
      // By the next iteration, the previous record counts as output.
      await clock.sleep(0)
      while (budget.heldOf('output') > budget.responses.bytesMax) await clock.sleep(checkMs)
      return decode()
    })
  }
}
