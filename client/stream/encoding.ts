// Encodes the values of a stream. What would not read back equal is an error.

import { invalidRequest } from '../../wire/errors.ts'
import { type MaybePromise, mapValue } from '../base/maybe-promise.ts'
import { bytesOf } from '../base/plain-bytes.ts'
import { stringifyStrict } from '../base/stringify.ts'
import { hasSchema, type Topic } from '../base/topic.ts'
import { typeName } from '../base/values.ts'
import type { ChunkEncoder } from './pipe.ts'
import type { StreamOptions } from './stream-options.ts'

type Format = NonNullable<StreamOptions['as']>

const utf8 = new TextEncoder()

export function contentTypeFor(as: Format): string {
  if (as === 'text') return 'text/plain; charset=utf-8'
  const isJson =
    typeof as === 'string'
      ? as === 'json'
      : as.serialize === stringifyStrict || hasSchema(as as Topic<unknown, never>)
  return isJson ? 'application/json' : 'application/octet-stream'
}

/** Returns bytes that the caller does not share. @throws INVALID_REQUEST, or the error of the codec */
export function encodeValue(as: Format, value: unknown): MaybePromise<Uint8Array> {
  // A Buffer has a `toJSON`, so it would be stored as an object.
  if (value instanceof Uint8Array && contentTypeFor(as) === 'application/json')
    throw invalidRequest('the value is bytes, but the stream takes values for JSON', {
      hint: "parse the bytes first, or use { as: 'bytes' }",
    })
  if (typeof as === 'string') return ownBytes(as, as === 'json' ? stringifyStrict(value) : value)
  return mapValue(as.serialize(value as never), encoded => ownBytes(as, encoded))
}

function ownBytes(as: Format, encoded: unknown): Uint8Array {
  if (typeof encoded === 'string' && as !== 'bytes') {
    if (!/\p{Surrogate}/u.test(encoded)) return utf8.encode(encoded)
    throw invalidRequest('the text has half of a surrogate pair, which UTF-8 cannot encode', {
      hint: 'split text between code points, or use pipeFrom, which joins the halves',
    })
  }
  const bytes = as === 'text' ? undefined : toBytes(encoded)
  if (bytes !== undefined) return new Uint8Array(bytes)
  throw invalidRequest(
    `the value is ${typeName(encoded)}, not ${as === 'text' ? 'text' : 'bytes'}`,
    {
      hint: "choose the type of the values with client.stream(name, { as: 'text' | 'json' | 'bytes' })",
    },
  )
}

/** A text stream also takes chunks of UTF-8. Chunks of either kind may end inside a character. */
export function chunkEncoder(as: Format): ChunkEncoder {
  if (as !== 'text') return { encode: chunk => encodeValue(as, chunk), end: () => {} }
  const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
  let held = ''
  return {
    encode(chunk) {
      const bytes = toBytes(chunk)
      const part = bytes === undefined ? chunk : decoder.decode(bytes, { stream: true })
      if (typeof part !== 'string') return encodeValue(as, part)
      const text = held + part
      held = /[\uD800-\uDBFF]/.test(text.slice(-1)) ? text.slice(-1) : ''
      const whole = text.slice(0, text.length - held.length)
      return whole === '' ? undefined : encodeValue(as, whole)
    },
    end() {
      ownBytes(as, held + decoder.decode())
    },
  }
}

function toBytes(value: unknown): Uint8Array | undefined {
  if (value instanceof Uint8Array) return value
  return typeof value === 'object' && value !== null ? bytesOf(value) : undefined
}
