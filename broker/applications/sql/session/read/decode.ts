// Decodes keys or values with the broker's schema registry (protocol.md 6.7).

import { forEachConcurrent } from '../../../../../wire/async/map-concurrent.ts'
import { LogloomError } from '../../../../../wire/errors.ts'
import type { Frame } from '../../../../../wire/frames/frame.ts'
import {
  type Resolution,
  recordsPerDecodeMax,
  schemaIdHeaders,
} from '../../../../../wire/schemas.ts'
import { sqlError } from '../errors.ts'
import type { DecodeRequest, DecodeResult, ParentCalls } from '../messages.ts'
import type { Requester } from './requester.ts'

/** Keeps the connection, the broker and its decoder process busy at the same time. */
const requestsInFlightMax = 4

/** See {@link ParentCalls.decode}. @throws SQL_ERROR if the registry is unavailable */
export async function decode(
  request: Requester,
  { relation: topic, field, output, data, ends, headers, readers }: DecodeRequest,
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
  const resolved = parts.map((): (Resolution | null)[] => [])
  const fail = (reason: string): never => {
    const hint = 'check the schema registry (schemaRegistryUrl); then try again'
    throw sqlError('systemError', `cannot decode the ${field}s of ${topic}: ${reason}`, hint)
  }
  try {
    await forEachConcurrent(parts, requestsInFlightMax, async (texts, i) => {
      const part = records.slice(i * recordsPerDecodeMax, (i + 1) * recordsPerDecodeMax)
      while (texts.length < part.length) {
        const fields = { topic, records: part.slice(texts.length), output, readers }
        const response = (await request('decodeRecords', fields, signal)) as Response
        if (response.unavailable !== undefined) fail(response.unavailable)
        texts.push(...(response.texts ?? fail('no results')))
        resolved[i]?.push(...(response.resolutions ?? []))
      }
    })
  } catch (error) {
    if (error instanceof LogloomError && error.code === 'INVALID_CONFIG') return undefined
    throw error
  }
  const [texts, resolutions] = [parts.flat(), resolved.flat()]
  return resolutions.length === texts.length ? { texts, resolutions } : { texts }
}

interface Response extends Partial<DecodeResult> {
  readonly unavailable?: string
}
