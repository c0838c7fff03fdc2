// Time slices are measured in real time, so on a busy machine one can end between any two steps.

import { onTestFinished, vi } from 'vitest'
import { sliceClock, sliceMsMax, yieldIfNeeded } from '../../wire/async/time-slice.ts'

/** Until the test ends, no time slice expires: a broker starts the requests of one socket write together. */
export function stopSliceClock(): void {
  const stopped = vi.spyOn(sliceClock, 'now').mockReturnValue(0)
  onTestFinished(() => stopped.mockRestore())
}

/** Until the test ends, a time slice expires after its first step. */
export function expireSlices(): void {
  let now = sliceClock.now()
  const racing = vi.spyOn(sliceClock, 'now').mockImplementation(() => (now += sliceMsMax))
  onTestFinished(() => racing.mockRestore())
}

/**
 * Puts 50,000 steps into the queue of background work, of which one runs per event loop iteration. Time stands still
 * otherwise. @returns a function that lets them finish
 */
export function holdBackgroundWork(): () => void {
  let [now, stepMs] = [sliceClock.now(), sliceMsMax]
  const clock = vi.spyOn(sliceClock, 'now').mockImplementation(() => now)
  const step = (): void => {
    now += stepMs
  }
  for (let i = 0; i < 50_000; i++) void (yieldIfNeeded('background')?.then(step) ?? step())
  const resume = (): void => {
    stepMs = 0
  }
  onTestFinished(() => {
    resume()
    clock.mockRestore()
  })
  return resume
}

/** Samples a growing count in each event loop iteration. @returns a function that gives its largest increase */
export function trackPerIteration(count: () => number): () => number {
  let [last, largest] = [count(), 0]
  const sample = (): number => {
    largest = Math.max(largest, count() - last)
    last = count()
    return largest
  }
  let immediate = setImmediate(function repeat(): void {
    sample()
    immediate = setImmediate(repeat)
  })
  onTestFinished(() => clearImmediate(immediate))
  return sample
}
