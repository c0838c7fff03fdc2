// WriteTxnMarkers, which `kafka-transactions abort` sends to end a hanging transaction. Unlike in Kafka, it aborts the
// whole transaction rather than one partition.

import { LogloomError } from '../../../wire/errors.ts'
import type { RequestOf } from '../../../wire/kafka/codec/api.ts'
import { writeTxnMarkers as api } from '../../../wire/kafka/messages/transactions.ts'
import { defineHandler, type RequestContext, reportError } from '../api-handler.ts'
import { mapPartitions } from '../by-topic.ts'
import { kafkaCodeOf, kafkaError } from '../errors.ts'

type Request = RequestOf<typeof api>
type Marker = Request['markers'][number]

export const writeTxnMarkers = defineHandler({
  api,
  versions: [1, 2],
  async handle(ctx, { markers }) {
    const results = []
    for (const marker of markers) results.push(markerResult(marker, await abort(ctx, marker)))
    return { markers: results }
  },
  errorResponse: ({ markers }, errorCode) => ({
    markers: markers.map(marker => markerResult(marker, errorCode)),
  }),
})

/** @returns an error code, or 0 */
async function abort(
  ctx: RequestContext,
  { committed, producerEpoch, producerId }: Marker,
): Promise<number> {
  const { broker } = ctx.context
  try {
    // Only the producer knows whether the transaction is complete, so an operator cannot commit it.
    if (committed) return kafkaError.invalidRequest
    await broker.fresh()
    const { epoch } = broker.producer(producerId) ?? {}
    if (epoch !== producerEpoch) return kafkaError.invalidProducerEpoch
    const transaction = broker.transactions.get(producerId)?.number ?? 0
    const { aborted } = await ctx.run('abortTransaction', { transaction })
    return aborted === true ? 0 : kafkaError.invalidTxnState
  } catch (error) {
    if (!(error instanceof LogloomError)) reportError(ctx, 'WriteTxnMarkers', error)
    return kafkaCodeOf(error)
  }
}

function markerResult({ producerId, topics }: Marker, errorCode: number) {
  return { producerId, topics: mapPartitions(topics, index => ({ index, errorCode })) }
}
