// A topic whose partitions are interleaved in the log, written and read with Kafka's protocol.

import { expect } from 'vitest'
import { featureLevel } from '../../../../broker/core/state/feature-level.ts'
import { fetch, produce } from '../../../../wire/kafka/messages/records.ts'
import { batchOf, describeBatches } from '../../kafka/batches.ts'
import { until } from '../../until.ts'
import { withClient } from '../cluster/storage-brokers.ts'
import { withSide } from '../kafka/side-of.ts'

export const topic = 'keyed'
export const partitions = 100

/** Also waits for the feature level, which a broker with `storage` finalizes shortly after its start. */
export function createKeyed(url: string, level = featureLevel): Promise<unknown> {
  return withClient({ url }, async client => {
    await client.admin().createTopic(topic, { partitions })
    await until(async () => (await client.admin().describeBroker()).featureLevel === level)
  })
}

export interface KeyedLoad {
  /** Each has one batch for every partition, in an order of its own. */
  readonly requests: number
  /** The number of records in a batch. Each has about 22 bytes. */
  readonly batchRecords: number
  readonly inFlight: number
}

export function writeKeyed(
  url: string,
  { requests, batchRecords, inFlight }: KeyedLoad,
): Promise<unknown> {
  const records = batchOf({ count: batchRecords, time: Date.now() })
  return withSide(url, async side => {
    let sent = 0
    const send = async (): Promise<void> => {
      while (sent < requests) {
        // Coprime with the number of partitions.
        const stride = 10 * sent++ + 3
        const batches = Array.from({ length: partitions }, (_, i) => ({
          index: (i * stride) % partitions,
          records,
        }))
        const topics = [{ name: topic, partitions: batches }]
        const response = await side.prepare(
          produce,
          { transactionalId: null, acks: -1, timeoutMs: 60_000, topics },
          9,
        )
        expect(response.topics[0]?.partitions.filter(each => each.errorCode !== 0)).toEqual([])
      }
    }
    await side.raw()
    await Promise.all(Array.from({ length: inFlight }, send))
  })
}

/** Fetches a partition to its end, and checks the offsets and CRCs. */
export function fetchKeyed(
  url: string,
  index: number,
): Promise<{ records: number; bytes: number }> {
  return withSide(url, async side => {
    const found = { records: 0, bytes: 0 }
    for (let end = 1; found.records < end; ) {
      const wanted = { index, fetchOffset: found.records, maxBytes: 1 << 20 }
      const limits = { maxWaitMs: 500, minBytes: 1, maxBytes: 50 << 20, sessionEpoch: -1 }
      const topics = [{ name: topic, partitions: [wanted] }]
      const [partition] =
        (await side.prepare(fetch, { ...limits, topics }, 12)).topics[0]?.partitions ?? []
      expect(partition?.errorCode).toBe(0)
      end = partition?.highWatermark ?? 0
      const bytes = (partition?.records ?? new Uint8Array()) as unknown as Uint8Array
      for (const batch of describeBatches(bytes)) {
        expect(batch).toMatchObject({ baseOffset: found.records, isCrcRight: true })
        found.records += batch['count'] as number
      }
      found.bytes += bytes.length
    }
    return found
  })
}
