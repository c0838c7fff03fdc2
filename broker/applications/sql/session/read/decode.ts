// Decodes keys or values with the broker's schema registry (protocol.md 6.7).

import { forEachConcurrent } from '../../../../../wire/async/map-concurrent.ts'
import { LogloomError } from '../../../../../wire/errors.ts'
import type { Frame } from '../../../../../wire/frames/frame.ts'
import {
  type DecodedFields,
  recordsPerDecodeMax,
  schemaIdHeaders,
} from '../../../../../wire/schemas.ts'
import { sqlError } from '../errors.ts'
import type { DecodeRequest, ParentCalls } from '../messages.ts'
import type { Requester } from './requester.ts'

/** Keeps the connection, the broker and its decoder process busy at the same time. */
const requestsInFlightMax = 4

/** See {@link ParentCalls.decode}. @throws SQL_ERROR if the registry is unavailable */
export async function decode(
  request: Requester,
  { relation: topic, field, output, data, ends, headers }: DecodeRequest,
  signal?: AbortSignal,
): ReturnType<ParentCalls['decode']> {
  const records = ends.map((end, i): Frame => {
    const bytes = data.subarray(ends[i - 1] ?? 0, end)
    const record = field === 'key' ? { key: bytes } : { value: bytes }
    const header = headers.get(i)
    return header ? { ...record, headers: { [schemaIdHeaders[field]]: header } } : record
  })
  const parts = Array.from(
    { length: Math.ceil(records.length / recordsPerDecodeMax) },
    (): (string | null)[] => [],
  )
  const fail = (reason: string): never => {
    const hint = 'check the schema registry (schemaRegistryUrl), and try again'
    throw sqlError('systemError', `cannot decode the ${field}s of ${topic}: ${reason}`, hint)
  }
  /** Brokers up to 0.7.0 ignore `output`, and report an outage like a bad record. */
  const textOf = ({ [field]: decoded }: DecodedFields): string | null =>
    output === 'types' ? null : (decoded?.json ?? fail(decoded?.error ?? 'no schema'))
  try {
    await forEachConcurrent(parts, requestsInFlightMax, async (texts, i) => {
      const part = records.slice(i * recordsPerDecodeMax, (i + 1) * recordsPerDecodeMax)
      while (texts.length < part.length) {
        const fields = { topic, records: part.slice(texts.length), output }
        const response = (await request('decodeRecords', fields, signal)) as Response
        if (response.unavailable !== undefined) fail(response.unavailable)
        texts.push(...(response.texts ?? response.results?.map(textOf) ?? fail('no results')))
      }
    })
  } catch (error) {
    if (error instanceof LogloomError && error.code === 'INVALID_CONFIG') return undefined
    throw error
  }
  return parts.flat()
}

interface Response {
  readonly texts?: readonly (string | null)[]
  readonly unavailable?: string
  readonly results?: readonly DecodedFields[]
}
