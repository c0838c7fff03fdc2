// A handle to a stream: a sequence of values that can be closed and expires (docs/develop/streams.md).

import { invalidRequest } from '../../wire/errors.ts'
import { LogloomError, warn } from '../../wire/index.ts'
import { type StreamDescription, streamLimits, streamTopic } from '../../wire/streams.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import {
  checkOptions,
  type DryRunOption,
  type KnownOptions,
  rejectOptions,
  trueOrFalse,
} from '../base/check-options.ts'
import { isMissingTopic } from '../base/failures.ts'
import { type MaybePromise, mapValue } from '../base/maybe-promise.ts'
import { endWith } from '../base/pending-writes.ts'
import type { Offset } from '../base/positions.ts'
import { randomId } from '../base/random-id.ts'
import { numberOption } from '../base/validate-number.ts'
import { typeName } from '../base/values.ts'
import { uintOf } from '../connection/validate-response.ts'
import type { Readers } from '../reader/read-topics.ts'
import { chunkEncoder, contentTypeFor, encodeValue } from './encoding.ts'
import { Pipe, type StreamSource } from './pipe.ts'
import { type ReadOnlyStream, type StreamReader, StreamReads } from './read-only-stream.ts'
import type {
  StreamBytesOptions,
  StreamCallOptions,
  StreamOptions,
  StreamReadOptions,
} from './stream-options.ts'
import type { StreamWrites, Write } from './stream-writes.ts'
import type { Target } from './target.ts'

/** Options of {@link Stream.create}. */
export interface CreateStreamOptions extends StreamCallOptions {
  /** The stream is deleted after this long without a read or write. Default: 24 hours. `Infinity` keeps it. */
  readonly ttlMs?: number | undefined
  /** What HTTP readers get. Default: by `as`. */
  readonly contentType?: string | undefined
  /** Accepts an existing stream, whatever its options and state. */
  readonly ifNotExists?: boolean | undefined
}

/** Options of {@link Stream.pipeFrom}. */
export interface PipeOptions extends StreamCallOptions {
  /**
   * The reason that readers get if the pipe fails. By default they do not learn the error, which may be confidential.
   */
  readonly reason?: ((error: unknown) => string) | undefined
}

const createOptions: KnownOptions<CreateStreamOptions> = {
  call: 'stream.create',
  names: { ttlMs: true, contentType: true, ifNotExists: [true, false], signal: true },
}
const appendOptions = { call: 'stream.append', names: { key: true } } as const
const pipeOptions: KnownOptions<PipeOptions> = {
  call: 'stream.pipeFrom',
  names: { reason: true, signal: true },
}

const deleteOptions: KnownOptions<StreamCallOptions & DryRunOption> = {
  call: 'stream.delete',
  names: { signal: true, dryRun: trueOrFalse },
}

const ttlMsDefault = 86_400_000
const ttlMsMin = 1000
const reasonDefault = 'the writer stopped with an error'

/**
 * A handle to a stream. Get one from {@link Client.stream}. It holds no resources, so it needs no closing. Once it has
 * created or written to a stream, it never writes to a later one of the same name, except after {@link create}.
 */
export class Stream<V = string, Input = V> implements ReadOnlyStream<V> {
  readonly name: string
  readonly #source: ReadOnlyStream<V>
  readonly #writes: StreamWrites
  readonly #as: NonNullable<StreamOptions['as']>
  #target: Target
  /** The error of an append that was rejected in this tick, which its caller cannot have seen yet. */
  #rejection: { readonly error: unknown } | undefined
  /** The error of the latest write that has failed. It also fails those that are waiting for the codec. */
  #failure: { readonly error: unknown } | undefined
  readonly #topic: string

  /** Use {@link Client.stream} instead. */
  constructor(writes: StreamWrites, readers: Readers, name: string, options: StreamOptions) {
    this.#source = new StreamReads(writes.connection, readers, name, options)
    this.name = name
    this.#topic = streamTopic(name)
    this.#writes = writes
    this.#as = options.as ?? 'text'
    this.#target = { name, topicId: undefined }
  }

