// The offsets of the Durable Streams protocol, which are opaque to clients and sort as text.
//
//   TOPIC_ID _ OFFSET [ _ TIMELINE ]
//
// A stream that continues on an older state of the log may reuse offsets, and the broker cannot always tell that from a
// restart. So an offset names the timeline in which it was written, unless the stream was created in that one.

import type { ApplicationRequest } from '../../../gateway/application.ts'
import { invalid as badRequest } from '../../../gateway/http/http-error.ts'

export interface StreamOffset {
  readonly topicId: number
  readonly offset: number
  /** Empty if it has no timeline. */
  readonly suffix: string
}

export function formatOffset(http: ApplicationRequest, topicId: number, offset: number): string {
  const digits = `${String(topicId).padStart(10, '0')}_${String(offset).padStart(16, '0')}`
  return digits + findTimelineSuffix(http, topicId, offset)
}

/** @throws INVALID_REQUEST */
export function parseOffset(text: string): StreamOffset {
  const [, topicId, offset, suffix = ''] = /^(\d{10})_(\d{16})(_[0-9a-z]{1,10})?$/.exec(text) ?? []
  if (Number.isSafeInteger(Number(offset))) {
    return { topicId: Number(topicId), offset: Number(offset), suffix }
  }
  throw badRequest(
    `${JSON.stringify(text.slice(0, 60))} is not an offset`,
    'use -1, now, or the Stream-Next-Offset of an earlier response',
  )
}

/** Whether the value before the offset is not the one that its client has read. */
export function isReused(
  http: ApplicationRequest,
  { topicId, offset, suffix }: StreamOffset,
): boolean {
  const expected = findTimelineSuffix(http, topicId, offset)
  if (suffix === expected) return false
  const { broker } = http.context
  const state = broker.topicById(topicId)?.partitions[0]
  if (state === undefined || offset <= state.start) return false
  const [entry] = broker.entriesFrom(state, offset - 1)
  // An offset in a jump is not reused, and the log may have forgotten the timeline of an old value.
  const knownFrom = broker.history.timelines[0]?.start ?? Infinity
  return entry !== undefined && entry.length > 0 && entry.effectLsn > knownFrom
}

/** Names the timeline of the value before `offset`, if it began after the stream's creation. */
export function findTimelineSuffix(
  { context: { broker } }: ApplicationRequest,
  topicId: number,
  offset: number,
): string {
  const stream = broker.topicById(topicId)
  const [state, created = 0] = [stream?.partitions[0], stream?.epochs[0]?.lsn]
  const { timelines } = broker.history
  if (state === undefined || offset <= state.start || (timelines.at(-1)?.start ?? 0) <= created) {
    return ''
  }
  const [entry] = broker.entriesFrom(state, offset - 1)
  const timeline = timelines.findLast(({ start }) => start < (entry?.effectLsn ?? 0))
  return timeline === undefined || timeline.start <= created ? '' : `_${timeline.id.toString(36)}`
}
