// Time slices are measured in real time, so on a busy machine one can end between any two steps.

import { onTestFinished, vi } from 'vitest'
import { sliceClock } from '../../wire/async/time-slice.ts'

/** Until the test ends, no time slice expires: a broker starts the requests of one socket write together. */
export function stopSliceClock(): void {
  const stopped = vi.spyOn(sliceClock, 'now').mockReturnValue(0)
  onTestFinished(() => stopped.mockRestore())
}
