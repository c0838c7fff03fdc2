// Reads a stream in pages for the Durable Streams protocol, which has no way to report a gap: a page ends before
// unreadable values, and the next one fails. For offset jumps, see losses.ts.

import type { Frame } from '../../../../wire/frames/frame.ts'
import type { TopicState } from '../../../core/state/topics/topics.ts'
import type { ApplicationRequest } from '../../../gateway/application.ts'
import { appendOrTimeout } from '../../../service/read/fetch.ts'
import { RecordBudget } from '../../../service/read/items.ts'
import { contentTypeOf, isJson } from '../content.ts'
import { partitionOfStream, unknownStream } from '../directory.ts'
import { isClosedStream } from '../state/stream-topics.ts'
import { findReadableRange } from './losses.ts'
import { gone } from './protocol.ts'
import { textEnd } from './text-end.ts'

export interface Page {
  readonly values: Uint8Array[]
  readonly next: number
  /** There is nothing after it yet. */
  readonly isUpToDate: boolean
  /** There will never be anything after it. */
  readonly isLast: boolean
  /** The next value cannot be read. */
  readonly isBeforeGap?: true
}

/** About 10,000 values. A page also ends after about 1 MiB. */
const pageElementsMax = 60_000

/** @throws UNKNOWN_TOPIC, OFFSET_TRIMMED, AUTHORIZATION_FAILED */
export async function readPage(
  http: ApplicationRequest,
  stream: TopicState,
  requested: number,
): Promise<Page> {
  const { context } = http
  if (context.broker.topicById(stream.id) === undefined) throw unknownStream(stream.name)
  const { start: from, end } = findReadableRange(http, stream, requested)
  if (from === partitionOfStream(stream).next) return pageOf(stream, [], from)
  const budget = new RecordBudget({
    elementsMax: pageElementsMax,
    convert: ({ value }) => ({ value: Buffer.from(value ?? []) }),
  })
  const request = {
    topic: stream.name,
    partition: 0,
    from,
    maxWaitMs: 0,
    format: 'records',
  } as const
  const reply = await http.fetch(request, { managed: stream, budget })
  context.applications.managedTopics?.onRead(stream)
  const values: Uint8Array[] = []
  for (const { gap, offset, value } of reply['items'] as readonly Frame[]) {
    if (gap === undefined) values.push(value as Uint8Array)
    else if (offset === end) return pageOf(stream, values, end)
    else if (values.length > 0)
      return { ...pageOf(stream, values, offset as number), isBeforeGap: true }
    else
      throw gone(
        stream,
        `cannot be read at value ${from}, which is ${gap as string}`,
        'use offset=now to read only new values',
      )
  }
  return pageOf(stream, values, reply['next'] as number)
}

export function pageOf(stream: TopicState, values: Uint8Array[], next: number): Page {
  const isUpToDate = next === partitionOfStream(stream).next
  return { values, next, isUpToDate, isLast: isUpToDate && isClosedStream(stream) }
}

/** Holds back the last values if they end inside a UTF-8 sequence, until the rest of it has been appended. */
export function wholeCharacters(page: Page): Page {
  const { values, isLast, isUpToDate } = page
  let count = values.length
  // A sequence has at most four bytes, so its start is in the last three values.
  const endsInside = (): boolean => {
    const tail = values.slice(Math.max(0, count - 3), count).map(value => value.subarray(-3))
    const bytes = Buffer.concat(tail)
    return textEnd(bytes) < bytes.length
  }
  if (isLast) return page
  while (count > 0 && endsInside()) count--
  // A full page without any boundary has to be sent as it is.
  if (count === values.length || (count === 0 && !isUpToDate)) return page
  const next = page.next - (values.length - count)
  return { values: values.slice(0, count), next, isUpToDate: false, isLast: false }
}

/** The values as they are, or for a JSON stream as an array. */
export function contentOf(stream: TopicState, values: readonly Uint8Array[]): Buffer {
  if (!isJson(contentTypeOf(stream))) return Buffer.concat(values)
  const parts = values.flatMap((value, i) => (i === 0 ? [value] : [comma, value]))
  return Buffer.concat([arrayStart, ...parts, arrayEnd])
}

const [arrayStart, comma, arrayEnd] = [Buffer.from('['), Buffer.from(','), Buffer.from(']')]

/**
 * Waits until the stream has more than `end` values, is closed or is deleted.
 * @returns false if the time is up, the client has disconnected or its credential has ended
 * @throws AUTHORIZATION_FAILED
 */
export async function waitForChange(
  { context, caller }: ApplicationRequest,
  stream: TopicState,
  end: number,
  deadline: number,
): Promise<boolean> {
  const { authenticator, broker } = context
  for (;;) {
    caller.access?.require('topic', stream.name, 'read')
    if (caller.isClosing || !authenticator.isCurrent(caller.principal)) return false
    const isOver = isClosedStream(stream) || broker.topicById(stream.id) === undefined
    if (isOver || partitionOfStream(stream).next > end) return true
    const leftMs = deadline - broker.clock.now()
    if (leftMs <= 0) return false
    await appendOrTimeout(context, caller, [[stream.id, 0]], leftMs)
  }
}

const cursorEpoch = Date.UTC(2024, 9, 9)
const cursorIntervalMs = 20_000

/** A value that changes the URL of the next live read, so that a cache cannot return the same response forever. */
export function nextCursor({ context }: ApplicationRequest, previous: string | undefined): string {
  const { clock, random } = context.broker
  const current = Math.floor((clock.wall() - cursorEpoch) / cursorIntervalMs)
  const given = /^\d{1,15}$/.test(previous ?? '') ? Number(previous) : -1
  // The protocol asks for a jitter of up to an hour.
  return String(given < current ? current : given + 1 + Math.floor(random.next() * 180))
}