  /**
   * Creates the stream, empty and open. Readers can wait on it from then on.
   * @returns false if it existed, with `ifNotExists`
   * @throws TOPIC_EXISTS, QUOTA_EXCEEDED, LIMIT_EXCEEDED
   */
  async create(options: CreateStreamOptions = {}): Promise<boolean> {
    checkOptions(createOptions, options)
    const { contentType = contentTypeFor(this.#as), ifNotExists, signal } = options
    const ttlMs =
      options.ttlMs === Number.POSITIVE_INFINITY
        ? undefined
        : numberOption('ttlMs', options.ttlMs, ttlMsDefault, ttlMsMin, streamLimits.streamTtlMsMax)
    const fields = { stream: this.name, contentType, ttlMs, ifNotExists, requestId: randomId() }
    const { connection } = this.#writes
    const created = connection.call('createStream', withoutUndefined(fields), { signal })
    const response = await endWith(connection.writes?.begin(), created)
    this.#target = { name: this.name, topicId: uintOf(response, 'topicId') }
    return response['created'] === true
  }

  /**
   * Appends a value exactly once. Appends take effect in call order. If one fails, so do those that wait behind it.
   * @param options `key` is the record's key, which a token's grant can fix
   * @returns its offset
   * @throws STREAM_CLOSED, UNKNOWN_TOPIC, MESSAGE_TOO_LARGE; TIMEOUT, after which it may or may not be in the stream
   */
  append(value: Input, options: { readonly key?: string } = {}): Promise<Offset> {
    return this.#writeInOrder(() => {
      checkOptions(appendOptions, options)
      const { key } = options
      if (key !== undefined && typeof key !== 'string')
        throw invalidRequest(`key must be a string, not ${typeName(key)}`, { field: 'key' })
      return mapValue(encodeValue(this.#as, value), bytes => ({ value: bytes, key }))
    }) as Promise<Offset>
  }

  /**
   * Appends all chunks of the source, and then closes the stream. If the source throws, `signal` aborts or the client
   * closes, it fails the stream instead, and rethrows. A text stream also takes chunks of UTF-8, such as a response
   * body. The broker fails the stream if this client dies, or is unreachable for 10 s.
   * @throws STREAM_CLOSED if someone else has closed or failed the stream. The source is then cancelled.
   * @throws LOG_LOST if the log has lost chunks that it had acknowledged
   */
  async pipeFrom(
    source: StreamSource<Input | (Input extends string ? Uint8Array : never)>,
    options: PipeOptions = {},
  ): Promise<void> {
    checkOptions(pipeOptions, options)
    if (options.reason !== undefined && typeof options.reason !== 'function')
      throw invalidRequest(`reason must be a function, not ${typeName(options.reason)}`, {
        field: 'reason',
      })
    return this.#writes.track(this.#pipe(source, options))
  }

  async #pipe(source: StreamSource<unknown>, options: PipeOptions): Promise<void> {
    const { reason = () => reasonDefault, signal } = options
    try {
      await new Pipe(this.#writes, this.#target).run(source, chunkEncoder(this.#as), signal)
    } catch (error) {
      const failing = this.#failAfter(error, reason)
      // After a timeout, it would take as long again.
      if (!(error instanceof LogloomError && error.code === 'TIMEOUT')) await failing
      throw error
    }
  }

  /**
   * Ends the stream after the earlier appends of this handle. Readers finish, and writers get STREAM_CLOSED. It has no
   * effect on a closed stream.
   * @throws UNKNOWN_TOPIC
   */
  close(): Promise<void>
  async close(extra?: unknown): Promise<void> {
    rejectOptions('stream.close', extra)
    await this.#writeInOrder(() => ({ close: { close: 'ended' } }))
  }

  /** Like {@link close}, but readers get STREAM_FAILED with the first 256 characters of `reason`. */
  fail(reason: string): Promise<void>
  async fail(reason: string, extra?: unknown): Promise<void> {
    rejectOptions('stream.fail', extra)
    const close = { close: 'failed', reason: truncateReason(reason) } as const
    const target = this.#target
    const push = (): Promise<number> =>
      new Promise((succeed, fail) => this.#writes.push({ target, close, succeed, fail }))
    await this.#afterCodec(undefined, push)
  }

  /** Deletes the stream, if it exists. Its readers and writers get UNKNOWN_TOPIC. */
  async delete(options: StreamCallOptions & DryRunOption = {}): Promise<void> {
    checkOptions(deleteOptions, options)
    const { signal } = options
    if (options.dryRun) return void (await this.describe({ signal }))
    await endWith(this.#writes.connection.writes?.begin(), this.#delete(signal))
  }

  async #delete(signal: AbortSignal | undefined): Promise<void> {
    // With the id, a retry cannot delete a later stream of this name.
    const topicId = this.#target.topicId ?? (await this.describe({ signal }))?.topicId
    if (topicId === undefined) return
    try {
      await this.#writes.connection.call('deleteStream', { stream: this.name, topicId }, { signal })
    } catch (error) {
      if (!isMissingTopic(error)) throw error
    }
  }

  read(options?: StreamReadOptions): StreamReader<V> {
    return this.#source.read(options)
  }

  readable(options: StreamBytesOptions): ReadableStream<Uint8Array>
  readable(options?: StreamReadOptions): ReadableStream<V>
  readable(options?: StreamReadOptions): ReadableStream<V | Uint8Array> {
    return this.#source.readable(options)
  }

  describe(options?: StreamCallOptions): Promise<StreamDescription | undefined> {
    return this.#source.describe(options)
  }

  /** Fails the stream even if `reason` throws. Never rejects, because the caller needs `cause`. */
  async #failAfter(cause: unknown, reason: (error: unknown) => string): Promise<void> {
    let text = reasonDefault
    try {
      text = reason(cause)
    } catch (error) {
      warn(`the reason for stream ${this.name} threw ${String(error)}`, 'LOGLOOM_MISTAKE')
    }
    try {
      await this.fail(text)
    } catch (error) {
      if (isMissingTopic(error)) return
      this.#writes.heartbeats.reset()
      if (error instanceof LogloomError && error.code === Object(cause).code) return
      warn(`cannot mark stream ${this.name} as failed: ${String(error)}`, 'LOGLOOM_CONNECTION')
    }
  }

  /** A write that is rejected before it is queued also rejects the later ones, so that they do not hide the gap. */
  #writeInOrder(prepare: () => MaybePromise<WriteFields>): Promise<number> {
    if (this.#rejection !== undefined) return Promise.reject(this.#rejection.error)
    const [target, earlier] = [this.#target, this.#failure]
    try {
      return this.#afterCodec(prepare(), take => this.#push(target, take, earlier))
    } catch (error) {
      this.#rejectTick(error)
      // The earlier writes that wait for the codec are not affected.
      const fail = (): Promise<never> => {
        this.#failure = { error }
        return Promise.reject(error)
      }
      return new Promise(resolve => resolve(this.#afterCodec(undefined, fail)))
    }
  }

  #push(target: Target, take: () => WriteFields, earlier: object | undefined): Promise<number> {
    return new Promise((succeed, reject) => {
      const fail = (error: unknown): void => {
        this.#failure = { error }
        reject(error)
      }
      try {
        if (this.#failure !== earlier) throw this.#failure?.error
        this.#writes.push({ target, ...take(), succeed, fail })
      } catch (error) {
        this.#rejectTick(error)
        fail(error)
      }
    })
  }

  #rejectTick(error: unknown): void {
    this.#rejection = { error }
    queueMicrotask(() => (this.#rejection = undefined))
  }

  #afterCodec<F>(
    fields: MaybePromise<F>,
    push: (take: () => F) => Promise<number>,
  ): Promise<number> {
    const { connection, serializing } = this.#writes
    const pushed = serializing.run(this.#topic, fields, push)
    return serializing.mustWait(this.#topic) ? endWith(connection.writes?.begin(), pushed) : pushed
  }
}

type WriteFields = Pick<Write, 'value' | 'key' | 'close'>

/** It drops lone surrogates, which the cut may leave. */
function truncateReason(reason: unknown): string {
  const text = String(reason).slice(0, streamLimits.streamTextLengthMax)
  return text.replace(/\p{Surrogate}/gu, '')
}
