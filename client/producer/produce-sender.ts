// Sends a producer's batches, and joins the small ones of one turn into a `produceMany` (protocol.md 4.3).
//
// Guarantees: batches reach the socket in the order of the calls, and each gets a response or an error of its own, as
// from `produce`. Lanes, sequence numbers and retries therefore do not know about joining.

import { allocate } from '#platform'
import { Joiner } from '../../wire/async/joiner.ts'
import { type Frame, LogloomError, wireLimits } from '../../wire/index.ts'
import { zeroCopyField } from '../../wire/transport/channel.ts'
import { type ClientClock, sleep } from '../base/clock.ts'
import type { Link } from '../connection/link.ts'
import { rowsOf, uintAt, wireErrorOf } from '../connection/validate-response.ts'

/** The fields of a `produce`. */
export interface ProduceFields {
  readonly topic: string
  readonly partition: number
  readonly batch: Uint8Array
  readonly partitions: number | undefined
  readonly expectOffset: number | undefined
}

export interface SenderOptions {
  readonly acks: number
  readonly requestTimeoutMs: number
  readonly clock: ClientClock
  /** Whether the broker may create a missing topic. */
  readonly autoCreate: boolean
  /** Whether a write to the topic has succeeded. */
  readonly hasAck: (topic: string) => boolean
  /** Called when a request has completed, with its latency if it got a response. Never called with `acks: 0`. */
  readonly onCompleted: (latencyMs: number | undefined) => void
}

interface Queued {
  readonly fields: ProduceFields
  readonly resolve: (response: Frame) => void
  readonly reject: (error: unknown) => void
}

/** Larger batches are sent alone, without a copy. */
const joinedBatchBytesMax = 16 << 10
/** The default `batchSize`, so that a joined request occupies a slow link no longer than a full batch. */
const joinedBytesMax = 64 << 10
/** Upper bound on a batch's fields in the frame, besides the topic name. */
const fieldBytesMax = 64
/** The only flow control with `acks: 0`: sends wait while the socket buffers more than this. */
const unackedBufferBytesMax = 1 << 20

export class ProduceSender {
  /** Requests that await a response. */
  inFlight = 0
  readonly #options: SenderOptions
  readonly #joiner = new Joiner<Queued>(queue => this.#sendJoined(queue))
  #queuedBytes = 0
  #link: Link | undefined

  constructor(options: SenderOptions) {
    this.#options = options
  }

  /** Resolves with the response to a `produce`. The batch must not change until then. */
  send(link: Link, fields: ProduceFields): Promise<Frame> {
    const { length } = fields.batch
    const bytes = length + fields.topic.length + fieldBytesMax
    const isAlone = length > joinedBatchBytesMax || fields.expectOffset !== undefined
    const isFull =
      this.#joiner.waiting.length === wireLimits.batchesPerProduceMax ||
      this.#queuedBytes + bytes > Math.min(joinedBytesMax, link.limits.frameBytesMax / 2)
    if (isAlone || isFull || link !== this.#link || !this.#mayJoin(fields.topic))
      this.#joiner.flush()
    if (isAlone) return this.#produce(link, fields)
    this.#link = link
    this.#queuedBytes += bytes
    return new Promise((resolve, reject) => this.#joiner.add({ fields, resolve, reject }))
  }

  /** The broker may have to look up or create a new topic, which would delay the response for the others. */
  #mayJoin(topic: string): boolean {
    const { acks, hasAck } = this.#options
    const last = this.#joiner.waiting.at(-1)?.fields.topic ?? topic
    return last === topic || acks === 0 || (hasAck(last) && hasAck(topic))
  }

  #sendJoined(queue: readonly Queued[]): void {
    const first = queue[0] as Queued
    const link = this.#link as Link
    this.#queuedBytes = 0
    if (queue.length === 1) this.#produce(link, first.fields).then(first.resolve, first.reject)
    else
      this.#request(link, 'produceMany', join(queue), 'batches')
        .then(response => this.#settle(queue, response))
        .catch((error: unknown) => {
          for (const { reject } of queue) reject(error)
        })
  }

  #produce(link: Link, fields: ProduceFields): Promise<Frame> {
    const { topic, partition, batch, partitions, expectOffset } = fields
    const frame: Frame = { topic, partition, batch }
    if (expectOffset !== undefined) frame['expect'] = { offset: expectOffset }
    if (partitions !== undefined) frame['partitions'] = partitions
    return this.#request(link, 'produce', frame, 'batch')
  }

  async #request(link: Link, op: string, frame: Frame, batchField: string): Promise<Frame> {
    const { acks, clock, requestTimeoutMs: timeoutMs, onCompleted } = this.#options
    const { channel } = link
    frame['acks'] = acks
    if (!this.#options.autoCreate) frame['autoCreate'] = false
    if (acks === 0) {
      channel.send({ op, id: 0, ...frame })
      // Browsers have no event for a drained socket, so this polls.
      while (channel.bufferedAmount > unackedBufferBytesMax && !channel.isClosed)
        await sleep(clock, 2)
      return {}
    }
    const sentMs = clock.nowMs()
    let latencyMs: number | undefined
    this.inFlight++
    try {
      const response = await channel.request(op, frame, {
        timeoutMs,
        packChunks: zeroCopyField(batchField),
      })
      latencyMs = clock.nowMs() - sentMs
      return response
    } finally {
      this.inFlight--
      onCompleted(latencyMs)
    }
  }

  /** @throws OUTCOME_UNKNOWN if the response is malformed, because the batches may have been written */
  #settle(queue: readonly Queued[], response: Frame): void {
    if (this.#options.acks === 0) {
      for (const { resolve } of queue) resolve(response)
      return
    }
    try {
      const results = rowsOf(response, 'results')
      let result: Frame = {}
      let next = 0
      queue.forEach(({ resolve, reject }, i) => {
        if (results[next]?.['from'] === i) result = results[next++] as Frame
        const { error, lsn, timestamp, sealedAndRetried } = result
        if (error !== undefined) reject(LogloomError.fromWire(wireErrorOf(result)))
        else resolve({ offset: uintAt(response, 'offsets', i), lsn, timestamp, sealedAndRetried })
      })
    } catch (cause) {
      throw new LogloomError('OUTCOME_UNKNOWN', (cause as Error).message, {}, { cause })
    }
  }
}

/** The fields of a `produceMany`. Consecutive batches with the same topic and partition count share a row. */
function join(queue: readonly Queued[]): Frame {
  const batches = allocate(queue.reduce((sum, { fields }) => sum + fields.batch.length, 0))
  const topics: { topic: string; partitions: number | undefined; to: number[] }[] = []
  let at = 0
  for (const { fields } of queue) {
    const { topic, partition, partitions, batch } = fields
    const row = topics.at(-1)
    if (row?.topic === topic && row.partitions === partitions) row.to.push(partition)
    else topics.push({ topic, partitions, to: [partition] })
    batches.set(batch, at)
    at += batch.length
  }
  return { topics, batches }
}
