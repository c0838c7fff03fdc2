// A Kafka client that does not decode records, so that it leaves the CPU to the broker being measured.

import { connectKafka } from '../../../loglets/kafka/connection.ts'
import type { Connection } from '../../../loglets/kafka/port.ts'
import { getI32, readI64 } from '../../../wire/bytes/u64.ts'
import { at } from '../../../wire/kafka/kafka-batch.ts'
import { fetch, produce } from '../../../wire/kafka/messages/records.ts'

/** The last versions that name topics. */
const fetchByName = { ...fetch, versions: [12, 12] } as const
const produceByName = { ...produce, versions: [12, 12] } as const
/** The defaults of the Java client. */
const fetchOptions = { maxWaitMs: 500, minBytes: 1, maxBytes: 50 << 20, isolationLevel: 0 }
const partitionBytesMax = 1 << 20

export class KafkaClient {
  private readonly host: string
  private opened: Connection | undefined

  constructor(url: string) {
    this.host = new URL(url).host
  }

  /** A connection closes itself when it is idle. */
  private get connection(): Connection {
    const { host } = this
    if (!this.opened?.isUsable)
      this.opened = connectKafka(host, { hosts: [host], tls: false, sasl: undefined }, {}, {})
    return this.opened
  }

  /** `batches` is indexed by partition. @throws an error whose cause is Kafka's error code */
  async produce(name: string, batches: readonly (Uint8Array | undefined)[]): Promise<void> {
    const partitions = batches.flatMap((records, index) => (records ? [{ index, records }] : []))
    const request = {
      transactionalId: null,
      acks: -1,
      timeoutMs: 30_000,
      topics: [{ name, partitions }],
    }
    const { topics } = await this.connection.send(produceByName, request)
    const failed = topics[0]?.partitions.find(({ errorCode }) => errorCode !== 0)
    if (failed)
      throw new Error(`Produce to ${name} failed with error ${failed.errorCode}`, {
        cause: failed.errorCode,
      })
  }

  /** Reads the offsets `[from, to)` of each partition, and waits for those that do not exist yet. */
  async read(
    name: string,
    {
      partitions,
      from,
      to,
    }: { readonly partitions: number; readonly from: number; readonly to: number },
    visit?: (partition: number, batch: Uint8Array) => void,
  ): Promise<void> {
    const next = new Map(Array.from({ length: partitions }, (_, index) => [index, from]))
    while (next.size > 0) {
      const wanted = Array.from(next, ([index, fetchOffset]) => ({
        index,
        fetchOffset,
        maxBytes: partitionBytesMax,
      }))
      const request = { ...fetchOptions, topics: [{ name, partitions: wanted }] }
      const { topics } = await this.connection.send(fetchByName, request)
      for (const { errorCode, index, records } of topics[0]?.partitions ?? []) {
        if (errorCode !== 0) throw new Error(`Fetch from ${name} failed with error ${errorCode}`)
        if (records.length === 0) continue
        let offset = next.get(index) as number
        for (let start = 0; start < records.length; ) {
          if (readI64(records, start) !== offset) throw new Error(`${name} lacks offset ${offset}`)
          const end = start + at.leaderEpoch + getI32(records, start + at.length)
          offset += getI32(records, start + at.count)
          visit?.(index, records.subarray(start, end))
          start = end
        }
        // Like the Java client, move a served partition to the end.
        next.delete(index)
        if (offset < to) next.set(index, offset)
      }
    }
  }

  close(): void {
    this.opened?.close()
  }
}
