// POST /sql (docs/reference/http.md): streams the result of a query as JSON, NDJSON or CSV.
//
// The status is withheld until the first 256 KiB are ready, so most errors get their own. A later error aborts the
// response, because a client that does not look for it must not take a part of the result for the whole.

import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import { mayWrite, type SqlColumn, type SqlSummary } from '../../../wire/sql.ts'
import { csvLineOf, jsonLineOf, type RowFormatter } from '../../../wire/sql-formats.ts'
import { rawCsvField } from '../../../wire/text/csv.ts'
import { elementsOf, memberSource } from '../../../wire/text/json-text.ts'
import { decodeText } from '../../../wire/text/text-input.ts'
import { isListedOrigin } from '../../core/security/origin.ts'
import { errorBody } from '../../gateway/http/http-error.ts'
import type { HttpRequest } from '../../gateway/http/request.ts'
import { parseJsonObject, type Route, rejectUnknownFields } from '../../gateway/http/routes.ts'
import type { Call } from '../../service/caller.ts'
import { anyPrincipal } from '../../service/permissions.ts'
import { parseQuery, type Query, runQuery } from './query.ts'
import type { SqlService } from './service.ts'
import type { SqlEvent } from './session/session.ts'

const chunkLength = 256 << 10
const summaryHeader = 'logloom-summary'

interface Format {
  readonly contentType: string
  readonly start: (columns: readonly SqlColumn[]) => string
  readonly lineOf: (columns: readonly SqlColumn[]) => RowFormatter
  /** What comes between two rows, and after the last. */
  readonly separator: string
  readonly terminator: string
  /** Without it, the summary is a header. */
  readonly end?: (summary: SqlSummary) => string
}

const json: Format = {
  contentType: 'application/json',
  start: columns => `{"columns":${JSON.stringify(columns)},"rows":[`,
  lineOf: jsonLineOf,
  separator: ',',
  terminator: '',
  end: summary => `],${JSON.stringify(summary).slice(1)}`,
}
const ndjson: Format = {
  contentType: 'application/x-ndjson',
  start: () => '',
  lineOf: jsonLineOf,
  separator: '\n',
  terminator: '\n',
}
const csv: Format = {
  contentType: 'text/csv; charset=utf-8',
  start: columns => `${columns.map(({ name }) => rawCsvField(name)).join()}\n`,
  lineOf: columns => csvLineOf(columns, rawCsvField),
  separator: '\n',
  terminator: '\n',
}

export const sqlSchemas = {
  SqlQuery: {
    type: 'object',
    required: ['sql'],
    additionalProperties: false,
    properties: {
      sql: { type: 'string', description: 'One or more statements' },
      values: { type: 'array', items: { type: ['string', 'number', 'boolean', 'null'] } },
      asOf: { type: 'integer', minimum: 0, description: 'The log position to read at' },
      bulk: { type: 'boolean', description: 'Lets a large write commit in several transactions' },
    },
  },
  SqlResult: {
    type: 'object',
    properties: {
      columns: { type: 'array', items: { type: 'object', required: ['name', 'type'] } },
      rows: { type: 'array', items: { type: 'object' } },
      command: { type: 'string' },
      rowCount: { type: 'integer' },
      position: { type: 'integer' },
      recordsRead: { type: 'integer' },
      recordsUnreadable: { type: 'integer' },
      warnings: { type: 'array', items: { type: 'string' } },
    },
  },
}

export const sqlRoute = (service: SqlService): Route => ({
  method: 'POST',
  path: '/sql',
  summary: 'Run SQL; with Accept: application/x-ndjson or text/csv, only the rows are returned',
  body: 'SqlQuery',
  responseSchema: 'SqlResult',
  statuses: { 501: 'The broker was started without --sql' },
  run: http => run(http, service),
})

