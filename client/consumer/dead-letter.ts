// Writes records that could not be processed to a dead-letter topic, with KIP-1191 headers that give their origin and
// the error.
//
// The key, value and headers are the original bytes, regardless of how they were decoded. A record is dead-lettered
// before it counts as processed, so none is lost, but a crash in between can write it twice. The added headers
// replace those of an earlier failure. If the letter is too large for the topic, the error's details are dropped, and
// then it is compressed, as its producer may have done. The headers that a replay needs are dropped last, with a
// warning.

import {
  errorMessageLengthMax,
  errorStackLengthMax,
  failureHeaders,
  failureHeadersBytesMax,
} from '../../wire/dead-letters.ts'
import { hasCode, invalidRequest } from '../../wire/errors.ts'
import { checkTopicName, type Frame, LogloomError, warn } from '../../wire/index.ts'
import { failureHeaderPrefix } from '../../wire/jobs.ts'
import { isTooLarge, isTransient } from '../base/failures.ts'
import { classTag } from '../base/values.ts'
import type { Connection } from '../connection/connection.ts'
import type { PublishEntry } from '../producer/atomic-batches.ts'
import type { Producer } from '../producer/producer.ts'
import type { Publisher } from '../producer/publish-merger.ts'
import { publishEntry } from '../producer/record-input.ts'
import type { ReadRecord } from '../reader/read-record.ts'
import { originalOf } from './replayed-record.ts'

/** A record as stored in its topic. */
export type RawRecord = Pick<
  ReadRecord<Uint8Array, Uint8Array>,
  'topic' | 'partition' | 'offset' | 'timestamp' | 'key' | 'value' | 'headers'
>

/** Why a record failed, for the added headers. */
export interface FailureInfo {
  readonly group: string
  /** The number of deliveries, if known. */
  readonly deliveryCount?: number
  readonly error: unknown
  readonly isJob?: boolean
}

const causesMax = 8
/** The first of the added headers, which a replay needs. */
const replayHeaderCount = 5
/** How long an opened topic is trusted not to have been deleted and auto-created again. */
const openedMs = 1000

/** The ways to send a dead letter, tried in this order until it fits. */
const sendModes = ['traced', 'plain', 'compressed'] as const
export type SendMode = (typeof sendModes)[number]

/** A job queue has only `send`. */
export type QueueDeadLetters = Pick<DeadLetters, 'send'> &
  Partial<Pick<DeadLetters, 'openExisting'>>

export class DeadLetters {
  readonly #connection: Connection
  readonly #opened = new Map<string, { readonly untilMs: number; readonly done: Promise<void> }>()
  readonly #producer: (mode: SendMode) => Producer

  constructor(connection: Connection, producer: (mode: SendMode) => Producer) {
    this.#connection = connection
    this.#producer = producer
  }

  /** Sends a dead letter. With `ack` (a field of `publish`), the same append acknowledges the original record. */
  async send(
    to: string,
    record: RawRecord,
    failure: FailureInfo,
    ack?: Frame,
    wrap?: (own: Publisher) => Publisher,
  ): Promise<void> {
    const { key, value, timestamp } = record
    const original = originalOf(record)
    const headers = original.headers.filter(([name]) => !name.startsWith(failureHeaderPrefix))
    checkDeadLetterTopic(to, [original.topic])
    const { group, deliveryCount } = failure
    // The topic of a job queue's failures is opened with the queue.
    if (failure.isJob !== true) await this.#openOnce(to, group, original.topic)
    const all = failureHeaders({
      ...original,
      group,
      timestamp,
      deliveryCount,
      ...errorFields(failure.error),
    })
    /** Drops added headers until it fits, but keeps the first `keptMin`. @returns the error if it does not fit */
    const trySend = async (mode: SendMode, count: number, keptMin: number): Promise<unknown> => {
      const producer = this.#producer(mode)
      for (let origin = all.slice(0, count); ; ) {
        const letter = { key, value, headers: [...headers, ...origin] }
        try {
          if (ack === undefined && mode !== 'compressed')
            await producer.send<Uint8Array>(to, letter)
          else
            await producer.sendAtomic(
              [publishEntry(to, letter) as PublishEntry],
              { ...(ack && { ack }) },
              wrap,
            )
          return undefined
        } catch (error) {
          if (!isTooLarge(error)) throw error
          if (origin.length <= keptMin) return error
          const excess = Number(error.details['actual']) - Number(error.details['limit'])
          origin = all.slice(0, Math.max(keptMin, countKept(origin, excess)))
        }
      }
    }
    for (const mode of sendModes) {
      const count = mode === 'plain' ? replayHeaderCount : all.length
      if ((await trySend(mode, count, replayHeaderCount)) === undefined) return
    }
    const error = (await trySend('plain', 0, 0)) && (await trySend('compressed', 0, 0))
    if (error !== undefined) throw error
    const name = `${original.topic}[${original.partition}] ${original.offset}`
    warn(
      `the dead letter of ${name} has no room for its origin, so it cannot be replayed: ` +
        `raise max.message.bytes of ${to} by ${failureHeadersBytesMax}`,
      'LOGLOOM_MISTAKE',
    )
  }

