// Kafka's rule for topic names. Names are never used as paths: internally a topic has a number.

import { LogloomError } from './errors.ts'

const pattern = /^[a-zA-Z0-9._-]{1,249}$/

export function isTopicName(name: string): boolean {
  return pattern.test(name) && name !== '.' && name !== '..'
}

/** @throws INVALID_TOPIC_NAME */
export function checkTopicName(name: string): void {
  if (isTopicName(name)) return
  const shown = name.length > 40 ? `${name.slice(0, 40)}… (${name.length} characters)` : name
  throw new LogloomError(
    'INVALID_TOPIC_NAME',
    `topic name ${JSON.stringify(shown)} is not allowed`,
    { limit: 249, actual: name.length },
  )
}

/** Kafka's internal topics. Logloom has none of them, and tools would mistake an ordinary topic for the real one. */
const reserved: ReadonlySet<string> = new Set([
  '__consumer_offsets',
  '__transaction_state',
  '__share_group_state',
  '__cluster_metadata',
])

/** Whether the name is reserved. An existing topic that an earlier release created under it stays usable. */
export function isReservedTopicName(name: string): boolean {
  return reserved.has(name)
}

/** Like {@link checkTopicName}, but also rejects reserved names. @throws INVALID_TOPIC_NAME */
export function checkNewTopicName(name: string): void {
  checkTopicName(name)
  if (!isReservedTopicName(name)) return
  throw new LogloomError(
    'INVALID_TOPIC_NAME',
    `topic name ${name} is reserved for an internal Kafka topic`,
    { topic: name },
    { hint: 'choose another name' },
  )
}

/**
 * An internal topic holds what an application derives from a source topic, and is named `SOURCE/SUFFIX`. No valid topic
 * name has a slash, so clients cannot create or change one. @returns the source's name; for other topics, their own
 */
export function sourceTopicName(name: string): string {
  return /^([^/]+)\/[a-z0-9.]{1,32}$/.exec(name)?.[1] ?? name
}

export function isInternalTopicName(name: string): boolean {
  return name.includes('/') && sourceTopicName(name) !== name
}

/** A managed topic is named `/PATH`. An application creates and deletes it. */
export const isManagedTopicName = (name: string): boolean => name.startsWith('/')

/** Whether a managed topic can have this path. URLs would normalize the parts `.` and `..` away. */
export const isTopicPath = (path: string): boolean =>
  path.length < 249 && path.split('/').every(part => /^(?!\.\.?$)[\w.-]+$/.test(part))

/** A source's name, the slash and the suffix. */
export const internalTopicNameLengthMax = 249 + 1 + 32

/** A replay topic is an internal topic that holds one group's replayed dead letters from its source. */
export const isReplayTopicName = (name: string): boolean =>
  name.includes('/') && /^[^/]+\/replay\.\d+$/.test(name)

/** For a replay topic, the name of its source. For other topics, their own. */
export const replayedTopicName = (name: string): string =>
  isReplayTopicName(name) ? sourceTopicName(name) : name
