// The topics of streams. Their state and options are in their config, so that snapshots include them.
//
//   creating ─► open ─► ended or failed        any state ─► deleted, while a snapshot may still read it

import { Knob } from '../../../../loglets/knob.ts'
import { isStreamTopic, type StreamState } from '../../../../wire/streams.ts'
import type { TopicView } from '../../../core/state/application.ts'
import { type Rejection, rejected } from '../../../core/state/decisions.ts'
import {
  partitionsMax,
  type TopicState,
  type TopicStatus,
} from '../../../core/state/topics/topics.ts'

/** Streams leave some partitions and ids unused, so that topics can still be created. */
export const streamsMax = new Knob('streams.count', partitionsMax - 10_000)
export const streamIdsMax = new Knob('streams.ids', 2 ** 31 - 2 ** 24)

export const streamKeys = {
  state: 'logloom.stream',
  reason: 'logloom.stream.reason',
  contentType: 'logloom.stream.content.type',
  ttlMs: 'logloom.stream.ttl.ms',
  expiresAt: 'logloom.stream.expires.at',
  /** Set once a pipe has attached. Its lease is in the stream's row, which a snapshot lacks. */
  piped: 'logloom.stream.piped',
  /** The last `Stream-Seq` of the Durable Streams protocol. */
  seq: 'logloom.stream.seq',
} as const

/** Clients see neither a stream that is waiting for its initial content, nor a deleted one. */
export type StoredStreamState = StreamState | 'creating' | 'deleted'

/** Undefined for any other topic. */
export function streamStateOf({ name, config }: TopicState): StoredStreamState | undefined {
  return isStreamTopic(name) ? (config[streamKeys.state] as StoredStreamState) : undefined
}

export function streamStatusOf(topic: TopicState): TopicStatus {
  const state = streamStateOf(topic) ?? 'open'
  return state === 'ended' || state === 'failed' ? 'closed' : state
}

export const isClosedStream = (topic: TopicState): boolean => topic.status === 'closed'

/** Returns the rejection for one more stream, if there is one. */
export function checkStreamLimits(topics: TopicView): Rejection | undefined {
  const { partitionCount, nextTopicId } = topics
  if (streamsMax.isReachedBy(partitionCount)) {
    return rejected(
      'LIMIT_EXCEEDED',
      `the cluster has ${partitionCount} streams and partitions, the limit is ${streamsMax.value} (streamsMax): ` +
        'delete streams, or give them a shorter TTL',
      { limit: streamsMax.value, actual: partitionCount + 1 },
    )
  }
  if (streamIdsMax.isExceededBy(nextTopicId)) {
    return rejected(
      'LIMIT_EXCEEDED',
      `this log has used ${streamIdsMax.value} topic ids (streamIdsMax): restore a snapshot into a new cluster`,
      { limit: streamIdsMax.value, actual: nextTopicId },
    )
  }
  return undefined
}
