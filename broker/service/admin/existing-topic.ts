// A client's `createTopic`. With `ifNotExists`, a first write may have created the topic with the defaults, which would
// then delete what the client has asked to keep.

import { deletionProtectionKey } from '../../../wire/deletion-protection.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { shellCommand } from '../../../wire/text/shell-quote.ts'
import { describeTopicSettings } from '../../core/config/topic-settings.ts'
import type { ClusterContext, OpHandler } from '../context.ts'
import { createTopic } from './topic-admin.ts'
import { topicConfigOf } from './topic-config.ts'

const keepsMore = (wanted: string, actual: string): boolean =>
  actual !== '-1' && (wanted === '-1' || Number(wanted) > Number(actual))

/** For each setting that protects records, whether its default would fail to. */
const isLacking: Readonly<Record<string, (wanted: string, actual?: string) => boolean>> = {
  'retention.ms': (wanted, actual = '-1') => keepsMore(wanted, actual),
  'retention.bytes': (wanted, actual = '-1') => keepsMore(wanted, actual),
  'cleanup.policy': wanted => wanted === 'compact',
  [deletionProtectionKey]: wanted => wanted === 'true',
}

/** A value that someone has set on the topic stays accepted. @throws TOPIC_EXISTS */
export const createTopicAsRequested: OpHandler<'createTopic', ClusterContext> = async (
  context,
  request,
  caller,
) => {
  const result = await createTopic(context, request, caller)
  const topic = context.broker.topicByName(request.topic)
  if (
    request.ifNotExists !== true ||
    !('created' in result) ||
    result.created ||
    topic === undefined
  )
    return result
  const settings = describeTopicSettings(
    context.applications.topicSettings,
    context.settings,
    topic.config,
  )
  const missing = Object.entries(topicConfigOf(context, request.config))
    .filter(([key, wanted]) => {
      const actual = settings.find(
        ({ name, noEffect }) => name === key && noEffect === undefined,
      )?.value
      return !(key in topic.config) && isLacking[key]?.(wanted, actual) === true
    })
    .map(([key, wanted]) => `${key}=${wanted}`)
  if (missing.length === 0) return result
  const command = shellCommand([
    'logloom',
    'topic',
    'alter',
    topic.name,
    ...missing.flatMap(each => ['--config', each]),
  ])
  throw new LogloomError(
    'TOPIC_EXISTS',
    `topic ${topic.name} exists, but without ${missing.join(' and ')}`,
    { topic: topic.name },
    { hint: `a first write may have created it: call alterTopic, or run \`${command}\`` },
  )
}
