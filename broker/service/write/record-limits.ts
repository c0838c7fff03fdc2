// The limits on batch size and record timestamps, from the settings of the broker and the topic.

import { LogloomError } from '../../../wire/errors.ts'
import { limitOf } from '../../core/state/topics/topic-policy.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../application-context.ts'
import type { ReadFormat } from '../read/items.ts'

type Configured = Pick<TopicState, 'config'>

/** The largest batch that a topic accepts. */
export function messageBytesMax(context: ApplicationContext, { config }: Configured): number {
  const limit = config['max.message.bytes']
  if (limit === undefined) return context.settings.batchBytesMax
  return Math.min(Number(limit), context.settings.topicBatchBytesMax)
}

/** The error for a batch of `actual` bytes, which names the limit in effect and how to raise it. */
export function batchTooLarge(
  context: ApplicationContext,
  topic: TopicState,
  actual: number,
): LogloomError {
  const limit = messageBytesMax(context, topic)
  const ceiling = context.settings.topicBatchBytesMax
  const isGated = Number(topic.config['max.message.bytes']) > limit && limit < ceiling
  const [name, hint] = isGated
    ? ['batchBytesMax', 'finish the upgrade of all nodes, after which max.message.bytes applies']
    : limit < ceiling
      ? ['max.message.bytes', `raise max.message.bytes of topic ${topic.name}, up to ${ceiling}`]
      : ['topicBatchBytesMax', 'compress the records, or split them']
  const message = `the batch has ${actual} bytes, the limit is ${limit} (${name})`
  return new LogloomError('MESSAGE_TOO_LARGE', message, { limit, actual }, { hint })
}

/** The format for reading this topic. */
export function forTopic(
  context: ApplicationContext,
  topic: TopicState | undefined,
  format: ReadFormat,
): ReadFormat {
  if (!format.records || topic === undefined) return format
  return { ...format, messageBytesMax: messageBytesMax(context, topic) }
}

/** The timestamps `[min, max]` that a topic accepts at the broker's time `now`. */
export interface TimestampRange {
  readonly now: number
  readonly min: number
  readonly max: number
}

const afterKey = 'message.timestamp.after.max.ms'
const beforeKey = 'message.timestamp.before.max.ms'

/** `afterMsDefault` applies if the topic sets no limit. */
export function timestampRange(
  topic: TopicState,
  now: number,
  afterMsDefault = Number.POSITIVE_INFINITY,
): TimestampRange {
  const min = Math.max(0, now - (limitOf(topic, beforeKey, 0) ?? now))
  const afterMs = limitOf(topic, afterKey, 0) ?? afterMsDefault
  return { now, min, max: Math.min(now + afterMs, Number.MAX_SAFE_INTEGER) }
}

export function hasTimestampLimit({ config }: Configured): boolean {
  return config[afterKey] !== undefined || config[beforeKey] !== undefined
}

/** @returns why the timestamp is rejected, or undefined if it is in the range */
export function timestampError(
  timestamp: number,
  { now, min, max }: TimestampRange,
): string | undefined {
  if (timestamp >= min && timestamp <= max) return undefined
  // The SDK could not read it.
  if (timestamp > Number.MAX_SAFE_INTEGER)
    return `timestamp ${timestamp} is above 2^53 - 1: use milliseconds since 1970`
  const [ms, side, key] =
    timestamp > max ? [max - now, 'ahead of', afterKey] : [now - min, 'behind', beforeKey]
  return `timestamp ${timestamp} is more than ${ms} ms ${side} the broker's time ${now} (${key})`
}
