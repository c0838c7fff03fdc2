// Encodes a few bytes for each codec without a compressor: all formats but gzip are written as uncompressed blocks.

import { gzipSync } from 'node:zlib'

export interface Codec {
  /** The codec's id in the batch attributes. */
  readonly id: number
  /** Takes up to 255 bytes. */
  readonly pack: (bytes: Uint8Array) => Uint8Array
}

const snappyLiteralOfOneByteLength = 60 << 2

/** Length as a varint, then one literal. */
function snappy(bytes: Uint8Array): Uint8Array {
  const length = bytes.length < 128 ? [bytes.length] : [(bytes.length % 128) | 128, 1]
  return Buffer.concat([
    Buffer.from([...length, snappyLiteralOfOneByteLength, bytes.length - 1]),
    bytes,
  ])
}

/** Frame header with checksum, one uncompressed block, end mark. */
function lz4(bytes: Uint8Array): Uint8Array {
  const header = [0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82]
  return Buffer.concat([Buffer.from([...header, bytes.length, 0, 0, 0x80]), bytes, Buffer.alloc(4)])
}

/** Frame header with a one-byte size, and one final raw block. */
function zstd(bytes: Uint8Array): Uint8Array {
  const block = (bytes.length << 3) | 1
  const header = [0x28, 0xb5, 0x2f, 0xfd, 0x20, bytes.length]
  return Buffer.concat([Buffer.from([...header, block & 0xff, (block >> 8) & 0xff, 0]), bytes])
}

export const codecs = {
  gzip: { id: 1, pack: (bytes: Uint8Array) => gzipSync(bytes) },
  snappy: { id: 2, pack: snappy },
  lz4: { id: 3, pack: lz4 },
  zstd: { id: 4, pack: zstd },
} as const satisfies Readonly<Record<string, Codec>>
