// GET, PUT and DELETE /tables/T/rows/KEY. The body is the row's value, byte for byte.

import { fullJitterMs } from '../../../../wire/async/backoff.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import type { Frame } from '../../../../wire/frames/frame.ts'
import { tableLimits } from '../../../../wire/tables.ts'
import { durationExamples, parseDuration } from '../../../../wire/text/units.ts'
import { invalid as badRequest } from '../../../gateway/http/http-error.ts'
import {
  failedPrecondition,
  type Preconditions,
  parsePreconditions,
} from '../../../gateway/http/preconditions.ts'
import type { HttpRequest } from '../../../gateway/http/request.ts'
import { respond } from '../../../gateway/http/request.ts'
import type { BodyLimit } from '../../../gateway/http/request-body.ts'
import { parseQuery } from '../../../gateway/query.ts'
import type { Handler } from '../../../service/context.ts'
import { commitOperation } from '../commit.ts'
import { type LookupResponse, lookup, lookupOperation } from '../lookup.ts'
import type { TableCommitRequest, Write } from '../requests.ts'

const valueLimit: BodyLimit = {
  name: 'rowValueBytesMax',
  bytesMax: tableLimits.rowValueBytesMax,
  hint: 'split the value over several rows, or store a reference to it',
}
/** The console has the same origin, so a browser must neither render nor run a stored value, nor embed it in a page. */
const inertHeaders = {
  'content-disposition': 'attachment',
  'content-security-policy': "default-src 'none'; sandbox",
  'cross-origin-resource-policy': 'same-origin',
}
const attemptsMax = 50
const backoff = { baseMs: 20, maxMs: 500 }

export async function getRow(http: HttpRequest, table: string, key: Uint8Array): Promise<void> {
  parseQuery(http.query, [])
  const preconditions = parsePreconditions(http.message.headers)
  const { topicId, rows } = (await http.send('lookup', lookupOperation, {
    table,
    keys: [key],
  })) as LookupResponse
  const [row] = rows
  if (row === undefined)
    throw new LogloomError('UNKNOWN_ROW', `table ${table} has no row with this key`, { table })
  const etag = entityTag(topicId, row.revision)
  const failed = preconditions && failedPrecondition(preconditions, etag)
  if (failed === 'If-Match') throw conflict(table, failed, etag)
  if (failed === 'If-None-Match')
    http.response.writeHead(304, { etag, 'cache-control': 'no-store' }).end()
  else
    respond(http.response, 200, 'application/octet-stream', row.value, {
      etag,
      'content-length': String(row.value.length),
      ...(row.expiresAt === undefined ? {} : { 'expires-at': String(row.expiresAt) }),
      ...inertHeaders,
    })
}

export async function putRow(http: HttpRequest, table: string, key: Uint8Array): Promise<void> {
  const { ttl } = parseQuery(http.query, ['ttl'])
  const ttlMs = parseTtl(ttl)
  const { headers } = http.message
  if (headers['content-range'] !== undefined)
    throw badRequest('Content-Range is not supported: send the whole value')
  const preconditions = parsePreconditions(headers)
  const value = await http.body(valueLimit)
  const keepsExpiry = ttl === undefined && preconditions?.ifMatch !== undefined
  const written = await commitRow(http, table, { key, value, ttlMs, keepsExpiry }, preconditions)
  // Otherwise the broker does not know whether the row is new: a write does not read it.
  const status = preconditions?.ifNoneMatch?.[0] === '*' ? 201 : 200
  http.json(status, JSON.stringify(written), { etag: entityTag(written.topicId, written.revision) })
}

export async function deleteRow(http: HttpRequest, table: string, key: Uint8Array): Promise<void> {
  const preconditions = parsePreconditions(http.message.headers)
  if (!http.isDryRun)
    return http.json(200, JSON.stringify(await commitRow(http, table, { key }, preconditions)))
  const { topicId, rows } = (await http.send('lookup', lookupOperation, {
    table,
    keys: [key],
  })) as LookupResponse
  const etag = rows[0] && entityTag(topicId, rows[0].revision)
  const failed = preconditions && failedPrecondition(preconditions, etag)
  if (failed !== undefined) throw conflict(table, failed, etag)
  http.json(200, JSON.stringify({ topicId, revision: -1, dryRun: true }))
}

async function commitRow(
  http: HttpRequest,
  table: string,
  write: Write,
  preconditions: Preconditions | undefined,
): Promise<{ readonly topicId: number; readonly revision: number }> {
  const { key, value } = write
  // The handler sets the revision; the check is there already so that the caller needs the read permission.
  const tables = [{ table, checks: preconditions && [{ key, revision: null }], writes: [write] }]
  const handle = preconditions ? commitIf(preconditions, table, write) : commitOperation.handle
  const bytes = key.length + (value?.length ?? 0)
  const reply = await http.send('commit', { ...commitOperation, handle }, { tables }, bytes)
  const { topicIds, revisions } = reply as Record<'topicIds' | 'revisions', readonly [number]>
  return { topicId: topicIds[0], revision: revisions[0] }
}

/** Evaluates the preconditions against the current row, and commits unless it has changed since. */
function commitIf(
  preconditions: Preconditions,
  table: string,
  write: Write,
): Handler<TableCommitRequest> {
  const { key } = write
  return async (context, _, caller, call): Promise<Frame> => {
    for (let attempt = 0; attempt < attemptsMax && !caller.isClosing; attempt++) {
      const { topicId, rows } = await lookup(context, { table, keys: [key] }, caller, call)
      caller.output.release(call)
      const revision = rows[0]?.revision ?? null
      const current = revision === null ? undefined : entityTag(topicId, revision)
      const failed = failedPrecondition(preconditions, current)
      if (failed !== undefined) throw conflict(table, failed, current)
      const tables = [{ table, topicId, checks: [{ key, revision }], writes: [write] }]
      try {
        return await commitOperation.handle(context, { tables }, caller, call)
      } catch (error) {
        // The preconditions may hold for the newer row too, as `If-Match: *` does.
        if (!(error instanceof LogloomError && error.code === 'CONFLICT')) throw error
      }
      if (attempt > 0)
        await new Promise<void>(resolve => {
          context.timers.after(fullJitterMs(attempt, backoff, Math), resolve)
        })
    }
    throw new LogloomError('THROTTLED', `too many concurrent writes to this row of table ${table}`)
  }
}

/** It includes the topic's id, because revisions start again when a table is recreated. */
function entityTag(topicId: number, revision: number): string {
  return `"${topicId}-${revision}"`
}

function conflict(table: string, header: string, current: string | undefined): LogloomError {
  const state = current === undefined ? 'there is no such row' : `the row's ETag is ${current}`
  return new LogloomError('CONFLICT', `${header} failed: ${state}`, { table })
}

function parseTtl(text: string | undefined): number | undefined {
  if (text === undefined || text === 'none') return undefined
  const ms = parseDuration(text)
  if (ms !== undefined) return ms
  throw badRequest(
    `ttl=${text.slice(0, 60)} is neither none nor a duration such as ${durationExamples}`,
  )
}
