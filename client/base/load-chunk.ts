// Loads the parts of the SDK that few applications need, which bundlers put into chunks of their own.
//
// A chunk may be unreachable, for example after a deployment has removed it, so each caller has a fallback.

import { warn } from '#platform'
import { systemClock } from './clock.ts'

const loadTimeoutMs = 10_000

/**
 * Awaits an `import()`. If it fails or times out, this warns with `failureMessage` and the cause.
 * @returns undefined in that case. Browsers cache the failure, so a retry is pointless.
 */
export async function loadChunk<T>(
  loading: Promise<T>,
  failureMessage: string,
): Promise<T | undefined> {
  let cancelTimeout = (): void => {}
  try {
    return await new Promise<T>((resolve, reject) => {
      cancelTimeout = systemClock.schedule(loadTimeoutMs, () =>
        reject(new Error(`timeout after ${loadTimeoutMs} ms`)),
      )
      loading.then(resolve, reject)
    })
  } catch (error) {
    warn(`${failureMessage}: ${String(error)}`, 'LOGLOOM_CONNECTION')
    return undefined
  } finally {
    cancelTimeout()
  }
}
