// The commands of the streams application. A field that is absent is null, because that is how apply decodes it.
//
// `now` is the proposer's clock. In an idle cluster log time advances only with heartbeats, which is too coarse for a
// short TTL, so apply accepts a `now` that is slightly ahead of it.

import type { TopicState } from '../../../core/state/topics/topics.ts'

/** An idempotent writer of one stream, as in the Durable Streams protocol. */
export type Writer = {
  /** A hash of the writer's own id and its user, so that nobody can fence another user's writer. */
  readonly id: string
  /** A higher epoch fences the lower ones, and starts at sequence 0. */
  readonly epoch: number
  readonly sequence: number
}

export type CreateStream = {
  readonly type: 'createStream'
  readonly now: number
  readonly topic: string
  readonly config: TopicState['config']
  /** Identifies the request, so that its retry reports the creation too. */
  readonly creator: string | null
}

/** The action of a publish, whose batches have the values. */
export type AppendStream = {
  readonly type: 'appendStream'
  readonly now: number
  readonly topicId: number
  readonly batches: number
  /** It is the initial content of a stream that is being created, and has no effect on any other. */
  readonly isInitial: boolean
  readonly close: 'ended' | 'failed' | null
  readonly reason: string | null
  readonly writer: Writer | null
  /** Must sort after that of the previous append that had one. */
  readonly seq: string | null
}

/** Ties an open stream to the lease of its writer, and grants or renews that lease. */
export type AttachStreamWriter = {
  readonly type: 'attachStreamWriter'
  readonly topicId: number
  readonly lease: string
  readonly ttlMs: number
  readonly owner: string | null
}

export type StreamCommand =
  | CreateStream
  | AttachStreamWriter
  /** Fails up to {@link streamsPerCommandMax} streams whose writer's lease has expired. */
  | { readonly type: 'failAbandonedStreams'; readonly now: number }
  | { readonly type: 'deleteStream'; readonly topicId: number }
  /** The streams were read. */
  | { readonly type: 'touchStreams'; readonly now: number; readonly topicIds: readonly number[] }
  /** Deletes up to {@link streamsPerCommandMax} streams that are past their deadline. */
  | { readonly type: 'expireStreams'; readonly now: number }

export type AppendResult = {
  /** The offset of the first value. For a duplicate, that of the writer's last append. */
  readonly offset: number
  readonly endOffset: number
  readonly state: string
  /** The append had no effect, because an earlier one did what it asks for. */
  readonly duplicate: boolean
  /** The writer's highest sequence number. */
  readonly sequence: number | null
}

/** Bounds the time that apply takes for one command. */
export const streamsPerCommandMax = 200
/** Deleting a stream changes about this many rows of the store. */
export const rowsPerStream = 6
