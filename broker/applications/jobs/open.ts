// `openJobs`: creates the topics of a job queue if they are missing (protocol.md 17.1).

import { LogloomError } from '../../../wire/errors.ts'
import { optBool, str } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import {
  failedTopicName,
  jobsConfigKey,
  keepsJobsConfigKey,
  workersGroupName,
} from '../../../wire/jobs.ts'
import { checkTopicName } from '../../../wire/topic-name.ts'
import { isChosen } from '../../core/config/retention-defaults.ts'
import { safeDefaultsLevel } from '../../core/state/feature-level.ts'
import { cleanupPolicy, numberOf } from '../../core/state/topics/topic-policy.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationOperation } from '../../gateway/application.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import type { Caller } from '../../service/caller.ts'
import { topic as topicRule } from '../../service/permissions.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import { existingTopic } from '../../service/read/fetch.ts'

interface OpenJobsRequest {
  readonly topic: string
  /** A worker also needs the topic of failed jobs. */
  readonly worker: boolean
}

/** Leaves space for the error and its stack. */
const failureHeadersBytes = 16 << 10

export const openJobsOperation: ApplicationOperation<OpenJobsRequest> = {
  api: 'admin',
  parse: frame => ({ topic: str(frame, 'topic'), worker: optBool(frame, 'worker') ?? false }),
  rule: (access, request) => {
    topicRule('describe')(access, request)
    // Otherwise the worker would stop at its first failed job.
    if (request.worker) access.require('topic', failedTopicName(request.topic), 'write')
  },
  handle: openJobs,
}

async function openJobs(
  context: ApplicationContext,
  { topic: name, worker }: OpenJobsRequest,
  caller: Caller,
): Promise<Frame> {
  const { broker, settings } = context
  checkTopicName(name)
  checkTopicName(failedTopicName(name))
  await broker.fresh()
  const topic = await findOrCreate(context, caller, name, { [jobsConfigKey]: 'true' })
  requireJobTopic(topic)
  if (worker) {
    checkWorkersGroup(context, name)
    await openFailed(context, caller, topic)
  }
  const isQueue = topic.config[jobsConfigKey] === 'true'
  const hasDefaultTime = !('retention.ms' in topic.config) && !isChosen(settings, 'logRetentionMs')
  // A topic that has other records and no workers may be a chat with a scheduled message, which nobody finishes.
  const isEmpty = topic.partitions.every(({ start, next }) => start === next)
  const hasJobs = worker || (isEmpty && caller.access?.may('topic', name, 'write') !== false)
  if (!isQueue && hasDefaultTime && hasJobs) await keepJobs(context, topic)
  const retentionBytes = numberOf(topic, 'retention.bytes', settings.logRetentionBytes)
  const isSpared = hasDefaultTime && topic.config[keepsJobsConfigKey] === 'true'
  return {
    topicId: topic.id,
    keepsUnfinished: isQueue || (isSpared && retentionBytes < 0),
    retentionMs: numberOf(topic, 'retention.ms', settings.logRetentionMs),
    retentionBytes,
  }
}

/** `logloom.jobs` would also restrict the topic's writers and trims. */
async function keepJobs(context: ApplicationContext, { config, id }: TopicState): Promise<void> {
  if (keepsJobsConfigKey in config || !context.broker.levels.has(safeDefaultsLevel)) return
  const kept = { [keepsJobsConfigKey]: 'true' }
  await proposeOrThrow(context, { type: 'alterTopic', topicId: id, config: kept })
}

async function openFailed(
  context: ApplicationContext,
  caller: Caller,
  source: TopicState,
): Promise<void> {
  const name = failedTopicName(source.name)
  const { batchBytesMax, topicBatchBytesMax } = context.settings
  const sizeLimit = (topic: TopicState): number =>
    numberOf(topic, 'max.message.bytes', batchBytesMax)
  const bytes = Math.min(sizeLimit(source) + failureHeadersBytes, topicBatchBytesMax)
  const config = { 'max.message.bytes': `${bytes}` }
  const failed = await findOrCreate(
    context,
    caller,
    name,
    { [jobsConfigKey]: 'failed', ...config },
    1,
  )
  if (!isFailedTopic(failed)) {
    throw new LogloomError(
      'INVALID_CONFIG',
      `${name} exists, and is not a topic of failed jobs`,
      { topic: name, key: jobsConfigKey },
      {
        hint: `delete it, or if it has one partition: logloom topic alter ${name} --config ${jobsConfigKey}=failed`,
      },
    )
  }
  // The queue's limit may have been raised. A large job could then never fail, and would stop each worker.
  if (sizeLimit(failed) < Math.min(sizeLimit(source), topicBatchBytesMax)) {
    await proposeOrThrow(context, { type: 'alterTopic', topicId: failed.id, config })
  }
}

/** A consumer group can have had the name before the queue existed. @throws INCONSISTENT_GROUP_PROTOCOL */
function checkWorkersGroup({ broker }: ApplicationContext, topic: string): void {
  const group = workersGroupName(topic)
  if (broker.group(group) === undefined) return
  throw new LogloomError(
    'INCONSISTENT_GROUP_PROTOCOL',
    `${group} is a consumer group, but the workers of ${topic} need that name for their share group`,
    { group, kind: 'consumer' },
    { hint: `use another queue, or delete the group: logloom group delete ${group}` },
  )
}

async function findOrCreate(
  context: ApplicationContext,
  caller: Caller,
  topic: string,
  config: Frame,
  partitions?: number,
): Promise<TopicState> {
  if (context.broker.topicByName(topic) === undefined) {
    caller.access?.requireCreate(topic)
    await context.createTopic({ topic, config, partitions, ifNotExists: true }, caller)
  }
  return existingTopic(context, topic)
}

export function isFailedTopic(topic: TopicState | undefined): topic is TopicState {
  return topic?.config[jobsConfigKey] === 'failed'
}

/** Jobs have no key, and compaction would remove unfinished ones. @throws INVALID_CONFIG */
export function requireJobTopic(topic: TopicState): void {
  const isFailed = topic.config[jobsConfigKey] === 'failed'
  if (!isFailed && !cleanupPolicy(topic).compact) return
  throw new LogloomError(
    'INVALID_CONFIG',
    `${topic.name} is ${isFailed ? 'a topic of failed jobs' : 'a table or a compacted topic'}, so it cannot hold jobs`,
    { topic: topic.name, key: isFailed ? jobsConfigKey : 'cleanup.policy' },
    { hint: 'use another topic; client.jobs creates it' },
  )
}
