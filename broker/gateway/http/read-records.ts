// GET /topics/T/records: one page of records from one partition, with optional long polling.

import type { Frame } from '../../../wire/frames/frame.ts'
import { base64In, jsonBytes, jsonHeaders } from '../../batches/json-record.ts'
import { fetch } from '../../service/fetch.ts'
import { type DecodedRecord, RecordBudget } from '../../service/items.ts'
import { parseQuery, parseStart, parseUintParam } from '../query.ts'
import { invalid } from './http-error.ts'
import { type HttpRequest, respond } from './request.ts'

const recordsDefault = 500
const recordsMax = 10_000
const maxBytes = 1 << 20
/** Element limit of a page: each record counts as six elements, each header as one. */
export const pageElementsMax = 80_000

export async function readRecords(http: HttpRequest, topic: string): Promise<void> {
  const query = parseQuery(http.query, ['partition', 'max', 'wait', 'as', 'from'])
  const { from = 'beginning' } = query
  const max = parseUintParam('max', query['max']) ?? recordsDefault
  if (max < 1 || max > recordsMax) throw invalid(`max=${max}: use 1 to ${recordsMax}`)
  const asJson = wantsJson(query['as'])
  const partition =
    parseUintParam('partition', query['partition']) ?? (await onlyPartition(http, topic))
  const budget = new RecordBudget({
    elementsMax: pageElementsMax,
    recordsMax: max,
    convert: record => ({ text: recordText(record, partition, asJson) }),
  })
  const request = {
    topic,
    partition,
    from: parseStart(from),
    maxWaitMs: parseUintParam('wait', query['wait']) ?? 0,
    maxBytes,
    format: 'records',
  } as const
  const reply = await http.call('fetch', request, {
    handle: (context, fetchRequest, caller, call) =>
      fetch(context, fetchRequest, caller, call, { budget }),
  })
  const items = reply['items'] as readonly Frame[]
  const gaps = items.filter(item => item['gap'] !== undefined)
  const texts = items.flatMap(({ text }) => (text === undefined ? [] : [text as string]))
  const next = Number(reply['next'])
  const page = {
    partition,
    next,
    end: Number(reply['end']),
    ...(gaps.length === 0 ? {} : { gaps }),
  }
  const parameters = new URLSearchParams({
    ...(query as Record<string, string>),
    partition: String(partition),
    from: String(next),
  })
  const lost = lostOffsets(gaps)
  const headers = {
    link: `<?${parameters.toString()}>; rel="next"`,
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

/** The JSON text of a record. With `asJson`, JSON values are embedded verbatim. */
export function recordText(record: DecodedRecord, partition: number, asJson: boolean): string {
  const { offset, timestamp, key, value, headers } = record
  const headerFields =
    headers.length === 0 ? '"headers":{}' : JSON.stringify(jsonHeaders(headers)).slice(1, -1)
  const keyText = JSON.stringify(jsonBytes(key))
  const position = `"partition":${partition},"offset":${offset},"timestamp":${timestamp}`
  return `{${position},"key":${keyText},${headerFields},"value":${valueText(value, asJson)}}`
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
