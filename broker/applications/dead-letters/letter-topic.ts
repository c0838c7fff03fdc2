// Creates and marks dead-letter topics. The mark makes the default retention spare their pending letters.

import {
  deadLettersConfigKey,
  defaultDeadLetterTopic,
  failureHeadersBytesMax,
} from '../../../wire/dead-letters.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { optStr, str } from '../../../wire/frames/fields.ts'
import { jobsConfigKey } from '../../../wire/jobs.ts'
import { checkTopicName } from '../../../wire/topic-name.ts'
import { safeDefaultsLevel } from '../../core/state/feature-level.ts'
import { cleanupPolicy, numberOf } from '../../core/state/topics/topic-policy.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationOperation } from '../../gateway/application.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import { existingTopic } from '../../service/read/fetch.ts'
import { isMarked } from './state/machine.ts'

interface OpenRequest {
  readonly topic: string
  readonly group: string
  /** The topic of a record that has failed. Without it, a missing topic is not created. */
  readonly source: string | undefined
}

/** `openDeadLetters` (protocol.md 10.7), for a topic that its client writes to. */
export const openOperation: ApplicationOperation<OpenRequest> = {
  api: 'admin',
  parse: frame => ({
    topic: str(frame, 'topic'),
    group: str(frame, 'group'),
    source: optStr(frame, 'source'),
  }),
  rule: (access, { group, source, topic }) => {
    access.require('group', group, 'read')
    access.require('topic', topic, 'write')
    if (source !== undefined) access.require('topic', source, 'read')
  },
  auditedFields: ['topic', 'group'],
  async handle(context, { source, topic: name }, caller) {
    const { broker, settings } = context
    checkTopicName(name)
    await broker.fresh()
    const mayCreate = settings.autoCreateTopicsEnable && caller.access?.mayCreate(name) !== false
    if (source !== undefined && mayCreate && broker.topicByName(name) === undefined) {
      const config = configFor(context, broker.topicByName(source))
      await context.createTopic({ topic: name, config, ifNotExists: true }, caller)
    }
    const topic = broker.topicByName(name)
    if (topic !== undefined && canHoldLetters(topic)) await mark(context, topic)
    return {}
  },
}

/** Creates the source's default dead-letter topic, whatever the caller may do. @throws INVALID_CONFIG */
export async function openDefaultTopic(
  context: ApplicationContext,
  source: TopicState,
): Promise<TopicState> {
  const name = defaultDeadLetterTopic(source.name)
  if (context.broker.topicByName(name) === undefined) {
    const config = configFor(context, source)
    const command = { topic: name, partitions: 1, config, ifNotExists: true }
    await proposeOrThrow(context, { type: 'createTopic', ...command })
  }
  const topic = await existingTopic(context, name)
  if (topic === source || !canHoldLetters(topic))
    throw new LogloomError(
      'INVALID_CONFIG',
      `${name} cannot hold the dead letters of ${source.name}: it is compacted, holds jobs, or is their source`,
      { topic: name },
      { hint: 'delete that topic, or set deadLetter' },
    )
  return topic
}

const canHoldLetters = (topic: TopicState): boolean =>
  !cleanupPolicy(topic).compact && topic.config[jobsConfigKey] === undefined

/** A new topic has room for the largest record of its source, and for the added headers. */
function configFor(
  { settings }: ApplicationContext,
  source: TopicState | undefined,
): TopicState['config'] {
  const { batchBytesMax, topicBatchBytesMax } = settings
  const sourceBytes = source ? numberOf(source, 'max.message.bytes', batchBytesMax) : batchBytesMax
  const bytes = Math.min(sourceBytes + failureHeadersBytesMax, topicBatchBytesMax)
  return bytes > batchBytesMax ? { 'max.message.bytes': String(bytes) } : {}
}

/** Below the feature level, a later call marks the topic. */
async function mark(context: ApplicationContext, topic: TopicState): Promise<void> {
  if (isMarked(topic) || !context.broker.levels.has(safeDefaultsLevel)) return
  const config = { [deadLettersConfigKey]: 'true' }
  await proposeOrThrow(context, { type: 'alterTopic', topicId: topic.id, config })
}
