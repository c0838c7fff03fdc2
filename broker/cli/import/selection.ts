// Decides which topics of the source an import copies.

import { matchesPattern } from '../../core/state/groups/pattern.ts'

/** Without names or a pattern, all topics except the service's own. */
export interface Selection {
  readonly topics?: readonly string[] | undefined
  readonly pattern?: string | undefined
}

export interface ListedTopic {
  readonly name: string
  readonly isInternal: boolean
}

/**
 * MSK and Redpanda Cloud use two underscores. Few of these services' topics are marked as internal. Those of ksqlDB
 * hold the state of users' queries.
 */
const serviceTopicPattern = /^(__|_confluent(?!-ksql-)|_redpanda\.|_internal_connectors_)/
/** A schema registry's topic holds users' data, even if the service marks it as internal. */
const schemasTopic = '_schemas'

/** `skipped`: a topic of the service itself, which the user may have expected among all topics. */
export function classifyTopic(
  { topics = [], pattern }: Selection,
  { name, isInternal }: ListedTopic,
): 'selected' | 'skipped' | 'other' {
  if (topics.includes(name)) return 'selected'
  const isHidden = isInternal && name !== schemasTopic
  if (pattern === undefined && topics.length === 0)
    return isHidden || serviceTopicPattern.test(name) ? 'skipped' : 'selected'
  if (pattern === undefined || !matchesPattern(pattern, name)) return 'other'
  return isHidden ? 'skipped' : 'selected'
}
