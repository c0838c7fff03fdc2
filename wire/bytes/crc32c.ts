// CRC-32C (Castagnoli; RFC 3720, B.4), the checksum of Kafka batches. Node's zlib provides only CRC-32.

import { nativeCrcFor } from './native-crc.ts'
import { viewOf } from './view.ts'

const polynomial = 0x82f6_3b78
/** Below this size, JavaScript is faster than a native call. */
const nativeBytesMin = 128
const nativeRangeBytesMin = 512

/** Slicing-by-8 tables: `tables[256 * n + b]` is the CRC of byte `b` followed by `n` zeros. */
const tables = makeTables()

function makeTables(): Int32Array {
  const table = new Int32Array(8 * 256)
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

/** The CRC of the bytes `[from, to)`. A short range needs no view of its own. */
export function crc32cOfRange(view: DataView, from: number, to: number): number {
  if (to - from < nativeRangeBytesMin) return update(view, from, to, 0)
  return crc32c(new Uint8Array(view.buffer, view.byteOffset + from, to - from))
}

/** The fallback for short inputs, and for platforms without the native library. */
export function portableCrc32c(bytes: Uint8Array, seed = 0): number {
  return update(viewOf(bytes), 0, bytes.length, seed)
}

function update(view: DataView, from: number, to: number, seed: number): number {
  const t = tables
  let crc = ~seed
  let i = from
  for (const end = to - 7; i < end; i += 8) {
    const low = crc ^ view.getInt32(i, true)
    const high = view.getInt32(i + 4, true)
    crc =
      (t[1792 + (low & 0xff)] as number) ^
      (t[1536 + ((low >>> 8) & 0xff)] as number) ^
      (t[1280 + ((low >>> 16) & 0xff)] as number) ^
      (t[1024 + (low >>> 24)] as number) ^
      (t[768 + (high & 0xff)] as number) ^
      (t[512 + ((high >>> 8) & 0xff)] as number) ^
      (t[256 + ((high >>> 16) & 0xff)] as number) ^
      (t[high >>> 24] as number)
  }
  for (; i < to; i++) crc = (crc >>> 8) ^ (t[(crc ^ view.getUint8(i)) & 0xff] as number)
  return ~crc >>> 0
}
