// Divides a stored batch into parts that a reader can hold in memory. A stored batch may have any number of records and
// headers, because counting them would mean decompressing each batch on its way to the log.

import type { BatchRecord } from '../../../wire/batches/batch.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { StoredHeader } from '../../../wire/kafka/kafka-batch.ts'
import { wireLimits } from '../../../wire/limits.ts'
import { readStoredHeader, walkStored } from './stored-batch.ts'

/** Limit on the keys, values and headers of a part. Even in another format, it is far below `batchRawBytesMax`. */
export const partBytesMax = 16 << 20
/** The heap memory of a decoded header, besides its bytes. */
export const headerMemoryBytes = 128

export interface BatchPart {
  /** The offset delta at which the next part starts, or the span of the batch. */
  readonly next: number
  /** True if the part is a record with too many headers to decode, which was not visited. */
  readonly isUnreadable: boolean
}

/**
 * Visits the records from offset delta `from` that are within `batchElementsMax` and `partBytesMax`, and at least one
 * if there is any. They are valid only while `visit` runs.
 * @throws BATCH_CORRUPT, UNSUPPORTED_CODEC
 */
export async function walkPart(
  stored: Uint8Array,
  from: number,
  visit: (record: BatchRecord, bytes: number) => void,
): Promise<BatchPart> {
  let part: BatchPart = { next: readStoredHeader(stored).span, isUnreadable: false }
  let [elements, bytes] = [0, 0]
  await walkStored(stored, {
    from,
    recordBytesMax: Number.MAX_SAFE_INTEGER,
    visit: (record, recordBytes) => {
      const isFirst = elements === 0
      elements += 1 + record.headers.length
      bytes += recordBytes
      const fits = isFirst || (elements <= wireLimits.batchElementsMax && bytes <= partBytesMax)
      if (fits) visit(record, recordBytes)
      else part = { next: record.offsetDelta, isUnreadable: false }
      return fits
    },
    visitWithoutHeaders: ({ offsetDelta }) => {
      const isUnreadable = elements === 0
      part = { next: isUnreadable ? offsetDelta + 1 : offsetDelta, isUnreadable }
      return false
    },
  })
  return part
}

/**
 * Applies `batchElementsMax` to a whole batch, where it cannot be divided: in tables, in verifiable topics and for end
 * users. Only the headers of a Kafka batch count, which MUST NOT change: apply and the hashes of trees depend on it.
 */
export function exceedsWholeBatch({ count, kafka }: StoredHeader, headers: number): boolean {
  return headers + (kafka ? 0 : count) > wireLimits.batchElementsMax
}

/** @throws MESSAGE_TOO_LARGE if {@link exceedsWholeBatch} */
export function checkWholeBatch(header: StoredHeader, headers: number): void {
  if (!exceedsWholeBatch(header, headers)) return
  throw new LogloomError(
    'MESSAGE_TOO_LARGE',
    `the batch has ${header.count} records and at least ${headers} headers, the limit is ` +
      `${wireLimits.batchElementsMax} (batchElementsMax): send smaller batches`,
    { actual: header.count + headers },
  )
}

/** The number of records and headers. @throws BATCH_CORRUPT, UNSUPPORTED_CODEC */
export async function countElements(stored: Uint8Array): Promise<number> {
  let elements = readStoredHeader(stored).count
  await walkStored(stored, {
    from: 0,
    recordBytesMax: -1,
    headersMax: 0,
    visit: () => true,
    visitWithoutHeaders: (_, headerCount) => {
      elements += headerCount
      return true
    },
  })
  return elements
}
