// Checks that a gzip body is exactly one member (RFC 1952). zlib also accepts several members and trailing zeros, but
// a browser's DecompressionStream does not.

import { finished } from 'node:stream/promises'
import { createInflateRaw } from 'node:zlib'
import { corrupt } from '../../../wire/batches/batch-body.ts'
import { gzipHeaderBytes } from '../../../wire/kafka/gunzip.ts'

const trailerBytes = 8

/** The body MUST be known to decompress within the limit of a batch. @throws BATCH_CORRUPT */
export async function checkSingleMember(body: Uint8Array): Promise<void> {
  const blocks = body.subarray(gzipHeaderBytes(body))
  const inflater = createInflateRaw({ chunkSize: 256 << 10 })
  await finished(inflater.end(blocks).resume(), { writable: false })
  const extra = blocks.length - inflater.bytesWritten - trailerBytes
  if (extra === 0) return
  corrupt(`${extra} bytes follow its gzip member, and browsers reject them: send only one member`)
}
