// `fetchMany`: a point-in-time read of many partitions of a topic, which sweeps the log (protocol.md 6.5). SQL and
// snapshots use it. Each page is what a `fetch` of that partition would return.

import { allSliced, mapSliced, runSliced, yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { packItemsContiguous } from '../../../wire/batches/batch-items.ts'
import { type Frame, packFramePrefix } from '../../../wire/frames/frame.ts'
import type { StateView } from '../../core/api.ts'
import type { PastResult } from '../../core/engine/read/past-read.ts'
import type { PlannedRead } from '../../core/engine/read/planned-read.ts'
import type { WantedRead } from '../../core/engine/read/read-plan.ts'
import type { ReadResult } from '../../core/engine/read/reader.ts'
import type { ReadAheadReservation } from '../../core/load/read-ahead-budget.ts'
import { withinQuota } from '../../core/load/read-quota.ts'
import { cursorBytes, type IndexCursor } from '../../core/state/index/index-cursor.ts'
import type { PartitionState, TopicState } from '../../core/state/topics/topics.ts'
import type { Call, Caller } from '../caller.ts'
import type { ReadContext } from '../context.ts'
import type { FetchManyRequest } from '../requests.ts'
import { asOfPosition } from './as-of.ts'
import { findFetched, maxBytesDefault } from './fetch.ts'
import { batchItems, countRecords, readFormat } from './items.ts'
import { PrefetchBuffer } from './replay/prefetch-buffer.ts'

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

/** What the next request of a sweep would have to look up again. It expires with its reservation. */
interface Sweep {
  readonly cursors: Map<PartitionState, IndexCursor>
  /** Each partition's end at the position. */
  readonly ends: Map<PartitionState, number>
  reservation: ReadAheadReservation | undefined
}

interface Range extends WantedRead {
  readonly until: number
  /** The partition's end at the position. */
  readonly end: number
  readonly buffer: PrefetchBuffer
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
): Promise<Pick<Pages, 'results' | 'records' | 'bytes'>> {
  const { settings } = context
  const { asOf } = request
  const wantedBytes = request.maxBytes ?? maxBytesDefault
  const maxBytes = withinQuota(call.quota, wantedBytes, settings.fetchBytesMax)
  await caller.output.reserve(call, Math.max(maxBytes, 1))

  const key = `${topic.id}/${viewKey}`
  const sweep = takeSweep(caller, key)
  const ranges = await mapSliced(request.partitions, ({ partition, from, to }): Range => {
    const state = context.topics.partition(topic, partition)
    let end = sweep.ends.get(state) ?? 0
    // A trim or compaction can extend the end.
    if (from >= end || from < state.start) end = view.past(topic.id, partition, asOf).end
    sweep.ends.set(state, end)
    const until = from < state.start ? from : Math.min(to, end)
    return { state, from, until, end, maxBytes, buffer: new PrefetchBuffer(state) }
  })
  // The reads below look up the aborted transactions themselves.
  const options = { maxBytes, uncommitted: true, isCachedOnly: false, cursors: sweep.cursors }
  const plan = await runSliced(view.plannedReads.plan(ranges, options), 'background')
  keepSweep(context, caller, key, sweep)
  const plannedBytes = plan.reads.reduce((sum, { bytes }) => sum + bytes, 0)
  if (plannedBytes > 2 * maxBytes) {
    caller.output.release(call)
    await caller.output.reserve(call, plannedBytes)
  }
  await Promise.all(view.plannedReads.load(plan))
  check()

  const pages = new Pages(view, asOf)
  await allSliced(
    plan.reads.map((read, i) => [read, ranges[i] as Range] as const),
    each => yieldIfNeeded('background')?.then(() => pages.add(...each)) ?? pages.add(...each),
  )
  caller.output.release(call, pages.bytes)
  call.readBytes = pages.bytes
  return pages
}

class Pages {
  readonly results: Frame[] = []
  bytes = 0
  records = 0
  private readonly view: SweptView
  private readonly asOf: number

  constructor(view: SweptView, asOf: number) {
    this.view = view
    this.asOf = asOf
  }

  /** Adds the pages of a planned read. The reader reads whatever the plan could not, and finds the gaps. */
  add(read: PlannedRead, range: Range): Promise<void> | undefined {
    const { buffer, end, from, state } = range
    buffer.add(read)
    const hasNews = read.next > from || from < state.start || from >= end
    return hasNews ? this.addFrom(from, read.next, range) : undefined
  }

  private addFrom(from: number, to: number, range: Range): Promise<void> | undefined {
    const { buffer, end, state, until } = range
    const { partition, start, topicId } = state
    if (from < start) {
      const next = Math.max(from, Math.min(start, end))
      const items = [{ kind: 'gap', gap: 'trimmed', offset: from, next }] as const
      this.addPage(partition, { items, next, start, end, bytes: 0 })
      return undefined
    }
    const { view } = this
    const options = buffer.isValid ? { cursor: buffer, prefetched: buffer.bytesOf } : {}
    const onRead = (read: ReadResult): Promise<void> | undefined => {
      this.addPage(partition, view.asOf(topicId, partition, this.asOf, { ...read, end }))
      buffer.dropBefore(read.next)
      return read.next < to ? this.addFrom(read.next, to, range) : undefined
    }
    const reading = view.read(topicId, partition, from, buffer.bytes, until, options)
    return reading instanceof Promise ? reading.then(onRead) : onRead(reading)
  }

  /** Copies the batches, which may be views of the tail cache. */
  private addPage(partition: number, read: PastResult): void {
    const { items, next } = batchItems(read, storedFormat)
    const prefix = packFramePrefix(read.compacted ? { next, compacted: true } : { next }, 'items')
    let page = prefix
    const { length } = packItemsContiguous(items, bytes => {
      page = Buffer.allocUnsafe(prefix.length + bytes)
      return page.subarray(prefix.length)
    })
    page.set(prefix)
    this.results.push({ partition, next, page: page.subarray(0, prefix.length + length) })
    this.bytes += read.bytes
    this.records += countRecords(read)
  }
}

function takeSweep(caller: Caller, key: string): Sweep {
  const sweep = sweeps.get(caller)?.get(key)
  sweeps.get(caller)?.delete(key)
  sweep?.reservation?.release()
  return sweep ?? { cursors: new Map(), ends: new Map(), reservation: undefined }
}

function keepSweep({ readAhead }: ReadContext, caller: Caller, key: string, sweep: Sweep): void {
  // A concurrent request may have left one.
  takeSweep(caller, key)
  const drop = (): void => void takeSweep(caller, key)
  sweep.reservation = readAhead.reserve(sweep.ends.size * cursorBytes, drop)
  if (sweep.reservation === undefined) return
  sweeps.set(caller, (sweeps.get(caller) ?? new Map<string, Sweep>()).set(key, sweep))
}
