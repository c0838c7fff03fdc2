// `fetch` with a filter (protocol.md 6.8). A response may have no items although its `next` has advanced.

import { invalidRequest, LogloomError } from '../../../../wire/errors.ts'
import type { ServiceResponse } from '../../../../wire/responses/responses.ts'
import { withinQuota } from '../../../core/load/read-quota.ts'
import { requireRead } from '../../../core/security/record-key.ts'
import type { TopicState } from '../../../core/state/topics/topics.ts'
import type { Call, Caller } from '../../caller.ts'
import type { ReadContext } from '../../context.ts'
import type { FetchRequest } from '../../requests.ts'
import { forTopic } from '../../write/record-limits.ts'
import { asOfPosition } from '../as-of.ts'
import {
  appendOrTimeout,
  existingTopic,
  type FetchOptions,
  fetch,
  maxBytesDefault,
  maxWaitMsDefault,
  startOffset,
} from '../fetch.ts'
import { formatItems, type RecordBudget, readFormat } from '../items.ts'
import { responseBytesOf } from '../read-size.ts'
import { sentTraffic } from '../sent-traffic.ts'
import type { FilterCursor } from './filter-cursor.ts'
import type { RecordFilter } from './record-filter.ts'

/** Like {@link fetch}, and applies the request's filter if it has one. */
export const fetchMatching: typeof fetch = (context, request, ...rest) =>
  request.filter === undefined
    ? fetch(context, request, ...rest)
    : fetchFiltered(context, request, request.filter, ...rest)

/** Waits up to `maxWaitMs` for a match, unless the scan has reached its size limit. */
async function fetchFiltered(
  context: ReadContext,
  request: FetchRequest,
  filter: RecordFilter,
  caller: Caller,
  call: Call,
  { budget }: FetchOptions = {},
): Promise<ServiceResponse<'fetch'>> {
  const { broker, settings } = context
  const { from } = request
  if (typeof from === 'object' && 'last' in from)
    throw invalidRequest('fetch cannot find the last records of a filter: use subscribe', {
      field: 'from',
    })
  const asOf = await asOfPosition(context, request.asOf)
  const topic = await existingTopic(context, request.topic)
  const state = await context.topics.findPartition(topic, request.partition)
  const range = asOf === undefined ? undefined : broker.past(topic.id, state.partition, asOf)
  const next = await startOffset(context, from, topic, state.partition, range)
  const past = asOf === undefined || range === undefined ? undefined : { asOf, end: range.end }
  const maxWaitMs = Math.min(request.maxWaitMs ?? maxWaitMsDefault, settings.fetchWaitMsMax)
  const deadline = broker.clock.now() + (past === undefined ? maxWaitMs : 0)
  let onChange = (): void => {}
  const start = { state, filter, past, next, until: past?.end }
  const cursor = context.filtered.open(topic, start, () => onChange())
  try {
    for (;;) {
      const response = await readCursor(
        context,
        { ...request, topic },
        cursor,
        caller,
        call,
        budget,
      )
      cursor.advance(response.next)
      const now = broker.clock.now()
      const isComplete = response.items.length > 0 || cursor.isReady
      if (isComplete || now >= deadline || caller.isClosing) return response
      await appendOrTimeout(context, caller, [], deadline - now, wake => {
        onChange = wake
        return [() => (onChange = () => {})]
      })
      call.parkedMs += broker.clock.now() - now
    }
  } finally {
    cursor.end()
  }
}

/** One read of a cursor, which the caller then advances. @throws AUTHORIZATION_FAILED, UNKNOWN_TOPIC */
async function readCursor(
  context: ReadContext,
  request: Omit<FetchRequest, 'topic' | 'from'> & { readonly topic: TopicState },
  cursor: FilterCursor,
  caller: Caller,
  call: Call,
  budget?: RecordBudget,
): Promise<ServiceResponse<'fetch'>> {
  const { topic } = request
  const { fetchBytesMax } = context.settings
  const format = forTopic(context, topic, readFormat(request, caller))
  const maxBytes = withinQuota(call.quota, request.maxBytes ?? maxBytesDefault, fetchBytesMax)
  const scanBytesMax = withinQuota(call.quota, fetchBytesMax)
  await caller.output.reserve(call, Math.max(maxBytes, 1))
  requireRead(caller.access, topic.name, cursor.filter)
  if (context.broker.topicById(topic.id) === undefined)
    throw new LogloomError('UNKNOWN_TOPIC', `topic ${topic.name} was deleted`, {
      topic: topic.name,
    })
  const partitions = topic.partitions.length
  const read = await cursor.read({ maxBytes: Math.max(maxBytes, 1), scanBytesMax }, format)
  caller.output.release(call, responseBytesOf(read, format))
  call.readBytes += Math.max(read.bytes, read.scannedBytes)
  const from = cursor.next
  const page = await formatItems(read, from, format, budget)
  const sent = sentTraffic(read, from, page, format)
  context.stats.fetched(topic.name, sent.records, sent.bytes)
  const compacted = read.isCompacted ? { compacted: true } : {}
  return { ...page, start: read.start, end: read.end, partitions, ...compacted }
}
