// Which topics are verifiable, and which settings they reject. A topic cannot become verifiable later, because its
// earlier records may be gone. It cannot be compacted, because a removed record would look like an aborted one.

import { tableConfigKey } from '../../../../wire/tables.ts'
import { verifiableConfigKey } from '../../../../wire/verifiable.ts'
import type { TopicChange } from '../../../core/state/application.ts'
import { type Rejection, rejected } from '../../../core/state/decisions.ts'
import { mergeConfig, type TopicState } from '../../../core/state/topics/topics.ts'

export function isVerifiable({ config }: Pick<TopicState, 'config'>): boolean {
  return config[verifiableConfigKey] === 'true'
}

/** Returns the rejection for a command's settings, or undefined. `topic` is the existing topic that it names. */
export function checkConfigChange(command: TopicChange, topic?: TopicState): Rejection | undefined {
  if (command.type === 'createTopic' || command.type === 'restoreTopic') {
    if (!isVerifiable(command)) return undefined
    const isKept = command.type === 'createTopic' && command.ifNotExists && topic !== undefined
    if (isKept && !isVerifiable(topic)) return onlyAtCreation(topic)
    return checkConfig(command.topic, command.config)
  }
  if (topic === undefined || !('config' in command)) return undefined
  const config = mergeConfig(topic.config, command.config, command.unset)
  if (isVerifiable({ config }) !== isVerifiable(topic)) return onlyAtCreation(topic)
  return isVerifiable(topic) ? checkConfig(topic.name, config) : undefined
}

function checkConfig(topic: string, config: TopicState['config']): Rejection | undefined {
  if (tableConfigKey in config)
    return invalidConfig(topic, tableConfigKey, 'a table cannot be verifiable')
  if ((config['cleanup.policy'] ?? 'delete') === 'delete') return undefined
  const reason = 'a verifiable topic cannot be compacted: use cleanup.policy=delete'
  return invalidConfig(topic, 'cleanup.policy', reason)
}

function onlyAtCreation(topic: TopicState): Rejection {
  const reason = isVerifiable(topic)
    ? 'a verifiable topic stays verifiable: create another topic and copy the records'
    : 'a topic cannot become verifiable: create one with --verifiable and copy the records'
  return invalidConfig(topic.name, verifiableConfigKey, reason)
}

function invalidConfig(topic: string, key: string, reason: string): Rejection {
  return rejected('INVALID_CONFIG', `${topic}: ${reason}`, { topic, key })
}
