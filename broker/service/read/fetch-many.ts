// `fetchMany`: a point-in-time read of many partitions of a topic, which sweeps the log (protocol.md 6.5). SQL and
// snapshots use it. Each page is what a `fetch` of that partition would return.

import { mapSliced, yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { packBatchItems } from '../../../wire/batches/batch-items.ts'
import { type Frame, packFramePrefix } from '../../../wire/frames/frame.ts'
import type { StateView } from '../../core/api.ts'
import type { PastResult } from '../../core/engine/read/past-read.ts'
import type { PlannedRead } from '../../core/engine/read/planned-read.ts'
import { readPage } from '../../core/engine/read/read-range.ts'
import { withinQuota } from '../../core/load/read-quota.ts'
import type { PartitionState, TopicState } from '../../core/state/topics/topics.ts'
import type { Call, Caller } from '../caller.ts'
import type { ReadContext } from '../context.ts'
import type { FetchManyRequest } from '../requests.ts'
import { asOfPosition } from './as-of.ts'
import { findFetched, maxBytesDefault } from './fetch.ts'
import { batchItems, readFormat } from './items.ts'
import { ReadCursor } from './read-cursor.ts'
import { sentTraffic } from './sent-traffic.ts'

/** The state that a sweep reads: the present, or that of a past moment. */
export type SweptView = Pick<StateView, 'plannedReads' | 'past' | 'read' | 'asOf'>

export interface SweptTopic {
  readonly view: SweptView
  readonly topic: TopicState
  /** Identifies the view and the position. */
  readonly key: string
  /** Called after a wait. It may throw. */
  readonly check: () => void
}

/** What the next request of a sweep would have to look up again. It expires with its cursor. */
interface Sweep {
  readonly cursor: ReadCursor
  /** Each partition's end at the position. */
  readonly ends: Map<PartitionState, number>
}

interface Pages {
  readonly results: Frame[]
  bytes: number
  records: number
}

const storedFormat = readFormat({ stored: true })
/** By topic and position. */
const sweeps = new WeakMap<Caller, Map<string, Sweep>>()

export async function fetchMany(
  context: ReadContext,
  request: FetchManyRequest,
  caller: Caller,
  call: Call,
): Promise<Frame> {
  const { asOf } = request
  await asOfPosition(context, asOf)
  const { topic, source, check } = await findFetched(context, request.topic, asOf, caller)
  const swept = { view: context.broker, topic, key: String(asOf), check }
  const pages = await sweepPartitions(context, swept, request, caller, call)
  context.stats.fetched(source.name, pages.records, pages.bytes)
  return { results: pages.results }
}

export async function sweepPartitions(
  context: ReadContext,
  { view, topic, key: viewKey, check }: SweptTopic,
  request: Omit<FetchManyRequest, 'topic'>,
  caller: Caller,
  call: Call,
): Promise<Pages> {
  const { asOf } = request
  const wantedBytes = request.maxBytes ?? maxBytesDefault
  const maxBytes = withinQuota(call.quota, wantedBytes, context.settings.fetchBytesMax)
  await caller.output.reserve(call, Math.max(maxBytes, 1))

  const key = `${topic.id}/${viewKey}`
  const own = sweeps.getOrInsertComputed(caller, () => new Map())
  const sweep = own.get(key) ?? {
    cursor: new ReadCursor(view.plannedReads, context.readAhead, () => own.delete(key)),
    ends: new Map(),
  }
  const ranges = await mapSliced(request.partitions, ({ partition, from, to }) => {
    const state = context.topics.partition(topic, partition)
    let end = sweep.ends.get(state) ?? 0
    // A trim or compaction can extend the end.
    if (from >= end || from < state.start) end = view.past(topic.id, partition, asOf).end
    sweep.ends.set(state, end)
    return { state, from, until: from < state.start ? from : Math.min(to, end), end, maxBytes }
  })
  own.set(key, sweep)
  const plan = await sweep.cursor.plan(ranges, { maxBytes })
  if (plan.bytes > 2 * maxBytes) {
    caller.output.release(call)
    await caller.output.reserve(call, plan.bytes)
  }
  // The results are in the order of the request.
  await Array.fromAsync(plan.load())
  check()

  const pages: Pages = { results: [], bytes: 0, records: 0 }
  for (const [i, { end, from: first, state, until }] of ranges.entries()) {
    const { partition, topicId } = state
    const read = plan.reads[i] as PlannedRead
    let hasNews = read.next > first || first < state.start || first >= end
    for (let from = first; hasNews; hasNews = from < read.next) {
      const wait = yieldIfNeeded('background')
      if (wait !== undefined) await wait
      let result = view.plannedReads.resultOf(read, { from, end, maxBytes: Infinity })
      // This read has what the plan lacks, or reports the error.
      if (result.items.length === 0) {
        const bytesMax = read.bytes - read.bytesBefore(read.indexAt(from))
        result = await readPage(view, { topicId, partition, from, to: until, bytesMax })
      }
      addPage(pages, partition, from, view.asOf(topicId, partition, asOf, { ...result, end }))
      from = result.next
    }
  }
  plan.release()
  caller.output.release(call, pages.bytes)
  call.readBytes = pages.bytes
  return pages
}

/** Copies the batches. */
function addPage(pages: Pages, partition: number, from: number, read: PastResult): void {
  const { items, next } = batchItems(read, storedFormat)
  const prefix = packFramePrefix(read.compacted ? { next, compacted: true } : { next }, 'items')
  let page = prefix
  const [packed] = packBatchItems(items, Infinity, bytes => {
    page = Buffer.allocUnsafe(prefix.length + bytes)
    return page.subarray(prefix.length)
  })
  page.set(prefix)
  pages.results.push({
    partition,
    next,
    page: page.subarray(0, prefix.length + (packed as Uint8Array).length),
  })
  pages.bytes += read.bytes
  pages.records += sentTraffic(read, from, { items, next }, storedFormat).records
}
