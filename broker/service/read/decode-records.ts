// The `decodeRecords` operation (protocol.md 6.7): decodes the caller's records with the broker's registry.

import { LogloomError } from '../../../wire/errors.ts'
import type { Decoded, DecodedFields, Resolution } from '../../../wire/schemas.ts'
import { checkTopicName } from '../../../wire/topic-name.ts'
import type { Call, Caller } from '../caller.ts'
import type { ReadContext } from '../context.ts'
import type { Requests } from '../requests.ts'
import type { HandlerResponse } from '../responses.ts'

const responseBytes = 1 << 20
const resultOverheadBytes = 100

/** Responds with the results of the first records, at least one. @throws INVALID_CONFIG */
export async function decodeRecords(
  { broker, schemas }: ReadContext,
  { topic, records, output, readers: ids }: Requests['decodeRecords'],
  caller: Caller,
  call: Call,
): Promise<HandlerResponse<'decodeRecords'>> {
  checkTopicName(topic)
  // The caller may have read the records from a broker that is ahead of this one.
  if (!schemas.covers(topic)) await broker.fresh()
  if (output !== undefined && !schemas.covers(topic))
    throw new LogloomError(
      'INVALID_CONFIG',
      `the schema registry has no subject for topic ${topic}`,
      { key: 'schemaRegistryUrl' },
      {
        hint: `register its schemas under ${topic}-value, or set schemaRegistryUrl to the registry that has them`,
      },
    )
  // Before the reservation, so that a slow registry does not delay the caller's fetches.
  const unavailable = await schemas.prefetch(topic, records)
  if (output !== undefined && unavailable !== undefined) return { unavailable }
  const readers = ids && (await schemas.readers(topic, ids))
  if (typeof readers === 'string') return { unavailable: readers }
  await caller.output.reserve(call, responseBytes)
  if (caller.isClosing) throw new LogloomError('SHUTTING_DOWN', 'the broker is shutting down')
  const results: DecodedFields[] = []
  const resolutions: (Resolution | null)[] = []
  let bytes = 0
  for await (const [, decoded, resolution] of schemas.decode(
    topic,
    records,
    undefined,
    output,
    readers,
  )) {
    bytes += sizeOf(decoded.key) + sizeOf(decoded.value)
    bytes += Buffer.byteLength(resolution?.text ?? resolution?.error ?? '')
    if (results.length > 0 && bytes > responseBytes) break
    results.push(decoded)
    resolutions.push(resolution ?? null)
  }
  if (output === undefined) return { results }
  const texts = results.map(({ key, value }) => (value ?? key)?.json ?? null)
  return readers ? { texts, resolutions } : { texts }
}

const sizeOf = (decoded: Decoded): number =>
  resultOverheadBytes + Buffer.byteLength(decoded?.json ?? decoded?.error ?? '')
