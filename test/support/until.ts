const pollMs = 5

import { setTimeout as sleep } from 'node:timers/promises'

/** Polls until it gets a result, and returns it. Fails after `withinMs`, quoting the source of `probe`. */
export async function until<T>(
  probe: () => T | undefined | false | Promise<T | undefined | false>,
  withinMs = 50_000,
): Promise<T> {
  const deadline = performance.now() + withinMs
  for (;;) {
    const found = await probe()
    if (found !== undefined && found !== false) return found
    if (performance.now() > deadline)
      throw new Error(`timed out after ${withinMs} ms waiting for ${String(probe)}`)
    await sleep(pollMs)
  }
}
