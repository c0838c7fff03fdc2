// The options of streams, and the codec for their values.

import { invalidRequest } from '../../wire/errors.ts'
import { checkStreamName, streamTopic } from '../../wire/streams.ts'
import { parseJson } from '../../wire/text/parse-json.ts'
import { checkOptions, type KnownOptions } from '../base/check-options.ts'
import type { Topic } from '../base/topic.ts'
import type { ReadAs, ReadableTopic } from '../reader/decoder.ts'
import type { ReadOptions } from '../reader/read-options.ts'

/** Options of {@link Client.stream}. */
export interface StreamOptions {
  /**
   * How to encode and decode values: as UTF-8, JSON or bytes, or with the codec or schema of a typed topic, whose name
   * is not used. Default: `'text'`.
   */
  readonly as?: ReadAs | Pick<Topic<unknown, never>, 'serialize' | 'deserialize'>
}

/** Options of {@link Stream.read}. `from` defaults to `'beginning'`. */
export type StreamReadOptions = Pick<
  ReadOptions,
  'from' | 'until' | 'limit' | 'maxBytes' | 'signal' | 'onRetry' | 'onGap' | 'onInvalid'
>

/** Options of {@link Stream.readable} for the stored bytes, whatever the format of the handle. */
export type StreamBytesOptions = StreamReadOptions & { readonly as: 'bytes' }

export interface StreamCallOptions {
  readonly signal?: AbortSignal | undefined
}

const streamOptions: KnownOptions<StreamOptions> = {
  call: 'stream',
  names: { as: ['text', 'json', 'bytes'] },
}

export const streamReadOptions: KnownOptions<StreamReadOptions> = {
  call: 'stream.read',
  names: {
    from: true,
    until: true,
    limit: true,
    maxBytes: true,
    signal: true,
    onRetry: true,
    onGap: true,
    onInvalid: ['error', 'skip'],
  },
}

/** @throws INVALID_TOPIC_NAME, INVALID_REQUEST */
export function formatOf(name: string, options: StreamOptions): NonNullable<StreamOptions['as']> {
  checkStreamName(name)
  checkOptions(streamOptions, options)
  return options.as ?? 'text'
}

/** For one read: it decodes text across values, because an HTTP client may split a character between two. */
export function readableTopic(name: string, as: NonNullable<StreamOptions['as']>): ReadableTopic {
  const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
  const decoders = {
    text: (bytes: Uint8Array) => utf8.decode(bytes, { stream: true }),
    json: (bytes: Uint8Array): unknown => parseJson(utf8.decode(bytes), bytes),
    // A view would keep the received message in memory.
    bytes: (bytes: Uint8Array) => bytes.slice(),
  }
  const end = (): void => {
    try {
      utf8.decode()
    } catch (cause) {
      throw invalidRequest(`stream ${name} ends inside a character`, {
        cause,
        hint: "use as: 'bytes'",
      })
    }
  }
  return {
    name: streamTopic(name),
    end,
    deserialize: typeof as === 'string' ? decoders[as] : as.deserialize,
  }
}