async function run(http: HttpRequest, service: SqlService): Promise<void> {
  const { account, caller, context, message, response } = http
  checkOrigin(http)
  const hint = 'send less, or load files with `logloom sql`'
  const body = await http.body({
    name: 'frameBytesMax',
    bytesMax: context.settings.frameBytesMax,
    hint,
  })
  const handle = async (_context: unknown, query: Query, _caller: unknown, call: Call) => {
    const session = await service.open(caller, account)
    const start = context.broker.clock.now()
    call.reportsDenials = true
    try {
      await stream(http, runQuery(session, query, {}))
      return {}
    } finally {
      call.parkedMs = context.broker.clock.now() - start
    }
  }
  const operation = { api: 'fetch', rule: anyPrincipal, handle } as const
  try {
    await http.run({
      op: 'sql',
      operation,
      parse: () => parseBody(body, message.headers['idempotency-key'] !== undefined),
      bytes: body.length,
    })
  } catch (error) {
    if (!response.headersSent) throw error
    message.socket.setTimeout(context.settings.slowConsumerMs)
    response.write(`\n${errorBody(error as LogloomError)}\n`, () => message.socket.destroySoon())
  }
}

/** The gateway also admits pages on other loopback ports, and any of their forms could post a statement. */
function checkOrigin({ context, message }: HttpRequest): void {
  const { host, origin } = message.headers
  if (origin === undefined || context.authenticator.required) return
  if (new URL(origin).host === host || isListedOrigin(origin, context.settings.allowedOrigins))
    return
  throw new LogloomError('FORBIDDEN_ORIGIN', `origin ${origin} may not post SQL`)
}

function parseBody(body: Uint8Array, hasIdempotencyKey: boolean): Query {
  const text = decodeText(body, 'the body')
  if (!text.trimStart().startsWith('{'))
    throw invalidRequest('the body is not a JSON object', { hint: 'send {"sql": "select …"}' })
  const { sql, values, asOf, bulk, ...others } = parseJsonObject(text)
  rejectUnknownFields(others)
  const query = parseQuery({ op: 'sql', sql, values, asOf, bulk }, 'sql')
  if (hasIdempotencyKey && query.asOf === undefined && mayWrite(query.text))
    throw invalidRequest('Idempotency-Key does not apply to SQL, so a retry would write again', {
      hint: 'leave it out, and check whether a statement took effect before you repeat it',
    })
  if (query.values === undefined) return query
  // `JSON.parse` has rounded the integers beyond 2^53. DuckDB's have up to 39 digits.
  const sources = [...elementsOf(memberSource(text, 'values') ?? '[]')]
  const exact = query.values.map((value, i) => {
    const source = sources[i] ?? ''
    if (Number.isSafeInteger(value) || !/^-?\d+$/.test(source)) return value
    return source.length < 39 ? BigInt(source) : source
  })
  return { ...query, values: exact }
}

async function stream(http: HttpRequest, events: AsyncIterable<SqlEvent>): Promise<void> {
  const { message, response } = http
  const accept = message.headers.accept ?? ''
  const format = /text\/csv/.test(accept) ? csv : /ndjson|jsonl/.test(accept) ? ndjson : json
  const sendHeaders = (more = {}): void => {
    if (response.headersSent) return
    const headers = { 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' }
    response.writeHead(200, { 'content-type': format.contentType, ...headers, ...more })
  }
  let text = ''
  let lineOf: RowFormatter | undefined
  let hasRows = false
  for await (const event of events)
    if (event.type === 'columns') {
      text = format.start(event.columns)
      lineOf = format.lineOf(event.columns)
    } else if (event.type === 'rows')
      for (const row of event.rows) {
        const wait = yieldIfNeeded()
        if (wait !== undefined) await wait
        text += (hasRows ? format.separator : '') + lineOf?.(row)
        hasRows = true
        if (text.length < chunkLength) continue
        sendHeaders()
        await http.write(text)
        text = ''
      }
    else {
      const fields = format.end === undefined ? { [summaryHeader]: asciiJson(event.summary) } : {}
      if (response.headersSent) response.addTrailers(fields)
      sendHeaders(fields)
      if (lineOf === undefined && format === json) text = format.start([])
      response.end(text + (hasRows ? format.terminator : '') + (format.end?.(event.summary) ?? ''))
    }
}

/** Fits in a header. */
function asciiJson(summary: SqlSummary): string {
  const warnings = summary.warnings.slice(0, 2).map(warning => warning.slice(0, 250))
  return JSON.stringify({ ...summary, warnings }).replace(
    /[^ -~]/g,
    char => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}
