// The broker's decompressors for Kafka batches. Unlike the SDK, it loads them at startup, so a read cannot fail on one.

import { type Decompressor, decompressGzip, type OutputLimit, withOutput } from './decompress.ts'
import type { KafkaCodec } from './kafka-batch.ts'
import { decompressLz4, lz4Steps } from './lz4.ts'
import { decompressSnappy, snappySteps } from './snappy.ts'
import { decompressZstd, zstdSteps } from './zstd.ts'

const decompressors: Readonly<Record<Exclude<KafkaCodec, 'none'>, Decompressor>> = {
  gzip: decompressGzip,
  snappy: decompressSnappy,
  lz4: decompressLz4,
  zstd: decompressZstd,
}

/** The codecs that are implemented in JavaScript, as generators of short steps. */
export const decompressSteps = { lz4: lz4Steps, snappy: snappySteps, zstd: zstdSteps }

/** Calls `use` with the decompressed `bytes`; see {@link withOutput}. */
export function withDecompressed<T>(
  codec: KafkaCodec,
  bytes: Uint8Array,
  use: (body: Uint8Array) => Promise<T>,
  limit?: OutputLimit,
): Promise<T> {
  return codec === 'none' ? use(bytes) : withOutput(decompressors[codec], bytes, use, limit)
}
