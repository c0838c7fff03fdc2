// Reports a wait for a topic that does not exist yet: in the client's status while it lasts, and after a few seconds as
// a warning, since the name may be misspelled.

import type { LogloomError } from '../../wire/index.ts'
import { warnOnce } from '../../wire/text/did-you-mean.ts'
import { sleep } from '../base/clock.ts'
import { isMissingTopic, isTransient } from '../base/failures.ts'
import type { Connection } from '../connection/connection.ts'

/** Applications often start readers just before the topic is created. */
export const warnAfterMs = 5000

/**
 * Reports the wait until the topic exists or `signal` aborts. It polls for itself, because a group member that is
 * assigned none of the new partitions does not learn of them.
 * @param signal MUST abort when the caller closes
 * @returns a function that ends the status at once, for a caller that also polls and so passes a long `pollMs`
 */
export function reportMissingTopic(
  connection: Connection,
  topic: string,
  error: LogloomError,
  signal: AbortSignal,
  pollMs = 500,
): () => void {
  if (signal.aborted) return () => {}
  const end = connection.status.notify({ type: 'waiting', topic, error })
  void waitForTopic(connection, topic, signal, pollMs).then(end)
  return end
}

/** Never rejects. */
async function waitForTopic(
  connection: Connection,
  topic: string,
  signal: AbortSignal,
  pollMs: number,
): Promise<void> {
  const { clock } = connection
  for (let waitedMs = pollMs; ; waitedMs += pollMs) {
    await sleep(clock, pollMs, signal)
    if (signal.aborted || connection.closedBy) return
    try {
      await connection.call('describeTopic', { topic, allowStale: true, brief: true }, { signal })
      return
    } catch (cause) {
      // The caller's own requests report other errors.
      if (!isMissingTopic(cause) && !isTransient(cause)) return
      if (isMissingTopic(cause) && waitedMs >= warnAfterMs) {
        warnOnce(
          'topic',
          topic,
          () => `topic ${topic} does not exist yet, so there is nothing to read`,
        )
      }
    }
  }
}
