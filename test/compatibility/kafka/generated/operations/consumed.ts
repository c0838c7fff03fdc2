// What a consumer makes of one partition in a fetch response. The brokers hide aborted records in different ways, so
// the result is compared, not the bytes.

import type { ResponseOf } from '../../../../../wire/kafka/codec/api.ts'
import type { fetch } from '../../../../../wire/kafka/messages/records.ts'
import { describeBatches } from '../../../../support/kafka/batches.ts'
import type { Decoded } from '../../../../support/kafka/side.ts'
import type { Clients, TopicPartition } from '../clients.ts'

type Response = Decoded<ResponseOf<typeof fetch>>
type PartitionData = Response['topics'][number]['partitions'][number]

const appendTimeBit = 8
const transactionalBit = 16
const abortMarker = 0

/** A response can list a topic more than once. */
export function findPartition(
  clients: Clients,
  [topic, partition]: TopicPartition,
  { topics }: Response,
): PartitionData | undefined {
  return topics
    .filter(
      ({ name, topicId }) =>
        name === clients.topicName(topic) || topicId === clients.topicId(topic),
    )
    .flatMap(({ partitions }) => partitions)
    .find(({ index }) => index === partition)
}

export function consume(clients: Clients, at: TopicPartition, data: PartitionData) {
  const { errorCode, highWatermark, lastStableOffset, logStartOffset } = data
  const bytes = data.records as unknown as Uint8Array
  const complete = describeBatches(bytes).filter(batch => !('cutAfter' in batch))
  let aborted = [...(data.abortedTransactions ?? [])]
  const aborting = new Set<unknown>()
  const batches: object[] = []
  /** The broker's offset after the last batch. */
  let next: number | undefined
  for (const batch of complete) {
    const baseOffset = Number(batch['baseOffset'])
    const producerId = Number(batch['producerId'])
    const attributes = Number(batch['attributes'])
    const end = baseOffset + Number(batch['lastOffsetDelta']) + 1
    next = end
    for (const each of aborted) if (each.firstOffset < end) aborting.add(each.producerId)
    aborted = aborted.filter(({ firstOffset }) => firstOffset >= end)
    if (batch['markerType'] === abortMarker) aborting.delete(producerId)
    const isAborted = (attributes & transactionalBit) !== 0 && aborting.has(producerId)
    if ('markerType' in batch || batch['count'] === 0 || isAborted) continue
    batches.push({
      ...batch,
      baseOffset: clients.comparableOffset(at, baseOffset),
      producerEpoch: clients.comparableEpoch(producerId, Number(batch['producerEpoch'])),
      // Clients ignore the base timestamp of such a batch.
      ...((attributes & appendTimeBit) !== 0 && { baseTimestamp: 0, maxTimestamp: 'append time' }),
    })
  }
  const bounds = {
    highWatermark: clients.comparableOffset(at, highWatermark),
    lastStableOffset: clients.comparableOffset(at, lastStableOffset),
    logStartOffset: clients.comparableOffset(at, logStartOffset),
  }
  return { errorCode, bounds, batches, next, bytes: bytes.length, batchCount: complete.length }
}
