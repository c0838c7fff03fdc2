// GET /tables/T/rows: one page of rows, all from the same moment.

import { type DecodedFields, schemaMembers } from '../../../../wire/schemas.ts'
import type { WireRow } from '../../../../wire/table-rows.ts'
import { keyAfter } from '../../../../wire/tables.ts'
import { invalid as badRequest } from '../../../gateway/http/http-error.ts'
import { valueText } from '../../../gateway/http/json-writer.ts'
import { wantsJson } from '../../../gateway/http/read-records.ts'
import { decodedPageLength } from '../../../gateway/http/record-page.ts'
import type { HttpRequest } from '../../../gateway/http/request.ts'
import {
  parseBoolParam,
  parseQuery,
  parseUintParam,
  percentDecode,
} from '../../../gateway/query.ts'
import { type LookupResponse, lookupOperation } from '../lookup.ts'

const keyNames = ['key', 'prefix', 'from', 'to'] as const
export type KeyParameters = Partial<Record<(typeof keyNames)[number], Uint8Array>>

export async function listRows(http: HttpRequest, table: string): Promise<void> {
  const query = parseQuery(http.query, [...keyNames, 'reverse', 'limit', 'cursor', 'as'])
  const asJson = wantsJson(query['as'])
  const reverse = parseBoolParam('reverse', query['reverse'])
  const { topicId, end, rows, more } = (await http.send('lookup', lookupOperation, {
    table,
    ...keyParameters(http.query),
    ...resumeAfter(query['cursor'], reverse),
    reverse,
    limit: parseUintParam('limit', query['limit']),
  })) as LookupResponse
  const texts = await rowTexts(http, table, rows, asJson)
  const last = more || texts.length < rows.length ? rows[texts.length - 1] : undefined
  const next = last && Buffer.from(last.key).toString('hex')
  // The other parameters keep their escapes, which may stand for any bytes.
  const kept = http.query.split('&').filter(pair => pair !== '' && !pair.startsWith('cursor='))
  const link = [...kept, `cursor=${next}`].join('&').replaceAll(/[^\w%&=+./~-]/g, escapeByte)
  http.json(
    200,
    `${JSON.stringify({ topicId, end, next }).slice(0, -1)},"rows":[${texts.join(',')}]}`,
    next === undefined ? {} : { link: `<?${link}>; rel="next"` },
  )
}

/** Covers only the first rows if decoding expands them beyond the size of a page. */
async function rowTexts(
  { context: { schemas } }: HttpRequest,
  table: string,
  rows: readonly WireRow[],
  asJson: boolean,
): Promise<readonly string[]> {
  if (!asJson || schemas === undefined) return rows.map(row => rowText(row, asJson))
  const texts: string[] = []
  let length = 0
  for await (const [row, decoded] of schemas.decode(table, rows)) {
    texts.push(rowText(row, asJson, decoded))
    length += (decoded.key?.json?.length ?? 0) + (decoded.value?.json?.length ?? 0)
    if (length >= decodedPageLength) break
  }
  return texts
}

/** The parameters that select rows, as bytes. @throws INVALID_REQUEST */
export function keyParameters(query: string): KeyParameters {
  // Keeps the escapes, which URLSearchParams would decode as UTF-8.
  const escaped = new URLSearchParams(query.replaceAll('%', '%25'))
  return Object.fromEntries(
    keyNames.flatMap(name => escaped.getAll(name).map(text => [name, percentDecode(text)])),
  )
}

/** The JSON text of a row, on one line. A null value stands for a delete. */
export function rowText(
  row: Omit<WireRow, 'value'> & { readonly value: Uint8Array | null },
  asJson: boolean,
  decoded: DecodedFields = {},
): string {
  const { key, value, revision, expiresAt, leased } = row
  // `"value":null` would be ambiguous, because null is a JSON value.
  if (value === null)
    return `{"key":${valueText(key, false)},"revision":${revision},"deleted":true}`
  const rest = JSON.stringify({ revision, expiresAt, leased }).slice(1, -1) + schemaMembers(decoded)
  const keyJson = decoded.key?.json ?? valueText(key, false)
  return `{"key":${keyJson},"value":${decoded.value?.json ?? valueText(value, asJson)},${rest}}`
}

/** A cursor is the last key of a page, in hex: unlike the key itself, that is never mistaken for a token in the URL. */
function resumeAfter(cursor: string | undefined, reverse = false): KeyParameters {
  if (cursor === undefined) return {}
  if (!/^([\da-f]{2})+$/.test(cursor))
    throw badRequest(`cursor=${cursor.slice(0, 60)} is not the "next" of a page`)
  const last = Buffer.from(cursor, 'hex')
  return reverse ? { to: last } : { from: keyAfter(last) }
}

const escapeByte = (character: string): string => `%${character.charCodeAt(0).toString(16)}`
