// GET /topics/T/records with `Accept: text/event-stream`: one server-sent event per record, from all partitions. A
// browser app needs only `new EventSource(url)`.
//
//   id: 0:12,1:5        see stream-position.ts
//   data: {"partition":0,"offset":11,…}
//
// Guarantees: no record is repeated after a reconnect, and none is skipped without a `gap` event. Subscribers at the
// tail share the text of their records. The stream ends when the topic is deleted.

import { LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { requireRead } from '../../core/security/record-key.ts'
import type { PartitionState, TopicState } from '../../core/state/topics/topics.ts'
import type { ReadContext } from '../../service/context.ts'
import { existingTopic, firstOffset } from '../../service/read/fetch.ts'
import type { RecordFilter } from '../../service/read/filter/record-filter.ts'
import {
  type FormattedItems,
  formatItems,
  RecordBudget,
  readFormat,
} from '../../service/read/items.ts'
import { sentTraffic } from '../../service/read/sent-traffic.ts'
import { describeRead, type Pack, type PackedRead } from '../../service/read/shared-reads.ts'
import { DeliveryLoop } from '../delivery-loop.ts'
import { PartitionStream, type StreamSink } from '../partition-stream.ts'
import { parseStart, parseUintParam } from '../query.ts'
import { EventOutput } from './event-output.ts'
import { findLastMatches, parseFilterQuery } from './filter-query.ts'
import { invalid } from './http-error.ts'
import { wantsJson } from './read-records.ts'
import { pageElementsMax, RecordPage } from './record-page.ts'
import type { HttpRequest } from './request.ts'
import { StreamPosition } from './stream-position.ts'

const partitionsMax = 64
/** Each partition's constant credit, which limits the size of its reads. */
const readBytesMax = 256 << 10
/** Events are written once they have this many characters, so that a full send buffer stops the next read. */
const writeLengthMin = 16 << 10

/** A record (with `text`) or a gap (with `next`). */
type StreamItem = Frame & {
  readonly offset: number
  readonly next?: number
  readonly text?: string
}

interface EventsRead extends PackedRead {
  readonly events: readonly StreamItem[]
}

export async function streamRecords(http: HttpRequest, name: string): Promise<void> {
  const { filter, query } = parseFilterQuery(http.query, ['partition', 'as', 'from'])
  const asJson = wantsJson(query['as'])
  const { topic, position } = await startPosition(http, name, query, filter)
  const id = http.message.headers['last-event-id']
  const moves = id === undefined ? [] : position.resume(String(id))
  const gaps = moves.map(gap => gapEvent(position.id, gap.partition, gap))
  http.startEvents(`${gaps.join('')}${position.checkpoint}`)
  await new EventStream(http, topic, position, asJson, filter).run()
  http.endEvents()
}

class EventStream implements StreamSink {
  private readonly topic: TopicState
  private readonly position: StreamPosition
  private readonly asJson: boolean
  private readonly filter: RecordFilter | undefined
  private readonly output: EventOutput
  private readonly loop: DeliveryLoop
  private readonly streams = new Map<number, PartitionStream>()
  /** The events since the last write; undefined if no partition has advanced. */
  private text: string | undefined

  constructor(
    http: HttpRequest,
    topic: TopicState,
    position: StreamPosition,
    asJson: boolean,
    filter: RecordFilter | undefined,
  ) {
    const { caller, context } = http
    this.topic = topic
    this.position = position
    this.asJson = asJson
    this.filter = filter
    this.output = new EventOutput(http)
    const reportDenied = caller.reportDenied.bind(caller)
    const subscriber = { access: caller.access, pushes: this.output.pushes, reportDenied }
    this.loop = new DeliveryLoop(context, subscriber, Infinity, () => this.flush())
  }

  /** Sends events until the client disconnects, its credential expires, the topic is deleted or the broker stops. */
  async run(): Promise<void> {
    const { loop, output, streams } = this
    try {
      this.onPartitions()
      await output.run(() => loop.reauthorize(streams.values()))
    } finally {
      output.end()
      for (const stream of streams.values()) loop.remove(stream)
    }
  }

  onRead(stream: PartitionStream, read: PackedRead): void {
    const { next, slot: partition } = stream
    const { position } = this
    let text = this.text ?? ''
    for (const item of (read as EventsRead).events) {
      // A filtered read may pass the limit.
      if (item.offset >= next) break
      const after = Math.min(item.next ?? item.offset + 1, next)
      position.set(partition, after)
      if (item.text !== undefined) text += `id: ${position.id}\ndata: ${item.text}\n\n`
      else if (item['gap'] !== 'filtered')
        text += gapEvent(position.id, partition, { ...item, next: after })
    }
    this.text = text
    position.set(partition, next)
    stream.credit = readBytesMax
    this.output.pushes.charge(read.bytes)
    if (next >= stream.limit) this.updateLimits()
    if (text.length >= writeLengthMin) this.flush()
  }

  onPartitions(): void {
    const { asJson, filter, loop, position, streams, topic } = this
    position.addPartitions()
    const tooMany = countError(topic.name, position.offsets.size)
    if (tooMany !== undefined) return this.onError(undefined, tooMany)
    const recordsMax = new RecordBudget({ elementsMax: pageElementsMax }).recordsLeft
    const format = { ...readFormat({ format: 'records' }), name: `events:${asJson}`, recordsMax }
    for (const [partition, offset] of position.offsets) {
      if (streams.has(partition)) continue
      const state = topic.partitions[partition] as PartitionState
      const next = offset === 0 ? firstOffset(state) : offset
      // The limits compare it with the partition's earlier ends, which are not below its start.
      position.set(partition, next)
      const pack = eventPacker(loop.context, topic.name, partition, asJson)
      const start = { topic, partition, next, format, pack, target: filter && { state, filter } }
      const stream = new PartitionStream(loop, start, this, partition)
      stream.credit = readBytesMax
      streams.set(partition, stream)
      loop.start(stream)
    }
    this.updateLimits()
  }

  onError(_: unknown, error: LogloomError): void {
    this.flush()
    // For a deleted topic, the reconnect gets a 404 instead, unless the topic has been recreated.
    if (this.loop.context.broker.topicById(this.topic.id) === undefined) this.output.end()
    else this.output.fail(error)
  }

  private updateLimits(): void {
    const limits = this.position.limits
    for (const [partition, stream] of this.streams) {
      stream.limit = limits === undefined ? Infinity : (limits[partition] ?? 0)
      this.loop.wake(stream)
    }
  }

  private flush(): void {
    const { text } = this
    this.text = undefined
    if (text !== undefined) this.output.write(text + this.position.checkpoint)
  }
}

function gapEvent(id: string, partition: number, gap: object): string {
  return `event: gap\nid: ${id}\ndata: ${JSON.stringify({ partition, ...gap })}\n\n`
}

/** Encodes each record as JSON. One that is too large becomes a gap, since the error would recur on every reconnect. */
function eventPacker(
  context: ReadContext,
  topic: string,
  partition: number,
  asJson: boolean,
): Pack {
  return async (result, from, format): Promise<EventsRead> => {
    const records = new RecordPage(context, { topic, partition, asJson })
    let page: FormattedItems
    try {
      page = await formatItems(result, from, format, records.budget)
    } catch (error) {
      if (!(error instanceof LogloomError) || error.code !== 'MESSAGE_TOO_LARGE') throw error
      const offset = Number(error.details['offset'])
      page = { items: [{ gap: 'too-large', offset, next: offset + 1 }], next: offset + 1 }
    }
    const events = page.items.map(item => {
      const text = records.textOf(item)
      return text === undefined ? item : { offset: item['offset'], text }
    })
    const sent = sentTraffic(result, from, page, format)
    return { ...describeRead(result, page, sent, []), events: events as StreamItem[] }
  }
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
  const tooMany = countError(name, chosen.length)
  if (tooMany !== undefined) throw tooMany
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

function countError(topic: string, partitions: number): LogloomError | undefined {
  if (partitions <= partitionsMax) return undefined
  return invalid(
    `topic ${topic} has ${partitions} partitions, the limit for a stream is ${partitionsMax}`,
    'select one with partition=N',
  )
}
