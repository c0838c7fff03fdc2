// Sends a SQL session's requests over the command's connection.

import type { Connection } from '../../../client/connection/connection.ts'
import type { Requester } from '../../applications/sql/session/read/requester.ts'

/** The writes of one run of statements. */
export interface Writes {
  acknowledged: number
  /** Stops waiting for their responses. */
  readonly abandon: AbortSignal
}

const writeOperation = /^(commit|publish|create|delete)/

// At 1 Mbit/s, a commit of 1 MiB takes 8 s, and the 8 MiB that a scan reads ahead take 67 s.
export const brokerTimeoutMs = 10_000
const fetchTimeoutMs = 90_000

/** Retries reads across reconnects. Sends a write once: only the session knows whether it can be resent. */
export function requesterOf(connection: Connection, currentWrites: () => Writes): Requester {
  return async (op, fields, signal) => {
    if (op.startsWith('fetch'))
      return connection.call(op, fields, { signal, timeoutMs: fetchTimeoutMs })
    if (!writeOperation.test(op)) return connection.call(op, fields, { signal })
    const writes = currentWrites()
    const options = { signal: writes.abandon, timeoutMs: connection.requestTimeoutMs }
    const { channel } = await connection.waitForLink(options)
    const response = await channel.request(op, fields, options)
    writes.acknowledged++
    return response
  }
}
