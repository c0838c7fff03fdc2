// Prepares batches for tables, whichever protocol or restore they come from. Apply opens them synchronously, so they
// are stored uncompressed. Their format, producer, sequence and record count stay, which leaves idempotence intact.

import { LogloomError } from '../../../wire/errors.ts'
import { tableLimits } from '../../../wire/tables.ts'
import { decompressStored } from '../../core/batches/decompress-stored.ts'
import { readStoredHeader } from '../../core/batches/stored-batch.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import type { OwnedBatch } from '../../service/topic-hooks.ts'
import { checkTablesSize } from './size-limit.ts'
import { checkTableBatchHeader, decodeTableBatch, type TableRecord } from './state/table-batch.ts'

const { tableBatchBytesMax, tableBatchRecordsMax } = tableLimits

/**
 * Implements {@link TopicServiceHooks.prepareBatches}.
 * @throws INVALID_RECORD, MESSAGE_TOO_LARGE, BATCH_CORRUPT, UNSUPPORTED_CODEC, LIMIT_EXCEEDED
 */
export function prepareBatches(
  context: ApplicationContext,
  batches: readonly OwnedBatch[],
  isAtomic: boolean,
): readonly OwnedBatch[] | Promise<readonly OwnedBatch[]> {
  for (const { header } of batches) checkTableBatchHeader(header)
  const actual = batches.reduce((sum, { header }) => sum + header.count, 0)
  if (isAtomic && actual > tableBatchRecordsMax)
    throw new LogloomError(
      'LIMIT_EXCEEDED',
      `the request has ${actual} records for tables, the limit is ${tableBatchRecordsMax} (tableBatchRecordsMax)`,
      { limit: tableBatchRecordsMax, actual },
    )
  const prepared: OwnedBatch[] = []
  // The batches share the limit, so that a small request cannot take much memory.
  let bytesMax: number = tableBatchBytesMax
  const add = (original: OwnedBatch, batch: Uint8Array): void => {
    bytesMax -= Math.max(0, batch.length - original.batch.length)
    const { topicId } = original
    prepared.push(
      batch === original.batch ? original : { topicId, batch, header: readStoredHeader(batch) },
    )
  }
  const addRemaining = (): readonly OwnedBatch[] | Promise<readonly OwnedBatch[]> => {
    for (const original of batches.slice(prepared.length)) {
      const batch = decompressStored(original.batch, { bytesMax, exceeded })
      if (batch instanceof Promise)
        return batch.then(bytes => add(original, bytes)).then(addRemaining)
      add(original, batch)
    }
    checkRecords(context, prepared)
    return prepared
  }
  return addRemaining()
}

function checkRecords(context: ApplicationContext, batches: readonly OwnedBatch[]): void {
  const byTable = new Map<number, (readonly TableRecord[])[]>()
  for (const { batch, topicId } of batches) {
    const records = decodeTableBatch(batch)
    if (byTable.get(topicId)?.push(records) === undefined) byTable.set(topicId, [records])
  }
  for (const [topicId, records] of byTable) checkTablesSize(context, topicId, records.flat())
}

/** Producers split a batch after this error. */
function exceeded(): never {
  throw new LogloomError(
    'MESSAGE_TOO_LARGE',
    `the records for tables decompress to more than ${tableBatchBytesMax} bytes (tableBatchBytesMax): ` +
      'send smaller batches',
    { limit: tableBatchBytesMax },
  )
}
