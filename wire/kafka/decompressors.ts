// The broker's decompressors for Kafka batches. Unlike the SDK, it loads them at startup, so a read cannot fail on one.

import { type Decompressor, gzipDecompressor, type OutputLimit, withOutput } from './decompress.ts'
import type { KafkaCodec } from './kafka-batch.ts'
import { lz4Decompressor, lz4Steps } from './lz4.ts'
import { snappyDecompressor, snappySteps } from './snappy.ts'
import { zstdDecompressor, zstdSteps } from './zstd.ts'

const decompressors: Readonly<Record<Exclude<KafkaCodec, 'none'>, Decompressor>> = {
  gzip: gzipDecompressor,
  snappy: snappyDecompressor,
  lz4: lz4Decompressor,
  zstd: zstdDecompressor,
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
