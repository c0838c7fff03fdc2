// The credit that a broker can count on.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { systemClock } from '../../../client/base/clock.ts'
import type { Link } from '../../../client/connection/link.ts'
import { ReceiveWindow } from '../../../client/reader/receive-window.ts'

const bytes = fc.oneof(fc.integer({ min: 1, max: 5000 }), fc.integer({ min: 1, max: 3 << 20 }))
const step = fc.record({ pushed: bytes, taken: bytes, afterMs: fc.constantFrom(0, 200, 2000) })

it('leaves the broker more than half of the current window whenever the queue is empty', async () => {
  const property = fc.property(bytes, bytes, fc.array(step, { size: 'medium' }), (a, b, steps) => {
    let nowMs = 0
    let credit = 0
    const link = {
      limits: { creditBytesMax: 2 << 20 },
      credit: (_sub: number, granted: number) => void (credit += granted),
    } as Link
    const bounds = { bytesMin: Math.min(a, b), bytesMax: Math.max(a, b) }
    const window = new ReceiveWindow(bounds, { ...systemClock, nowMs: () => nowMs })
    credit = window.begin(link)
    for (const { pushed, taken, afterMs } of steps) {
      nowMs += afterMs
      if (credit > 0) {
        credit -= pushed
        window.credit.add(-pushed)
        window.queuedBytes += pushed
      }
      window.queuedBytes -= Math.min(taken, window.queuedBytes)
      if (window.queuedBytes === 0) window.size.emptied()
      window.returnCredit(link, 1)
      if (window.queuedBytes === 0) expect(credit).toBeGreaterThan(window.bytes / 2)
    }
  })
  await fc.assert(property, { seed: 122, numRuns: 300 })
})
