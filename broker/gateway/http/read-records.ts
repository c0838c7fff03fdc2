// GET /topics/T/records: one page of records from one partition, with optional long polling.

import type { Frame } from '../../../wire/frames/frame.ts'
import type { FormattedItems } from '../../service/read/items.ts'
import { parseStart, parseUintParam } from '../query.ts'
import { findLastMatches, parseFilterQuery } from './filter-query.ts'
import { invalid } from './http-error.ts'
import { RecordPage } from './record-page.ts'
import { type HttpRequest, respond } from './request.ts'

const recordsDefault = 500
const recordsMax = 10_000
const maxBytes = 1 << 20

export async function readRecords(http: HttpRequest, topic: string): Promise<void> {
  const known = ['partition', 'max', 'wait', 'as', 'from']
  const { filter, filterText, query } = parseFilterQuery(http.query, known)
  const max = parseUintParam('max', query['max']) ?? recordsDefault
  if (max < 1 || max > recordsMax) throw invalid(`max=${max}: use 1 to ${recordsMax}`)
  const asJson = wantsJson(query['as'])
  const partition =
    parseUintParam('partition', query['partition']) ?? (await onlyPartition(http, topic))
  const isNdjson = /application\/(x-)?(ndjson|jsonl)/.test(http.message.headers.accept ?? '')
  const separator = isNdjson ? '\n' : ','
  const page = new RecordPage(http.context, {
    topic,
    partition,
    asJson,
    recordsMax: max,
    separator,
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
  const reply = await http.fetch(request, { budget: page.budget })
  const { items, next } = reply as Frame & FormattedItems
  const gaps = items.filter(item => item['gap'] !== undefined)
  const position = {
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
  const runs = page.bytesOf(items)
  if (!isNdjson) {
    // The last record has no comma.
    runs.push((runs.pop() ?? Buffer.of()).subarray(0, -1), Buffer.from(']}'))
    runs.unshift(Buffer.from(`${JSON.stringify(position).slice(0, -1)},"records":[`))
  }
  const type = isNdjson ? 'application/x-ndjson' : 'application/json'
  respond(http.response, 200, type, Buffer.concat(runs), headers)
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
