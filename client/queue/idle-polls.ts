// Lets most idle members of a queue poll rarely, so that a client with many workers costs the broker little.
//
// A waiting fetch gets new records at once, however long it may wait. Only notices, such as of a crashed worker or a
// recreated topic, need a fetch to end, and one member handles those for all.

import type { Connection } from '../connection/connection.ts'

export const pollMs = 1000
const longPollMs = 10_000
/** The short polls that a client has in flight for one queue. */
const shortPollsMax = 4

const shortPolls = new WeakMap<Connection, Map<string, number>>()

/** Chooses the wait of an idle member's fetch. Call `end` when the fetch has settled. */
export function beginIdlePoll(
  connection: Connection,
  queue: string,
): { readonly maxWaitMs: number; readonly end?: () => void } {
  const counts = shortPolls.get(connection) ?? new Map<string, number>()
  shortPolls.set(connection, counts)
  const count = counts.get(queue) ?? 0
  if (count >= shortPollsMax) {
    const waitMs = Math.min(longPollMs, Math.floor(connection.requestTimeoutMs / 3))
    return { maxWaitMs: Math.max(pollMs, waitMs) }
  }
  counts.set(queue, count + 1)
  const end = (): void => {
    const left = (counts.get(queue) ?? 1) - 1
    if (left === 0) counts.delete(queue)
    else counts.set(queue, left)
  }
  return { maxWaitMs: pollMs, end }
}
