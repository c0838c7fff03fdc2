// Changes the product's fixed waits and limits (loglets/knob.ts) for the brokers in this process.

import { onTestFinished } from 'vitest'
import { lowerLimits } from '../simulation/lowered-limits.ts'

/** Sets knobs by name, until the test ends or the result is called. */
export function lowerKnobs(values: Readonly<Record<string, number>>): () => void {
  const restore = lowerLimits(values)
  onTestFinished(restore)
  return restore
}

/**
 * Shortens the delay between marking and deleting objects in a bucket. All users of a bucket must agree on it, so call
 * this before the first broker starts, and start none in another process.
 */
export function shortenDeletionGrace(): void {
  lowerKnobs({ 'block.graceMs': 250 })
}
