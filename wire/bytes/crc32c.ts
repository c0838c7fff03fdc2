// CRC-32C (Castagnoli; RFC 3720, B.4), the checksum of Kafka batches. The SDK does not use it.

import zlib from 'node:zlib'

/** Continues a CRC (`seed`) with `bytes`. `@types/node` does not declare the function yet. */
export const { crc32c } = zlib as unknown as {
  readonly crc32c: (bytes: Uint8Array, seed?: number) => number
}
