// Keeps the process-wide time slices from making a run depend on the CPU's speed.

import { sliceClock } from '../../wire/async/time-slice.ts'

/** No time slice expires while `run` is running. */
export async function withStoppedSlices<T>(run: () => Promise<T>): Promise<T> {
  const { now } = sliceClock
  sliceClock.now = () => 0
  try {
    return await run()
  } finally {
    // The time slices must end before the next seed starts.
    for (let i = 0; i < 3; i++) await sliceClock.sleep()
    sliceClock.now = now
  }
}
