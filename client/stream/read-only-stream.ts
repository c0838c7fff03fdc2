// The reading side of a stream. It is separate from the writing side, so that the read-only client does not bundle
// that.

import { invalidRequest } from '../../wire/errors.ts'
import { type StreamDescription, streamTopic } from '../../wire/streams.ts'
import { checkOptions, signalOnly } from '../base/check-options.ts'
import { isMissingTopic } from '../base/failures.ts'
import { isResumeToken, parseResumeToken } from '../base/positions.ts'
import type { Connection } from '../connection/connection.ts'
import type { ReadRecord } from '../reader/read-record.ts'
import type { Readers } from '../reader/read-topics.ts'
import type { Reader } from '../reader/reader.ts'
import {
  formatOf,
  readableTopic,
  type StreamBytesOptions,
  type StreamCallOptions,
  type StreamOptions,
  type StreamReadOptions,
  streamReadOptions,
} from './stream-options.ts'

/** A record of a stream. It always has a value. */
export type StreamRecord<V> = ReadRecord<V> & { readonly value: V }

/** A {@link Reader} of a stream. */
export type StreamReader<V> = AsyncIterable<StreamRecord<V>> &
  Pick<Reader<V>, 'batches' | 'opened' | 'close' | typeof Symbol.asyncDispose>

/** A handle to a stream that can only read it. Get one from {@link ReadClient.stream}. */
export interface ReadOnlyStream<V = string> {
  readonly name: string
  /**
   * Reads the records from the beginning, waits for new ones, and resumes across reconnects. Without `until` or
   * `limit`, the loop ends without an error only if the stream has ended.
   * @throws during iteration: UNKNOWN_TOPIC if the stream is missing or expires; STREAM_FAILED after its last record
   */
  read(options?: StreamReadOptions): StreamReader<V>
  /** The stored bytes, as the body of a `Response` needs them. The values are not delimited. */
  readable(options: StreamBytesOptions): ReadableStream<Uint8Array>
  /** Like {@link read}, as a `ReadableStream` of the values. Cancelling it stops only this read. */
  readable(options?: StreamReadOptions): ReadableStream<V>
  /** Resolves with undefined if the stream does not exist. It does not restart the TTL. */
  describe(options?: StreamCallOptions): Promise<StreamDescription | undefined>
}

export class StreamReads<V> implements ReadOnlyStream<V> {
  readonly name: string
  readonly #connection: Connection
  readonly #readers: Readers
  readonly #as: ReturnType<typeof formatOf>

  constructor(connection: Connection, readers: Readers, name: string, options: StreamOptions) {
    this.#as = formatOf(name, options)
    this.name = name
    this.#connection = connection
    this.#readers = readers
  }

  read(options: StreamReadOptions = {}): StreamReader<V> {
    return this.#open(options, this.#as)
  }

  #open(options: StreamReadOptions, as: ReturnType<typeof formatOf>): StreamReader<V> {
    checkOptions(streamReadOptions, options)
    const { from = 'beginning', onGap } = options
    const topic = streamTopic(this.name)
    const isToken = typeof from === 'string' && isResumeToken(from)
    if (isToken && !parseResumeToken(from).some(each => each.topic === topic))
      throw invalidRequest(`the resume token ${from} is not from stream ${this.name}`)
    // A power failure would otherwise leave a hole with only a warning.
    const onLost = onGap === undefined ? 'error' : 'skip'
    const settings = { ...options, from, onLost, partition: 0 } as const
    const reader = this.#readers.open(readableTopic(this.name, as), settings)
    return reader as unknown as StreamReader<V>
  }

  readable(options: StreamBytesOptions): ReadableStream<Uint8Array>
  readable(options?: StreamReadOptions): ReadableStream<V>
  readable(options: Partial<StreamBytesOptions> = {}): ReadableStream<V | Uint8Array> {
    const { as, ...rest } = options
    const reader = as === 'bytes' ? this.#open(rest, as) : this.read(options)
    const records = reader[Symbol.asyncIterator]()
    let isCancelled = false
    const pull = async (controller: ReadableStreamDefaultController<V>): Promise<void> => {
      const next = await records.next()
      if (isCancelled) return
      if (next.done === true) controller.close()
      else controller.enqueue(next.value.value)
    }
    const cancel = (): Promise<void> => {
      isCancelled = true
      return reader.close()
    }
    return new ReadableStream<V>({ pull, cancel }, { highWaterMark: 0 })
  }

  async describe(options: StreamCallOptions = {}): Promise<StreamDescription | undefined> {
    checkOptions(signalOnly('stream.describe'), options)
    const { signal } = options
    try {
      const response = await this.#connection.call(
        'describeStream',
        { stream: this.name },
        { signal },
      )
      const { id: _, throttleMs: __, ...description } = response
      return description as unknown as StreamDescription
    } catch (error) {
      if (isMissingTopic(error)) return undefined
      throw error
    }
  }
}
