// GET /topics/T/records: one page of records from one partition, with optional long polling.

import type { Frame } from '../../../wire/frames/frame.ts'
import { type DecodedFields, hasSchema, schemaMembers } from '../../../wire/schemas.ts'
import { base64In, jsonBytes, jsonHeaders } from '../../core/batches/json-record.ts'
import type { ReadContext } from '../../service/context.ts'
import { type DecodedRecord, type FormattedItems, RecordBudget } from '../../service/read/items.ts'
import { parseStart, parseUintParam } from '../query.ts'
import { findLastMatches, parseFilterQuery } from './filter-query.ts'
import { invalid } from './http-error.ts'
import { type HttpRequest, respond } from './request.ts'

const recordsDefault = 500
const recordsMax = 10_000
const maxBytes = 1 << 20
/** A page ends early once decoded records have expanded to this many characters. */
export const decodedPageLength = 4 << 20
/** Element limit of a page: each record counts as six elements, each header as one. */
export const pageElementsMax = 80_000

export async function readRecords(http: HttpRequest, topic: string): Promise<void> {
  const known = ['partition', 'max', 'wait', 'as', 'from']
  const { filter, filterText, query } = parseFilterQuery(http.query, known)
  const max = parseUintParam('max', query['max']) ?? recordsDefault
  if (max < 1 || max > recordsMax) throw invalid(`max=${max}: use 1 to ${recordsMax}`)
  const asJson = wantsJson(query['as'])
  const partition =
    parseUintParam('partition', query['partition']) ?? (await onlyPartition(http, topic))
  const budget = new RecordBudget({
    elementsMax: pageElementsMax,
    largeRecords: http.context.load.largeRecords,
    recordsMax: max,
    convert: record => recordItem(http.context, record, partition, asJson),
  })
  const from = parseStart(query['from'] ?? 'beginning')
  const warnings: string[] = []
  http.context.filtered.longScans.watch(filter, warning => warnings.push(warning))
  const request = {
    topic,
    partition,
    filter,
    from:
      filter !== undefined && typeof from === 'object' && 'last' in from
        ? await findLastMatches(http, { topic, partition, filter }, from.last)
        : from,
    maxWaitMs: parseUintParam('wait', query['wait']) ?? 0,
    maxBytes,
    format: 'records',
  } as const
  const reply = await http.fetch(request, { budget })
  const { items, next } = await decodeItems(
    http.context,
    topic,
    partition,
    reply as Frame & FormattedItems,
  )
  const gaps = items.filter(item => item['gap'] !== undefined)
  const texts = items.flatMap(({ text }) => (text === undefined ? [] : [text as string]))
  const page = {
    partition,
    next,
    end: Number(reply['end']),
    ...(gaps.length === 0 ? {} : { gaps }),
    ...(warnings.length === 0 ? {} : { warnings }),
  }
  const parameters = new URLSearchParams({
    ...(query as Record<string, string>),
    partition: String(partition),
    from: String(next),
  })
  const lost = lostOffsets(gaps)
  const headers = {
    link: `<?${parameters.toString()}${filterText}>; rel="next"`,
    ...(lost === '' ? {} : { [lostHeader]: lost }),
  }
  if (/application\/(x-)?(ndjson|jsonl)/.test(http.message.headers.accept ?? ''))
    respond(
      http.response,
      200,
      'application/x-ndjson',
      texts.map(text => `${text}\n`).join(''),
      headers,
    )
  else
    http.json(200, `${JSON.stringify(page).slice(0, -1)},"records":[${texts.join(',')}]}`, headers)
}

/** The header that reports offsets lost to disk corruption, since an NDJSON body cannot carry them. */
export const lostHeader = 'lost-offsets'
const lostRangesMax = 50

/** Formats lost ranges as `5-9,12-12`, truncated if there are many. */
function lostOffsets(gaps: readonly Frame[]): string {
  const ranges: { from: number; next: number }[] = []
  for (const { gap, next, offset } of gaps as readonly {
    gap: string
    offset: number
    next: number
  }[]) {
    if (gap !== 'lost' && gap !== 'corrupt') continue
    const last = ranges.at(-1)
    if (last?.next === offset) last.next = next
    else ranges.push({ from: offset, next })
  }
  const formatted = ranges.slice(0, lostRangesMax).map(({ from, next }) => `${from}-${next - 1}`)
  return [...formatted, ...(ranges.length > lostRangesMax ? ['...'] : [])].join()
}

