// Content types, and the batches for a stream's values.

import { runSliced, scanChunkBytes } from '../../../wire/async/time-slice.ts'
import { readBatchHeader } from '../../../wire/batches/batch.ts'
import { BatchBuilder } from '../../../wire/batches/batch-builder.ts'
import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import { streamLimits, streamNameOf } from '../../../wire/streams.ts'
import { findJsonError } from '../../../wire/text/json-scanner.ts'
import type { PartitionBatch } from '../../core/state/commands.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import { streamKeys } from './state/stream-topics.ts'

/** Strings are stored as UTF-8. */
export type Values = Iterable<Uint8Array | string>
/** Their `topicId` is left to the caller. */
export type Batches = readonly Omit<PartitionBatch, 'topicId'>[]

export const defaultContentType = 'application/octet-stream'

/** RFC 9110, 8.3.1. It is sent back as a header, so parameters may have only printable ASCII. */
const contentTypePattern = /^[\w!#$%&'*+.^`|~-]+\/[\w!#$%&'*+.^`|~-]+ *(;[ -~]*)?$/
/** A reader decodes a whole batch at a time. */
const batchValuesMax = 10_000
/** What a value costs besides its bytes, for time slicing. */
const valueOverheadBytes = 32
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** @throws INVALID_REQUEST */
export function checkContentType(contentType: string): void {
  const limit = streamLimits.streamTextLengthMax
  if (contentType.length <= limit && contentTypePattern.test(contentType)) return
  throw invalidRequest(`${JSON.stringify(contentType.slice(0, 60))} is not a content type`, {
    field: 'contentType',
    hint: `use TYPE/SUBTYPE, such as text/plain, with at most ${limit} characters`,
  })
}

export const contentTypeOf = ({ config }: Pick<TopicState, 'config'>): string =>
  config[streamKeys.contentType] ?? defaultContentType

/** A content type without its parameters, in lower case. */
export const mediaTypeOf = (contentType: string): string =>
  (contentType.split(';', 1)[0] ?? '').trim().toLowerCase()

export const isJson = (contentType: string): boolean =>
  mediaTypeOf(contentType) === 'application/json'

export const isText = (contentType: string): boolean => mediaTypeOf(contentType).startsWith('text/')

/** Decodes a JSON text. @throws INVALID_REQUEST that calls it `label` */
export async function decodeJson(bytes: Uint8Array, label: string): Promise<string> {
  const fail = (problem: string, cause?: unknown): LogloomError =>
    invalidRequest(`${label} is not JSON: ${problem}`, {
      hint: 'the stream has the content type application/json',
      cause,
    })
  let text: string
  try {
    text = utf8.decode(bytes)
  } catch (cause) {
    throw fail('it is not UTF-8', cause)
  }
  const at = await runSliced(findJsonError(bytes))
  if (at === undefined) return text
  throw fail(at === text.length ? 'it ends too early' : `character ${at + 1} is unexpected`)
}

/** HTTP readers get the values of a JSON stream joined into an array, which one bad value would corrupt. */
export async function checkValues(topic: TopicState, values: readonly Uint8Array[]): Promise<void> {
  if (!isJson(contentTypeOf(topic))) return
  for (const [i, value] of values.entries())
    await decodeJson(value, `value ${i} for stream ${streamNameOf(topic.name)}`)
}

/** Steps for `runSliced`. @throws MESSAGE_TOO_LARGE */
export function* buildBatches(
  { broker, settings }: ApplicationContext,
  values: Values,
  key: Uint8Array | null = null,
): Generator<void, Batches> {
  const options = {
    bytesMax: settings.batchBytesMax,
    now: Math.floor(broker.clockGuard.clientTime),
  }
  const batches: Uint8Array[] = []
  let builder = new BatchBuilder(options)
  let stepBytes = 0
  for (const value of values) {
    if (builder.count === batchValuesMax || !builder.tryAppend({ key, value })) {
      batches.push(builder.build())
      builder = new BatchBuilder(options)
      builder.tryAppend({ key, value })
    }
    stepBytes += value.length + valueOverheadBytes
    if (stepBytes < scanChunkBytes) continue
    stepBytes = 0
    yield
  }
  if (builder.count > 0) batches.push(builder.build())
  return batches.map(batch => ({ partition: 0, batch, header: readBatchHeader(batch) }))
}

/** A request has its key once, but each record stores it. @throws LIMIT_EXCEEDED */
export function checkKeyBytes(actual: number, limit: number): void {
  if (actual <= limit) return
  throw new LogloomError(
    'LIMIT_EXCEEDED',
    `the key of all values takes ${actual} bytes in total, the limit is ${limit} (frameBytesMax)`,
    { limit, actual },
    { hint: 'use a shorter key, or append fewer values at once' },
  )
}
