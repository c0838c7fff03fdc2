// The HTTP routes of tables (docs/reference/http.md).

import { tableLimits } from '../../../../wire/tables.ts'
import { checkCreated, createHeaders } from '../../../gateway/http/preconditions.ts'
import {
  dryRunParameters,
  type Route,
  readJsonObject,
  rejectUnknownFields,
} from '../../../gateway/http/routes.ts'
import { percentDecode } from '../../../gateway/query.ts'
import { createTableOperation, listTablesOperation } from '../admin.ts'
import { listRows } from './list-rows.ts'
import { deleteRow, getRow, putRow } from './row.ts'

const integer = { type: 'integer' }
const bytes = { description: 'A string, or {"base64": "…"} if it is not UTF-8' }
const objectOf = (properties: object): object => ({ type: 'object', properties })

export const tableSchemas: Readonly<Record<string, object>> = {
  NewTable: objectOf({ config: { type: 'object' } }),
  RowWritten: objectOf({ topicId: integer, revision: integer }),
  Rows: objectOf({
    topicId: integer,
    end: { ...integer, description: 'The revision of the next write' },
    next: { type: 'string', description: 'The cursor of the next page, if there is one' },
    rows: {
      type: 'array',
      items: objectOf({
        key: bytes,
        value: bytes,
        revision: integer,
        expiresAt: { ...integer, description: 'Milliseconds since 1970' },
        leased: { const: true },
      }),
    },
  }),
}

const row = {
  path: '/tables/{table}/rows/{key+}',
  headers: {
    'If-Match': 'entity tags, or * if the row must exist',
    'If-None-Match': 'entity tags, or * if the row must not exist',
  },
}
const failed = { 412: 'A precondition failed' }

export const tableRoutes = (streamRows: typeof listRows): readonly Route[] => [
  {
    method: 'GET',
    path: '/tables',
    summary: 'List tables',
    responseSchema: 'Object',
    run: async http =>
      http.json(200, JSON.stringify(await http.send('listTables', listTablesOperation, {}))),
  },
  {
    method: 'PUT',
    path: '/tables/{table}',
    summary: 'Create a table; an existing one is left unchanged',
    headers: createHeaders,
    body: 'NewTable',
    responseSchema: 'Object',
    run: async (http, [table]) => {
      const { config, ...others } = await readJsonObject(http)
      rejectUnknownFields(others)
      const fields = { table, config, ifNotExists: true }
      const reply = await http.send('createTable', createTableOperation, fields)
      checkCreated(http.message.headers, reply['created'])
      http.json(200, JSON.stringify(reply))
    },
  },
  {
    method: 'GET',
    path: '/tables/{table}/rows',
    summary:
      'Read a page of rows in key order; with Accept: text/event-stream, watch a key or a prefix',
    parameters: {
      key: 'only the row with this key',
      prefix: 'only keys with this prefix',
      from: 'the lowest key, inclusive',
      to: 'the highest key, exclusive',
      reverse: 'true: descending order',
      limit: `maximum number of rows, up to ${tableLimits.pageRowsMax}`,
      cursor: 'the "next" of the previous page',
      as: 'json: embed JSON values instead of quoting them, and decode a page of rows with schemas',
    },
    responseSchema: 'Rows',
    run: (http, [table = '']) =>
      /text\/event-stream/.test(http.message.headers.accept ?? '')
        ? streamRows(http, table)
        : listRows(http, table),
  },
  {
    ...row,
    method: 'GET',
    summary: "Read a row's value and ETag",
    responseSchema: 'Bytes',
    statuses: { 304: 'If-None-Match has the current ETag', 404: 'No such row or table', ...failed },
    run: (http, [table = '', key = '']) => getRow(http, table, percentDecode(key)),
  },
  {
    ...row,
    method: 'PUT',
    summary: 'Write a row; the body is its value',
    parameters: {
      ttl: 'delete the row after this time, such as 30s or 1h; none removes an expiry',
    },
    body: 'Bytes',
    responseSchema: 'RowWritten',
    statuses: { 201: 'Created, with If-None-Match: *', ...failed },
    run: (http, [table = '', key = '']) => putRow(http, table, percentDecode(key)),
  },
  {
    ...row,
    method: 'DELETE',
    summary: 'Delete a row, if there is one',
    parameters: dryRunParameters,
    responseSchema: 'RowWritten',
    statuses: failed,
    run: (http, [table = '', key = '']) => deleteRow(http, table, percentDecode(key)),
  },
]
