// A client's `read` method, and the set of readers to close with the client.
//
// This is separate from Client so that the read-only client does not bundle the producer.

import { checkOptions } from '../base/check-options.ts'
import { closedError } from '../base/failures.ts'
import { type Topic, topicName } from '../base/topic.ts'
import type { Connection } from '../connection/connection.ts'
import type { MetadataCache } from '../connection/metadata-cache.ts'
import { decoderOf, type ReadableTopic } from './decoder.ts'
import { type ReadOptions, readOptions, readSettings } from './read-options.ts'
import { Reader } from './reader.ts'

/**
 * Reads one or more topics without a consumer group. By default it returns only new records (`from: 'end'`). Reading
 * starts when the first record is requested.
 *
 * Values are decoded by the typed topic's codec, or according to `as`, which defaults to text. With `as: 'json'` you
 * can state the value type, which is not checked at run time: `read<Order>('orders', { as: 'json' })`.
 * @throws INVALID_REQUEST for invalid options, CONNECTION_CLOSED; during iteration, OFFSET_TRIMMED, LOG_LOST,
 * BATCH_CORRUPT, UNKNOWN_TOPIC
 */
export interface ReadTopics {
  (
    topics: string | readonly string[],
    options: ReadOptions & { readonly as: 'bytes'; readonly keyAs: 'text' },
  ): Reader<Uint8Array>
  (
    topics: string | readonly string[],
    options: ReadOptions & { readonly as: 'bytes' },
  ): Reader<Uint8Array, Uint8Array>
  <T = unknown>(
    topics: string | readonly string[],
    options: ReadOptions & { readonly as: 'json'; readonly keyAs: 'bytes' },
  ): Reader<T, Uint8Array>
  (
    topics: string | readonly string[],
    options: ReadOptions & { readonly as?: 'text'; readonly keyAs: 'bytes' },
  ): Reader<string, Uint8Array>
  <T>(
    topics: Topic<T> | readonly Topic<T>[],
    options: ReadOptions & { readonly keyAs: 'bytes' },
  ): Reader<T, Uint8Array>
  <T = unknown>(
    topics: string | readonly string[],
    options: ReadOptions & { readonly as: 'json' },
  ): Reader<T>
  (
    topics: string | readonly string[],
    options?: ReadOptions & { readonly as?: 'text' },
  ): Reader<string>
  <T>(topics: Topic<T> | readonly Topic<T>[], options?: ReadOptions): Reader<T>
}

/** The readers of one client. */
export class Readers {
  readonly #connection: Connection
  readonly #metadata: MetadataCache | undefined
  readonly #open = new Set<Reader<never, never>>()

  /** `metadata` is the cache of the client's producers, if it can have any. */
  constructor(connection: Connection, metadata?: MetadataCache) {
    this.#connection = connection
    this.#metadata = metadata
  }

  readonly read = ((topics: ReadableTopic, options?: ReadOptions) => {
    checkOptions(readOptions, options ?? {})
    return this.open(topics, options ?? {})
  }) as ReadTopics

  /** Like `read`, for a caller that has checked the options. */
  open(
    topics: ReadableTopic | readonly ReadableTopic[],
    options: ReadOptions,
  ): Reader<never, never> {
    if (this.#connection.closedBy) throw this.#connection.closedBy
    const list = Array.isArray(topics)
      ? (topics as readonly ReadableTopic[])
      : [topics as ReadableTopic]
    const decoders = new Map(list.map(topic => [topicName(topic), decoderOf(topic, options)]))
    const settings = readSettings([...decoders.keys()], options)
    const reader = new Reader<never, never>(this.#connection, this.#metadata, settings, decoders, {
      signal: options.signal,
      tracing: this.#connection.tracing,
      onClosed: closed => this.#open.delete(closed),
    })
    this.#open.add(reader)
    return reader
  }

  /** Closes the open readers. */
  async close(): Promise<void> {
    const reason = closedError('client')
    await Promise.all([...this.#open].map(reader => reader.closeEarly(reason)))
  }
}
