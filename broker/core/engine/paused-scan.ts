// Scans a large part of the state in short time slices, with apply paused so that the state stays consistent. Other
// requests are served between slices. A scan that fits in one slice does not pause apply.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { TimeSlicer } from '../../../wire/async/time-slice.ts'
import type { Steps } from '../state/steps.ts'

const limits = { msMax: 2, costMax: 2000, stepsPerClockRead: 4 }

export interface PausedScanOptions {
  readonly clock: Clock
  /** Runs a function in the next event loop iteration. */
  readonly defer: (fn: () => void) => void
  /** Pauses apply until the returned function is called. */
  readonly pauseApply: () => () => void
}

/** Runs all steps, starting immediately. Must not be called while an entry is being applied. */
export async function runWithApplyPaused<T>(
  steps: Steps<T>,
  options: PausedScanOptions,
): Promise<T> {
  let resume: (() => void) | undefined
  try {
    return await runInSlices(steps, options, () => {
      resume ??= options.pauseApply()
    })
  } finally {
    resume?.()
  }
}

/** Runs all steps in time slices, starting immediately. */
export async function runInSlices<T>(
  steps: Steps<T>,
  { clock, defer }: Pick<PausedScanOptions, 'clock' | 'defer'>,
  beforeYield?: () => void,
): Promise<T> {
  const sleep = (): Promise<void> => new Promise(resolve => defer(resolve))
  const slicer = new TimeSlicer({ now: () => clock.now(), sleep }, limits)
  for (;;) {
    const step = steps.next()
    if (step.done === true) return step.value
    if (!slicer.step()) continue
    beforeYield?.()
    await slicer.next()
  }
}
