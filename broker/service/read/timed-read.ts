// A read that ends in time on slow storage. Uncached batches are read in steps of growing size, and a step that is
// still running at the deadline is abandoned.
//
// The first step is always awaited, so that a client with a short deadline still makes progress.

import type { ReadResult } from '../../core/engine/read/read-result.ts'
import { detachFromCache } from '../../core/engine/read/reader.ts'
import type { HandlerContext } from '../context.ts'
import { countRecords } from './items.ts'

/** Uncached batches in each step. Together they are about as many as one unlimited read returns. */
const firstStep = 16
const laterSteps = [96, 400]

export interface StepOptions {
  readonly coldMax: number
  readonly recordsMax: number
  readonly isStrict: boolean
}

export interface TimedRead {
  readonly from: number
  readonly maxBytes: number
  readonly recordsMax: number
  /** In the time of `Clock.now()`. */
  readonly deadline: number
  /** Like {@link StateView.read}. */
  readonly read: (
    from: number,
    maxBytes: number,
    options: StepOptions,
  ) => ReadResult | Promise<ReadResult>
}

/** Like {@link StateView.read}, with the same errors and the same lifetime of the result. */
export function readInTime(
  context: HandlerContext,
  request: TimedRead,
): ReadResult | Promise<ReadResult> {
  const { from, maxBytes, recordsMax } = request
  const first = request.read(from, maxBytes, { coldMax: firstStep, recordsMax, isStrict: false })
  return first instanceof Promise ? first.then(found => readOn(context, request, found)) : first
}

async function readOn(
  context: HandlerContext,
  { deadline, maxBytes, read, recordsMax }: TimedRead,
  first: ReadResult,
): Promise<ReadResult> {
  let result = first
  for (const coldMax of laterSteps) {
    const { bytes, end, items, next } = result
    const leftMs = deadline - context.broker.clock.now()
    const options = { coldMax, recordsMax: recordsMax - countRecords(result), isStrict: true }
    if (next >= end || bytes >= maxBytes || options.recordsMax <= 0 || leftMs <= 0) break
    const more = await new Promise<ReadResult | undefined>(resolve => {
      const cancel = context.timers.after(leftMs, () => resolve(undefined))
      const step = async (): Promise<ReadResult> =>
        detachFromCache(read(next, maxBytes - bytes, options))
      // The next request starts at the batch that failed, and reports the error.
      void step()
        .then(resolve, () => resolve(undefined))
        .finally(cancel)
    })
    if (more === undefined || more.items.length === 0) break
    result = { ...more, items: [...items, ...more.items], bytes: bytes + more.bytes }
  }
  return result
}
