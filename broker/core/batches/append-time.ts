// `LogAppendTime` for native batches. Their format has no timestamp type, so each record gets the broker's time, and a
// Kafka consumer gets the type with each batch of such a topic whose records all have one time.

import { type BatchHeader, codecOf, compressBatch, walkBatch } from '../../../wire/batches/batch.ts'
import { corrupt } from '../../../wire/batches/batch-body.ts'
import { BatchBuilder, unlimited } from '../../../wire/batches/batch-builder.ts'
import { crc32 } from '../../../wire/bytes/crc32.ts'
import { crc32c } from '../../../wire/bytes/crc32c.ts'
import { putU32, putU64, readI64 } from '../../../wire/bytes/u64.ts'
import { at, attribute } from '../../../wire/kafka/kafka-batch.ts'
import { nativeAt } from './scratch.ts'

export function hasAppendTime(
  topic: { readonly config: Readonly<Record<string, string>> } | undefined,
): boolean {
  return topic?.config['message.timestamp.type'] === 'LogAppendTime'
}

/**
 * A copy of a native batch in which each record has the timestamp `time`. The usual batch, whose records have one time
 * already, is not decoded.
 * @throws BATCH_CORRUPT, UNSUPPORTED_CODEC
 */
export async function withAppendTime(
  batch: Uint8Array,
  header: BatchHeader,
  time: number,
): Promise<Uint8Array> {
  if (header.baseTimestamp === header.maxTimestamp) {
    const copy = new Uint8Array(batch)
    putU64(copy, nativeAt.baseTimestamp, time)
    putU64(copy, nativeAt.maxTimestamp, time)
    putU32(copy, nativeAt.crc, crc32(copy.subarray(nativeAt.codec)))
    return copy
  }
  const builder = new BatchBuilder({ ...unlimited, now: time })
  await walkBatch(batch, {
    from: 0,
    recordBytesMax: Number.MAX_SAFE_INTEGER,
    visit: ({ key, value, headers, offsetDelta }) =>
      builder.tryAppend({ key, value, headers }, header.sparse ? offsetDelta : undefined),
    visitWithoutHeaders: ({ offsetDelta }, count) =>
      corrupt(`record ${offsetDelta} has ${count} headers`),
  })
  return compressBatch(builder.build(header, header.span), codecOf(batch))
}

/** Gives a Kafka batch that was converted from a native one the type `LogAppendTime`, in a copy. */
export function markAppendTime(batch: Uint8Array): Uint8Array {
  // Other batches were written before the topic got the setting.
  if (readI64(batch, at.baseTimestamp) !== readI64(batch, at.maxTimestamp)) return batch
  const copy = new Uint8Array(batch)
  copy[at.attributes + 1] = (batch[at.attributes + 1] as number) | attribute.logAppendTime
  putU32(copy, at.crc, crc32c(copy.subarray(at.attributes)))
  return copy
}
