// GET /topics/T/records with `Accept: text/event-stream`: one server-sent event per record, from all partitions. A
// browser app needs only `new EventSource(url)`.
//
//   id: 0:12,1:5        see stream-position.ts
//   data: {"partition":0,"offset":11,…}
//
// Guarantees: no record is repeated after a reconnect, and none is skipped without a `gap` event. Partitions are sent
// one at a time, so a slow client holds at most one fetch response in memory, apart from read-ahead. The stream ends
// when the topic is deleted.

import { LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { requireRead } from '../../core/security/record-key.ts'
import {
  lastStableOffset,
  type PartitionState,
  type TopicState,
} from '../../core/state/topics/topics.ts'
import { appendOrTimeout, existingTopic } from '../../service/read/fetch.ts'
import { readCursor } from '../../service/read/filter/fetch-filtered.ts'
import type { FilterCursor } from '../../service/read/filter/filter-cursor.ts'
import type { RecordFilter } from '../../service/read/filter/record-filter.ts'
import { RecordBudget } from '../../service/read/items.ts'
import { Replay } from '../../service/read/replay/replay.ts'
import type { ReplayReader } from '../../service/read/replay/replay-reader.ts'
import { toClientError } from '../../service/request-pipeline.ts'
import { parseStart, parseUintParam } from '../query.ts'
import { findLastMatches, parseFilterQuery } from './filter-query.ts'
import { errorBody, invalid } from './http-error.ts'
import { decodeItems, pageElementsMax, recordItem, wantsJson } from './read-records.ts'
import type { HttpRequest } from './request.ts'
import { StreamPosition } from './stream-position.ts'

const partitionsMax = 64
const waitMs = 15_000
const maxBytes = 256 << 10

/** A record (with `text`) or a gap (with `next`). */
interface StreamItem {
  readonly offset: number
  readonly next?: number
  readonly text?: string
}

export async function streamRecords(http: HttpRequest, name: string): Promise<void> {
  const { response, context, message } = http
  const { filter, query } = parseFilterQuery(http.query, ['partition', 'as', 'from'])
  const asJson = wantsJson(query['as'])
  const { topic, position } = await startPosition(http, name, query, filter)
  const id = message.headers['last-event-id']
  const moves = id === undefined ? [] : position.resume(String(id))
  const stream = new EventStream(http, topic, position, asJson, filter)
  const gaps = moves.map(gap => stream.gapEvent(gap.partition, gap))
  http.startEvents(`${gaps.join('')}${position.checkpoint}`)
  try {
    if (message.method !== 'HEAD') await stream.run()
  } catch (error) {
    // For a deleted topic, the reconnect gets a 404 instead, unless the topic has been recreated.
    if (!stream.isDeleted)
      response.write(`event: error\ndata: ${errorBody(toClientError(context, error, 'http'))}\n\n`)
  } finally {
    stream.close()
  }
  http.endEvents()
}

class EventStream {
  private readonly http: HttpRequest
  private readonly topic: TopicState
  private readonly position: StreamPosition
  private readonly asJson: boolean
  private readonly filter: RecordFilter | undefined
  private readonly replay: Replay
  private readonly readers = new Map<number, ReplayReader>()
  /** They replace the readers if there is a filter. */
  private readonly cursors = new Map<number, FilterCursor>()
  private onCursorChange: (() => void) | undefined
  /** The partitions that had no more records to send after their last read. */
  private readonly atTail = new Set<number>()

  constructor(
    http: HttpRequest,
    topic: TopicState,
    position: StreamPosition,
    asJson: boolean,
    filter: RecordFilter | undefined,
  ) {
    this.filter = filter
    this.http = http
    this.topic = topic
    this.position = position
    this.asJson = asJson
    this.replay = new Replay(http.context, () => position.offsets.size)
  }

  get isDeleted(): boolean {
    return this.http.context.broker.topicById(this.topic.id) === undefined
  }

  /** Sends events until the client disconnects, its credential expires, the topic is deleted or the broker stops. */
  async run(): Promise<void> {
    const { http, position, topic } = this
    const { caller, context } = http
    const isDone = (): boolean =>
      caller.isClosing || this.isDeleted || !context.authenticator.isCurrent(caller.principal)
    let isIdle = false
    while (!isDone()) {
      requireRead(caller.access, topic.name, this.filter)
      position.addPartitions()
      checkCount(topic.name, position.offsets.size)
      const partitions = [...position.offsets.keys()]
      const ready = partitions.filter(partition => this.hasRecords(partition))
      const scans = ready.map(partition => this.prepare(partition))
      for (const [i, partition] of ready.entries())
        if (scans[i] === undefined && !isDone()) await this.sendNext(partition)
      if (ready.length > 0 && scans.every(scan => scan !== undefined)) await Promise.race(scans)
      if (ready.length === 0) {
        // An SSE comment as a keepalive for proxies.
        if (isIdle && !http.response.writableNeedDrain) http.response.write(':\n\n')
        const watched = this.filter ? [] : partitions.map(each => [topic.id, each] as const)
        await appendOrTimeout(context, caller, watched, waitMs, wake => {
          this.onCursorChange = wake
          return [() => (this.onCursorChange = undefined)]
        })
      }
      isIdle = ready.length === 0
    }
  }

  close(): void {
    for (const reader of this.readers.values()) reader.end()
    for (const cursor of this.cursors.values()) cursor.end()
  }

  gapEvent(partition: number, gap: object): string {
    return `event: gap\nid: ${this.position.id}\ndata: ${JSON.stringify({ partition, ...gap })}\n\n`
  }

  private hasRecords(partition: number): boolean {
    if (this.cursorOf(partition)?.isReady === false) return false
    return (this.position.offsets.get(partition) ?? 0) < this.endOf(partition)
  }

  private endOf(partition: number): number {
    const end = lastStableOffset(this.topic.partitions[partition] as PartitionState)
    return Math.min(end, this.position.limit(partition))
  }

  /** @returns a promise if the partition waits for a scan of the log */
  private prepare(partition: number): Promise<void> | undefined {
    if (this.filter !== undefined || this.atTail.has(partition)) return undefined
    return this.readerOf(partition).prepare(this.endOf(partition), maxBytes)
  }

  private readerOf(partition: number): ReplayReader {
    const state = this.topic.partitions[partition] as PartitionState
    const reader =
      this.readers.get(partition) ??
      this.replay.open(state, this.position.offsets.get(partition) ?? 0)
    this.readers.set(partition, reader)
    return reader
  }

  private cursorOf(partition: number): FilterCursor | undefined {
    const { filter, http, position, topic } = this
    if (filter === undefined) return undefined
    return this.cursors.getOrInsertComputed(partition, () => {
      const state = topic.partitions[partition] as PartitionState
      const start = { state, filter, next: position.offsets.get(partition) ?? 0 }
      return http.context.filtered.open(topic, start, () => this.onCursorChange?.())
    })
  }

  private async sendNext(partition: number): Promise<void> {
    const { position } = this
    const end = this.endOf(partition)
    const { items, next } = await this.read(partition, position.offsets.get(partition) ?? 0)
    // The response may be from a recreated topic with the same name.
    if (this.isDeleted) return
    const limit = position.limit(partition)
    const idAt = position.idsOf(partition)
    let text = ''
    for (const item of items) {
      if (item.offset >= limit) break
      const after = Math.min(item.next ?? item.offset + 1, limit)
      position.offsets.set(partition, after)
      text +=
        item.text === undefined
          ? this.gapEvent(partition, { ...item, next: after })
          : `id: ${idAt(after)}\ndata: ${item.text}\n\n`
    }
    position.offsets.set(partition, Math.min(next, limit))
    const reader = this.cursorOf(partition) ?? this.readerOf(partition)
    reader.advance(Math.min(next, limit))
    if (next >= end && limit === Number.POSITIVE_INFINITY) this.atTail.add(partition)
    else this.atTail.delete(partition)
    return this.http.write(text + position.checkpoint)
  }

  private async read(
    partition: number,
    from: number,
  ): Promise<{ readonly items: readonly StreamItem[]; readonly next: number }> {
    const { filter, http, topic } = this
    const cursor = this.cursorOf(partition)
    const budget = new RecordBudget({
      elementsMax: pageElementsMax,
      largeRecords: http.context.load.largeRecords,
      convert: record => recordItem(http, record, partition, this.asJson),
    })
    const fields = { partition, from, filter, maxWaitMs: 0, maxBytes, format: 'records' } as const
    const request = { ...fields, topic: topic.name }
    let reply: Frame
    try {
      reply = await (cursor === undefined
        ? http.fetch(request, { reader: this.readerOf(partition), budget })
        : http.call('fetch', request, {
            handle: (context, _, caller, call) =>
              readCursor(context, { ...fields, topic }, cursor, caller, call, budget),
          }))
    } catch (error) {
      const gap = error instanceof LogloomError ? gapOf(error, from) : undefined
      if (gap === undefined) throw error
      reply = { items: [gap], next: gap['next'] }
    }
    const { items, next } = await decodeItems(http, topic.name, partition, reply)
    return { items: items as readonly (Frame & StreamItem)[], next }
  }
}

/** Turns an error that would recur on every reconnect into a gap, so that the stream can continue. */
function gapOf({ code, details }: LogloomError, from: number): Frame | undefined {
  if (code === 'OFFSET_TRIMMED') return { gap: 'trimmed', offset: from, next: details['start'] }
  if (code !== 'MESSAGE_TOO_LARGE') return undefined
  const offset = Number(details['offset'])
  return { gap: 'too-large', offset, next: offset + 1 }
}

/** Resolves the start position in the query string. */
async function startPosition(
  http: HttpRequest,
  name: string,
  query: Readonly<Record<string, string | undefined>>,
  filter: RecordFilter | undefined,
): Promise<{ readonly topic: TopicState; readonly position: StreamPosition }> {
  const { from = 'end' } = query
  const start = parseStart(from)
  // On a reconnect, the URL's offset may have been trimmed. Requesting the end also brings this broker up to date.
  const at = http.message.headers['last-event-id'] === undefined ? start : 'end'
  const requested = parseUintParam('partition', query['partition'])
  // An explicit offset must exist only in the partition being read.
  const only = requested !== undefined && typeof at === 'number' ? { partition: requested } : {}
  const { offsets } = await http.call('listOffsets', { topic: name, at, ...only })
  const rows = offsets as readonly { readonly partition: number; readonly offset: number }[]
  const chosen = rows.filter(({ partition }) => requested === undefined || partition === requested)
  if (chosen.length === 0)
    throw invalid(
      `topic ${name} has ${pluralize(rows.length, 'partition')}, so partition ${requested} does not exist`,
    )
  checkCount(name, chosen.length)
  requireRead(http.caller.access, name, filter)
  const topic = await existingTopic(http.context, name)
  const starts = new Map(chosen.map(({ partition, offset }) => [partition, offset]))
  if (filter !== undefined && typeof at === 'object' && 'last' in at) {
    for (const partition of starts.keys())
      starts.set(
        partition,
        await findLastMatches(http, { topic: name, partition, filter }, at.last),
      )
  }
  return {
    topic,
    position: new StreamPosition(http.context.broker, topic, starts, requested === undefined),
  }
}

function checkCount(topic: string, partitions: number): void {
  if (partitions > partitionsMax)
    throw invalid(
      `topic ${topic} has ${partitions} partitions, the limit for a stream is ${partitionsMax}`,
      'select one with partition=N',
    )
}
