// Compares CRC-32C with a reference implementation.

import { assert, constantFrom, double, nat, oneof, property } from 'fast-check'
import { describe, expect, it } from 'vitest'
import { crc32c } from '../../../../wire/bytes/crc32c.ts'

/** The bitwise reference implementation (RFC 3720, B.4). */
function reference(bytes: Uint8Array): number {
  let crc = 0xffff_ffff
  for (const byte of bytes) {
    crc ^= byte
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f6_3b78 : 0)
  }
  return ~crc >>> 0
}

/** Deterministic pseudorandom bytes. */
function bytesOf(seed: number, length: number): Uint8Array {
  let state = seed
  return Uint8Array.from({ length }, () => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0
    return state >>> 24
  })
}

const lengths = oneof(
  constantFrom(0, 1, 4095, 4096, 4097, 8192, 65_535, 65_536, 65_537, 65_536 + 4096, 140_001),
  nat(20_000),
)

describe('CRC-32C', () => {
  it('matches the reference for all lengths and alignments', async () => {
    await assert(
      property(nat(), lengths, nat(16), (seed, length, start) => {
        const bytes = bytesOf(seed, length + start).subarray(start)
        expect(crc32c(bytes)).toBe(reference(bytes))
      }),
      { numRuns: 60 },
    )
  })

  it('continues from a previous CRC', async () => {
    await assert(
      property(nat(), lengths, double({ min: 0, max: 1, noNaN: true }), (seed, length, at) => {
        const bytes = bytesOf(seed, length)
        const cut = Math.floor(length * at)
        expect(crc32c(bytes.subarray(cut), crc32c(bytes.subarray(0, cut)))).toBe(crc32c(bytes))
      }),
      { numRuns: 60 },
    )
  })
})
