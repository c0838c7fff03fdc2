// Looks up streams by the name of their topic, and builds the errors that end their reads.

import { LogloomError } from '../../../wire/errors.ts'
import { checkStreamName, streamNameOf } from '../../../wire/streams.ts'
import { withoutStack } from '../../core/host/without-stack.ts'
import type { PartitionState, TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import { streamState } from './state/stream-machine.ts'
import { streamKeys, streamStateOf } from './state/stream-topics.ts'

/**
 * Catches up with the log first, because names are reused: the local state may have an earlier stream of this name.
 * @throws INVALID_TOPIC_NAME; UNKNOWN_TOPIC, also if the stream does not have this `topicId`
 */
export async function currentStream(
  { broker }: ApplicationContext,
  name: string,
  topicId?: number,
): Promise<TopicState> {
  checkStreamName(streamNameOf(name))
  await broker.fresh()
  const topic = broker.managedTopic(name)
  if (topic !== undefined && hasExpired(broker, topic.id)) throw unknownStream(name)
  if (topic !== undefined && topic.id === (topicId ?? topic.id)) return topic
  throw unknownStream(name, topic !== undefined)
}

/** See {@link StreamMachine.hasExpired}. */
export function hasExpired(broker: ApplicationContext['broker'], topicId: number): boolean {
  return broker.machineOf(streamState).hasExpired(topicId, broker.clockGuard.ttlTime)
}

export function unknownStream(topic: string, isRecreated = false): LogloomError {
  const stream = streamNameOf(topic)
  const [problem, hint] = isRecreated
    ? ['was deleted and recreated', 'its offsets have started over: read it from the beginning']
    : [
        'does not exist',
        'it has expired, was deleted, or was not created yet; a write creates none',
      ]
  return withoutStack(
    () => new LogloomError('UNKNOWN_TOPIC', `stream ${stream} ${problem}`, { topic }, { hint }),
  )
}

export const partitionOfStream = (topic: TopicState): PartitionState =>
  topic.partitions[0] as PartitionState

/** For a write to a closed stream, and for a reader at the end of one that has not failed. */
export function streamClosed(topic: TopicState): LogloomError {
  const details = { topic: topic.name, topicId: topic.id, end: partitionOfStream(topic).next }
  const reason = topic.config[streamKeys.reason]
  const cause = reason === undefined ? '' : `, because it has failed: ${reason}`
  const message = `stream ${streamNameOf(topic.name)} is closed${cause}`
  const all = { ...details, ...(reason !== undefined && { reason }) }
  return withoutStack(() => new LogloomError('STREAM_CLOSED', message, all))
}

/** What a reader gets after the last value of a closed stream. */
export function streamEnd(topic: TopicState): LogloomError {
  if (streamStateOf(topic) !== 'failed') return streamClosed(topic)
  const reason = topic.config[streamKeys.reason] ?? ''
  const message = `stream ${streamNameOf(topic.name)} has failed: ${reason}`
  const details = { topic: topic.name, end: partitionOfStream(topic).next, reason }
  return withoutStack(() => new LogloomError('STREAM_FAILED', message, details))
}
