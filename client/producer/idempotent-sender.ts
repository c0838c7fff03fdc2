// Sends the records that have an idempotency key (protocol.md 3.3).
//
// One request is in flight at a time, and is atomic, so the records keep their order through retries and crashes. The
// producer's other records wait in the same queue while it is not empty, and a request waits for the earlier ones.
// A rejected request is resent in halves, so that no record fails because of another.

import { invalidRequest } from '../../wire/errors.ts'
import { type Frame, type HeadersInput, LogloomError, type RecordInput } from '../../wire/index.ts'
import { asLogloomError, notSentError } from '../base/failures.ts'
import { Notifier } from '../base/notifier.ts'
import { type Ack, Outcome, type PendingTicket, sealedAndRetriedOf } from '../base/records.ts'
import { typeName } from '../base/values.ts'
import type { Connection } from '../connection/connection.ts'
import { rowsOf } from '../connection/validate-response.ts'
import { CommandLane } from './command-lane.ts'
import type { ProducerOptions, SendOptions } from './producer-options.ts'
import { hadNoEffect } from './publish-merger.ts'
import { copyInput } from './record-input.ts'
import type { SendWindow } from './send-window.ts'

export interface QueuedRecord {
  readonly topic: string
  readonly record: RecordInput
  readonly options: SendOptions
  readonly ticket: PendingTicket
  /** How many of the headers are the application's. Tracing has added the rest. */
  readonly ownHeaderCount: number
}

interface Entry extends QueuedRecord {
  /** An upper bound on its size in a request. */
  readonly bytes: number
  readonly deadlineMs: number
}

export interface IdempotentSenderOwner {
  readonly connection: Connection
  readonly window: SendWindow
  readonly deliveryTimeoutMs: number
  /** Resolves when the records that the producer has batched itself have settled. */
  flushBatches(): Promise<void>
  /** Returns a record without an idempotency key to the producer. */
  batch(queued: QueuedRecord): void
  reject(queued: QueuedRecord, error: LogloomError): void
  onIdle(): void
}

const requestBytesMax = 512 << 10
/** Allowances for a record's other fields in a request, and for its objects on the heap. */
const fieldsBytes = 160
const heapBytes = 600
const keyCharactersMax = 255

/** Whether the record has an idempotency key. @throws INVALID_REQUEST if the key is invalid, or cannot be applied */
export function hasIdempotencyKey(options: SendOptions, producer: ProducerOptions): boolean {
  const { idempotencyKey: key, expect, partition } = options
  if (key === undefined) return false
  const invalid = (problem: string, hint: string): LogloomError =>
    invalidRequest(`send: idempotencyKey ${problem}`, { field: 'idempotencyKey', hint })
  if (typeof key !== 'string' || key === '' || key.length > keyCharactersMax) {
    const got = typeof key === 'string' ? key.length : typeName(key)
    const problem = `must be a string of 1 to ${keyCharactersMax} characters, got ${got}`
    throw invalid(problem, "use a unique string, such as 'outbox-17'")
  }
  if (expect !== undefined)
    throw invalid('cannot be combined with expect', 'expect alone prevents a second write')
  if (producer.transactionalId !== undefined)
    throw invalid('cannot be combined with transactionalId', 'use another producer')
  if (producer.partitioner !== undefined && partition === undefined)
    throw invalid('cannot be combined with a partitioner', 'pass the partition option to send')
  return true
}

export class IdempotentSender {
  readonly #owner: IdempotentSenderOwner
  readonly #lane: CommandLane
  readonly #progress = new Notifier()
  /** The entries before `#first` have left the queue. */
  #queue: Entry[] = []
  #first = 0
  #addedCount = 0
  #doneCount = 0
  /** Lowered after a rejection, and raised again after each success. */
  #recordsMax = Number.POSITIVE_INFINITY
  #isRunning = false
  #closedBy: LogloomError | undefined

  constructor(owner: IdempotentSenderOwner) {
    this.#owner = owner
    this.#lane = new CommandLane(owner.connection, undefined, 'send', undefined, true)
  }

  get isIdle(): boolean {
    return !this.#isRunning
  }

