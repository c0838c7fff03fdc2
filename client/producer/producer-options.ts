// Producer options and their defaults. The names are Kafka's, in camelCase.
//
// The defaults follow Kafka 4 (KIP-1030): a linger of up to 5 ms, idempotence, and `acks: 'all'`.

import { invalidRequest } from '../../wire/errors.ts'
import { type Codec, LogloomError, supportedCodecs } from '../../wire/index.ts'
import { checkOptions, checkSelector, type KnownOptions } from '../base/check-options.ts'
import type { PartitionOffset, TopicPartition } from '../base/positions.ts'
import type { OutgoingRecord } from '../base/records.ts'
import type { PlainValue, Topic, WithTypedTopic } from '../base/topic.ts'
import { numberOption } from '../base/validate-number.ts'
import { unsupportedSendOptions } from './unsupported-options.ts'

/** Chooses a partition in `[0, partitions)`; `key` is null for records without a key. */
export type Partitioner = (topic: string, key: Uint8Array | null, partitions: number) => number

/** Options of {@link Client.producer}. */
export interface ProducerOptions {
  /** When a record counts as written. With 0 there is no response, so losses are silent. Default: `'all'`. */
  readonly acks?: 'all' | -1 | 0 | 1 | undefined
  /**
   * How long a batch waits for more records, in ms. By default it waits for at most 5 ms, and not at all if no request
   * is in flight and acks take at most 10 ms.
   */
  readonly lingerMs?: number | undefined
  /** A batch is sent without lingering once it reaches this size in bytes. Default: 65536. */
  readonly batchSize?: number | undefined
  /**
   * The size of the producer's buffer, like Kafka's `buffer.memory`. When unacknowledged records, including the
   * per-record overhead of `send`, take this much, `send` and {@link Producer.ready} apply backpressure. Default: 32
   * MiB.
   */
  readonly maxInflightBytes?: number | undefined
  /** How long `send` and `ready` wait for buffer space, in ms. Default: 60000. */
  readonly maxBlockMs?: number | undefined
  /**
   * How long a record may take to be acknowledged, including retries, in ms. The time starts when the record enters the
   * buffer, or for an atomic batch when `sendBatch` is called. Default: the client's `deliveryTimeoutMs`.
   */
  readonly deliveryTimeoutMs?: number | undefined
  /** The compression codec for batches. Default: `none`. */
  readonly compressionType?: Codec | undefined
  /** Prevents retries from duplicating or reordering records. Default: true. Always off with `acks: 0`. */
  readonly enableIdempotence?: boolean | undefined
  /**
   * A new producer with the same transactional ID fences all earlier ones, even across restarts. They fail with
   * PRODUCER_FENCED.
   */
  readonly transactionalId?: string | undefined
  /** The maximum batch size in bytes. Default: the broker's limit. */
  readonly maxRequestSize?: number | undefined
  /** Chooses each record's partition. Default: murmur2 of the key, and sticky round-robin for keyless records. */
  readonly partitioner?: Partitioner | undefined
  /**
   * Reports failed records, for callers that do not keep tickets. It is called once per failed batch, or once for a
   * record that never reached a batch. If it throws, `flush` or `close` reports the records, as they do without it.
   */
  readonly onRejected?: ((error: LogloomError, batch: RejectedBatch) => void) | undefined
}

export const producerOptions: KnownOptions<ProducerOptions> = {
  call: 'producer',
  names: {
    acks: true,
    lingerMs: true,
    batchSize: true,
    maxInflightBytes: true,
    maxBlockMs: true,
    deliveryTimeoutMs: true,
    compressionType: true,
    enableIdempotence: [true, false],
    transactionalId: true,
    maxRequestSize: true,
    partitioner: true,
    onRejected: true,
  },
  aliases: {
    compression: 'compressionType',
    codec: 'compressionType',
    idempotent: 'enableIdempotence',
    idempotence: 'enableIdempotence',
    timeout: 'deliveryTimeoutMs',
    createpartitioner: 'partitioner',
  },
}

/** The records that failed together. `partition` is −1 if none had been chosen yet. */
export interface RejectedBatch extends TopicPartition {
  readonly count: number
}

