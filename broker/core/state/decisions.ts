// Helpers that build the state machine's decisions. Brokers compare a rejection's code and details, so changing those
// needs a feature level. They do not compare the message.

import type { ErrorCode } from '../../../wire/errors.ts'
import type { Decision } from './commands.ts'
import type { TopicState } from './topics/topics.ts'

type Fields = Readonly<Record<string, unknown>>

export type Rejection = Decision & { readonly ok: false }
/** A decision that still lacks its log position and time. */
export type Outcome = { readonly ok: true; readonly result: Fields } | Rejection

/** When and where a command takes effect. */
export interface ApplyContext {
  /** Log time, ms. */
  readonly time: number
  /** Position at which the entry takes effect. */
  readonly effectLsn: number
  /** Position of the entry that holds the command's bytes. */
  readonly entryLsn: number
  /** The broker session that appended the entry. */
  readonly session: number
}

export const done: Outcome = { ok: true, result: {} }

export function accepted({ time, effectLsn }: ApplyContext, result?: Fields): Decision {
  return { ok: true, lsn: effectLsn, timestamp: time, ...(result === undefined ? {} : { result }) }
}

/** A final rejection, which consumes the producer's sequence number and is stored for retries. */
export function rejected(code: ErrorCode, message: string, details: Fields): Rejection {
  return { ok: false, code, message, details, decided: true }
}

/** A rejection that is not stored and consumes no sequence number. */
export function rejectedUnstored(code: ErrorCode, message: string, details: Fields): Rejection {
  return { ok: false, code, message, details, decided: false }
}

/** The final rejection for one item more than the constant `name` allows. */
export function limitReached(items: string, limit: number, name: string, count = limit): Rejection {
  const message = `the limit of ${limit} ${items} has been reached (${name})`
  return rejected('LIMIT_EXCEEDED', message, { limit, actual: count + 1 })
}

export function unknownTopic(topicId: number): Rejection {
  return rejected('UNKNOWN_TOPIC', `topic ${topicId} does not exist`, { topicId })
}

export function unknownPartition({ name, partitions }: TopicState, partition: number): Rejection {
  return rejected(
    'UNKNOWN_PARTITION',
    `partition ${partition} does not exist: ${name} has ${partitions.length} partitions`,
    { topic: name, limit: partitions.length, actual: partition },
  )
}

export function wrongGroupKind(group: string, kind: 'share' | 'consumer'): Rejection {
  return rejected('INCONSISTENT_GROUP_PROTOCOL', `${group} is a ${kind} group`, { group, kind })
}
