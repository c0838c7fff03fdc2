// Shortens the product's fixed waits (loglets/knob.ts) for the brokers in this process.

import { onTestFinished } from 'vitest'
import { knobs } from '../../loglets/knob.ts'

/** Sets knobs by name, until the test ends or the result is called. */
export function lowerKnobs(values: Readonly<Record<string, number>>): () => void {
  const saved = Object.entries(values).map(([name, value]) => {
    const knob = knobs.get(name)
    if (knob === undefined) throw new Error(`no knob ${name}`)
    const original = knob.value
    knob.value = value
    return { knob, original }
  })
  const restore = (): void => {
    for (const { knob, original } of saved.splice(0)) knob.value = original
  }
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
