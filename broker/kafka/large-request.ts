// Bounds the memory of requests with many elements. Once parsed, each element and its part of the response are objects,
// about a hundred times the size on the wire. A broker-wide semaphore therefore limits how many elements are processed
// at a time; other requests wait unparsed.
//
//   bytes ──permit──► elements ──► response ──► bytes
//                        └─ releases the permit while it waits for records or memory
//
// Guarantees: the requests being processed have at most `concurrentElementsMax` elements in total, unless there is only
// one. Parsed requests that wait count toward the memory budget and use at most 3/8 of it.

import type { WeightedSemaphore } from '../../wire/async/weighted-semaphore.ts'
import { LogloomError } from '../../wire/errors.ts'
import { KafkaFormatError } from '../../wire/kafka/codec/reader.ts'
import type { MemoryBudget } from '../core/load/memory-budget.ts'
import type { Reservation, ResponseBudget } from '../core/load/response-memory.ts'

/** Requests with more elements than this need a permit. */
const unlimitedElementsMax = 1000
export const concurrentElementsMax = 16_384
/** Memory for an element and its part of the response. Measured at 200 to 400 bytes. */
const elementBytes = 384

export class LargeRequest {
  /** 0 for a request that needs no permit. */
  elements = 0
  private readonly semaphore: WeightedSemaphore
  private readonly budget: MemoryBudget
  private wantsPermit = false
  private isEnded = false
  private releasePermit: (() => void) | undefined

  /** `semaphore` is weighted by elements. */
  constructor(semaphore: WeightedSemaphore, budget: MemoryBudget) {
    this.semaphore = semaphore
    this.budget = budget
  }

  /**
   * Reports the number of elements parsed so far. Returns undefined if parsing may continue immediately.
   * @throws KafkaFormatError if the client has disconnected
   */
  grow(elements: number): Promise<void> | undefined {
    if (this.isEnded) throw new KafkaFormatError('the client has disconnected')
    if (elements <= unlimitedElementsMax) return undefined
    if (this.wantsPermit) {
      this.account(elements)
      return undefined
    }
    // Until it gets a permit, the request uses little more memory than its bytes.
    return this.acquire(elements).then(() => {
      if (!this.isEnded) this.account(elements)
    })
  }

  /** True if there is enough memory for the request to long-poll. */
  get mayWait(): boolean {
    return this.elements === 0 || this.budget.requestBytes('parsed') < this.budget.softBytes / 2
  }

  /** Reserves memory for the response, like `output.reserve`. @throws TIMEOUT if the request may not wait for it */
  reserve(output: ResponseBudget, call: Reservation, bytes: number): Promise<void> | undefined {
    if (!this.mayWait && !output.hasCapacity(bytes))
      throw new LogloomError(
        'TIMEOUT',
        'too many large requests wait for memory (memoryBudgetBytes)',
      )
    const reservation = output.reserve(call, bytes)
    return reservation && this.withoutPermit(reservation)
  }

  /** Releases the permit while awaiting something slow, or something that depends on other requests. */
  async withoutPermit<T>(wait: Promise<T>): Promise<T> {
    if (!this.wantsPermit) return wait
    this.release()
    try {
      return await wait
    } finally {
      if (!this.isEnded) await this.acquire(this.elements)
    }
  }

  /** Releases the permit and continues without one. */
  release(): void {
    this.wantsPermit = false
    this.releasePermit?.()
    this.releasePermit = undefined
  }

  /** Call when the request has completed or was abandoned. */
  end(): void {
    if (this.isEnded) return
    this.isEnded = true
    this.release()
    this.account(0)
  }

  private account(elements: number): void {
    this.budget.addRequest('parsed', (elements - this.elements) * elementBytes)
    this.elements = elements
  }

  private acquire(elements: number): Promise<void> {
    this.wantsPermit = true
    return new Promise(acquired => {
      void this.semaphore.run(
        elements,
        () =>
          new Promise<void>(release => {
            // The request may have released its claim or ended in the meantime.
            if (this.wantsPermit) this.releasePermit = release
            else release()
            acquired()
          }),
      )
    })
  }
}
