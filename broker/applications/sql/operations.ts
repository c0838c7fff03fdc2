// `sql`, `sqlFetch` and `sqlClose` (protocol.md 15). The client pulls a result in pages, which is its backpressure.

import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import { uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import type { AnyOperation } from '../../gateway/application.ts'
import type { Session } from '../../gateway/session.ts'
import type { Call } from '../../service/caller.ts'
import type { HandlerContext } from '../../service/context.ts'
import { anyPrincipal } from '../../service/permissions.ts'
import { Cursor, pageBytes } from './cursor.ts'
import { parseQuery, type Query } from './query.ts'
import type { SqlService } from './service.ts'

export const sqlCursorsMax = 128

export function sqlOperations(service: SqlService): Record<string, AnyOperation> {
  const bySession = new WeakMap<Session, Map<number, Cursor>>()
  let lastId = 0

  const cursorsOf = (session: Session): Map<number, Cursor> => {
    const known = bySession.get(session)
    if (known !== undefined) return known
    const cursors = new Map<number, Cursor>()
    bySession.set(session, cursors)
    session.onClosing(() => {
      // A request in flight ends by itself, and may have a commit to report.
      for (const cursor of cursors.values()) if (!cursor.isFetching) cursor.close()
    })
    return cursors
  }

  async function open(context: HandlerContext, query: Query, session: Session, call: Call) {
    const sql = await service.open(session, session.account)
    const cursors = cursorsOf(session)
    if (cursors.size >= sqlCursorsMax)
      throw new LogloomError(
        'LIMIT_EXCEEDED',
        `more than ${sqlCursorsMax} open queries on one connection (sqlCursorsMax)`,
        { limit: sqlCursorsMax },
        { hint: 'read each result to its end, or cancel it' },
      )
    const id = ++lastId
    const cursor = new Cursor(context, sql, query, () => cursors.delete(id))
    cursors.set(id, cursor)
    return fetch(context, id, session, call)
  }

  async function fetch({ broker }: HandlerContext, id: number, session: Session, call: Call) {
    const cursor = cursorsOf(session).get(id)
    if (cursor === undefined)
      throw invalidRequest(
        `cursor ${id} is not open: it has ended, or was not read within sqlTimeoutMs`,
        { field: 'cursor', hint: 'run the query again, and read its rows without long pauses' },
      )
    const start = broker.clock.now()
    call.reportsDenials = true
    // While memory is short, no further page is built. The engines limit how many are in progress.
    if (!session.output.hasCapacity(pageBytes)) {
      await session.output.reserve(call, pageBytes)
      session.output.release(call)
    }
    const { page, bytes } = await cursor.nextPage()
    // Reserved only now, so that a slow query does not hold up the connection's other responses.
    await session.output.reserve(call, bytes)
    call.parkedMs = broker.clock.now() - start
    return page.summary === undefined ? { ...page, cursor: id } : { ...page }
  }

  function close(_: HandlerContext, id: number, session: Session): Frame {
    cursorsOf(session).get(id)?.close()
    return {}
  }

  // The service checks the caller, and each request of a statement has its own rule.
  const common = { api: 'fetch', rule: anyPrincipal, isListing: true } as const
  const parseCursor = (frame: Frame): number => uint(frame, 'cursor')
  return {
    sql: { ...common, parse: parseQuery, handle: open },
    sqlFetch: { ...common, parse: parseCursor, handle: fetch },
    sqlClose: { ...common, parse: parseCursor, handle: close },
  }
}
