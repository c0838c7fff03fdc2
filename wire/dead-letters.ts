// The headers of dead letters, and the operations that keep, list and replay them (protocol.md 10.7).

import type { WireError } from './errors.ts'
import { failureHeaderPrefix } from './jobs.ts'

/** The last header of a record in a replay topic. It holds the record's original offset. */
export const replayOffsetHeader = '__replay.offset'

/** A dead letter that has not been replayed. */
export interface DeadLetter {
  /** The dead letter's position in the dead-letter topic. */
  readonly partition: number
  readonly offset: number
  /** When it was written, as Unix time in ms. */
  readonly timestamp: number
  readonly key: Uint8Array | null
  /** The group or queue that failed. Null if the headers do not name it, which rules out a replay. */
  readonly group: string | null
  /** The record that failed. Null if the headers do not name it, which rules out a replay. */
  readonly origin: {
    readonly topic: string
    readonly partition: number
    readonly offset: number
  } | null
  /** The message of its latest error. */
  readonly error: string | null
}

/** The response to `listDeadLetters`. */
export interface DeadLetterPage {
  readonly letters: readonly DeadLetter[]
  /** The `from` of the next request, if offsets are left. */
  readonly next?: number
}

/** The response to `replayDeadLetters`. */
export interface ReplayPage {
  readonly replayed: number
  /** The selected dead letters that cannot be replayed, by cause. They stay pending. */
  readonly skipped: readonly { readonly count: number; readonly error: WireError }[]
  /** Why replayed records may have to wait. */
  readonly warnings: readonly string[]
  readonly next?: number
}

/** The topic setting that makes the default retention spare a topic's pending dead letters. */
export const deadLettersConfigKey = 'logloom.dead.letters'

const defaultPrefix = '__dlq.'

/**
 * The topic for the dead letters of a queue without `deadLetter`. Its name has a prefix, because a suffix would match
 * the patterns that other consumers use for the source.
 */
export const defaultDeadLetterTopic = (source: string): string =>
  (defaultPrefix + source).slice(0, 249)

/** The source of a default dead-letter topic. Undefined for other topics. */
export const deadLetterSourceOf = (topic: string): string | undefined =>
  topic.startsWith(defaultPrefix) ? topic.slice(defaultPrefix.length) : undefined

export const errorMessageLengthMax = 1024
export const errorStackLengthMax = 4096
/** The size of a letter's added headers, unless its error has much text that is not ASCII. */
export const failureHeadersBytesMax = 8192
/** The records in one `keepDeadLetters` request. */
export const keptRecordsMax = 100

/** Where a record came from, and why it failed. */
export interface RecordFailure {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly group: string
  readonly timestamp: number
  readonly deliveryCount?: number | undefined
  readonly message: string
  readonly stack?: string | undefined
}

/** The headers that a dead letter adds to its record (KIP-1191), the most important first. */
export function failureHeaders(failure: RecordFailure): readonly (readonly [string, string])[] {
  const { topic, partition, offset, group, timestamp, deliveryCount, message, stack } = failure
  const fields = {
    topic,
    partition,
    offset,
    group,
    timestamp,
    'delivery.count': deliveryCount,
    message,
    stack: stack || undefined,
  }
  return Object.entries(fields).flatMap(([name, value]) =>
    value === undefined ? [] : [[failureHeaderPrefix + name, String(value)] as const],
  )
}

/** The response to `keepDeadLetters`. The records that it does not list are in the dead-letter topic. */
export interface KeptLetters {
  /** The offsets that the member does not hold. */
  readonly notHeld: readonly number[]
  /** The offsets whose records retention has deleted meanwhile. */
  readonly expired: readonly number[]
}

/** Whether it is a default dead-letter topic that the SDK does not read, because only a wildcard matches its prefix. */
export function isUnnamedDeadLetterTopic(
  topic: string,
  topics: readonly string[],
  patterns: readonly string[],
): boolean {
  if (!topic.startsWith(defaultPrefix) || topics.includes(topic)) return false
  return !patterns.some(pattern => pattern.includes('dlq'))
}