/** With `as=json`, JSON values are embedded in the response instead of being quoted as strings. */
export function wantsJson(as: string | undefined): boolean {
  if (as === undefined || as === 'text') return false
  if (as === 'json') return true
  throw invalid(`as=${as.slice(0, 20)}: use text or json`)
}

async function onlyPartition(http: HttpRequest, topic: string): Promise<number> {
  const { partitions } = (await http.call('describeTopic', { topic })) as unknown as {
    readonly partitions: readonly unknown[] | number
  }
  const count = typeof partitions === 'number' ? partitions : partitions.length
  if (count === 1) return 0
  throw invalid(
    `topic ${topic} has ${count} partitions`,
    'select one with partition=N, or read all of them with Accept: text/event-stream',
  )
}

/** A record's item in a page: its `text`, or a copy of it if {@link decodeItems} has to decode it first. */
export function recordItem(
  context: ReadContext,
  record: DecodedRecord,
  partition: number,
  asJson: boolean,
): Frame {
  const { offset, timestamp, key, value, headers } = record
  if (!asJson || context.schemas === undefined || !hasSchema(record))
    return { offset, text: recordText(record, partition, asJson) }
  const encoded: DecodedRecord = {
    offset,
    timestamp,
    key: key && Buffer.from(key),
    value: value && Buffer.from(value),
    headers: headers.map(([name, bytes]) => [name, Buffer.from(bytes)]),
  }
  return { offset, encoded }
}

/** The items of a `fetch` response, with the `text` of all records, and the offset after them. */
export async function decodeItems(
  context: ReadContext,
  topic: string,
  partition: number,
  { items, next }: FormattedItems,
): Promise<FormattedItems> {
  const records = items.flatMap(({ encoded }) => (encoded as DecodedRecord | undefined) ?? [])
  if (context.schemas === undefined || records.length === 0) return { items, next }
  const decodedItems = new Map<unknown, Frame>()
  let length = 0
  for await (const [record, decoded] of context.schemas.decode(topic, records)) {
    const text = recordText(record, partition, true, decoded)
    decodedItems.set(record, { offset: record.offset, text })
    length += text.length
    if (length < decodedPageLength) continue
    next = record.offset + 1
    break
  }
  const kept = items.filter(({ offset }) => Number(offset) < next)
  return { items: kept.map(item => decodedItems.get(item['encoded']) ?? item), next }
}

/** The JSON text of a record. With `asJson`, JSON values are embedded verbatim. */
function recordText(
  record: DecodedRecord,
  partition: number,
  asJson: boolean,
  decoded: DecodedFields = {},
): string {
  const { offset, timestamp, key, value, headers } = record
  const headerFields =
    headers.length === 0 ? '"headers":{}' : JSON.stringify(jsonHeaders(headers)).slice(1, -1)
  const keyText = decoded.key?.json ?? JSON.stringify(jsonBytes(key))
  const embedded = decoded.value?.json ?? valueText(value, asJson)
  // A stored `null` stays a string, or it would look like a tombstone.
  const valueJson =
    value !== null && embedded.trim() === 'null' ? JSON.stringify(embedded) : embedded
  const position = `"partition":${partition},"offset":${offset},"timestamp":${timestamp}`
  return `{${position},"key":${keyText},${headerFields},"value":${valueJson}${schemaMembers(decoded)}}`
}

/** The JSON text of a value, on one line. With `asJson`, a JSON value is embedded verbatim. */
export function valueText(value: Uint8Array | null, asJson: boolean): string {
  const plain = jsonBytes(value)
  return asJson && typeof plain === 'string' && isInlineJson(plain)
    ? plain.replaceAll(/[\r\n]/g, ' ')
    : JSON.stringify(plain)
}

/** JSON that looks like encoded bytes stays a string. */
function isInlineJson(text: string): boolean {
  try {
    return base64In(JSON.parse(text)) === undefined
  } catch {
    return false
  }
}
