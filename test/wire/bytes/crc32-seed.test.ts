// The CRC must not depend on how the bytes are chunked or on their backing buffer.

import { describe, expect, it } from 'vitest'
import { crc32 } from '../../../wire/bytes/crc32.ts'
import { crc32 as inBrowsers } from '../../../wire/transport/platform.browser.ts'

describe.each([
  ['in Node', crc32],
  ['in browsers', inBrowsers],
] as const)('CRC-32 %s', (_, crc) => {
  it('matches the standard check value', () => {
    expect(crc(new TextEncoder().encode('123456789'))).toBe(0xcbf43926)
  })

  it('continues from a seed, even for empty input', () => {
    const seed = crc(Uint8Array.of(1, 2, 3))
    expect(crc(new Uint8Array(0), seed)).toBe(seed)
    // Without a backing buffer, zlib returns its initial value 0.
    expect(crc(new Uint8Array(new ArrayBuffer(0)), seed)).toBe(seed)
    const touched = new Uint8Array(0)
    expect(touched.buffer.byteLength).toBe(0)
    expect(crc(touched, seed)).toBe(seed)
    expect(crc(Uint8Array.of(4, 5), seed)).toBe(crc(Uint8Array.of(1, 2, 3, 4, 5)))
  })
})