  /** For a member that starts: the topic may have letters that were written without opening it. */
  openExisting(
    topic: string,
    group: string,
    reporter: { warn(kind: string, message: () => string): void },
  ): void {
    this.#open(topic, group).catch((error: unknown) => {
      // The next letter opens it, and the member's other requests report an outage.
      if (isTransient(error) || hasCode(error, ['CONNECTION_CLOSED'])) return
      reporter.warn(
        'deadLetter',
        () => `cannot use ${topic} for dead letters: ${errorMessage(error)}`,
      )
    })
  }

  /**
   * Tells the broker that `topic` holds dead letters, so that its default retention spares them. With `source`, the
   * broker also creates it, if it would auto-create it.
   */
  async #open(topic: string, group: string, source?: string): Promise<void> {
    try {
      await this.#connection.call('openDeadLetters', { topic, group, ...(source && { source }) })
    } catch (error) {
      // A broker of the previous release has no such operation. The next letter tries again.
      if (!hasCode(error, ['UNKNOWN_OP'])) throw error
    }
  }

  /** A burst of letters shares one request. */
  #openOnce(topic: string, group: string, source: string): Promise<void> {
    const nowMs = this.#connection.clock.nowMs()
    for (const [name, { untilMs }] of this.#opened) if (untilMs <= nowMs) this.#opened.delete(name)
    const opened = this.#opened.get(topic)
    if (opened !== undefined) return opened.done
    const done = this.#open(topic, group, source).catch((error: unknown) => {
      this.#opened.delete(topic)
      throw error
    })
    this.#opened.set(topic, { untilMs: nowMs + openedMs, done })
    return done
  }
}

/** The number of headers that are left after dropping the last ones, at least one, until `bytes` are saved. */
function countKept(headers: OriginHeaders, bytes: number): number {
  let kept = headers.length
  for (let left = bytes; kept > 0 && (left > 0 || kept === headers.length); kept--) {
    const [name, value] = headers[kept - 1] as OriginHeaders[number]
    left -= name.length + value.length
  }
  return kept
}

/** @throws INVALID_TOPIC_NAME; INVALID_REQUEST if the dead letters would be consumed again */
export function checkDeadLetterTopic(to: string, topics: readonly string[]): void {
  checkTopicName(to)
  if (!topics.includes(to)) return
  throw invalidRequest(`deadLetter: ${to} is one of the consumed topics`, {
    field: 'deadLetter',
    hint: 'use a separate topic for dead letters',
  })
}

type OriginHeaders = readonly (readonly [string, string])[]

/** What a dead letter stores of an error. */
export function errorFields(error: unknown): { readonly message: string; readonly stack: string } {
  return { message: storedMessage(error), stack: stackWithCauses(error) }
}

/** Describes any value that a handler can throw. */
export function errorMessage(error: unknown): string {
  const message = textOf(() => (error as Error).message)
  if (message !== undefined) return message
  const json = classTag(error) === 'Object' ? textOf(() => JSON.stringify(error)) : undefined
  return json ?? textOf(() => String(error)) ?? Object.prototype.toString.call(error)
}

/** Applications compare and display it, so it has nothing but the error's own message. */
export function storedMessage(error: unknown): string {
  return errorMessage(error).slice(0, errorMessageLengthMax)
}

/** The stack, followed by a line for each cause and each member of an AggregateError. Its length is bounded. */
export function stackWithCauses(error: unknown): string {
  const message = errorMessage(error)
  // The cause of an undecodable record may quote the value.
  const isUndecodable = tryRead(() => error instanceof LogloomError && 'offset' in error.details)
  const chain = new Set(isUndecodable ? [] : [error])
  let causes = ''
  for (const each of chain) {
    const { cause, errors, code } = tryRead(() => linksOf(each)) ?? {}
    for (const next of [cause, ...(errors ?? [])]) {
      if (next !== undefined && next !== null && chain.size <= causesMax) chain.add(next)
    }
    if (each === error) continue
    let text = errorMessage(each).slice(0, errorMessageLengthMax / 4)
    if (code && !text.includes(code)) text = `${text} (${code})`.trimStart()
    // Wrappers often repeat the message of their cause.
    if (!(message + causes).includes(text)) causes += `\ncaused by: ${text}`
  }
  causes = causes.slice(0, errorStackLengthMax / 2)
  return (errorStack(error) ?? '').slice(0, errorStackLengthMax - causes.length) + causes
}

function linksOf(error: unknown) {
  const { cause, errors, code } = error as Readonly<Record<string, unknown>>
  return {
    cause,
    errors: Array.isArray(errors) ? (errors.slice(0, causesMax) as unknown[]) : [],
    code: typeof code === 'string' || typeof code === 'number' ? `${code}` : '',
  }
}

export function errorStack(error: unknown): string | undefined {
  return textOf(() => (error as Error).stack) || undefined
}

function textOf(read: () => unknown): string | undefined {
  const text = tryRead(read)
  return typeof text === 'string' ? text : undefined
}

/** Getters and conversions of a thrown value can throw too. The caller then describes it in another way. */
function tryRead<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch {
    return undefined
  }
}
