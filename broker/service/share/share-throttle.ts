// Throttles a share group member without blocking its acks. One batch can cost more quota than its locks last, so the
// connection is muted only briefly, and acquires no records for the rest of the throttle time.

import type { Clock } from '../../../loglets/ports/ports.ts'
import type { Call, Caller } from '../caller.ts'

const muteMsMax = 5000
const throttles = new WeakMap<
  Caller,
  { readonly until: number; readonly rate: number | undefined }
>()

/** Takes over the throttle of this call's response. @returns when the caller may acquire records */
export function throttleAcquisitions(
  clock: Clock,
  caller: Caller,
  call: Call,
  lockMs: number,
): number {
  const rate = call.quota?.bytesPerSecond
  const resumeAt = (): number => {
    const throttle = throttles.get(caller)
    // A change of the quota ends the throttle.
    return throttle !== undefined && throttle.rate === rate ? throttle.until : -Infinity
  }
  call.onThrottle = ms => {
    if (ms > 0) throttles.set(caller, { until: Math.max(resumeAt(), clock.now() + ms), rate })
    return Math.min(ms, muteMsMax, Math.ceil(lockMs / 4))
  }
  return resumeAt()
}
