// Resolves the table that a request names.

import { LogloomError } from '../../../wire/errors.ts'
import { checkTopicName } from '../../../wire/topic-name.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationBroker } from '../../service/application-context.ts'
import { isTable } from './state/topic-rules.ts'

/**
 * Finds a table in the local state. Its errors may be stale unless the broker has caught up with the log.
 * @throws INVALID_TOPIC_NAME, NOT_A_TABLE; UNKNOWN_TOPIC, also if the table does not have the id `topicId`
 */
export function tableNamed(
  { broker }: { readonly broker: ApplicationBroker },
  table: string,
  topicId?: number,
): TopicState {
  const topic = broker.topicByName(table)
  if (topic === undefined) {
    checkTopicName(table)
    const hint = `create it with \`logloom table create ${table}\`; tables are never auto-created`
    throw new LogloomError(
      'UNKNOWN_TOPIC',
      `table ${table} does not exist`,
      { topic: table },
      { hint },
    )
  }
  if (!isTable(topic)) throw notATable(table)
  if (topicId === undefined || topicId === topic.id) return topic
  throw new LogloomError(
    'UNKNOWN_TOPIC',
    `table ${table} with the id ${topicId} does not exist`,
    { topic: table, topicId },
    { hint: 'the table was deleted and created again: read its rows again' },
  )
}

export function notATable(topic: string, details: LogloomError['details'] = {}): LogloomError {
  return new LogloomError('NOT_A_TABLE', `${topic} is a topic, not a table`, { ...details, topic })
}
