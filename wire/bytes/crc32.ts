// CRC-32 (IEEE 802.3, as in zlib), and arithmetic for combining CRCs.
//
// A CRC is a polynomial remainder over GF(2): crc(A followed by B) = crc(A) · x^(8 · length of B) + crc(B). Bytes with
// a known CRC therefore need not be read again when they become part of a larger buffer. `rememberCrc` carries the CRC
// from batch validation to the enclosing log entry, which then also detects corruption between those two steps.

import { crc32 } from '#platform'

export { crc32 }

/** x^32 + x^26 + … + 1, bit 31 the coefficient of x^0. */
const polynomial = 0xedb8_8320
const one = 0x8000_0000
/** x^8 */
const oneByte = 0x0080_0000
/** How many powers to cache: batch lengths repeat. */
const powersMax = 256
/** Below this size, reading the bytes is as cheap as the arithmetic. */
export const combineBytesMin = 2048

const powers = new Map<number, number>()
const cachedCrcs = new WeakMap<Uint8Array, number>()

/** The CRC of two consecutive byte strings, from the CRC of each and the length of the second. */
export function combineCrc(first: number, second: number, secondBytes: number): number {
  return (multiply(powerOf(secondBytes), first) ^ second) >>> 0
}

/** Caches the CRC of these bytes. They MUST NOT change afterwards. */
export function rememberCrc(bytes: Uint8Array, crc: number): void {
  if (bytes.length >= combineBytesMin) cachedCrcs.set(bytes, crc)
}

/** Continues a CRC (`seed`) with `bytes`, using their cached CRC if there is one. */
export function extendCrc(bytes: Uint8Array, seed: number): number {
  const crc = bytes.length < combineBytesMin ? undefined : cachedCrcs.get(bytes)
  return crc === undefined ? crc32(bytes, seed) : combineCrc(seed, crc, bytes.length)
}

/** x^(8·bytes) */
function powerOf(bytes: number): number {
  const cached = powers.get(bytes)
  if (cached !== undefined) return cached
  let power = one
  let square = oneByte
  for (let rest = bytes; rest > 0; rest = Math.floor(rest / 2)) {
    if (rest % 2 === 1) power = multiply(power, square)
    square = multiply(square, square)
  }
  if (powers.size >= powersMax) powers.clear()
  powers.set(bytes, power)
  return power
}

/** Product modulo the polynomial. */
function multiply(a: number, b: number): number {
  let product = 0
  let shifted = b
  for (let bit = 31; bit >= 0; bit--) {
    if (((a >>> bit) & 1) === 1) product ^= shifted
    shifted = (shifted & 1) === 1 ? (shifted >>> 1) ^ polynomial : shifted >>> 1
  }
  return product >>> 0
}
