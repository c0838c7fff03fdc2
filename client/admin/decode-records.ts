// Has the broker decode records with its schema registry, in as many requests as their size needs (protocol.md 6.7).

import { type Frame, LogloomError } from '../../wire/index.ts'
import { wireLimits } from '../../wire/limits.ts'
import {
  type DecodedFields,
  type EncodedRecord,
  recordFields,
  recordsPerDecodeMax,
  schemaIdHeaders,
  schemaIdOf,
} from '../../wire/schemas.ts'

/** A record's fields that name a schema, as they are sent. */
interface Pending {
  readonly index: number
  readonly row: Frame
  readonly bytes: number
}

const requestBytes = 256 << 10
const rowOverheadBytes = 100

/** `send` requests the results of some rows. */
export async function decodeRecords(
  records: readonly EncodedRecord[],
  frameBytesMax: number = wireLimits.frameBytesMax,
  send: (rows: readonly Frame[]) => Promise<readonly DecodedFields[]>,
): Promise<readonly DecodedFields[]> {
  if (records.length === 0) return send([])
  const bytesMax = frameBytesMax - 4 * rowOverheadBytes
  const results = records.map((): DecodedFields => ({}))
  const pending: Pending[] = []
  for (const [index, record] of records.entries()) {
    const row: Record<string, Uint8Array> = {}
    const headers: Record<string, Uint8Array> = {}
    let bytes = rowOverheadBytes
    for (const field of recordFields) {
      const data = record[field]
      const id = schemaIdOf(record, field)
      if (id === undefined || data === null) continue
      const size = data.length + (id === data ? 0 : id.length)
      if (bytes + size > bytesMax) {
        const error = `its ${size} bytes do not fit in a request of ${frameBytesMax} (writeFrameBytesMax)`
        results[index] = { ...results[index], [field]: { error } }
        continue
      }
      row[field] = data
      if (id !== data) headers[schemaIdHeaders[field]] = id
      bytes += size
    }
    if (bytes > rowOverheadBytes) pending.push({ index, row: { headers, ...row }, bytes })
  }
  for (let next = 0; next < pending.length; ) {
    let total = 0
    const batch = pending
      .slice(next, next + recordsPerDecodeMax)
      .filter(({ bytes }, i) => (total += bytes) <= Math.min(requestBytes, bytesMax) || i === 0)
    const decoded = await send(batch.map(({ row }) => row))
    if (!(decoded?.length > 0))
      throw new LogloomError('BAD_FRAME', 'the response to decodeRecords has no results')
    for (const [i, { index }] of batch.slice(0, decoded.length).entries()) {
      results[index] = { ...results[index], ...decoded[i] }
      next++
    }
  }
  return results
}
