// Parses the batches of Kafka producers for kafka-decoder.ts, which loads this file on first use. The codecs that the
// runtime lacks are loaded likewise, so bundlers put each into a chunk of its own.

import type { BatchRecord } from '../../wire/batches/batch.ts'
import { checkElementCount, corrupt } from '../../wire/batches/batch-body.ts'
import { LogloomError } from '../../wire/errors.ts'
import { type Decompressor, decompressGzip, withOutput } from '../../wire/kafka/decompress.ts'
import {
  declaredTimestamps,
  type KafkaCodec,
  recordsOf,
  verifyKafkaBatch,
} from '../../wire/kafka/kafka-batch.ts'
import { walkRecords } from '../../wire/kafka/kafka-records.ts'
import { wireLimits } from '../../wire/limits.ts'
import { loadChunk } from '../base/load-chunk.ts'

type Codec = Exclude<KafkaCodec, 'none'>

const loaders: Readonly<Record<Codec, () => Promise<Decompressor>>> = {
  gzip: async () => decompressGzip,
  snappy: async () => (await import('../../wire/kafka/snappy.ts')).decompressSnappy,
  lz4: async () => (await import('../../wire/kafka/lz4.ts')).decompressLz4,
  zstd: async () => (await import('../../wire/kafka/zstd.ts')).decompressZstd,
}
const decompressors: Partial<Record<Codec, Promise<Decompressor | undefined>>> = {}

/** Parses the Kafka batches of one delivery. */
export class KafkaBatchParser {
  /** Bounds the memory of a delivery, since a few kilobytes of zstd can hold a batch of the maximum size. */
  #decompressedBytes = 0

  /** Keys and values are views of the batch or of its decompressed body. Undefined if the broker has to convert it. */
  async decode(batch: Uint8Array): Promise<readonly BatchRecord[] | undefined> {
    try {
      return await this.#records(batch)
    } catch (error) {
      if (error instanceof LogloomError && error.code === 'BATCH_CORRUPT') return undefined
      throw error
    }
  }

  async #records(batch: Uint8Array): Promise<readonly BatchRecord[] | undefined> {
    const header = verifyKafkaBatch(batch)
    let elements = checkElementCount(header.count)
    const { codec } = header
    const body = codec === 'none' ? recordsOf(batch) : await this.#decompress(codec, batch)
    if (body === undefined) return undefined
    const records: BatchRecord[] = []
    await walkRecords(body, header, declaredTimestamps(batch).base, {
      from: 0,
      recordBytesMax: Number.POSITIVE_INFINITY,
      visit: record => {
        elements = checkElementCount(elements + record.headers.length)
        if (record.timestamp > Number.MAX_SAFE_INTEGER) corrupt('a timestamp is beyond 2^53 - 1')
        records.push(record)
        return true
      },
    })
    return records
  }

  async #decompress(codec: Codec, batch: Uint8Array): Promise<Uint8Array | undefined> {
    if (this.#decompressedBytes >= wireLimits.batchRawBytesMax) return undefined
    const decompressor = await (decompressors[codec] ??= load(codec))
    if (decompressor === undefined) return undefined
    // Copy, because the output buffer is larger than the body, and the records would keep all of it in memory.
    const body = await withOutput(decompressor, recordsOf(batch), async out => new Uint8Array(out))
    this.#decompressedBytes += body.length
    return body
  }
}

function load(codec: Codec): Promise<Decompressor | undefined> {
  const message = `cannot load the ${codec} codec, so the broker converts Kafka batches instead`
  return loadChunk(loaders[codec](), message)
}
