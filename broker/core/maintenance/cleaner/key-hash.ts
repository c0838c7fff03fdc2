// A 96-bit key hash: two independent HalfSipHash-2-4 values (Aumasson and Bernstein, "SipHash: a fast short-input PRF",
// 2012) with separate secrets. Collisions cannot be constructed without the secrets, and a random pair of keys collides
// with a probability of about 10^-28.
//
// Optimized for short keys: no native calls and no allocations per key.

import { randomBytes } from 'node:crypto'

/** 32-bit words per hash. */
export const hashWords = 3

export class KeyHash {
  private readonly secrets: Int32Array

  constructor() {
    const bytes = randomBytes(16)
    this.secrets = Int32Array.from([0, 4, 8, 12], at => bytes.readInt32LE(at))
  }

  /** Writes the key's hash to `out`, starting at index `at`. */
  write(key: Uint8Array, out: Uint32Array, at: number): void {
    const [a, b, c, d] = this.secrets as unknown as readonly [number, number, number, number]
    halfSip(key, a, b, out, at, 2)
    halfSip(key, c, d, out, at + 2, 1)
  }
}

/** Words are little-endian; the last one holds the rest of the key and, in its highest byte, the key's length. */
function halfSip(
  key: Uint8Array,
  k0: number,
  k1: number,
  out: Uint32Array,
  at: number,
  words: 1 | 2,
): void {
  const { length } = key
  let v0 = k0
  let v1 = words === 2 ? k1 ^ 0xee : k1
  let v2 = 0x6c796765 ^ k0
  let v3 = 0x74656462 ^ k1
  for (let i = 0; i <= length; i += 4) {
    let word: number
    if (i + 4 <= length)
      word =
        (key[i] as number) |
        ((key[i + 1] as number) << 8) |
        ((key[i + 2] as number) << 16) |
        ((key[i + 3] as number) << 24)
    else {
      word = length << 24
      for (let rest = i; rest < length; rest++) word |= (key[rest] as number) << ((rest - i) * 8)
    }
    v3 ^= word
    for (let round = 0; round < 2; round++) {
      v0 = (v0 + v1) | 0
      v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0
      v0 = (v0 << 16) | (v0 >>> 16)
      v2 = (v2 + v3) | 0
      v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2
      v0 = (v0 + v3) | 0
      v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0
      v2 = (v2 + v1) | 0
      v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2
      v2 = (v2 << 16) | (v2 >>> 16)
    }
    v0 ^= word
  }
  v2 ^= words === 2 ? 0xee : 0xff
  for (let made = 0; made < words; made++) {
    if (made === 1) v1 ^= 0xdd
    for (let round = 0; round < 4; round++) {
      v0 = (v0 + v1) | 0
      v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0
      v0 = (v0 << 16) | (v0 >>> 16)
      v2 = (v2 + v3) | 0
      v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2
      v0 = (v0 + v3) | 0
      v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0
      v2 = (v2 + v1) | 0
      v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2
      v2 = (v2 << 16) | (v2 >>> 16)
    }
    out[at + made] = v1 ^ v3
  }
}
