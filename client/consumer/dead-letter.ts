// Writes records that could not be processed to a dead-letter topic, with KIP-1191 headers that give their origin and
// the error.
//
// The key, value and headers are the original bytes, regardless of how they were decoded. A record is dead-lettered
// before it counts as processed, so none is lost, but a crash in between can write it twice. The added headers
// replace those of an earlier failure. If the letter is too large for the topic, the error's details are dropped, and
// then it is compressed, as its producer may have done. The headers that a replay needs are dropped last, with a
// warning. An auto-created dead-letter topic gets the `max.message.bytes` of the record's topic, and room for them.

import { invalidRequest } from '../../wire/errors.ts'
import { checkTopicName, type Frame, LogloomError, warn } from '../../wire/index.ts'
import { failureHeaderPrefix } from '../../wire/jobs.ts'
import { ifMissing, isMissingTopic, isTooLarge } from '../base/failures.ts'
import type { PartitionOffset } from '../base/positions.ts'
import { classTag } from '../base/values.ts'
import type { Connection } from '../connection/connection.ts'
import { type MetadataCache, messageBytesOf } from '../connection/metadata-cache.ts'
import type { Producer } from '../producer/producer.ts'
import type { Publisher } from '../producer/publish-merger.ts'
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
}

const messageLengthMax = 1024
const causesMax = 8
const stackLengthMax = 4096
/** The first of the added headers, which a replay needs. */
const replayHeaderCount = 5
/** The size of the added headers, unless an error has much text that is not ASCII. */
const addedBytesMax = 8192

/** The ways to send a dead letter, tried in this order until it fits. */
const sendModes = ['traced', 'plain', 'compressed'] as const
export type SendMode = (typeof sendModes)[number]

export class DeadLetters {
  readonly #connection: Connection
  readonly #metadata: MetadataCache
  readonly #producer: (mode: SendMode) => Producer

  constructor(
    connection: Connection,
    metadata: MetadataCache,
    producer: (mode: SendMode) => Producer,
  ) {
    this.#connection = connection
    this.#metadata = metadata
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
    await this.#createLike(to, original.topic)
    const all = originHeaders(original, timestamp, failure)
    /** Drops added headers until it fits, but keeps the first `keptMin`. @returns the error if it does not fit */
    const trySend = async (mode: SendMode, count: number, keptMin: number): Promise<unknown> => {
      const producer = this.#producer(mode)
      for (let origin = all.slice(0, count); ; ) {
        const letter = { key, value, headers: [...headers, ...origin] }
        try {
          if (ack === undefined && mode !== 'compressed')
            await producer.send<Uint8Array>(to, letter)
          else await producer.sendAtomic([{ topic: to, ...letter }], { ...(ack && { ack }) }, wrap)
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
        `raise max.message.bytes of ${to} by ${addedBytesMax}`,
      'LOGLOOM_MISTAKE',
    )
  }

  /** If the broker would auto-create `topic`, creates it with room for the dead letters of `like`. */
  async #createLike(topic: string, like: string): Promise<void> {
    const metadata = this.#metadata
    try {
      await metadata.load(topic)
    } catch (error) {
      // The write that follows reports other errors.
      if (!isMissingTopic(error) || error.details['autoCreate'] !== true) return
      const source = await this.#connection
        .call('describeTopic', { topic: like, brief: true })
        .catch(ifMissing({}))
      const bytesMax = Math.min(messageBytesOf(source) + addedBytesMax, metadata.anyBatchBytesMax)
      if (!(bytesMax > metadata.batchBytesMax(topic))) return
      const config = { 'max.message.bytes': String(bytesMax) }
      await this.#connection.call('createTopic', { topic, config, ifNotExists: true })
    }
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

/** The most important headers first. */
function originHeaders(
  { topic, partition, offset }: PartitionOffset,
  timestamp: number,
  { group, deliveryCount, error }: FailureInfo,
): OriginHeaders {
  const stack = stackWithCauses(error)
  return [
    ['__dlq.errors.topic', topic],
    ['__dlq.errors.partition', String(partition)],
    ['__dlq.errors.offset', String(offset)],
    ['__dlq.errors.group', group],
    ['__dlq.errors.timestamp', String(timestamp)],
    ...(deliveryCount === undefined
      ? []
      : [['__dlq.errors.delivery.count', String(deliveryCount)] as const]),
    ['__dlq.errors.message', storedMessage(error)],
    ...(stack === '' ? [] : [['__dlq.errors.stack', stack] as const]),
  ]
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
  return errorMessage(error).slice(0, messageLengthMax)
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
    let text = errorMessage(each).slice(0, messageLengthMax / 4)
    if (code && !text.includes(code)) text = `${text} (${code})`.trimStart()
    // Wrappers often repeat the message of their cause.
    if (!(message + causes).includes(text)) causes += `\ncaused by: ${text}`
  }
  causes = causes.slice(0, stackLengthMax / 2)
  return (errorStack(error) ?? '').slice(0, stackLengthMax - causes.length) + causes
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
