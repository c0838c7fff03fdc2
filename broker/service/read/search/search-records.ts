// `searchRecords`: one step of a search through a topic, oldest or newest first (protocol.md 6.6).
//
// A step selects a window of batches in log order, loads it with one planned read, and scans it in time slices. Its
// time, memory and response are bounded, and the bytes that it reads count against the caller's consume quota.

import { mapSliced, yieldIfNeeded } from '../../../../wire/async/time-slice.ts'
import { WeightedSemaphore } from '../../../../wire/async/weighted-semaphore.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import type { Decoded, DecodedFields } from '../../../../wire/schemas.ts'
import { type FoundRecord, type SearchPage, searchLimits } from '../../../../wire/search.ts'
import type { BrokerCore } from '../../../core/api.ts'
import type { OffsetRange } from '../../../core/engine/read/batch-window.ts'
import { withinQuota } from '../../../core/load/read-quota.ts'
import { lastStableOffset, type TopicState } from '../../../core/state/topics/topics.ts'
import type { Call, Caller } from '../../caller.ts'
import type { OpHandler, ReadContext } from '../../context.ts'
import type { SearchRequest } from '../../requests.ts'
import { existingTopic } from '../fetch.ts'
import { decodeCursor, encodeCursor } from './cursor.ts'
import { type Match, memoryBytes, PartitionScan, type ScanOptions } from './partition-scan.ts'
import { keyWindow, matchesMax, wholeWindow, windowBytesMax } from './step-window.ts'
import { TextMatcher } from './text-matcher.ts'

/** A step stops scanning after this time, or when it holds `matchesMax` matches or this many bytes of them. */
const scanMsMax = 2000
const matchBytesMax = 8 << 20
/** Decompressed records are in no other budget, so a broker's callers together get four steps at a time. */
const stepMemory = new WeakMap<ReadContext, WeightedSemaphore>()
/** Counted for each record and header of a page, which bounds the number of elements in the frame. */
const elementBytes = 16

export const searchRecords: OpHandler<'searchRecords', ReadContext> = async (
  context,
  request,
  caller,
  call,
) => {
  const { schemas } = context
  const { cursor, filter, limit, order, text } = request
  const topic = await existingTopic(context, request.topic)
  const ranges = await rangesOf(context, topic, request)
  const closing = new AbortController()
  const options: ScanOptions = {
    isReverse: order === 'newest',
    limit,
    filter,
    matcher: text === '' ? undefined : new TextMatcher(text),
    decode: schemas.covers(topic.name)
      ? records => schemas.decode(topic.name, records, closing.signal)
      : undefined,
  }
  const scans = ranges.filter(isNotEmpty).map(range => new PartitionScan(range, options))
  await caller.output.reserve(call, Math.min(windowBytesMax, context.settings.fetchBytesMax))
  const stopWatching = caller.onClosing(() => closing.abort(closingError()))
  try {
    const step = async (): Promise<readonly FoundRecord[]> => {
      if (caller.isClosing) throw closingError()
      const matches = await scanWindow(context, scans, options, caller, call)
      const page = await pageOf(context.broker, matches, options, request.recordBytesMax)
      for (const match of matches.slice(page.length)) match.scan.rewind(match)
      return page
    }
    const memory = stepMemory.get(context) ?? new WeightedSemaphore(4 * matchBytesMax)
    stepMemory.set(context, memory)
    const records = scans.length === 0 ? [] : await memory.run(matchBytesMax, step)
    caller.access?.require('topic', topic.name, 'read')
    if (context.broker.topicById(topic.id) === undefined)
      throw new LogloomError('UNKNOWN_TOPIC', `topic ${topic.name} was deleted`, {
        topic: topic.name,
      })
    const countRecords = ({ state, from, to }: OffsetRange): number =>
      to - from - context.broker.countSkipped(state, from, to)
    const remaining = sum(scans, countRecords)
    const ends = ranges.map(({ state, to }) => ({ state, from: to, to }))
    return {
      records,
      gaps: scans.flatMap(scan => scan.mergedGaps()),
      scanned: sum(scans, scan => scan.scanned),
      covered: sum(ranges, countRecords) - remaining,
      remaining,
      unstable: sum(ranges, ({ state }) => state.next - lastStableOffset(state)),
      partitions: topic.partitions.length,
      ...(filter && { keyIndex: context.broker.keyIndexedTopics.has(topic) }),
      ...(scans.some(isNotEmpty) && { cursor: encodeCursor(topic, scans.filter(isNotEmpty)) }),
      ...(cursor === undefined && { end: encodeCursor(topic, ends) }),
    } satisfies SearchPage
  } finally {
    stopWatching()
  }
}

const closingError = (): LogloomError =>
  new LogloomError('SHUTTING_DOWN', 'the connection is closing')
const isNotEmpty = ({ from, to }: OffsetRange): boolean => from < to
const sum = <T>(items: readonly T[], of: (item: T) => number): number =>
  items.reduce((total, item) => total + of(item), 0)

