// The `decodeRecords` operation (protocol.md 6.6): decodes the caller's records with the broker's registry.

import { LogloomError } from '../../wire/errors.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import { type Decoded, type DecodedFields, recordFields } from '../../wire/schemas.ts'
import { checkTopicName } from '../../wire/topic-name.ts'
import type { Call, Caller } from './caller.ts'
import type { GatewayContext } from './context.ts'
import type { Requests } from './requests.ts'

const responseBytes = 1 << 20
const resultOverheadBytes = 100

/** Responds with the results of the first records, at least one. @throws INVALID_CONFIG, INVALID_TOPIC_NAME */
export async function decodeRecords(
  { schemas, settings }: GatewayContext,
  { topic, records }: Requests['decodeRecords'],
  caller: Caller,
  call: Call,
): Promise<Frame> {
  if (schemas === undefined)
    throw new LogloomError(
      'INVALID_CONFIG',
      'the broker has no schema registry',
      { key: 'schemaRegistryUrl' },
      { hint: 'start the broker with --schema-registry-url URL (schemaRegistryUrl)' },
    )
  checkTopicName(topic)
  const bytesMax = Math.floor(settings.outputBytesMax / 2)
  const results: DecodedFields[] = []
  let bytes = 0
  for await (const [, decoded] of schemas.decode(topic, records)) {
    const result: { key?: Decoded; value?: Decoded } = {}
    let size = resultOverheadBytes
    for (const name of recordFields) {
      const field = decoded[name]
      if (field === undefined) continue
      const length = Buffer.byteLength(field.json ?? field.error)
      const fits = size + length <= bytesMax
      const error = `its JSON has ${length} bytes, more than half of outputBytesMax`
      result[name] = fits ? field : { error }
      size += fits ? length : error.length
    }
    if (results.length > 0 && bytes + size > Math.min(responseBytes, bytesMax)) break
    results.push(result)
    bytes += size
    if (caller.isClosing) break
  }
  // Reserved only now, so that a slow registry does not delay the caller's fetches.
  await caller.output.reserve(call, bytes)
  return { results }
}
