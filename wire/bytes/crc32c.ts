// CRC-32C (Castagnoli; RFC 3720, B.4), the checksum of Kafka batches. Node's zlib provides only CRC-32.

import { nativeCrcFor } from './native-crc.ts'

const polynomial = 0x82f6_3b78
/** Below this size, JavaScript is faster than a native call. */
const nativeBytesMin = 128

/** Slicing-by-8 tables: `tables[256 * n + b]` is the CRC of byte `b` followed by `n` zeros. */
const tables = makeTables()

function makeTables(): Uint32Array {
  const table = new Uint32Array(8 * 256)
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte
    for (let bit = 0; bit < 8; bit++) crc = (crc & 1) === 1 ? (crc >>> 1) ^ polynomial : crc >>> 1
    table[byte] = crc
  }
  for (let i = 256; i < table.length; i++) {
    const before = table[i - 256] as number
    table[i] = (before >>> 8) ^ (table[before & 0xff] as number)
  }
  return table
}

export function crc32c(bytes: Uint8Array, seed = 0): number {
  const native = nativeCrcFor(bytes.length, nativeBytesMin)
  return native === undefined ? portableCrc32c(bytes, seed) : native.crc32c(bytes, seed)
}

/** The fallback for short inputs, and for platforms without the native library. */
export function portableCrc32c(bytes: Uint8Array, seed = 0): number {
  // Keeps the loop monomorphic, whether the input is a Buffer or a Uint8Array.
  const b = new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length)
  const t = tables
  let crc = ~seed
  let i = 0
  for (const end = b.length - 7; i < end; i += 8) {
    const low =
      crc ^
      ((b[i] as number) |
        ((b[i + 1] as number) << 8) |
        ((b[i + 2] as number) << 16) |
        ((b[i + 3] as number) << 24))
    crc =
      (t[1792 + (low & 0xff)] as number) ^
      (t[1536 + ((low >>> 8) & 0xff)] as number) ^
      (t[1280 + ((low >>> 16) & 0xff)] as number) ^
      (t[1024 + (low >>> 24)] as number) ^
      (t[768 + (b[i + 4] as number)] as number) ^
      (t[512 + (b[i + 5] as number)] as number) ^
      (t[256 + (b[i + 6] as number)] as number) ^
      (t[b[i + 7] as number] as number)
  }
  for (; i < b.length; i++) crc = (crc >>> 8) ^ (t[(crc ^ (b[i] as number)) & 0xff] as number)
  return ~crc >>> 0
}
