// Parses the batches of Kafka producers for batch-decoder.ts, which loads this file on first use. The codecs that the
// runtime lacks are loaded likewise, so bundlers put each into a chunk of its own.

import { runSliced, runUnsliced } from '../../wire/async/time-slice.ts'
import type { BatchRecord } from '../../wire/batches/batch.ts'
import { checkElementCount, corrupt, syncBodyBytesMax } from '../../wire/batches/batch-body.ts'
import { LogloomError } from '../../wire/errors.ts'
import {
  type Decompressor,
  gzipDecompressor,
  smallOutput,
  withOutput,
} from '../../wire/kafka/decompress.ts'
import {
  declaredTimestamps,
  type KafkaCodec,
  recordsOf,
  type StoredHeader,
  verifyKafkaBatch,
} from '../../wire/kafka/kafka-batch.ts'
import { walkSteps } from '../../wire/kafka/kafka-records.ts'
import { wireLimits } from '../../wire/limits.ts'
import { loadChunk } from '../base/load-chunk.ts'

/** A batch's records, or undefined for a Kafka batch that the broker has to convert. */
export type DecodedBatch = readonly BatchRecord[] | undefined

type Codec = Exclude<KafkaCodec, 'none'>

const loaders: Readonly<Record<Codec, () => Promise<Decompressor>>> = {
  gzip: async () => gzipDecompressor,
  snappy: async () => (await import('../../wire/kafka/snappy.ts')).snappyDecompressor,
  lz4: async () => (await import('../../wire/kafka/lz4.ts')).lz4Decompressor,
  zstd: async () => (await import('../../wire/kafka/zstd.ts')).zstdDecompressor,
}
/** A promise while the codec is loading, and undefined if that has failed. */
const decompressors = new Map<Codec, Decompressor | undefined | Promise<void>>()

/** Parses the Kafka batches of one delivery. */
export class KafkaBatchParser {
  /** Bounds the memory of a delivery, since a few kilobytes of zstd can hold a batch of the maximum size. */
  decompressedBytes = 0

  /** See `BatchDecoder.decode`. */
  decode(batch: Uint8Array): DecodedBatch | Promise<DecodedBatch> {
    try {
      const records = this.#records(batch, verifyKafkaBatch(batch))
      return records instanceof Promise ? records.catch(ignoreCorruption) : records
    } catch (error) {
      return ignoreCorruption(error)
    }
  }

  #records(batch: Uint8Array, header: StoredHeader): DecodedBatch | Promise<DecodedBatch> {
    const { codec } = header
    const stored = recordsOf(batch)
    checkElementCount(header.count)
    if (codec === 'none') return parse(batch, header, stored)
    if (this.decompressedBytes >= wireLimits.batchRawBytesMax) return undefined
    if (!decompressors.has(codec)) decompressors.set(codec, load(codec))
    const decompressor = decompressors.get(codec)
    if (decompressor === undefined) return undefined
    if (decompressor instanceof Promise)
      return decompressor.then(() => this.#records(batch, header))
    const output = smallOutput(decompressor, stored)
    if (output !== undefined) return parse(batch, header, this.#keep(output))
    return withOutput(decompressor, stored, async large => this.#keep(large)).then(body =>
      parse(batch, header, body),
    )
  }

  /** Copies, because the output buffer is larger than the body, and the records would keep all of it in memory. */
  #keep(output: Uint8Array): Uint8Array {
    this.decompressedBytes += output.length
    return new Uint8Array(output)
  }
}

/** `body` holds the uncompressed records of `batch`. @throws BATCH_CORRUPT */
function parse(
  batch: Uint8Array,
  header: StoredHeader,
  body: Uint8Array,
): DecodedBatch | Promise<DecodedBatch> {
  const records: BatchRecord[] = []
  let elements = header.count
  const steps = walkSteps(body, header, declaredTimestamps(batch).base, {
    from: 0,
    recordBytesMax: Number.POSITIVE_INFINITY,
    visit: record => {
      elements = checkElementCount(elements + record.headers.length)
      if (record.timestamp > Number.MAX_SAFE_INTEGER) corrupt('a timestamp is beyond 2^53 - 1')
      records.push(record)
      return true
    },
  })
  if (body.length > syncBodyBytesMax) return runSliced(steps).then(() => records)
  runUnsliced(steps)
  return records
}

/** @throws any error but BATCH_CORRUPT */
function ignoreCorruption(error: unknown): undefined {
  if (error instanceof LogloomError && error.code === 'BATCH_CORRUPT') return undefined
  throw error
}

async function load(codec: Codec): Promise<void> {
  const message = `cannot load the ${codec} codec, so the broker converts Kafka batches instead`
  decompressors.set(codec, await loadChunk(loaders[codec](), message))
}
