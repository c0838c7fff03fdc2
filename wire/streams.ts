// Streams (docs/develop/streams.md, protocol.md 18): names, limits and descriptions, for the broker and its clients.
//
// The stream `a/b` is the topic `/a/b`. No other topic's name starts with a slash, and a prefix of a stream's name is a
// prefix of its topic's, so ACLs and grants name streams as topics.

import { LogloomError } from './errors.ts'
import { isManagedTopicName, isTopicPath } from './topic-name.ts'

export const streamLimits = {
  streamNameLengthMax: 248,
  /** Characters in the reason of a failed stream, a content type, a `Stream-Seq` or a writer's id. */
  streamTextLengthMax: 256,
  /** Writers whose last sequence number a stream remembers. */
  streamWritersMax: 1000,
  /** A writer that was idle for this long may be forgotten, if the stream needs the space. */
  streamWriterIdleMs: 600_000,
  /** A stream fails if the writer that pipes into it sends nothing for this long. */
  streamWriterTimeoutMs: 10_000,
  /** About ten years. */
  streamTtlMsMax: 315_360_000_000,
  /** Streams in one page of `listStreams`. */
  streamsPerPageMax: 1000,
} as const

/** `ended` and `failed` are final. */
export type StreamState = 'open' | 'ended' | 'failed'

export interface StreamDescription {
  readonly stream: string
  /** Differs between streams that had the same name at different times. */
  readonly topicId: number
  readonly state: StreamState
  /** The reason that was given for a failed stream. */
  readonly reason?: string
  readonly contentType: string
  /** The offset of the next value, which is the number of values so far unless `values` is present. */
  readonly endOffset: number
  /** The number of stored values, if offsets have jumped after a loss or values were trimmed. */
  readonly values?: number
  /** Stored bytes. */
  readonly bytes: number
  /** Unix time in ms. */
  readonly createdAt: number
  /** It expires after this long without a read or write. */
  readonly ttlMs?: number
  /** It expires at this Unix time in ms, whether it is idle or not. */
  readonly expiresAt?: number
}

export const streamTopic = (name: string): string => `/${name}`
export const streamNameOf = (topic: string): string => topic.slice(1)
export { isManagedTopicName as isStreamTopic, isTopicPath as isStreamName }

/** @throws INVALID_TOPIC_NAME */
export function checkStreamName(given: unknown): void {
  const limit = streamLimits.streamNameLengthMax
  if (typeof given === 'string' && isTopicPath(given)) return
  const name = String(given)
  const { length } = name
  const shown = length > 60 ? `${name.slice(0, 60)}… (${length} characters)` : name
  throw new LogloomError(
    'INVALID_TOPIC_NAME',
    `stream name ${JSON.stringify(shown)} is not allowed`,
    { limit, actual: length },
    {
      hint: `use up to ${limit} of the characters a-z A-Z 0-9 . _ - and slashes between parts other than "." or ".."`,
    },
  )
}
