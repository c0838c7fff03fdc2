// Cuts the result of a query into pages. It buffers one chunk of rows, and the query waits for the next request.

import { invalidRequest } from '../../../wire/errors.ts'
import type { SqlCell, SqlColumn, SqlSummary } from '../../../wire/sql.ts'
import type { HandlerContext } from '../../service/context.ts'
import { type Query, runQuery } from './query.ts'
import { sqlError } from './session/errors.ts'
import type { ScanProgress } from './session/read/log-view.ts'
import type { SqlEvent, SqlSession } from './session/session.ts'

/** A page is due after this time even without rows, so that the client can cancel and its request never times out. */
const pageWaitMs = 1000
/** The row that reaches this size ends the page. */
export const pageBytes = 256 << 10
const cellOverheadBytes = 8

interface Page {
  columns?: readonly SqlColumn[]
  readonly rows: (readonly SqlCell[])[]
  progress?: ScanProgress
  summary?: SqlSummary
}

export class Cursor {
  isFetching = false
  private readonly context: HandlerContext
  private readonly onClose: () => void
  private readonly canceled = new AbortController()
  private readonly events: AsyncGenerator<SqlEvent, void>
  /** The event that the last page did not wait for. */
  private pending: Promise<IteratorResult<SqlEvent, void>> | undefined
  private rows: Iterator<readonly SqlCell[], undefined> = [].values()
  private progress: ScanProgress | undefined
  private cancelExpiry: (() => void) | undefined

  /** `onClose` is called after the last page, an error, `close()`, or when no page is requested in time. */
  constructor(context: HandlerContext, session: SqlSession, query: Query, onClose: () => void) {
    this.context = context
    this.onClose = onClose
    this.events = runQuery(session, query, {
      signal: this.canceled.signal,
      onProgress: progress => {
        this.progress = { ...progress }
      },
    })
  }

  async nextPage(): Promise<{ readonly page: Page; readonly bytes: number }> {
    if (this.isFetching) throw invalidRequest('the cursor already has a request in flight')
    const { settings, timers } = this.context
    const page: Page = { rows: [] }
    this.isFetching = true
    this.cancelExpiry?.()
    try {
      const bytes = await this.fillPage(page)
      if (page.summary !== undefined) this.close()
      else {
        if (this.progress !== undefined) page.progress = this.progress
        // Twice the limit, so that a client that is late usually gets the error of its statement.
        this.cancelExpiry = timers.after(2 * settings.sqlTimeoutMs, () => this.close())
      }
      return { page, bytes }
    } catch (error) {
      this.close()
      throw error
    } finally {
      this.isFetching = false
    }
  }

  close(): void {
    this.cancelExpiry?.()
    this.canceled.abort(sqlError('queryCanceled', 'the query was canceled'))
    // The client is no longer waiting for an outcome.
    this.events.return().catch(() => {})
    this.onClose()
  }

  /** @returns the estimated size of the page */
  private async fillPage(page: Page): Promise<number> {
    let cancelTimer = (): void => {}
    const isDue = new Promise<undefined>(resolve => {
      cancelTimer = this.context.timers.after(pageWaitMs, () => resolve(undefined))
    })
    let bytes = 0
    try {
      while (bytes < pageBytes && page.summary === undefined) {
        const row = this.rows.next().value
        if (row !== undefined) {
          page.rows.push(row)
          for (const cell of row) bytes += cellOverheadBytes + (cell?.length ?? 0)
          continue
        }
        this.pending ??= this.events.next()
        const next = await Promise.race([this.pending, isDue])
        if (next === undefined) break
        this.pending = undefined
        if (next.done === true) throw this.canceled.signal.reason
        if (next.value.type === 'columns') page.columns = next.value.columns
        else if (next.value.type === 'rows') this.rows = next.value.rows.values()
        else page.summary = next.value.summary
      }
      return bytes
    } finally {
      cancelTimer()
    }
  }
}