export interface SendOptions {
  /** The partition to write to. Default: chosen by the partitioner. */
  readonly partition?: number | undefined
  /**
   * Makes the write conditional on the partition's next offset being `offset`. Otherwise it fails with OFFSET_CONFLICT,
   * whose details give `expected` and `actual`.
   */
  readonly expect?: { readonly offset: number }
  /**
   * Makes it safe to send the record again, even from another process: the broker writes it once for as long as it
   * remembers the key. The key has 1 to 255 characters, and follows the rules of HTTP's `Idempotency-Key`. Reusing it
   * for another record fails with IDEMPOTENCY_KEY_REUSED.
   */
  readonly idempotencyKey?: string | undefined
  /** Aborts the wait for the ack. A record that is already in a batch may still be written. */
  readonly signal?: AbortSignal | undefined
}

export const sendOptions: KnownOptions<SendOptions> = {
  call: 'send',
  names: { partition: true, expect: true, idempotencyKey: true, signal: true },
  selectors: ['expect', 'idempotencyKey'],
  unsupported: unsupportedSendOptions,
}

const expectFields: KnownOptions = { call: 'send: expect', names: { offset: true } }

/** @throws INVALID_REQUEST */
export function checkSendOptions(options: SendOptions): void {
  checkOptions(sendOptions, options)
  if (options.expect === undefined) return
  checkOptions(expectFields, options.expect)
  checkSelector(expectFields.call, 'offset', options.expect.offset)
}

/** A record and its destination, for {@link Producer.sendBatch}. */
export type BatchEntry<T, Output = T> =
  | (OutgoingRecord<T> & { readonly topic: Topic<Output, T>; readonly partition?: number })
  | (OutgoingRecord<PlainValue> & { readonly topic: string; readonly partition?: number })

export interface SendBatchOptions {
  /** Writes all records or none, as one log entry. They must fit in one request. Default: false. */
  readonly atomic?: boolean | undefined
  /**
   * With `atomic`, the expected next offset of each listed partition. If any differs, nothing is written and the call
   * fails with OFFSET_CONFLICT.
   */
  readonly expect?: readonly WithTypedTopic<PartitionOffset, 'topic'>[]
  /** With `atomic`, consumer offsets to commit together with the records. Prefer {@link Client.transaction}. */
  readonly commit?: Readonly<Record<string, unknown>>
  /** With `atomic`, queue acknowledgments to apply with the records. Prefer {@link Client.transaction}. */
  readonly ack?: Readonly<Record<string, unknown>>
  readonly signal?: AbortSignal | undefined
}

export const sendBatchOptions: KnownOptions<SendBatchOptions> = {
  call: 'sendBatch',
  names: { atomic: [true, false], expect: true, commit: true, ack: true, signal: true },
  selectors: ['expect'],
  unsupported: [...unsupportedSendOptions, [/^(partition|topic)$/, 'set it in each entry']],
}

export interface ProducerSettings {
  readonly acks: -1 | 0 | 1
  readonly lingerMs: number
  readonly batchSize: number
  readonly maxInflightBytes: number
  readonly maxBlockMs: number
  readonly deliveryTimeoutMs: number
  readonly codec: Codec
  readonly idempotent: boolean
  readonly maxRequestSize: number
  readonly partitioner: Partitioner | undefined
}

/** Validates options and applies defaults. @throws INVALID_REQUEST, UNSUPPORTED_CODEC */
export function producerSettings(o: ProducerOptions, deliveryTimeoutMs: number): ProducerSettings {
  const acks = o.acks ?? 'all'
  if (acks !== 'all' && acks !== -1 && acks !== 0 && acks !== 1) {
    throw invalidRequest(`acks must be 'all', -1, 1 or 0, not ${String(acks)}`)
  }
  const codec = o.compressionType ?? 'none'
  if (!supportedCodecs.includes(codec)) {
    const known = supportedCodecs.join(', ')
    throw new LogloomError(
      'UNSUPPORTED_CODEC',
      `compressionType ${codec}: this runtime supports only ${known}`,
    )
  }
  return {
    acks: acks === 'all' ? -1 : acks,
    lingerMs: numberOption('lingerMs', o.lingerMs, 5, 0),
    batchSize: numberOption('batchSize', o.batchSize, 65_536, 1),
    maxInflightBytes: numberOption('maxInflightBytes', o.maxInflightBytes, 32 << 20, 1),
    maxBlockMs: numberOption('maxBlockMs', o.maxBlockMs, 60_000, 0),
    deliveryTimeoutMs: numberOption('deliveryTimeoutMs', o.deliveryTimeoutMs, deliveryTimeoutMs, 1),
    codec,
    idempotent: o.enableIdempotence !== false && acks !== 0,
    maxRequestSize: numberOption('maxRequestSize', o.maxRequestSize, Number.MAX_SAFE_INTEGER, 1),
    partitioner: o.partitioner,
  }
}
