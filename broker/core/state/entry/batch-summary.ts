// What apply knows about a batch: its length and some fields of its header, but not its records.
//
//   summary:  0 u8 flags (bit 0: Kafka's format; bit 1: transactional)   1 u32 count   5 u32 span
//             9 f64 max timestamp   17 f64 producer id   25 u32 epoch   29 u32 base sequence
//
// Epoch and sequence are signed in Kafka's format. Floats hold whatever number was read from the header, so a broker
// that parses the summary applies the same values as the one that has the batch.

import type { StoredHeader } from '../../../../wire/kafka/kafka-batch.ts'
import type { EntryWriter } from './entry-writer.ts'

export interface BatchSummary
  extends Pick<
    StoredHeader,
    'count' | 'span' | 'maxTimestamp' | 'producerId' | 'producerEpoch' | 'baseSequence'
  > {
  readonly kafka?: { readonly transactional: boolean }
}

/** A batch in a command that is applied. */
export interface SummarizedBatch {
  readonly batch: { readonly length: number }
  readonly header: BatchSummary
}

/** A batch in a command that is proposed. */
export interface WholeBatch {
  /** As the producer sent it, including its header. Validated before it is proposed. */
  readonly batch: Uint8Array
  readonly header: StoredHeader
}

export const summaryBytes = 33
const flagKafka = 1
const flagTransactional = 2

export function writeSummary(writer: EntryWriter, summary: BatchSummary): void {
  const { kafka } = summary
  writer.reserve(summaryBytes)
  writer.u8(kafka === undefined ? 0 : flagKafka + (kafka.transactional ? flagTransactional : 0))
  writer.u32(summary.count)
  writer.u32(summary.span)
  writer.f64(summary.maxTimestamp)
  writer.f64(summary.producerId)
  writer.u32(summary.producerEpoch)
  writer.u32(summary.baseSequence)
}

export function readSummary(view: DataView, at: number): BatchSummary {
  const flags = view.getUint8(at)
  const count = view.getUint32(at + 1)
  const span = view.getUint32(at + 5)
  const maxTimestamp = view.getFloat64(at + 9)
  const producerId = view.getFloat64(at + 17)
  const isKafka = (flags & flagKafka) !== 0
  const producerEpoch = isKafka ? view.getInt32(at + 25) : view.getUint32(at + 25)
  const baseSequence = isKafka ? view.getInt32(at + 29) : view.getUint32(at + 29)
  if (!isKafka) return { count, span, maxTimestamp, producerId, producerEpoch, baseSequence }
  const kafka = { transactional: (flags & flagTransactional) !== 0 }
  return { count, span, maxTimestamp, producerId, producerEpoch, baseSequence, kafka }
}
