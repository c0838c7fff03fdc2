// The filter of an HTTP read: `key=K` or `keyPrefix=P`, and `header.NAME=V`. Values are bytes, which need not be UTF-8.

import { LogloomError } from '../../../wire/errors.ts'
import { withinQuota } from '../../core/load/read-quota.ts'
import { lastStableOffset } from '../../core/state/topics/topics.ts'
import type { Handler } from '../../service/context.ts'
import { existingTopic } from '../../service/read/fetch.ts'
import { LastMatches } from '../../service/read/filter/last-matches.ts'
import { RecordFilter } from '../../service/read/filter/record-filter.ts'
import type { FetchRequest } from '../../service/requests.ts'
import { parseQuery, percentDecode } from '../query.ts'
import { invalid } from './http-error.ts'
import type { HttpRequest } from './request.ts'

const headerPrefix = 'header.'
const filterParameters = ['key', 'keyPrefix', `${headerPrefix}NAME`]

export interface FilterQuery {
  readonly filter: RecordFilter | undefined
  /** The filter's parameters as they were given, each with a leading `&`. */
  readonly filterText: string
  readonly query: ReturnType<typeof parseQuery>
}

/** Like {@link parseQuery}, with a filter besides the `known` parameters. @throws INVALID_REQUEST, LIMIT_EXCEEDED */
export function parseFilterQuery(text: string, known: readonly string[]): FilterQuery {
  const decode = (part: string): Buffer => percentDecode(part.replaceAll('+', ' '))
  const values = new Map<string, Buffer>()
  const others: string[] = []
  let filterText = ''
  for (const pair of text.split('&')) {
    const [name = ''] = new URLSearchParams(pair).keys()
    if (name !== 'key' && name !== 'keyPrefix' && !name.startsWith(headerPrefix)) {
      others.push(pair)
      continue
    }
    if (values.has(name)) throw invalid(`parameter ${name.slice(0, 60)}: give it once`)
    values.set(name, decode(/=(.*)/s.exec(pair)?.[1] ?? ''))
    filterText += `&${pair.replaceAll('>', '%3E')}`
  }
  const headers = [...values].flatMap(([name, value]) =>
    name.startsWith(headerPrefix) ? [[name.slice(headerPrefix.length), value] as const] : [],
  )
  return {
    filter:
      values.size === 0
        ? undefined
        : new RecordFilter({ key: values.get('key'), keyPrefix: values.get('keyPrefix'), headers }),
    filterText,
    query: parseQuery(others.join('&'), [...known, ...filterParameters]),
  }
}

/** The offset at which the last `count` matches start. Each step is a request, so that the quota paces the search. */
export async function findLastMatches(
  http: HttpRequest,
  request: { readonly topic: string; readonly partition: number; readonly filter: RecordFilter },
  count: number,
): Promise<number> {
  const { caller, context } = http
  const { filter, partition, topic } = request
  const step = (handle: Handler<FetchRequest>): Promise<unknown> =>
    http.call('fetch', { ...request, from: { last: count } }, { handle })
  // An empty step checks the permission before the topic is looked up.
  await step(() => ({}))
  const state = await context.topics.findPartition(await existingTopic(context, topic), partition)
  await context.broker.fresh()
  const search = new LastMatches(
    context.filtered,
    { state, filter },
    count,
    lastStableOffset(state),
  )
  while (!search.isDone) {
    if (caller.isClosing) throw new LogloomError('SHUTTING_DOWN', 'the connection is closing')
    await step(async (_context, _request, _caller, call) => {
      const bytesMax = withinQuota(call.quota, context.settings.fetchBytesMax)
      await caller.output.reserve(call, bytesMax)
      while (!search.isDone && call.readBytes < bytesMax && !caller.isClosing)
        call.readBytes += await search.step(bytesMax - call.readBytes)
      return {}
    })
  }
  return search.offset
}
