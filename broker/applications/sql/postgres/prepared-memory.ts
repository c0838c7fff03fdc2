// One connection's part of the memory for prepared statements and portals. All connections share half of the memory
// budget, beyond an allowance for each.
//
// Guarantees: a small unnamed statement and its portal run whatever the others hold.

import { LogloomError } from '../../../../wire/errors.ts'
import type { MemoryBudget } from '../../../core/load/memory-budget.ts'
import { allowanceBytes } from '../../../core/load/memory-pool.ts'
import { sessionBytesMax } from './portal.ts'

/** The size of an unnamed statement or portal that needs no shared memory. A connection has at most one of each. */
const smallBytes = allowanceBytes / 2
/** Idle connections are closed while more than this fraction of the shared memory is in use. */
const pressureShare = 3 / 4
/** A connection that holds this much may be idle for `slowConsumerMs`, and one with twice as much for half as long. */
const idleBytes = 1 << 20

export class PreparedMemory {
  private readonly budget: MemoryBudget
  private readonly heldBytes: () => number
  private readonly sharedBytesMax: number
  /** What the memory budget counts for this connection. */
  private countedBytes = 0

  /** `heldBytes` is the size of the connection's statements and portals. It MUST be ended. */
  constructor(budget: MemoryBudget, heldBytes: () => number) {
    this.budget = budget
    this.heldBytes = heldBytes
    this.sharedBytesMax = budget.hardBytes / 2
  }

  /** Call when the statements or portals have changed. */
  update(): void {
    this.count(this.heldBytes())
  }

  /** Counts a message until the next {@link update}. @returns false if there is no memory for it */
  tryHold(bytes: number): boolean {
    if (bytes > smallBytes && bytes > this.bytesLeft()) return false
    this.count(this.heldBytes() + bytes)
    return true
  }

  bytesLeft(): number {
    const othersBytes = this.budget.requestBytes('prepared') - this.countedBytes
    const bytesMax = Math.max(allowanceBytes, this.sharedBytesMax - othersBytes)
    return Math.min(sessionBytesMax, bytesMax) - this.heldBytes()
  }

  /** @throws LIMIT_EXCEEDED unless a statement or portal of this name and size fits */
  require(name: string, bytes: number): void {
    if (bytes <= this.bytesLeft()) return
    if (this.heldBytes() + bytes > sessionBytesMax) {
      throw connectionLimitError(`${sessionBytesMax} bytes (sessionBytesMax)`)
    }
    if (name === '' && bytes <= smallBytes) return
    throw new LogloomError(
      'LIMIT_EXCEEDED',
      `the prepared statements and portals of all connections have ${this.budget.requestBytes('prepared')} bytes, ` +
        `the limit is ${this.sharedBytesMax} (half of memoryBudgetBytes)`,
      {},
      { hint: 'close those that are no longer needed, or raise memoryBudgetBytes' },
    )
  }

  /** @returns why a connection that has been idle for `idleMs` must be closed to free its memory, if it must */
  check(idleMs: number, slowConsumerMs: number): string | undefined {
    const { budget, countedBytes } = this
    if (budget.requestBytes('prepared') <= this.sharedBytesMax * pressureShare) return undefined
    if (countedBytes <= allowanceBytes || idleMs * countedBytes < slowConsumerMs * idleBytes)
      return undefined
    return `it was idle for ${Math.round(idleMs)} ms with ${countedBytes} bytes of prepared statements and portals`
  }

  end(): void {
    this.count(0)
  }

  private count(bytes: number): void {
    this.budget.addRequest('prepared', bytes - this.countedBytes)
    this.countedBytes = bytes
  }
}

export function connectionLimitError(limit: string): LogloomError {
  return new LogloomError(
    'LIMIT_EXCEEDED',
    `the prepared statements and portals of this connection have reached the limit of ${limit}`,
    {},
    { hint: 'close those that are no longer needed' },
  )
}
