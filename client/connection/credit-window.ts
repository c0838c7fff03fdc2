// Credit-based flow control for one subscription (protocol.md 6.4).
//
// Whatever a server sends, the client accepts at most the credit granted, one frame that overdraws it, and a bounded
// number of gaps, which cost no credit. The caller decides what to do with a server that exceeds this.

import { batchHeaderBytes, type Frame, LogloomError } from '../../wire/index.ts'

/** Gaps that may be queued, in addition to one per queued batch. */
export const gapsQueuedMax = 16_384
/** Allowances for the non-batch fields of a push and of each item, including fields unknown to this version. */
const frameOverheadMax = 4096
const itemOverheadMax = 1024

/** A push's cost and item counts. */
export interface PushCost {
  /** Bytes charged against the credit. */
  readonly bytes: number
  readonly batches: number
  readonly gaps: number
}

const noItems: readonly Frame[] = []

/** The cost of a validated `deliver` push, or of an entry of `deliverMany`. */
export function costOf(delivery: Frame): PushCost {
  const items = (delivery['items'] as readonly Frame[] | undefined) ?? noItems
  let batches = 0
  for (const item of items) if (item['gap'] === undefined) batches++
  // No batch is smaller than its header, whatever the push declares.
  const bytes = items.length && Math.max(Number(delivery['bytes']), batches * batchHeaderBytes)
  return { bytes, batches, gaps: items.length - batches }
}

/** @throws BAD_FRAME if a message is larger than its deliveries declare */
export function checkMessageSize(costs: readonly PushCost[], messageBytes: number): void {
  let bytes = 0
  let items = 0
  for (const cost of costs) {
    bytes += cost.bytes
    items += cost.batches + cost.gaps
  }
  // A delivery without items, such as an error, counts as one.
  const max = bytes + frameOverheadMax + (items + costs.length - 1) * itemOverheadMax
  if (items > 0 && messageBytes > max)
    throw badPush(
      `a push of ${messageBytes} bytes that declares ${bytes} in ${items} items, which allow at most ${max}`,
      { limit: max, actual: messageBytes },
    )
}

export class CreditWindow {
  #credit: number

  constructor(credit: number) {
    this.#credit = credit
  }

  get bytes(): number {
    return this.#credit
  }

  add(bytes: number): void {
    this.#credit += bytes
  }

  /** Charges a push against the credit. The last one may overdraw it. @throws BAD_FRAME if no credit is left */
  spend({ bytes }: PushCost, label: string): void {
    if (bytes > 0 && this.#credit <= 0)
      throw badPush(`${bytes} bytes of ${label} in excess of its credit`, {
        limit: 0,
        actual: bytes,
      })
    this.#credit -= bytes
  }
}

/** @throws BAD_FRAME if more gaps are queued than are plausible for that many batches */
export function checkGaps(gaps: number, batches: number, label: string): void {
  const limit = batches + gapsQueuedMax
  if (gaps <= limit) return
  throw badPush(`too many gaps for ${label}: ${gaps} (gapsQueuedMax)`, {
    limit,
    actual: gaps,
  })
}

export function badPush(what: string, details: Frame): LogloomError {
  return new LogloomError(
    'BAD_FRAME',
    `the broker sent ${what}`,
    { rule: 'credit', ...details },
    { hint: 'the server violates the protocol; connect to another broker' },
  )
}
