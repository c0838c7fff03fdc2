// Tells an asynchronous codec that cannot reach its service from a value that it rejects. Skipping or dead-lettering
// the records of such an outage would lose valid data, so readers wait for it to end.

import { fullJitterMs } from '../../wire/async/backoff.ts'
import { warn } from '../../wire/index.ts'
import { type ClientClock, sleep } from '../base/clock.ts'

const backoff = { baseMs: 100, maxMs: 5000 }
/** Causes may form a cycle. */
const causesMax = 8
const networkCode = /^(E(CONN|TIMEDOUT|PIPE|NOTFOUND|AI_|HOST|NET|RR_NETWORK)|UND_ERR_)/
/** The topics that a warning was printed for, until a retry succeeds. */
const failingTopics = /* @__PURE__ */ new Set<string>()

/** Whether a codec's rejection, or one of its causes, is no fault of the value. */
export function isCodecOutage(error: unknown, depth = 0): boolean {
  if (typeof error !== 'object' || error === null || depth === causesMax) return false
  const { retriable, status, code, name, cause } = error as Record<string, unknown>
  if (typeof retriable === 'boolean') return retriable
  // A registry answers 404 or 422 for a bad schema ID. Even 400 is an outage, because
  // @kafkajs/confluent-schema-registry reports network errors with it.
  if (typeof status === 'number' && status >= 400) return status !== 404 && status !== 422
  return (
    networkCode.test(String(code)) || name === 'TimeoutError' || isCodecOutage(cause, depth + 1)
  )
}

/**
 * Awaits a codec's result, and calls `decode` again for as long as an outage lasts.
 * @throws another error of the codec, or the signal's reason after a failure. The signal does not interrupt the codec.
 */
export async function awaitThroughOutage<T>(
  first: PromiseLike<T>,
  decode: () => T | PromiseLike<T>,
  topic: string,
  { clock, signal }: { readonly clock: ClientClock; readonly signal?: AbortSignal },
): Promise<T> {
  for (let attempt = 0; ; attempt++) {
    try {
      const value = await (attempt === 0 ? first : decode())
      if (attempt > 0) failingTopics.delete(topic)
      return value
    } catch (error) {
      signal?.throwIfAborted()
      if (!isCodecOutage(error)) throw error
      if (!failingTopics.has(topic))
        warn(
          `the codec of ${topic} is unavailable, retrying: ${String(error)}`,
          'LOGLOOM_CONNECTION',
        )
      failingTopics.add(topic)
    }
    await sleep(clock, fullJitterMs(attempt, backoff, clock), signal)
    signal?.throwIfAborted()
  }
}
