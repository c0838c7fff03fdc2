// Sends a SQL text and fetches the pages of its result (protocol.md, `sql`).
//
// The text is sent once and never retried, because it may write. One fetch runs ahead of the consumer.

import { abortable } from '../../wire/async/abortable.ts'
import { type Frame, LogloomError } from '../../wire/index.ts'
import type { SqlCell, SqlColumn, SqlSummary } from '../../wire/sql.ts'
import { asLogloomError, notStarted } from '../base/failures.ts'
import type { Connection } from '../connection/connection.ts'
import { checkSqlPage } from '../connection/validate-response.ts'

/** How far the scans of a statement have come. The total grows as it opens further scans. */
export interface SqlProgress {
  readonly recordsRead: number
  readonly recordsTotal: number
}

export interface SqlPage {
  readonly columns?: readonly SqlColumn[]
  readonly rows: readonly (readonly SqlCell[])[]
  readonly cursor?: number
  readonly progress?: SqlProgress
  readonly summary?: SqlSummary
}

/** Returning early cancels the statement. So does `signal`, also while the consumer is not reading. */
export async function* fetchPages(
  connection: Connection,
  fields: Frame,
  isWrite: boolean,
  signal: AbortSignal,
): AsyncGenerator<SqlPage, void> {
  const { channel } = await connection.waitForLink({ signal }).catch((error: unknown) => {
    throw error instanceof LogloomError ? notStarted(error) : error
  })
  signal.throwIfAborted()
  const ignore = (): void => {}
  // The requests do not take the signal, because cancelling needs the cursor of the first response.
  const request = (op: string, fields: Frame): Promise<SqlPage> => {
    const timeoutMs = connection.requestTimeoutMs + connection.throttledMs
    const page = channel.request(op, fields, { timeoutMs }).then(checkSqlPage)
    page.catch(ignore)
    return page as Promise<unknown> as Promise<SqlPage>
  }
  const first = request('sql', fields)
  // The cursor exists only on this connection.
  connection.pins++
  let isEnded = false
  const end = (): void => {
    if (!isEnded) connection.pins--
    isEnded = true
  }
  const cancel = (): void => {
    if (isEnded) return
    end()
    const close = ({ cursor }: SqlPage): unknown =>
      cursor !== undefined && channel.request('sqlClose', { cursor })
    // If this fails, the cursor has ended with its statement or its connection.
    first.then(close).catch(ignore)
  }
  signal.addEventListener('abort', cancel)
  try {
    for (let next = first; ; ) {
      if (isEnded) break
      const page = await abortable(next, signal)
      if (page.cursor === undefined) end()
      else next = request('sqlFetch', { cursor: page.cursor })
      yield page
    }
    signal.throwIfAborted()
  } catch (error) {
    if (signal.aborted) throw signal.reason
    throw explain(asLogloomError(error), connection, isWrite)
  } finally {
    cancel()
  }
}

function explain(cause: LogloomError, connection: Connection, isWrite: boolean): LogloomError {
  // A broker that shuts down cancels its statements at any point, even during a commit.
  const isInterrupted = ['CONNECTION_CLOSED', 'TIMEOUT', 'SHUTTING_DOWN'].includes(cause.code)
  return isInterrupted ? interrupted(connection.closedBy ?? cause, isWrite) : cause
}

/** The error for a statement whose end the client has not seen. */
export function interrupted(cause: LogloomError, isWrite: boolean): LogloomError {
  const message = `the statement was interrupted: ${cause.message}`
  if (isWrite) {
    const hint = 'its writes may have been committed: check before you run it again'
    return new LogloomError('OUTCOME_UNKNOWN', message, {}, { cause, hint })
  }
  const code = cause.code === 'TIMEOUT' ? 'TIMEOUT' : 'CONNECTION_CLOSED'
  const hint = 'nothing was written, and the result is incomplete: run the statement again'
  return new LogloomError(code, message, { outcome: 'not-written' }, { cause, hint })
}
