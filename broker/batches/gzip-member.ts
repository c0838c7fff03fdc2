// Checks that a gzip body is exactly one member (RFC 1952). zlib also accepts several members and trailing zeros, but
// a browser's DecompressionStream does not.

import { finished } from 'node:stream/promises'
import { createInflateRaw } from 'node:zlib'
import { corrupt } from '../../wire/batches/batch-body.ts'

const flags = { headerCrc: 2, extra: 4, name: 8, comment: 16 } as const
const fixedHeaderBytes = 10
const trailerBytes = 8

/** The body MUST be known to decompress within the limit of a batch. @throws BATCH_CORRUPT */
export async function checkSingleMember(body: Uint8Array): Promise<void> {
  const blocks = body.subarray(headerBytesOf(body))
  const inflater = createInflateRaw({ chunkSize: 256 << 10 })
  await finished(inflater.end(blocks).resume(), { writable: false })
  const extra = blocks.length - inflater.bytesWritten - trailerBytes
  if (extra === 0) return
  corrupt(`${extra} bytes follow its gzip member, and browsers reject them: send only one member`)
}

function headerBytesOf(body: Uint8Array): number {
  const present = body[3] as number
  let at = fixedHeaderBytes
  if (present & flags.extra) at += 2 + (body[at] as number) + ((body[at + 1] as number) << 8)
  if (present & flags.name) at = body.indexOf(0, at) + 1
  if (present & flags.comment) at = body.indexOf(0, at) + 1
  return present & flags.headerCrc ? at + 2 : at
}
