// The body of a write in the Durable Streams protocol: one value, or in a JSON stream one per array element.

import { LogloomError } from '../../../../wire/errors.ts'
import { elementsOf } from '../../../../wire/text/json-text.ts'
import type { ApplicationRequest } from '../../../gateway/application.ts'
import { decodeJson, isJson, type Values } from '../content.ts'
import { textEnd } from './text-end.ts'

/** A larger body is stored as several values, because each must fit in a batch. */
const valueBytesMax = 256 << 10

// By default, the protocol's own producer sends a batch once its messages have 1 MiB. That can be 2^20 messages, or
// 3 MiB with the commas and a large last message. Within both limits, the records of a request fit in a log entry.
const elementsMax = 1 << 20
const framesPerBodyMax = 4

/** @throws MESSAGE_TOO_LARGE */
export function readBody(http: ApplicationRequest): Promise<Uint8Array> {
  return http.body({
    name: `${framesPerBodyMax} × frameBytesMax`,
    bytesMax: framesPerBodyMax * http.context.settings.frameBytesMax,
    hint: 'append it in several requests',
  })
}

/**
 * JSON keeps its text, and so the digits of its numbers. The result can be iterated once.
 * @throws INVALID_REQUEST; LIMIT_EXCEEDED during iteration
 */
export async function splitBody(body: Uint8Array, contentType: string): Promise<Values> {
  if (body.length === 0 || !isJson(contentType)) return splitBytes(body)
  const text = (await decodeJson(body, 'the body')).trim()
  return text.startsWith('[') ? splitArray(text) : [text]
}

function* splitBytes(body: Uint8Array): Generator<Uint8Array> {
  for (let rest = body; rest.length > 0; ) {
    const isLast = rest.length <= valueBytesMax
    const end = isLast ? rest.length : textEnd(rest.subarray(0, valueBytesMax))
    yield rest.subarray(0, end)
    rest = rest.subarray(end)
  }
}

function* splitArray(text: string): Generator<string> {
  let count = 0
  for (const element of elementsOf(text)) {
    if (++count > elementsMax) {
      const message = `the array has more than ${elementsMax} elements`
      throw new LogloomError('LIMIT_EXCEEDED', message, { limit: elementsMax })
    }
    yield element.trim()
  }
}