  add({ topic, record, options, ticket, ownHeaderCount }: QueuedRecord): void {
    const { connection, window, deliveryTimeoutMs } = this.#owner
    const copy = copyInput(record)
    let bytes = fieldsBytes + topic.length + sizeOf(options.idempotencyKey)
    for (const part of [copy.key, copy.value, ...pairsOf(copy.headers).flat()])
      bytes += sizeOf(part)
    const deadlineMs = connection.clock.nowMs() + deliveryTimeoutMs
    const entry = { topic, record: copy, options: { ...options }, ticket, ownHeaderCount }
    this.#queue.push(Object.assign(entry, { bytes, deadlineMs }))
    this.#addedCount++
    window.reserve(bytes + heapBytes)
    if (!this.#isRunning) void this.#run()
  }

  /** Resolves once the current records have settled, or have been returned to the producer. */
  async drained(): Promise<void> {
    const count = this.#addedCount
    while (this.#doneCount < count) await this.#progress.wait()
  }

  close(error: LogloomError): void {
    this.#closedBy = error
    this.#lane.close(error)
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    const owner = this.#owner
    const { connection } = owner
    for (let entry = this.#queue[0]; entry; entry = this.#queue[this.#first]) {
      if (this.#closedBy) this.#fail([entry], this.#closedBy)
      else if (entry.deadlineMs <= connection.clock.nowMs()) {
        const message = `${entry.topic}: not written before the delivery timeout`
        this.#fail([entry], notSentError(message, connection.lastError, !!connection.link))
      } else if (entry.options.idempotencyKey === undefined) {
        owner.batch(entry)
        this.#remove([entry])
      } else {
        await owner.flushBatches()
        await this.#send(this.#nextRequest(entry))
      }
    }
    this.#isRunning = false
    this.#lane.suspend()
    owner.onIdle()
  }

  #nextRequest(first: Entry): readonly Entry[] {
    const { connection, deliveryTimeoutMs } = this.#owner
    const { recordsPerPublishMax = 1000, frameBytesMax = requestBytesMax } = connection.limits ?? {}
    const countMax = Math.min(this.#recordsMax, recordsPerPublishMax >> 1)
    const entries = [first]
    let { bytes } = first
    while (entries.length < countMax) {
      const entry = this.#queue[this.#first + entries.length]
      if (entry?.options.idempotencyKey === undefined) break
      bytes += entry.bytes
      // The records of a request share the first one's deadline.
      const isLate = entry.deadlineMs - first.deadlineMs > deliveryTimeoutMs / 10
      if (isLate || bytes > Math.min(requestBytesMax, frameBytesMax)) break
      entries.push(entry)
    }
    return entries
  }

  async #send(entries: readonly Entry[]): Promise<void> {
    const timeoutMs = (entries[0] as Entry).deadlineMs - this.#owner.connection.clock.nowMs()
    try {
      const request = { records: entries.map(rowOf) }
      const response = await this.#lane.run('publishIdempotent', request, { timeoutMs })
      const results = rowsOf(response, 'results')
      if (results.length !== entries.length)
        throw new LogloomError('BAD_FRAME', 'publishIdempotent: wrong number of results')
      entries.forEach(({ topic, ticket }, i) => {
        const outcome = new Outcome()
        outcome.succeed(parseAck(topic, results[i] as Frame))
        ticket.bind(outcome, 0)
      })
      this.#recordsMax *= 2
      this.#remove(entries)
    } catch (cause) {
      const error = asLogloomError(cause)
      if (entries.length > 1 && error.code !== 'TIMEOUT' && hadNoEffect(error))
        this.#recordsMax = entries.length >> 1
      else this.#fail(entries, withKey(error, entries))
    }
  }

  #fail(entries: readonly Entry[], error: LogloomError): void {
    for (const entry of entries) this.#owner.reject(entry, error)
    this.#remove(entries)
  }

  /** Removes the first entries. */
  #remove(entries: readonly Entry[]): void {
    this.#first += entries.length
    this.#doneCount += entries.length
    if (2 * this.#first >= this.#queue.length) {
      this.#queue = this.#queue.slice(this.#first)
      this.#first = 0
    }
    this.#owner.window.release(entries.reduce((sum, { bytes }) => sum + bytes + heapBytes, 0))
    this.#progress.notify()
  }
}

export const pairsOf = (
  headers: HeadersInput = [],
): readonly (readonly [string, string | Uint8Array])[] =>
  Array.isArray(headers) ? headers : Object.entries(headers)

/** A UTF-16 code unit takes at most three bytes. */
const sizeOf = (part: string | Uint8Array | null | undefined): number =>
  6 + (typeof part === 'string' ? 3 : 1) * (part?.length ?? 0)

function rowOf({ topic, record, options, ownHeaderCount }: Entry): Frame {
  const { idempotencyKey, partition } = options
  const pairs = pairsOf(record.headers)
  return {
    topic,
    idempotencyKey,
    ...record,
    ...(partition !== undefined && { partition }),
    ...(pairs.length > ownHeaderCount && {
      headers: pairs.slice(0, ownHeaderCount),
      traceHeaders: pairs.slice(ownHeaderCount),
    }),
  }
}

function parseAck(topic: string, result: Frame): Ack {
  const { partition = -1, offset = -1, lsn = -1, timestamp = -1, replayed } = result
  const ack = { topic, partition, offset, lsn, timestamp, ...sealedAndRetriedOf(result) } as Ack
  return replayed === true ? { ...ack, replayed } : ack
}

function withKey(error: LogloomError, [first]: readonly Entry[]): LogloomError {
  if (error.code !== 'IDEMPOTENCY_KEY_REUSED') return error
  const message = `${error.message}: ${first?.options.idempotencyKey}`
  return new LogloomError(error.code, message, error.details, { hint: error.hint })
}
