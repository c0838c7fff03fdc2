// The time limit for asynchronous targets; the fuzzing loop times only synchronous ones.

import { stopwatch } from './stopwatch.ts'
import { Finding } from './target.ts'

const floorMs = 50
const msPerMiBMax = 50
const tries = 5

/** Runs it, and repeats a slow run: the machine is shared, so only the fastest run counts. @throws Finding */
export async function inTime<T>(input: Uint8Array, run: () => T | Promise<T>): Promise<T> {
  const allowedMs = floorMs + (input.length / 2 ** 20) * msPerMiBMax
  let fastest = Number.POSITIVE_INFINITY
  for (let i = 0; ; i++) {
    const elapsed = stopwatch()
    const result = await run()
    fastest = Math.min(fastest, elapsed())
    if (fastest <= allowedMs) return result
    if (i + 1 === tries)
      throw new Finding(`${fastest.toFixed(1)} ms for ${input.length} bytes`, { input })
  }
}
