// Packs the records that the broker copies, to or from a dead-letter topic, into batches.

import { compressBatch, readBatchHeader } from '../../../wire/batches/batch.ts'
import { BatchBuilder, type RecordInput } from '../../../wire/batches/batch-builder.ts'
import type { PartitionBatch } from '../../core/state/commands.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../../service/application-context.ts'

/** Larger batches are compressed, as the record's producer may have done. */
const plainBytesMax = 512 << 10

/** Each record comes with its partition in another topic, which may have more of them. @throws MESSAGE_TOO_LARGE */
export async function batchesOf(
  { broker, settings }: ApplicationContext,
  topic: TopicState,
  records: readonly (readonly [partition: number, record: RecordInput])[],
): Promise<readonly PartitionBatch[]> {
  const builders: [partition: number, BatchBuilder][] = []
  const open = new Map<number, BatchBuilder>()
  for (const [original, record] of records) {
    const partition = original % topic.partitions.length
    if (open.get(partition)?.tryAppend(record) === true) continue
    const bytesMax = settings.topicBatchBytesMax
    const builder = new BatchBuilder({ bytesMax, now: broker.clockGuard.time })
    builder.tryAppend(record)
    builders.push([partition, builder])
    open.set(partition, builder)
  }
  const batches: PartitionBatch[] = []
  for (const [partition, builder] of builders) {
    const plain = builder.build()
    const batch = plain.length > plainBytesMax ? await compressBatch(plain, 'gzip') : plain
    batches.push({ topicId: topic.id, partition, batch, header: readBatchHeader(batch) })
  }
  return batches
}
