// Which topics are tables, and which topic commands a table rejects. A table keeps the newest record of each key in its
// only partition forever, and a topic cannot become one later, because apply cannot read its earlier batches.

import { tableConfigKey } from '../../../../wire/tables.ts'
import type { TopicChange } from '../../../core/state/application.ts'
import { type Rejection, rejected } from '../../../core/state/decisions.ts'
import { mergeConfig, type TopicState } from '../../../core/state/topics/topics.ts'
import { noKafkaTransactions } from './table-batch.ts'

type Config = TopicState['config']

/** The settings that each table has from its creation. */
export const tableConfig: Config = { [tableConfigKey]: 'true', 'cleanup.policy': 'compact' }

export function isTable({ config }: Pick<TopicState, 'config'>): boolean {
  return config[tableConfigKey] === 'true'
}

/** Returns the rejection for a command, or undefined. `topic` is the existing topic that the command names. */
export function checkTableChange(command: TopicChange, topic?: TopicState): Rejection | undefined {
  if (command.type === 'createTopic' || command.type === 'restoreTopic') {
    if (!isTable(command)) return undefined
    const { config, topic: name } = command
    const isCreate = command.type === 'createTopic'
    if (isCreate && command.ifNotExists && topic !== undefined && !isTable(topic))
      return rejected('NOT_A_TABLE', `${name} exists and is not a table`, { topic: name })
    const partitions = isCreate ? command.partitions : (command.epochs.at(-1)?.[0] ?? 0)
    if (partitions !== 1) return onePartition(name, partitions)
    return checkConfig(name, config)
  }
  if (topic === undefined) return undefined
  const { name } = topic
  if (command.type === 'alterTopic' || command.type === 'addPartitions') {
    if (!isTable(topic))
      return isTable(command)
        ? invalidConfig(
            name,
            tableConfigKey,
            'a topic cannot become a table: create one and copy the records',
          )
        : undefined
    if (command.type === 'addPartitions') return onePartition(name, command.partitions)
    return checkConfig(name, mergeConfig(topic.config, command.config, command.unset))
  }
  if (!isTable(topic)) return undefined
  if (command.type === 'addToTransaction')
    return rejected('INVALID_RECORD', `${name}: ${noKafkaTransactions}`, { topic: name })
  if (command.type === 'deleteRecords' && command.forced !== true)
    return rejected(
      'POLICY_VIOLATION',
      `${name} is a table, so it can be trimmed only to the end of an unreadable batch: delete rows by key`,
      { topic: name },
    )
  return undefined
}

function checkConfig(topic: string, config: Config): Rejection | undefined {
  for (const [key, value] of Object.entries(tableConfig))
    if (config[key] !== value)
      return invalidConfig(topic, key, `a table always has ${key}=${value}`)
  for (const key of ['retention.ms', 'retention.bytes'])
    if ((config[key] ?? '-1') !== '-1')
      return invalidConfig(topic, key, `a table has no ${key}: give its rows a TTL instead`)
  return undefined
}

function invalidConfig(topic: string, key: string, reason: string): Rejection {
  return rejected('INVALID_CONFIG', `${topic}: ${reason}`, { topic, key })
}

function onePartition(topic: string, actual: number): Rejection {
  const message = `${topic}: a table has exactly one partition, not ${actual}`
  return rejected('INVALID_PARTITIONS', message, { topic, limit: 1, actual })
}
