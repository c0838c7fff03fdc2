// Sends a SQL session's requests over the command's connection, and tracks its writes.

import { classifyFailure } from '../../../client/base/failures.ts'
import type { Connection } from '../../../client/connection/connection.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { Requester } from '../../sql/read/requester.ts'

/** A write is in doubt from when it is sent until the broker acknowledges or rejects it. */
export interface WriteCounts {
  acknowledged: number
  inDoubt: number
}

const writeOperation = /^(commit|publish|create|delete|alter|trim)/

/** Retries reads across reconnects, and sends each write once. */
export function requesterOf(connection: Connection, counts: () => WriteCounts): Requester {
  return async (op, fields, signal) => {
    if (!writeOperation.test(op)) return connection.call(op, fields, { signal })
    const { channel } = await connection.waitForLink({ signal })
    const writes = counts()
    writes.inDoubt++
    try {
      const timeoutMs = connection.requestTimeoutMs
      const response = await channel.request(op, fields, { timeoutMs, ...(signal && { signal }) })
      writes.inDoubt--
      writes.acknowledged++
      return response
    } catch (error) {
      if (!(error instanceof LogloomError) || signal?.aborted === true) throw error
      if (classifyFailure(error) === 'doubt') {
        const message = `the write may or may not have been committed: ${error.message}`
        const hint = 'check the data before you repeat the statement'
        throw new LogloomError('OUTCOME_UNKNOWN', message, {}, { cause: error, hint })
      }
      writes.inDoubt--
      throw error
    }
  }
}