/** The offsets to search. They end at the last stable offsets as of the search's first step. */
async function rangesOf(
  { broker, topics }: ReadContext,
  topic: TopicState,
  { after, cursor, from, partition }: SearchRequest,
): Promise<readonly OffsetRange[]> {
  if (cursor !== undefined) {
    const isAhead = ({ state, to }: OffsetRange): boolean => to > lastStableOffset(state)
    const ranges = decodeCursor(topic, cursor, 'cursor')
    // The cursor may come from a broker that had applied more of the log.
    if (ranges.some(isAhead)) await broker.fresh()
    if (!ranges.some(isAhead)) return ranges
    throw new LogloomError(
      'OFFSET_OUT_OF_RANGE',
      `the cursor is beyond the end of ${topic.name}: start a new search`,
    )
  }
  if (after === undefined) await broker.fresh()
  const ends = after && new Map(decodeCursor(topic, after, 'after').map(end => [end.state, end.to]))
  const states = partition === undefined ? topic.partitions : [topics.partition(topic, partition)]
  return mapSliced(states, async state => {
    const start = ends
      ? (ends.get(state) ?? state.start)
      : typeof from === 'number'
        ? Math.min(Math.max(from, state.start), lastStableOffset(state))
        : await broker.offsetAt(topic.id, state.partition, from)
    return { state, from: start, to: Math.max(start, lastStableOffset(state)) }
  })
}

/** Scans at least one batch, so that each step makes progress. @returns the matches in the order of the page */
async function scanWindow(
  context: ReadContext,
  scans: readonly PartitionScan[],
  options: ScanOptions,
  caller: Caller,
  call: Call,
): Promise<readonly Match[]> {
  const { broker } = context
  const bytesMax = withinQuota(call.quota, windowBytesMax)
  const window =
    (await keyWindow(context, scans, options, call)) ??
    (await wholeWindow(broker, scans, options, call))
  const deadline = broker.clock.now() + scanMsMax
  const matches: Match[] = []
  let bytes = 0
  for (const { entry, isLast, range: scan } of window.batches) {
    const wait = yieldIfNeeded()
    if (wait !== undefined) await wait
    if (caller.isClosing) throw closingError()
    if (scan.isFull) continue
    for (const match of await scan.scan(entry, from => window.read(scan, entry, from))) {
      matches.push(match)
      bytes += memoryBytes(match)
    }
    if (isLast && !scan.isFull) scan.finish()
    if (call.readBytes > bytesMax) break
    if (matches.length >= matchesMax || bytes >= matchBytesMax || broker.clock.now() > deadline)
      break
  }
  // Partitions alternate within a millisecond, so that one partition's part of a burst does not fill the page.
  return matches.sort((a, b) => a.rank - b.rank || a.index - b.index)
}

/** The first matches that fit in a page, and at least one. */
async function pageOf(
  broker: BrokerCore,
  matches: readonly Match[],
  { decode, limit }: ScanOptions,
  recordBytesMax: number,
): Promise<readonly FoundRecord[]> {
  const first = matches.slice(0, limit)
  const deadline = broker.clock.now() + scanMsMax
  const records: FoundRecord[] = []
  let bytes = 0
  const decoding = decode?.(first) ?? first.map(match => [match, undefined] as const)
  for await (const [match, decoded] of decoding) {
    const wait = yieldIfNeeded()
    if (wait !== undefined) await wait
    const [record, size] = foundRecord(match, decoded, recordBytesMax)
    bytes += size
    if (
      records.length > 0 &&
      (bytes > searchLimits.searchBytesMax || broker.clock.now() > deadline)
    )
      break
    records.push(record)
  }
  return records
}

/** Cuts off the stored fields and their decoded forms, at `bytesMax` each. @returns the record and its size */
function foundRecord(
  match: Match,
  decoded: DecodedFields | undefined,
  bytesMax: number,
): readonly [FoundRecord, number] {
  let left = bytesMax
  let size = elementBytes
  let truncated = false
  const cut = <T extends Uint8Array | string>(field: T): T => {
    const part = field.slice(0, Math.max(0, left)) as T
    truncated ||= part.length < field.length
    left -= part.length
    size += part.length
    return part
  }
  const key = match.key && cut(match.key)
  const headers: [string, Uint8Array][] = []
  for (const [name, value] of match.headers) {
    truncated ||= left <= 0
    if (left <= 0) break
    headers.push([cut(name), cut(value)])
    left -= elementBytes
    size += elementBytes
  }
  const value = match.value && cut(match.value)
  left = bytesMax
  const cutDecoded = (field: NonNullable<Decoded>): Decoded =>
    field.json === undefined ? field : { ...field, json: cut(field.json) }
  const { bytes, offset, scan, timestamp } = match
  const record: FoundRecord = {
    partition: scan.state.partition,
    offset,
    timestamp,
    key,
    value,
    headers,
    bytes,
    ...(decoded?.key && { decodedKey: cutDecoded(decoded.key) }),
    ...(decoded?.value && { decodedValue: cutDecoded(decoded.value) }),
    ...(truncated ? { truncated: true } : {}),
  }
  return [record, size]
}
